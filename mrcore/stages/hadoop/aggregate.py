"""Hadoop's built-in reducer ``aggregate``. Each key is ``TYPE:NAME``, and ``TYPE`` selects the aggregate function.

The kernel delivers a key's values in batches, each value followed by an LF. Results do not depend on the batch
boundaries.
"""

from __future__ import annotations

import collections
import itertools
import math
import operator
import re
from collections.abc import Callable, Iterable, Iterator

from mrcore.errors import BudgetError, UserCodeError, shown
from mrcore.kernels.shuffle.hadoop_lines import LineJoiner
from mrcore.stages.hadoop.job import StreamingJob

_LONG_MAX = (1 << 63) - 1
_LONGS = re.compile(rb"(?:[-+]?[0-9]{1,100}\n)*")
_BLANK = rb"[\0-\t\v- ]"  # the whitespace that Java trims, except LF
_DECIMAL = rb"(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?[dDfF]?"
_DOUBLES = re.compile(rb"(?:%b*[-+]?(?:NaN|Infinity|%b)%b*\n)*" % (_BLANK, _DECIMAL, _BLANK))
# Also matches whitespace, since float() accepts only some of Java's.
_DOUBLE_SUFFIX = re.compile(rb"(?<=[0-9.])[dDfF]|" + _BLANK)
_ENTRY_BYTES = 120  # the memory of an entry in a set or a dict, excluding the bytes of the value
# Output is flushed after this many lines, or after a line of more than this many bytes.
_LINES_PER_WRITE = 1024

Batches = Iterator[bytes]


class _BadValue(Exception):
    """A value is invalid for its key's type. The arguments are the value and a description of the expected form."""


class _TooManyValues(Exception):
    """The distinct values of a key do not fit in memory."""


def write_aggregates(
    job: StreamingJob, blocks: Iterable[memoryview], write: Callable[[bytes], None], task: str, memory: int
) -> tuple[int, int, int]:
    """Aggregates sorted records, writing one line per key. Returns the numbers of keys, values and output lines.

    Raises:
        UserCodeError: a key has no known type, or a value does not fit it.
        BudgetError: the distinct values of a key exceed ``memory``.
    """
    reader = LineJoiner(job.shuffled, b"", bool(job.sort_fields))
    value_count = 0
    key_count = 0
    lines: list[bytes] = []

    def counted(group: Iterable[tuple[bytes, bytes]]) -> Batches:
        """Yields the value batches of one key, and adds their values to ``value_count``."""
        nonlocal value_count
        for _, batch in group:
            value_count += batch.count(b"\n")
            yield batch

    pairs = itertools.chain.from_iterable(map(reader.values_by_key, blocks))
    for key, group in itertools.groupby(pairs, operator.itemgetter(0)):
        kind, colon, name = key.partition(b":")
        aggregator = _BY_LOWER_NAME.get(kind.lower()) if colon else None
        if aggregator is None:
            remedy = f"begin each key with one of {', '.join(_AGGREGATORS)}, and a colon"
            raise UserCodeError(f"a key for -reducer aggregate has no type: {shown(key[:100])!r}, {task}: {remedy}")
        try:
            lines.append(b"%b%b%b\n" % (name, job.output_separator, aggregator(counted(group), memory)))
        except _BadValue as error:
            value, expected = error.args
            where = f"{shown(value[:100])!r} of the key {shown(key[:100])!r}, {task}"
            raise UserCodeError(f"a value is not {expected}: {where}: correct the mapper") from None
        except _TooManyValues:
            where = f"{shown(key[:100])!r}, {task}"
            raise BudgetError(f"too many distinct values for one key: {where}: raise --memory, or lower -j") from None
        key_count += 1
        if len(lines) == _LINES_PER_WRITE or len(lines[-1]) > _LINES_PER_WRITE:
            write(b"".join(lines))
            lines.clear()
    write(b"".join(lines))
    return key_count, value_count, key_count


def _values(batch: bytes) -> list[bytes]:
    """Splits a batch of LF-terminated values into a list."""
    return batch[:-1].split(b"\n")


def _checked(batch: bytes, pattern: re.Pattern[bytes], expected: str) -> bytes:
    """Returns ``batch`` if all its values match ``pattern``; otherwise raises _BadValue for the first mismatch."""
    valid_prefix = pattern.match(batch)
    assert valid_prefix is not None  # the pattern always matches at least the empty prefix
    if valid_prefix.end() < len(batch):
        raise _BadValue(batch[valid_prefix.end() :].partition(b"\n")[0], expected)
    return batch


def _long_aggregator(fold: Callable[[Iterable[int]], int]) -> Callable[[Batches, int], bytes]:
    """Returns an aggregator that applies ``fold`` (sum, min or max) to a key's values as 64-bit integers."""

    def fold_batch(batch: bytes) -> int:
        if fold is sum and 2 * batch.count(b"1\n") == len(batch):  # most jobs count, so all their values are 1
            return len(batch) // 2
        return fold(map(int, _checked(batch, _LONGS, "a whole number").split()))

    def aggregate(batches: Batches, memory: int) -> bytes:
        result = fold(map(fold_batch, batches))
        if not -_LONG_MAX - 1 <= result <= _LONG_MAX:  # Hadoop's sum would wrap around
            raise _BadValue(b"%d" % result, "within 64 bits")
        return b"%d" % result

    return aggregate


def _double_sum(batches: Batches, memory: int) -> bytes:
    """Adds a key's values as doubles from left to right, and returns the sum in Java's format."""
    total = 0.0
    for batch in batches:
        numbers = map(float, _DOUBLE_SUFFIX.sub(b"", _checked(batch, _DOUBLES, "a number")).split())
        # Not sum(), which may use compensated summation and so differ from Java.
        (total,) = collections.deque(itertools.accumulate(numbers, initial=total), 1)
    return _java_double(total)


def _string_aggregator(choose: Callable[..., bytes]) -> Callable[[Batches, int], bytes]:
    """Returns an aggregator that applies ``choose`` (min or max) to a key's values, in Java's string order."""

    def java_order(value: bytes) -> bytes:
        """Returns a sort key that orders UTF-8 text as Java orders strings.

        Java compares UTF-16 code units, so U+E000 to U+FFFF sort after all characters that need four bytes in UTF-8.
        """
        return value.replace(b"\xee", b"\xf5").replace(b"\xef", b"\xf6")

    def best_of(batch: bytes) -> bytes:
        return choose(_values(batch), key=None if batch.isascii() else java_order)

    return lambda batches, memory: choose(map(best_of, batches), key=java_order)


def _occurrences(batches: Batches, memory: int, *, has_counts: bool) -> collections.Counter[bytes]:
    """Returns how often each value occurs. With ``has_counts``, a value may end in a TAB and a repeat count.

    Raises:
        _TooManyValues: the distinct values need more than ``memory`` bytes.
    """
    occurrences = collections.Counter[bytes]()
    used_bytes = 0
    for batch in batches:
        values = _values(batch)
        distinct_before = len(occurrences)
        if has_counts and b"\t" in batch:
            for value in values:
                item, _, count = value.rpartition(b"\t") if b"\t" in value else (value, b"", b"1")
                occurrences[item] += int(_checked(count + b"\n", _LONGS, "a whole number"))
        else:
            occurrences.update(values)
        new_values = itertools.islice(reversed(occurrences), len(occurrences) - distinct_before)
        used_bytes += sum(map(len, new_values)) + _ENTRY_BYTES * (len(occurrences) - distinct_before)
        if used_bytes > memory:
            raise _TooManyValues
    return occurrences


def _unique_count(batches: Batches, memory: int) -> bytes:
    return b"%d" % len(_occurrences(batches, memory, has_counts=False))


def _histogram(batches: Batches, memory: int) -> bytes:
    """Returns the TAB-separated result of Hadoop's ``ValueHistogram``.

    It has the number of distinct values, then the minimum, median, maximum, mean and standard deviation of their
    counts.
    """
    counts = sorted(_occurrences(batches, memory, has_counts=True).values())
    mean = sum(counts) / len(counts)
    squares = 0.0
    for count in counts:
        squares += (count - mean) * (count - mean)
    deviation = math.sqrt(squares / len(counts))
    figures = (
        len(counts),
        counts[0],
        counts[len(counts) // 2],
        counts[-1],
        _java_double(mean),
        _java_double(deviation),
    )
    return b"%d\t%d\t%d\t%d\t%b\t%b" % figures


def _java_double(number: float) -> bytes:
    """Formats a number as Java's ``Double.toString`` does."""
    if math.isnan(number):
        return b"NaN"
    if math.isinf(number):
        return b"Infinity" if number > 0 else b"-Infinity"
    if not number or 1e-3 <= abs(number) < 1e7:
        return repr(number).encode()
    # Use scientific notation, with the fewest digits that round-trip.
    text = next(text for digits in range(1, 17) if float(text := f"{number:.{digits}E}") == number)
    mantissa, _, exponent = text.partition("E")
    return f"{mantissa}E{int(exponent)}".encode()


_AGGREGATORS: dict[str, Callable[[Batches, int], bytes]] = {
    "LongValueSum": _long_aggregator(sum),
    "LongValueMax": _long_aggregator(max),
    "LongValueMin": _long_aggregator(min),
    "DoubleValueSum": _double_sum,
    "StringValueMax": _string_aggregator(max),
    "StringValueMin": _string_aggregator(min),
    "UniqValueCount": _unique_count,
    "ValueHistogram": _histogram,
}
_BY_LOWER_NAME = {name.lower().encode(): aggregator for name, aggregator in _AGGREGATORS.items()}
