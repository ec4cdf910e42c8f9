"""Running totals against a dict."""

import random

import pytest
import reference
from hypothesis import given
from hypothesis import strategies as st

from mrcore.errors import CorruptionError, MrcoreError
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.streaming.totals import Totals, first_key, leave_out, match, seek

KEYS = [b"", b"\0", b"a", b"a" * 7, b"a" * 8, b"a" * 16, b"b" * 300, b"c" * 70_000]
changes = st.dictionaries(st.sampled_from(KEYS) | st.binary(max_size=3), st.integers(-(2**40), 2**40), max_size=200)


def add(totals, block):
    """All that comes out. There must be room."""
    found = b"".join(map(bytes, totals.add(block)))
    assert totals.added == len(block)
    return found


def written(totals, kind="sum", **how):
    return b"".join(map(bytes, Merge(totals.write(1000), "records", kind=kind, **how)))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("lines", [True, False])
@given(epochs=st.lists(changes, max_size=4))
def test_new_totals_come_in_the_order_of_changes(lines, epochs):
    totals = Totals(1 << 22, lines=lines)
    held = {}
    encode = reference.encode_lines if lines else reference.encode_records
    for epoch in epochs:
        pairs = sorted(epoch.items())
        assert add(totals, reference.encode_records(pairs)) == encode(reference.totals(held, pairs))
        assert totals.changed == len(pairs)
        assert reference.decode_records(written(totals)) == [(key, held[key]) for key, _ in pairs]
    assert len(totals) == len(held)
    assert totals.changed == 0


def test_small_sums_are_kept_and_not_given():
    totals = Totals(1 << 20, lines=True, least=3)
    assert [add(totals, reference.encode_records([(b"a", 1), (b"b", 3)])) for _ in range(3)] == [
        b"b\t3\n",
        b"b\t6\n",
        b"a\t3\nb\t9\n",
    ]


def test_records_that_do_not_fit_are_left_unconsumed():
    totals = Totals(1 << 18)
    held = {}
    draw = random.Random(3)
    pairs = sorted({draw.randbytes(draw.randrange(30)): 1 for _ in range(20_000)}.items())
    block = reference.encode_records(pairs)
    found = reference.decode_records(b"".join(map(bytes, totals.add(block))))
    assert found == reference.totals(held, pairs[: len(found)])
    assert 2000 < len(found) == len(totals) < len(pairs)
    assert reference.decode_records(block[totals.added :]) == pairs[len(found) :]
    assert not totals.put(block)
    assert len(reference.decode_records(totals.missing(block))) == len(pairs) - len(totals)
    totals.clear()
    assert reference.decode_records(add(totals, reference.encode_records(pairs[:1]))) == pairs[:1]


def test_written_totals_come_back():
    """A run that is given first is the newer one."""
    totals = Totals(1 << 20)
    assert totals.put(reference.encode_records([(b"a", 5), (b"c", -2)]))
    assert totals.put(reference.encode_records([(b"a", 1), (b"b", 2)]))
    assert totals.changed == 0
    assert reference.decode_records(totals.missing(reference.encode_records([(b"a", 1), (b"x", 1)]))) == [(b"x", 1)]
    assert add(totals, reference.encode_records([(b"a", 1), (b"b", 1), (b"c", 1)])) == reference.encode_records(
        [(b"a", 6), (b"b", 3), (b"c", -1)]
    )


def of_rows(rows, largest):
    return reference.encode_varint(rows) + reference.encode_varint(len(largest) + 1) + largest


def test_states_that_grow_move():
    """Each state has the number of rows and the largest string, which become longer and longer."""
    states = States([("rows", "int", 0), ("max", "string", 0)])
    draw = random.Random(5)
    totals = Totals(1 << 20, "states", states=states)
    held = {}
    changed = set()
    for epoch in range(300):
        rows = {b"%d" % draw.randrange(50): b"%03d" % epoch + b"x" * draw.randrange(3 * epoch + 1) for _ in range(40)}
        for key, text in rows.items():
            count, largest = held.get(key, (0, b""))
            held[key] = count + 1, max(largest, text)
        changed |= rows.keys()
        block = reference.encode_bytes_records((key, of_rows(1, rows[key])) for key in sorted(rows))
        assert add(totals, block) == reference.encode_bytes_records((key, of_rows(*held[key])) for key in sorted(rows))
        if epoch % 3 == 2:
            wanted = reference.encode_bytes_records((key, of_rows(*held[key])) for key in sorted(changed))
            assert written(totals, "states", states=states) == wanted
            changed.clear()
    assert len(totals) == len(held)


def test_records_are_found_in_sorted_blocks():
    draw = random.Random(7)
    here, there = [sorted({draw.randbytes(draw.randrange(3)): 1 for _ in range(300)}.items()) for _ in range(2)]
    block = reference.encode_records(here)
    other = reference.encode_records(there)
    assert reference.decode_records(match(block, other, "sum")) == [pair for pair in here if pair in there]
    rest = leave_out(block, match(block, other, "sum"), "sum")
    assert reference.decode_records(rest) == [pair for pair in here if pair not in there]
    assert match(b"", other, "sum") == match(block, b"", "sum") == leave_out(b"", b"", "sum") == b""
    for key, _ in there:
        rest = reference.decode_records(block[seek(block, 0, key, "sum") :])
        assert rest == [pair for pair in here if pair[0] >= key]
    assert first_key(block) == here[0][0]


def test_bad_records_and_sums_have_an_error():
    totals = Totals(1 << 20)
    block = reference.encode_records([(b"word", 1)])
    for call in (
        totals.put,
        totals.missing,
        lambda block: list(totals.add(block)),
        lambda one: match(one, one, "sum"),
        lambda one: leave_out(one, b"", "states"),
    ):
        with pytest.raises(CorruptionError):
            call(block[:-1])
    add(totals, reference.encode_records([(b"a", 2**63 - 1)]))
    with pytest.raises(MrcoreError, match="int64"):
        add(totals, reference.encode_records([(b"a", 1)]))
