"""A generator that also returns a value gets a warning, because nothing receives that value."""

import contextlib
import functools
import textwrap
import warnings

import pytest

import mrcore as mr

PAIRS = mr.from_items([("a", 1)])
BLOCKS = {
    "if": "if element:\n {}",
    "for": "for _ in element:\n for _ in element:\n  {}",
    "with": "with nothing():\n {}",
    "finally": "try:\n {}\nfinally:\n print()",
    "except": "try:\n print()\nexcept ValueError:\n {}",
    "except as": "try:\n print()\nexcept ValueError as error:\n {}",
}
LOST = ["element, 1", "'a', 1", "[(element, 1)]", "element", "0", "list(element)", "element or None", "element or []"]


def generator_with(block, statement):
    body = textwrap.indent(BLOCKS[block].format(statement), " ")
    namespace = {"nothing": contextlib.nullcontext}
    exec(f"def generate(element, *others):\n yield element\n{body}\n yield element", namespace)
    return namespace["generate"]


def warnings_of(build):
    with warnings.catch_warnings(record=True, action="always") as caught:
        build()
    return [str(warning.message) for warning in caught]


@pytest.mark.parametrize("block", BLOCKS)
def test_any_returned_value_gets_a_warning(block):
    for value in [*LOST, "element if others else None"]:
        assert len(warnings_of(functools.partial(PAIRS.flat_map, generator_with(block, f"return {value}")))) == 1, value


@pytest.mark.parametrize("block", BLOCKS)
def test_returning_nothing_gets_no_warning(block):
    statements = ["pass", "return", "return None", "yield from element", "key = lambda: 1"]
    for statement in statements + (["return ()", "return []"] if block in ("if", "for", "except") else []):
        assert warnings_of(functools.partial(PAIRS.flat_map, generator_with(block, statement))) == [], statement


def test_a_function_that_only_returns_or_only_yields_gets_no_warning():
    for function in (lambda pair: [pair], lambda pair: (yield pair), lambda pair: (item for item in pair), list):
        assert warnings_of(functools.partial(PAIRS.flat_map, function)) == []


@pytest.mark.parametrize("method", ["map", "map_batches", "combine", "reduce", "teardown"])
def test_the_warning_names_the_method_of_a_class_and_the_line(method):
    members = {"map": lambda self, line, ctx: [], "reduce": lambda self, key, values, ctx: []}
    job = type("Job", (mr.MapReduce,), members | {method: generator_with("if", "return [element]")})
    assert warnings_of(lambda: mr.read_text(__file__).map_reduce(job)) == [
        f"Job.{method} yields, so the value that it returns in line 4 is lost: write yield, or yield from for several "
        "results, and then a bare return"
    ]


@pytest.mark.parametrize("method", ["flat_map", "flat_map_values", "map_partitions"])
def test_the_generators_of_dataset_methods_get_the_warning(method):
    function = generator_with("if", "return [element]")
    instance = type("Callable", (), {"__call__": function})()
    for given in (function, functools.partial(function, 1), instance, instance.__call__):
        (text,) = warnings_of(functools.partial(getattr(PAIRS, method), given))
        assert text.startswith(f"the function of {method}() yields, so the value that it returns in line 4 is lost")


@pytest.mark.parametrize("method", ["on_row", "on_timer"])
def test_the_methods_of_a_keyed_process_get_the_warning(method):
    members = {"on_row": lambda self, key, row, ctx: None, method: generator_with("if", "return [element]")}
    groups = mr.from_dicts([{"key": 1, "time": 1}]).with_time("time", unit="s").group_by("key")
    (text,) = warnings_of(lambda: groups.process(type("Process", (mr.KeyedProcess,), members)()))
    assert text.startswith(f"Process.{method} yields")


def test_a_generator_that_map_passes_on_gets_no_warning():
    """A later function may read its result with ``yield from``."""
    assert warnings_of(lambda: PAIRS.map(generator_with("if", "return 1"))) == []
