"""The canonical walk: equal values, equal digests; others, others. Cycles, sharing, depth, and sets."""

import copy
import sys

import pytest
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.engine.python.fingerprint import fingerprint_of
from mrcore.engine.udf import canonical
from mrcore.engine.udf.canonical import BULK_ITEMS, BYTES_LARGE, CanonicalHasher, SetTooLargeError

DEEP = 20_000  # some two times what C's stack holds

ATOMS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-3, 3),
    st.integers(),
    st.floats(allow_nan=False),
    st.text(max_size=3),
    st.binary(max_size=3),
    st.sampled_from([1, 1.0, True, "1", b"1", 1 + 0j, 0.0, -0.0, ..., "\udc80"]),
)
CONSTANTS = st.recursive(
    ATOMS, lambda inner: st.lists(inner, max_size=3).map(tuple) | st.frozensets(inner, max_size=3), max_leaves=8
)
VALUES = st.recursive(
    CONSTANTS,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.lists(inner, max_size=3).map(tuple),
        st.sets(CONSTANTS, max_size=3),
        st.dictionaries(CONSTANTS, inner, max_size=3),
    ),
    max_leaves=12,
)


class Thing:
    """Compared and hashed by identity."""

    def __init__(self, name=None):
        self.name = name


def spelled(value) -> str:
    """A text that says a value exactly, its sets in an order of their own."""
    inside = value
    if isinstance(value, dict):
        inside = [pair for item in value.items() for pair in item]
    if isinstance(value, set | frozenset):
        return f"{type(value).__name__}({sorted(map(spelled, value))})"
    if isinstance(value, dict | list | tuple):
        return f"{type(value).__name__}({[spelled(part) for part in inside]})"
    return repr(value)


@given(VALUES, VALUES)
def test_two_values_have_one_digest_where_they_are_the_same_and_only_there(one, other):
    assert (CanonicalHasher().walk(one) == CanonicalHasher().walk(other)) == (spelled(one) == spelled(other))


@given(VALUES)
def test_the_identity_of_equal_constants_does_not_affect_the_digest(value):
    copied = copy.deepcopy(value)
    assert CanonicalHasher().walk([value, copied]) == CanonicalHasher().walk([copied, value])
    assert CanonicalHasher().walk(copy.deepcopy(value)) == CanonicalHasher().walk(value)
    assert fingerprint_of(value) == CanonicalHasher().walk(value)


@given(st.lists(CONSTANTS, max_size=4).map(tuple))
def test_a_repeated_constant_hashes_like_two_equal_constants(value):
    assert CanonicalHasher().walk((value, value, [])) == CanonicalHasher().walk((value, copy.deepcopy(value), []))
    assert CanonicalHasher().walk([value, value]) == CanonicalHasher().walk([value, (*value,)])


@given(st.permutations([(1, frozenset({"a"})), "b", 2.5, (), ("c", ((),)), None]))
def test_set_insertion_order_does_not_affect_the_digest(members):
    assert CanonicalHasher().walk(set(members)) == CanonicalHasher().walk({members[-1], *members})
    one = CanonicalHasher().walk(frozenset(members))
    assert one == CanonicalHasher().walk(frozenset(reversed(members)))
    assert one != CanonicalHasher().walk(set(members))


@each("size", [0, 1, BULK_ITEMS - 1, BULK_ITEMS, BULK_ITEMS + 1, 3 * BULK_ITEMS])
def test_different_long_sequences_have_different_digests(size):
    values = list(range(size))
    digests = {
        CanonicalHasher().walk(one)
        for one in (values, tuple(values), values[1:], [*values, 0], [*values, []], dict.fromkeys(values), set(values))
    }
    assert len(digests) == (6 if size == 0 else 7)


@each("size", [BYTES_LARGE - 1, BYTES_LARGE, BYTES_LARGE + 1, 1 << 20])
def test_different_long_strings_and_bytes_have_different_digests(size):
    values = ["é" * size, "é" * (size - 1) + "e", b"x" * size, b"x" * (size - 1), "x" * size, "\udc80" * size]
    assert len({CanonicalHasher().walk(value) for value in values}) == len(values)
    assert CanonicalHasher().walk("é" * size) == CanonicalHasher().walk("".join(["é"] * size))


def test_a_list_that_marshal_refuses_is_hashed_item_by_item(monkeypatch):
    real = canonical.dumps

    def dumps(value, version):
        if isinstance(value, list):
            raise ValueError("unmarshallable object")
        return real(value, version)

    monkeypatch.setattr(canonical, "dumps", dumps)
    values = [1, "a", ("b", 2)]
    digests = [CanonicalHasher().walk(one) for one in (values, [1, "a", ("b", 3)], [1, "a", "b", 2])]
    assert len(set(digests)) == 3
    assert CanonicalHasher().walk(copy.copy(values)) == digests[0]


# ---- sharing, cycles, depth -------------------------------------------------------------


def test_a_shared_mutable_object_hashes_differently_from_two_equal_ones():
    shared = []
    assert CanonicalHasher().walk([shared, shared]) != CanonicalHasher().walk([[], []])
    pair = (shared, 1)
    assert CanonicalHasher().walk([pair, pair]) == CanonicalHasher().walk([pair, pair])
    assert CanonicalHasher().walk([pair, pair]) != CanonicalHasher().walk([([], 1), ([], 1)])


def loops():
    """Values that lead back to themselves, each another."""
    one = []
    one.append(one)
    two = [[]]
    two[0].append(two)
    table = {}
    table["self"] = table
    inside = []
    pair = (inside, 1)
    inside.append(pair)
    return {"list": one, "two": two, "dict": table, "tuple": pair, "list with a tuple": inside}


def test_cycles_end_and_are_told_apart():
    digests = {name: CanonicalHasher().walk(value) for name, value in loops().items()}
    assert len(set(digests.values())) == len(digests)
    assert digests == {name: CanonicalHasher().walk(value) for name, value in loops().items()}


@pytest.mark.slow
@each(
    ("wrap", "depth"),
    [
        (lambda inner: [inner], DEEP),
        (lambda inner: (inner, None), DEEP),
        (lambda inner: {"k": inner}, DEEP),
        (lambda inner: frozenset({inner}), DEEP // 5),
        (lambda inner: frozenset({(inner, 1)}), DEEP // 5),
    ],
)
def test_depth_does_not_exhaust_the_stack(wrap, depth):
    def deep(bottom):
        value = bottom
        for _ in range(depth):
            value = wrap(value)
        return value

    limit = sys.getrecursionlimit()
    assert CanonicalHasher().walk(deep("x")) == CanonicalHasher().walk(deep("x")) != CanonicalHasher().walk(deep("y"))
    assert sys.getrecursionlimit() == limit


@each("wrap", [lambda x: (x, x), lambda x: [x, x], lambda x: frozenset({(x, 1), (x, 2)})])
@each("bottom", [(1,), frozenset({2})])
def test_a_heavily_shared_object_is_walked_once(wrap, bottom):
    value = bottom
    for _ in range(40):
        value = wrap(value)
    assert len(CanonicalHasher().walk(value)) == 32


def test_a_type_that_is_not_known_is_refused():
    with pytest.raises(TypeError, match="no canonical form"):
        CanonicalHasher().walk([object()])


# ---- sets of what is not constant ------------------------------------------------------------


def things(names, order):
    made = {name: Thing(name) for name in order}
    return {made[name] for name in names}


@given(st.permutations("abcdef"))
def test_sets_of_objects_have_no_order(order):
    assert fingerprint_of(things("abc", order)) == fingerprint_of(things("cba", "abcdef"))
    assert fingerprint_of(things("abc", order)) != fingerprint_of(things("abd", order))


def test_a_shared_frozenset_of_objects_hashes_differently_from_two_equal_ones():
    one = frozenset({Thing(1), "x"})
    other = frozenset({Thing(1), "x"})
    assert fingerprint_of([one, one]) != fingerprint_of([one, other])


def test_a_tuple_with_a_class_hashes_alike_whether_or_not_a_set_contained_it():
    pairs = [(Thing, number) for number in range(3)]
    equal = [(Thing, number) for number in range(3)]
    assert fingerprint_of([set(pairs), *pairs]) == fingerprint_of([set(equal), *pairs])


def ring(names):
    """Things that hold the set that holds them."""
    made = things(names, names)
    for thing in made:
        thing.all = made
        thing.pair = frozenset({thing, "x"})
    return made


def test_cyclic_sets_have_order_independent_fingerprints():
    assert fingerprint_of(ring("abc")) == fingerprint_of(ring("cab")) != fingerprint_of(ring("abd"))


def test_a_class_with_a_set_of_its_own_instances_can_be_fingerprinted():
    def made(names):
        class Known:
            found: set = set()  # noqa: RUF012 - shared by all, which is the point

            def __init__(self, name):
                self.name = name

        class Other(Known):
            found: set = set()  # noqa: RUF012

        Known.found |= {Known(name) for name in names} | {Other(name) for name in names}
        Other.found |= {Known(name) for name in names}
        return Known

    assert fingerprint_of(made("ab")) == fingerprint_of(made("ba")) != fingerprint_of(made("ac"))
    both = {made("ab"), made("ab")}
    assert fingerprint_of(both) == fingerprint_of({made("ba"), made("ab")})


def test_sets_that_reach_too_many_objects_are_hashed_by_type(monkeypatch):
    monkeypatch.setattr(canonical, "SET_STEPS_MAX", 100)

    def net(size, last):
        nodes = [Thing(number) for number in range(size)]
        nodes[-1].name = last
        for node in nodes:
            node.near = set(nodes[:3])
            node.all = nodes
        return nodes

    with pytest.raises(SetTooLargeError):
        short = type("Short", (CanonicalHasher,), {"other": lambda self, value: self.hash_if_visited(value)})
        short().walk({*map(Thing, range(200))})
    assert fingerprint_of(net(30, "x")) == fingerprint_of(net(30, "x"))
    assert fingerprint_of(net(30, "x")) != fingerprint_of(net(30, "y")), "what is not in the sets counts still"
    assert fingerprint_of({*map(Thing, range(200))}) == fingerprint_of({*map(Thing, range(1, 201))})
    assert fingerprint_of({*map(Thing, range(200))}) != fingerprint_of({*map(Thing, range(201))})
