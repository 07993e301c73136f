"""What the tests of README.md and TUTORIAL.md take for the same answer, and what not."""

import pytest

from tests.cluster.typed_pages import Step, fits, steps_of

SENT = "0xf36d…1ce8  pending on n2,n3 (41 ms)  included #26 by n3 (0.51 s)"
TREE = """#20 0x38df29…  slot 26  by n1  weight 4  finalized
#21 0x2f840b…  slot 27  by n0  weight 4
#22 0x2b7492…  slot 28  by n2  weight 4  safe  justified
└─ #23 0xfff85a…  slot 31  by n2  weight 2  ◀ head of n2 and n3""".splitlines()


@pytest.mark.parametrize(
    ("page", "said"),
    [
        ([SENT], ["0xab12cd34  pending on n0 (1.2 s)  included #7 by n0 (3 s)"]),
        (["stopped vivid-swan (n0, n1)"], ["stopped brave-otter (n0, n1, n2, n3)"]),
        (["a", "…", "z"], ["a", "z"]),
        (["a", "…", "z"], ["a", "b", "z", "c", "z"]),
        (TREE, [TREE[0], TREE[1], TREE[3]]),
        (["10 accounts, 1,000.5 gas"], ["7 accounts, 12 gas"]),
    ],
)
def test_the_same_shape(page, said):
    assert fits(page, said)


@pytest.mark.parametrize(
    ("page", "said"),
    [
        ([SENT], ["0xab12cd34  pending on n0 (1.2 s)"]),
        ([SENT], [SENT, "error: more"]),
        ([SENT], []),
        (["a", "…", "z"], ["a", "b"]),
        (["✔ all agree"], ["✘ n3 differs"]),
        (TREE, TREE[:3]),
    ],
)
def test_another_shape(page, said):
    assert not fits(page, said)


def test_steps():
    page = "```console\n$ one\nan answer\n$ echo $?\n3\n$ two\n```\ntext\n"
    page += "```python\n# a.py\nb = 1\n```\n```python\nc\n```\n"
    steps = steps_of(page)
    assert steps == [Step("one", answer=["an answer"], exit_code=3), Step("two"), Step("# a.py\nb = 1\n", "a.py")]
