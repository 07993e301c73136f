"""The cluster page in a real browser, over a real network: what it shows, what its buttons do, what it never runs."""

import json
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from evmesh.network.cluster.readiness import wait_until
from tests.cluster.page_tabs import Buttons, Seen

OUTSIDE = """async () => {
    const tree = document.getElementById("tree");
    let most = 0;
    for (const end = performance.now() + 4000; performance.now() < end; ) {
        await new Promise(requestAnimationFrame);
        const edge = tree.getBoundingClientRect().right;
        const boxes = [...tree.querySelectorAll(".box")];
        most = Math.max(most, ...boxes.map((box) => box.getBoundingClientRect().right - edge));
    }
    return most;
}"""
"""How far a block ever stands beyond the right edge of the tree while new ones come."""


ALL_HEADS_IN_SIGHT = """() => {
    const heads = [...document.querySelectorAll("#tree .head")].map((head) => head.getBoundingClientRect());
    const fits = (one) => one.left >= 0 && one.top >= 0 && one.right <= innerWidth && one.bottom <= innerHeight;
    const seen = heads.filter(fits);
    return seen.length === 4;
}"""


def test_every_button_does_what_its_command_does(network):
    page = Buttons(network.started["page"])
    page.wait(lambda: page.ask("snapshot")["headline"]["title"] == "All 4 nodes agree", "agreement")
    assert page.do(do="pause", node="n1").startswith("n1 paused")
    page.wait(lambda: page.node("n1")["state"] == "paused", "n1 to stand still")
    assert page.do(do="resume", node="n1").startswith("n1 resumed")
    page.wait(lambda: page.node("n1")["state"] == "running", "n1 to answer")
    said = page.do(do="link", source="n0", target="n2", delay_ms=80, loss=0.05, one_way=True)
    assert said == "delay 80 ms on n0 -> n2; loss 5% on n0 -> n2"
    assert page.ask("snapshot")["links"]["spoiled"] == [
        {"source": "n0", "target": "n2", "delay_ms": 80.0, "loss": 0.05}
    ]
    assert page.do(do="heal").startswith("healed: delay 80 ms")
    assert page.do(do="byz", node="n2", kind="silent") == "n2 lies: silent-voter"
    assert page.node("n2")["lies"] is True
    assert page.do(do="byz", node="n2", kind="honest") == "n2 is honest again"
    page.wait(lambda: page.ask("snapshot")["headline"]["title"] == "All 4 nodes agree", "agreement again")
    before = page.ask("snapshot")["tree"]["finalized"]
    page.wait(lambda: page.ask("snapshot")["tree"]["finalized"] > before + 2, "finality")
    assert page.do(do="reorg", depth=1).startswith("reorg on n")
    with pytest.raises(urllib.error.HTTPError) as refused:
        page.do(do="reorg", depth=30)
    with refused.value as response:
        assert "can be replaced" in json.load(response)["error"]


def test_everything_is_there_and_nothing_leaves_the_machine(seen, network):
    one = seen()
    page = one.open()
    one.headline("All 4 nodes agree")
    page.locator("#tree .block").nth(3).wait_for()
    for width in (360, 1242):  # at the second, blocks fill the tree to its edge
        page.set_viewport_size({"width": width, "height": 900})
        page.reload()
        page.locator("#tree .block").nth(3).wait_for()
        assert page.evaluate(OUTSIDE) <= 0, width
    assert page.locator("#nodes tbody tr").count() == 4
    assert page.locator("#nodes .chip.good", has_text="running").count() == 4
    page.locator("#roots tbody tr").nth(3).wait_for()
    assert page.locator("#roots .wrong").count() == 0
    assert page.locator("#votes tbody tr").count() == 4
    assert page.locator("#links .peer").count() == 4
    assert page.locator("#links line").count() == 6
    assert page.locator("#charts .chart").count() == 4
    page.locator("#charts .column").nth(2).wait_for(state="attached")
    assert network.name in page.locator("#network").inner_text()
    one.check()


def test_a_split_is_made_seen_and_healed_by_buttons(seen):
    one = seen(color_scheme="dark")
    page = one.open()
    one.headline("All 4 nodes agree")
    page.get_by_role("button", name="Split", exact=True).click()
    page.locator("#faults .outcome", has_text="neither side can finalize").wait_for()
    one.headline("2 branches above")
    assert page.locator("#headline").get_attribute("data-tone") == "warn"
    page.locator("#roots .wrong").first.wait_for()
    assert page.locator("#links .link.cut").count() == 4
    assert page.locator("#faults .on li").count() == 1
    page.locator("#headline-details li", has_text="partition").first.wait_for()
    page.locator("#events .on", has_text="partition").wait_for()
    page.set_viewport_size({"width": 360, "height": 740})
    page.evaluate("scrollTo(0, 0)")
    wait_until(lambda: page.evaluate(ALL_HEADS_IN_SIGHT), 60, "all heads to be in sight")
    page.set_viewport_size({"width": 1280, "height": 900})
    page.locator("#next").get_by_role("button", name="evmesh heal").click()
    page.locator("#next-outcome", has_text="healed: partition").wait_for()
    one.headline("All 4 nodes agree")
    page.locator("#tree .block.lost").first.wait_for(state="attached")
    page.locator("#events li", has_text="reorganisation on").first.wait_for()
    assert page.locator("#faults .on li").count() == 0
    one.check()


def test_a_node_is_killed_and_started_by_keyboard(seen):
    one = seen()
    page = one.open()
    one.headline("All 4 nodes agree")
    page.keyboard.press("Tab")
    assert page.evaluate("document.activeElement.textContent") == "Skip to content"
    page.keyboard.press("Enter")
    assert page.evaluate("document.activeElement.id") == "content"
    page.get_by_label("Node", exact=True).focus()
    page.keyboard.press("End")
    page.keyboard.press("Tab")
    assert page.evaluate("document.activeElement.textContent") == "Kill"
    assert page.evaluate("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    page.keyboard.press("Enter")
    one.headline("3 of 4 nodes agree")
    row = page.locator("#nodes tbody tr").nth(3)
    row.locator(".chip", has_text="stopped").wait_for()
    page.get_by_role("button", name="Restart", exact=True).click()
    row.locator(".chip", has_text="running").wait_for()
    one.headline("All 4 nodes agree")
    nameless = page.evaluate(
        """[...document.querySelectorAll("button, a, input, select")].filter((one) =>
             !(one.textContent.trim() || one.getAttribute("aria-label") || one.labels?.length)).length"""
    )
    assert nameless == 0
    one.check()


def test_a_link_gets_slow_and_a_contract_is_explored(seen, network):
    started = network.json("deploy", "Counter")
    network.json("call", "Counter.increment")
    called = network.json("call", "Counter.increment")
    one = seen()
    page = one.open()
    page.get_by_role("button", name="Set link").click()
    page.locator("#links li", has_text="200 ms later").wait_for()
    page.get_by_role("button", name="Clear").click()
    page.locator("#links li", has_text="no fault on any link").wait_for()

    page.get_by_label("Search the chain").fill("counter")
    page.keyboard.press("Enter")
    page.get_by_role("heading", name="Counter", exact=True).wait_for()
    assert started["address"] in page.url
    variable = page.locator("#explorer tr", has=page.get_by_role("rowheader", name="number"))
    assert "2" in variable.locator("td").first.inner_text()
    page.get_by_role("link", name=called["hash"][:8]).first.click()
    page.get_by_role("heading", name="Call tree").wait_for()
    text = page.locator("#explorer").inner_text()
    for wanted in ("increment()", "NumberChanged", "Counter", "ok", called["hash"]):
        assert wanted in text
    page.get_by_role("link", name="place 0").click()
    page.get_by_role("heading", name="Block #").wait_for()
    assert "in the chain of n0, n1, n2, n3" in page.locator("#explorer").inner_text()
    page.get_by_label("Node that is asked").select_option("n3")
    page.locator("#explorer .mono.whole").first.wait_for()
    misses = (("0x" + "12" * 32, "no node knows"), ("9999999", "there is no block"), ("<b>", "nothing found for"))
    for text, said in misses:
        page.get_by_label("Search the chain").fill(text)
        page.keyboard.press("Enter")
        page.get_by_text(said).wait_for()
    one.check()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_phone_shows_all_of_it(seen, network, scheme):
    one = seen(viewport={"width": 360, "height": 740}, color_scheme=scheme, has_touch=True, is_mobile=True)
    page = one.open()
    one.headline("agree")
    page.locator("#tree .block").nth(2).wait_for()
    background = page.evaluate("getComputedStyle(document.body).backgroundColor")
    dark = sum(int(part) for part in background[4:-1].split(",")[:3]) < 200
    assert dark == (scheme == "dark")
    accounts = (network.accounts[0].checksummed, network.json("deploy", "DemoToken", "1")["address"])
    for route in ("#/", "#/blocks", "#/block/1", *(f"#/address/{address}" for address in accounts)):
        one.open(route)
        page.locator("#explorer[aria-busy]").wait_for(state="detached")
        page.evaluate("for (const one of document.querySelectorAll('details')) one.open = true")
        assert page.evaluate("document.documentElement.scrollWidth") <= 360, route
    one.check()


def test_a_node_alone_is_well(shell, browser):
    alone = shell.up("--nodes", "1", "--consensus", "instant")
    one = Seen(browser, alone.started["page"])
    page = one.open()
    one.headline("The node is well")
    assert page.locator("#nodes .chip").all_inner_texts() == ["running"]
    assert page.get_by_role("button", name="Kill").count() == 1
    assert page.get_by_role("button", name="Split").count() == 0
    one.check()
    alone.close()


def test_the_votes_of_a_development_network_are_for_decisions(shell, browser):
    network = shell.up("--dev", block_time=None)
    network.clients[0].call("anvil_setBalance", "0x" + "ab" * 20, "0x1")
    one = Seen(browser, network.started["page"])
    page = one.open()
    page.locator("#votes-note", has_text=" 2, round 0").wait_for()
    assert page.locator("#votes-note").inner_text().startswith("decision 2,")
    one.check()
    network.close()


def test_a_network_that_ends_is_told(shell, browser):
    short_lived = shell.up()
    one = Seen(browser, short_lived.started["page"])
    one.open()
    one.headline("All 4 nodes agree")
    shell.run("down", short_lived.name, "--remove")
    one.page.locator("#offline:not([hidden])").wait_for()
    one.context.close()
    short_lived.close()
    log = Path(short_lived.run_dir)
    wait_until(lambda: not log.exists(), 10, "the directory to be gone")
