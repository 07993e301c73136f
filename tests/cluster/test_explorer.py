"""The page's explorer in a real browser: histories, calls, what was returned, and markup that stays text."""

from evmesh.network.abi import encode, selector
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.load.contracts import bundled
from evmesh.network.wallet import Fees, build, wait_included
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.scalars import Address
from tests.cluster.page_tabs import Buttons

FEES = Fees(10**11, 10**9)

EVIL = "<img src=x onerror=\"window.pwned='{}'\"><script>window.pwned='{}'</script>"


def test_a_transaction_that_fails_deep_inside_is_explained(network):
    """A call tree with its reason, of a contract that nobody named but by its code."""
    page = Buttons(network.started["page"])
    client, sender = network.clients[0], network.accounts[6]
    token = bundled("DemoToken")
    nonce = client.nonce(sender.address)

    def send(to, data):
        nonlocal nonce
        raw = build(sender, network.chain_id, nonce, FEES, 2_000_000, to, 0, data=data).encode()
        nonce += 1
        return wait_included(client, client.send_raw(raw), 30).receipt

    created = send(None, token.creation_data([1_000]))
    address = created["contractAddress"]
    receiver = network.accounts[7].checksummed
    target = Address(bytes.fromhex(address[2:]))
    paid = send(target, token.function("transfer").call_data([receiver, 400]))
    failed = send(target, token.function("transfer").call_data([receiver, 601]))
    told = page.ask(f"explore/tx/{failed['transactionHash']}")
    reason = "ERC20InsufficientBalance(sender=" + sender.checksummed + ", balance=600, needed=601)"
    assert (told["receipt"]["status"], told["calls"][0]["reason"]) == ("0x0", reason)
    assert told["to_contract"] == {"name": "DemoToken", "origin": "its code"}
    told = page.ask(f"explore/tx/{paid['transactionHash']}")
    assert told["call"]["name"] == "transfer"
    assert [one["value"] for one in told["logs"][0]["event"]["arguments"]] == [sender.checksummed, receiver, "400"]
    assert told["calls"][0]["call"]["results"][0]["value"] == "true"
    told = page.ask(f"explore/tx/{created['transactionHash']}")
    assert (told["brief"]["call"], told["brief"]["to_name"]) == ("creates a contract", "DemoToken")
    told = page.ask(f"explore/address/{address}")
    storage = {row["name"]: row["value"] for row in told["storage"]["rows"]}
    assert storage[f"_balances[{sender.checksummed}]"] == "600"
    assert storage[f"_balances[{receiver}]"] == "400"
    assert storage["_totalSupply"] == "1000"
    assert {one["hash"] for one in told["transactions"]} >= {paid["transactionHash"], failed["transactionHash"]}
    block = page.ask(f"explore/block/{int(paid['blockNumber'], 16)}?node=n3")
    assert block["node"] == "n3"
    assert "this" in block["held_by"].values()
    assert paid["transactionHash"] in [one["hash"] for one in block["transactions"]]
    listed = page.ask(f"explore/blocks?before={block['row']['number'] + 1}&count=2")
    assert [one["number"] for one in listed["blocks"]] == [block["row"]["number"], block["row"]["number"] - 1]
    assert page.ask(f"explore/search/{paid['transactionHash']}") == {"route": f"#/tx/{paid['transactionHash']}"}
    assert page.ask(f"explore/search/{address}")["route"].lower() == f"#/address/{address}"
    assert page.ask(f"explore/search/{block['row']['hash']}") == {"route": f"#/block/{block['row']['hash']}"}


def test_ether_from_a_contract_is_in_the_history(network):
    forwarder = bytes.fromhex("600a5f8160095f39f3" + "5f5f5f5f345f355af100")  # to the address in the call's data
    page, client, sender, taker = (
        Buttons(network.started["page"]),
        network.clients[0],
        network.accounts[8],
        b"\x55" * 20,
    )
    nonce = client.nonce(sender.address)
    created = client.send_raw(build(sender, network.chain_id, nonce, FEES, 200_000, None, 0, forwarder).encode())
    contract = bytes.fromhex(wait_included(client, created, 30).receipt["contractAddress"][2:])
    call = build(sender, network.chain_id, nonce + 1, FEES, 200_000, contract, 10**17, taker.rjust(32, b"\0"))
    sent = client.send_raw(call.encode())
    wait_included(client, sent, 30)
    (one,) = page.ask(f"explore/history/0x{taker.hex()}?node=n0")["transactions"]
    assert one["hash"] == sent
    assert [(move["gained"], move["amount"]) for move in one["moved"]] == [(True, "0.1 ETH")]


def test_the_history_of_an_account_is_whole_after_a_reorganisation(seen, network):
    page = Buttons(network.started["page"])
    client, sender = network.clients[0], network.accounts[9]
    first = client.nonce(sender.address)
    target = network.accounts[4].address
    for nonce in range(first, first + 30):
        last = client.send_raw(build(sender, network.chain_id, nonce, FEES, 21_000, target, 1).encode())
    wait_included(client, last, 30)
    page.ask(f"explore/address/{sender.checksummed}")
    page.wait(lambda: client.block_number() - client.block_number("finalized") > 3, "blocks that can be replaced")
    page.do(do="reorg", depth=2)
    page.wait(lambda: client.receipt(last), "the last transfer to be in a block again")

    def told():
        listed, before = [], ""
        while before is not None:
            more = page.ask(f"explore/history/{sender.checksummed}?node=n0&before={before}")
            listed += more["transactions"]
            before = more["older"]
        return [one["hash"] for one in listed]

    def in_chain():
        blocks = [client.block(number, full=True) for number in range(client.block_number(), -1, -1)]
        name = "0x" + sender.address.hex()
        return [
            one["hash"] for block in blocks for one in block["transactions"][::-1] if name in (one["from"], one["to"])
        ]

    listed = told()
    assert len(listed) >= 30
    assert listed == in_chain()
    one = seen()
    tab = one.open(f"#/address/{sender.checksummed}")
    rows = tab.locator("#explorer tr", has=tab.locator("a[href^='#/tx/']"))
    tab.get_by_role("button", name="older").click()
    tab.get_by_text("These are all.").wait_for()
    assert rows.count() == len(listed)
    one.check()


def test_what_came_back_stands_apart_from_arguments(seen, network):
    network.json("deploy", "DemoToken", "1000")
    sent = network.json("call", "DemoToken.transfer", network.accounts[3].checksummed, "5")
    one = seen()
    page = one.open(f"#/tx/{sent['hash']}")
    returned = page.locator("h3:text-is('Returned') + .values li")
    returned.wait_for()
    assert returned.all_inner_texts() == ["result true bool"]
    assert page.locator("h3:text-is('Arguments') + .values li").count() == 2
    assert page.locator(".calls .returns").all_inner_texts() == ["returned true"]
    assert "=5)" in page.locator(".calls .what").inner_text()
    one.check()


def test_a_time_beyond_the_browsers_calendar_is_shown_in_words(seen):
    one = seen(timezone_id="UTC")
    page = one.open()
    shown = page.evaluate("times => import('/format.js').then(it => times.map(it.moment))", [86_400, 2**48])
    assert shown == ["1970-01-02 00:00:00", "after the year 275000"]
    one.check()


def test_functions_are_called_and_transactions_sent_by_forms(seen, network):
    address = network.json("deploy", "DemoToken", "1000")["address"]
    receiver = network.accounts[8].checksummed
    one = seen()
    page = one.open(f"#/address/{address}")

    def function(name, *arguments):
        form = page.locator("details.function", has=page.locator("summary", has_text=name))
        form.locator("summary").click()
        for index, text in enumerate(arguments):
            form.locator("input").nth(index).fill(text)
        return form

    paid = function("transfer(", receiver, "7")
    paid.get_by_role("button", name="Call").click()
    paid.locator(".answers li", has_text="true").nth(3).wait_for()
    paid.get_by_role("button", name="Send").click()
    paid.locator(".outcome a").wait_for()
    paid.get_by_text("done, in block #").wait_for()
    page.get_by_label("n1").uncheck()
    held = function("balanceOf(", receiver)
    held.get_by_role("button", name="Call").click()
    held.locator(".answers li", has_text="7").nth(2).wait_for()
    assert [text[:2] for text in held.locator(".answers li").all_inner_texts()] == ["n0", "n2", "n3"]
    network.run("pause", "n2")
    held.get_by_role("button", name="Call").click()
    held.locator(".answers li", has_text="is stopped or paused").wait_for()
    network.run("resume", "n2")
    assert "differently" not in held.inner_text()
    paid.locator("input").nth(1).fill("1001")
    paid.get_by_role("button", name="Send").click()
    paid.get_by_text("ERC20InsufficientBalance(").wait_for()
    paid.locator("input").nth(1).fill("many")
    paid.get_by_role("button", name="Call").click()
    paid.get_by_text("'many' is not a number").wait_for()

    one.open(f"#/address/{receiver}")
    before = network.clients[0].balance(network.accounts[8].address)
    page.get_by_label("Amount", exact=True).fill("0.5")
    page.get_by_label("Signed by").select_option("2")
    page.get_by_role("button", name="Send ether").click()
    page.get_by_text("done, in block #").wait_for()
    assert network.clients[0].balance(network.accounts[8].address) == before + 5 * 10**17
    one.trouble = [text for text in one.trouble if "409" not in text and "400" not in text]  # the refusals above
    one.check()


def _push(data):
    return bytes([0x5F + len(data)]) + data


def _shouter(payload, topic, word, ending):
    """Creation code of a contract that answers every call with a log and ``payload``, returned or reverted with."""

    def copy(size, offset):
        return _push(size.to_bytes(2, "big")) + _push(offset.to_bytes(2, "big")) + b"\x5f\x39"

    def runtime(offset):
        size = _push(len(payload).to_bytes(2, "big"))
        return copy(len(payload), offset) + _push(topic) + size + b"\x5f\xa1" + size + b"\x5f" + ending

    code = runtime(len(runtime(0))) + payload
    head = _push(word) + b"\x5f\x55"
    deploy = len(head) + len(copy(0, 0)) + 5
    return head + copy(len(code), deploy) + _push(len(code).to_bytes(2, "big")) + b"\x5f\xf3" + code


def _said(text):
    return encode(["string"], [text])


def _hostile_contracts(network):
    """Contracts whose names, fields, events, values, storage and reasons are markup. (addresses, transactions)."""
    client, sender = network.clients[0], network.accounts[5]
    run = RunDirectory(network.run_dir)
    nonce = client.nonce(sender.address)
    addresses, transactions = [], []

    def send(to, data):
        nonlocal nonce
        raw = build(sender, network.chain_id, nonce, FEES, 3_000_000, to, 0, data=data).encode()
        nonce += 1
        return wait_included(client, client.send_raw(raw), 30).receipt

    event, function = EVIL.format(*"ee"), EVIL.format(*"ff")
    string = {"name": EVIL.format(*"aa"), "type": "string", "indexed": False}
    entries = [
        {"type": "event", "name": event, "inputs": [string], "anonymous": False},
        {"type": "function", "name": function, "inputs": [], "outputs": [string], "stateMutability": "view"},
    ]
    word = b"<b>pwn</b>".ljust(31, b"\0") + b"\x14"
    layout = {
        "storage": [{"label": EVIL.format(*"ll"), "slot": "0", "offset": 0, "type": "t_string_storage"}],
        "types": {"t_string_storage": {"encoding": "bytes", "label": "string", "numberOfBytes": "32"}},
    }
    topic = keccak256(f"{event}(string)".encode())
    reason = selector("Error(string)") + _said(EVIL.format(*"rr") + "\u202e\x00gnp.exe")
    for payload, ending in ((_said(EVIL.format(*"vv")), b"\xf3"), (reason, b"\xfd")):
        receipt = send(None, _shouter(payload, topic, word, ending))
        assert receipt["status"] == "0x1"
        address = receipt["contractAddress"]
        run.add_contract(EVIL.format(*"nn") + address[-4:], address, entries, layout)
        addresses.append(address)
        data = selector(f"{function}()")
        transactions.append(send(Address(bytes.fromhex(address[2:])), data)["transactionHash"])
    return addresses, transactions


def test_nothing_that_a_contract_says_becomes_markup(seen, network):
    addresses, transactions = _hostile_contracts(network)
    one = seen()
    page = one.open()
    one.headline("agree")
    texts = {}
    for route in [*(f"#/tx/{tx}" for tx in transactions), *(f"#/address/{address}" for address in addresses)]:
        one.open(route)
        page.locator("#explorer[aria-busy]").wait_for(state="detached")
        page.get_by_role("heading", name="Overview").wait_for()
        texts[route] = page.locator("#explorer").inner_text()
        assert page.evaluate("window.pwned") is None
        assert page.locator("img").count() == 1  # the page's own
        assert page.locator("main script, main b, main svg[onload]").count() == 0
    # all of it is there to be read
    first, second, stored, _ = texts.values()
    assert all(f"window.pwned='{mark}'" in first for mark in "nefav")
    assert "window.pwned='r'" in second
    assert "\\u{202e}\\u{0}gnp.exe" in second
    assert all(f"window.pwned='{mark}'" in stored for mark in "nlv")
    assert "<b>pwn</b>" in stored
    one.check()
