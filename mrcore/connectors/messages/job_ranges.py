"""Pins the offset ranges that a batch job reads from its message sources, once for all its stages and tasks."""

from __future__ import annotations

import contextlib
import copy
import functools
import threading
from typing import TypeVar

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.urls import stop_checks
from mrcore.connectors import outages
from mrcore.connectors.messages.enumerator import call_source, list_partitions
from mrcore.connectors.messages.message_input import MessageInput
from mrcore.connectors.messages.range_reader import RangeReader, check_log, listed_again, unavailable
from mrcore.engine.scan.job_sources import JobSource
from mrcore.errors import Unavailable, shown
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.discovery.message_ranges import MessageRange, SourceRanges

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.connectors.source_reader import SourcePartition
    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.scan.message_rows import MessageFormat

    Listing = Mapping[str, SourcePartition]

T = TypeVar("T")

SAMPLE_PLACES = 3
PLACE_MESSAGES = 300
PLACE_BYTES = 32 << 10
SAMPLE_MEMORY = 4 << 20


class JobRanges:
    """The offset ranges that one batch job reads.

    Args:
        earlier: the ranges of an interrupted run that this job resumes. They stay valid while their logs only grow.
        is_for_job: whether the ranges are for an actual job. If not, no notices are shown to the user.

    Attributes:
        fixed: the ranges of each source, by its number.
    """

    def __init__(self, earlier: Sequence[SourceRanges] = (), *, is_for_job: bool = True) -> None:
        self._earlier = earlier
        self._is_for_job = is_for_job
        self._keys: list[tuple[MessageInput, bytes]] = []
        self._sources: list[StreamSource] = []
        self._formats: list[MessageFormat] = []
        self.fixed: list[SourceRanges] = []

    def inputs_of(self, messages: MessageInput, cut: bytes) -> list[Input]:
        """Returns an input for each partition of a source.

        Args:
            cut: the encoded source offsets of a stream, which define the ranges. If empty, the ranges end at the
                current ends of the partitions.

        Raises:
            MrcoreError: the source cannot be read.
        """
        if (messages, cut) not in self._keys:
            # A stream or another job may use the user's object meanwhile, and a source gets one call at a time.
            source = call_source(messages.source, "__getstate__", lambda: copy.deepcopy(messages.source))
            with contextlib.closing(source):
                self.fixed.append(self._pin_ranges(MessageInput(source, messages.format), cut))
            rules = messages.format.rules
            if rules.resolution == "inferred":  # a resumed job keeps the schemas that it began with
                schemas = self.fixed[-1].schemas
                rules = replace(rules, resolution="writer") if schemas is None else replace(rules, schemas=schemas)
            self._formats.append(messages.format._replace(rules=rules))
            self._keys.append((messages, cut))
            self._sources.append(source)
        ranges = self.fixed[self._keys.index((messages, cut))].ranges
        return [Input((messages.source.prefix + span.name).encode(), span.size, True, messages=span) for span in ranges]

    def for_tasks(self) -> list[JobSource]:
        """Returns the reader and the message format that tasks need for each source."""
        pairs = zip(self._sources, self._formats, strict=True)
        return [JobSource(RangeReader(source, outages.BATCH_S), message_format) for source, message_format in pairs]

    def check(self, *, waits: bool) -> None:
        """Checks that no log was replaced during the job. A reader does not notice that if the new log is long enough.

        Args:
            waits: whether to wait for the end of an outage. If not, an unavailable source is not checked.

        Raises:
            InputError: a log was replaced, or its server does not respond.
        """
        for source, source_ranges in zip(self._sources, self.fixed, strict=True):
            non_empty = {source.prefix + span.name: span for span in source_ranges.ranges if span.size}
            if not non_empty:
                continue
            url = next(iter(non_empty))
            listing = functools.partial(listed_again, source, non_empty[url], url)
            with contextlib.closing(source), contextlib.suppress(Unavailable):
                listed = _with_retries(source, listing) if waits else listing()
                for url, span in non_empty.items():
                    check_log(span, url, listed)

    def _pin_ranges(self, messages: MessageInput, cut: bytes) -> SourceRanges:
        """Returns the offset ranges to read from a source, with a sample of its messages.

        The ranges come from a stream's offsets if ``cut`` is given, else from the interrupted run if they are still
        valid, and otherwise from the current partitions.
        """
        source = messages.source
        number = len(self.fixed)
        inputs = tuple(source.inputs)
        earlier = self._earlier[number] if number < len(self._earlier) else None
        earlier = earlier if earlier is not None and earlier.inputs == inputs else None
        listed = _with_retries(source, lambda: list_partitions(source))
        if cut:
            from mrcore.connectors.files.cut import Cut

            (cut_ranges,) = Cut.decode(cut).messages
            ranges = _ranges_of_cut(number, source, cut_ranges, listed)
        elif earlier is not None and all(
            _is_kept(span, listed.get(source.prefix + span.name)) for span in earlier.ranges
        ):
            ends = {span.name: span.end for span in earlier.ranges}
            if any(partition.end > ends.get(partition.name, partition.first) for partition in listed.values()):
                self._notify_user(
                    f"{_name_of(source)} has grown: the job reads only the messages that existed when it started"
                )
            return earlier
        else:
            ranges = self._present_ranges(number, source, listed)
        if earlier is not None and [replace(span, offset_bytes=1) for span in earlier.ranges] == ranges:
            return earlier
        offset_bytes, sample = _sample(source, ranges)
        sized_ranges = tuple([replace(span, offset_bytes=offset_bytes) for span in ranges])
        if cut:
            return SourceRanges(inputs, sized_ranges, tuple(sample), cut_ranges.schemas)
        rules = _with_retries(source, lambda: messages.rules_at_start(outages.Outages(0)))
        return SourceRanges(
            inputs, sized_ranges, tuple(sample), rules.schemas if rules.resolution == "inferred" else None
        )

    def _present_ranges(self, number: int, source: StreamSource, listed: Listing) -> list[MessageRange]:
        """Returns the current offset range of each partition, which ends before any open transaction."""
        stable_ends = _with_retries(source, lambda: call_source(source, "stable_ends", source.stable_ends))
        ranges = []
        for url, partition in listed.items():
            start = _start_of(partition)
            end = max(start, min(partition.end, stable_ends.get(partition.name, partition.end)))
            if end < partition.end:
                self._notify_user(
                    f"{shown(url)} has an open transaction: the job reads the messages before offset {end}, and "
                    f"leaves out offsets {end} to {partition.end - 1}"
                )
            ranges.append(MessageRange(number, partition.name, partition.log_id, start, end))
        return ranges

    def _notify_user(self, text: str) -> None:
        if self._is_for_job:
            note(text)


def _name_of(source: StreamSource) -> str:
    return ", ".join(source.inputs)


def _with_retries(source: StreamSource, call: Callable[[], T]) -> T:
    """Returns the result of a call, retrying during an outage up to the time limit for batch jobs."""
    try:
        return outages.Outages(outages.BATCH_S).retry(_name_of(source), call)
    except Unavailable as error:
        raise unavailable(str(error), outages.BATCH_S) from None


def _start_of(partition: SourcePartition) -> int:
    """Returns the offset at which a job starts reading a partition, clamped to the offsets that exist."""
    return partition.first if partition.start is None else min(max(partition.start, partition.first), partition.end)


def _is_kept(earlier: MessageRange, partition: SourcePartition | None) -> bool:
    """Whether a resumed job can keep a range. Its first messages may have expired, as their tasks may be done."""
    if partition is None or partition.log_id != earlier.log_id or partition.end < earlier.end:
        return False
    return _start_of(partition) == max(earlier.start, partition.first)


def _ranges_of_cut(number: int, source: StreamSource, cut_ranges: SourceRanges, listed: Listing) -> list[MessageRange]:
    """Returns the ranges that a stream had read, in listing order. Raises InputError if a log was replaced."""
    ranges = {source.prefix + span.name: replace(span, source=number) for span in cut_ranges.ranges}
    for url, span in ranges.items():
        if span.size:
            check_log(span, url, listed)
    order = {url: index for index, url in enumerate(listed)}
    return [ranges[url] for url in sorted(ranges, key=lambda url: (order.get(url, -1), url))]


def _sample(source: StreamSource, ranges: Sequence[MessageRange]) -> tuple[int, list[bytes]]:
    """Returns the estimated bytes per offset, and a sample of values. Both depend only on the messages."""
    reader = RangeReader(source, outages.BATCH_S)
    check = stop_checks.get(threading.get_ident(), lambda: None)
    values: list[bytes] = []
    total_bytes = 0
    total_offsets = 0
    for span, start in _sample_offsets(ranges):
        size = 0
        count = 0
        end = span.end
        with contextlib.closing(reader.read(span, range(start, span.end), SAMPLE_MEMORY, check)) as batches:
            pairs = (pair for batch in batches for pair in zip(batch.offsets, batch.values, strict=True))
            for offset, value in pairs:
                size += len(value or b"") + 1
                count += 1
                if value is not None and len(value) <= PLACE_BYTES:
                    values.append(value)
                if size >= PLACE_BYTES or count >= PLACE_MESSAGES:
                    end = offset + 1
                    break
        total_bytes += size
        total_offsets += end - start
    return max(1, round(total_bytes / max(1, total_offsets))), values


def _sample_offsets(ranges: Sequence[MessageRange]) -> list[tuple[MessageRange, int]]:
    """Returns the offsets to sample at, spread evenly over all ranges, each with its range.

    Each offset costs a connection, so a small input gets only one.
    """
    total = sum([span.end - span.start for span in ranges])
    count = min(SAMPLE_PLACES, -(-total // (100 * PLACE_MESSAGES)))
    sample_points = []
    preceding_count = 0
    for span in ranges:
        relative_offsets = [total * index // count - preceding_count for index in range(count)]
        sample_points += [
            (span, span.start + offset) for offset in relative_offsets if 0 <= offset < span.end - span.start
        ]
        preceding_count += span.end - span.start
    return sample_points
