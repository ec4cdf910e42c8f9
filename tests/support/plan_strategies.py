"""Plans of all sorts for hypothesis: chains over small texts and items, whose steps fit what comes before them."""

from __future__ import annotations

from typing import Any

import hypothesis.strategies as st

import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.plan import nodes
from mrcore.plan.nodes import Apply, Collect, Counting, Distinct, Group, Items, Limit, Node, Scan, Size, Sort, Tokens
from mrcore.runtime.cache import CacheCell

WORDS = ["a", "b", "ab", "B", "c_1", "é", "to", "be"]
lines = st.lists(st.sampled_from(WORDS), max_size=5).map(" ".join)
texts = st.fixed_dictionaries(
    {
        name: st.lists(lines, max_size=6).map(lambda found: "".join(line + "\n" for line in found).encode())
        for name in ("one", "two")
    }
)
KEYS = [
    KeyExtraction(),
    KeyExtraction("ascii", True),
    KeyExtraction("unicode", True),
    KeyExtraction("lines"),
    KeyExtraction("regex:[a-z]+"),
    KeyExtraction("whitespace", n_max=2),
    KeyExtraction("unicode", n_min=2, n_max=2),
    KeyExtraction("ascii", n_min=2, n_max=3, cross_lines=True),
]


def length(element: Any) -> int:
    return len(element)


def half(element: Any) -> Any:
    return element[: len(element) // 2]


def is_long(element: Any) -> bool:
    return len(element) > 1


def twice(element: Any) -> list[Any]:
    return [element, element]


def value_is_odd(pair: Any) -> bool:
    return bool(pair[1] % 2)


def turned(pair: Any) -> Any:
    return pair[1], pair[0]


def key_of(pair: Any) -> Any:
    return pair[0]


@st.composite
def text_plans(draw: Any) -> Node:
    """Elements that are text."""
    scan = Scan(draw(st.sampled_from([("one",), ("one", "two")])), draw(st.sampled_from([None, "utf-8"])))
    plan: Node = draw(st.sampled_from([scan, *(Tokens(scan, keys) for keys in KEYS)]))
    for _ in range(draw(st.integers(0, 2))):
        plan = draw(
            st.sampled_from(
                [
                    Apply(plan, "map", half),
                    Apply(plan, "filter", is_long),
                    Apply(plan, "flat_map", twice),
                    Distinct(plan),
                    Tokens(plan, draw(st.sampled_from(KEYS))),
                    nodes.Verify(plan),
                    nodes.Union((plan, plan)),
                    nodes.Checkpoint(plan),
                    nodes.Cache(plan, CacheCell()),
                    Limit(plan, draw(st.integers(0, 5))),
                ]
            )
        )
    return plan


@st.composite
def number_plans(draw: Any) -> Node:
    """Pairs of text and its number, or of an int and another."""
    text = draw(text_plans())
    aggregate = draw(st.sampled_from([mr.Sum(), mr.Max(), mr.Count()]))
    plan: Node = draw(
        st.sampled_from(
            [
                Group(text, Counting()),
                Group(text, Counting(2)),
                Group(Apply(Apply(text, "key_by", length), "map", turned), aggregate),
                Items((("a", 1), ("b", 2), ("a", 3), ("c", 2))),
            ]
        )
    )
    for _ in range(draw(st.integers(0, 3))):
        plan = draw(
            st.sampled_from(
                [
                    Apply(plan, "filter", value_is_odd),
                    Sort(plan, draw(st.integers(1, 4))),
                    nodes.Repartition(plan),
                    nodes.Verify(plan),
                    Group(plan, mr.Sum()),
                    Group(plan, mr.Min()),
                    nodes.Checkpoint(plan),
                    nodes.Union((plan, Group(plan, mr.Sum()))),
                    nodes.Union((Sort(plan, 2), plan)),
                    nodes.Cache(plan, CacheCell()),
                    Limit(plan, draw(st.integers(0, 4))),
                ]
            )
        )
    return plan


@st.composite
def plans(draw: Any) -> Node:
    """Whole plans, with an end or several, which share what they can."""
    text = draw(text_plans())
    numbers = draw(number_plans())
    plain = draw(
        st.sampled_from(
            [
                text,
                numbers,
                Apply(numbers, "map", turned),
                Group(Apply(numbers, "map", turned)),
                Apply(numbers, "map", key_of),
                Group(
                    nodes.Tokens(Scan(("one", "two")), KeyExtraction(), document=True),
                    nodes.Postings(draw(st.booleans())),
                ),
            ]
        )
    )
    ends: list[nodes.End] = [
        Collect(plain),
        Collect(plain, draw(st.integers(0, 5))),
        Size(plain),
        nodes.Write(text, "text", single=True),
        nodes.Write(numbers, single=True),
        Size(Distinct(text, approx=True)),
    ]
    chosen = draw(st.lists(st.integers(0, len(ends) - 1), min_size=1, max_size=3))  # hypothesis keeps what lists() got
    return nodes.ends_of([ends[index] for index in chosen])
