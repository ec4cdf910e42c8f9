"""Queries over an :class:`mrcore.service.attempt_table.AttemptTable`, each in one pass over its columns.

Rows are processed in chunks to keep numpy's temporary arrays small. No numpy array outlives a call, because a column
cannot grow while an array views its buffer.

API responses do not grow with the size of a job.
"""

from __future__ import annotations

import itertools
from typing import Any, NamedTuple

import numpy as np

from mrcore.service.attempt_table import (
    COMMITTED,
    FAILED,
    LOST,
    OUTCOMES,
    REPRESENTATIVE,
    SPECULATIVE,
    AttemptTable,
    StageRows,
)
from mrcore.service.event_tail import Line
from mrcore.service.task_messages import Attempt, AttemptFilter, Bar, Sample, Stage, Timeline, Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from array import array
    from collections.abc import Iterator

    Column = np.ndarray[Any, Any]

PIECE_ROWS = 1 << 16
SAMPLE_ROWS = PIECE_ROWS
BARS_MAX = 2000
MARKS_MAX = 500
LANES_MAX = 64
PARTITIONS_MAX = 256
# An attempt counts as slow, or its input as large, from these multiples of its stage's median.
SLOW = 1.5
LARGE = 1.5
SLOW_LEAST_S = 0.05  # minimum excess over the median; less is noise
USAGE_MAX = 500
SAMPLE_LEAST_S = 0.05  # the kernel counts CPU time in steps of 10 ms
_ROW_MAX = 0xFFFF_FFFF


def _column(values: array[Any]) -> Column:
    return np.frombuffer(values, values.typecode)


def _pieces(rows: int) -> Iterator[slice]:
    return (slice(start, min(rows, start + PIECE_ROWS)) for start in range(0, rows, PIECE_ROWS))


# ---- lists ----------------------------------------------------------------------------------------


def find_rows(table: AttemptTable, query: AttemptFilter, *, tasks: bool) -> tuple[list[int], str | None, int]:
    """Returns the row numbers of a page, the cursor of the next page, and the number of matching rows.

    This is keyset pagination: each row has a unique key, and a page holds the largest keys below the cursor. So every
    page costs the same, and rows added between requests cause no duplicates.

    Args:
        tasks: include only each task's representative attempt: the committed one, or else the latest.
    """
    top_keys = np.empty(0, np.uint64)
    total = 0
    cursor_key = None if query.cursor is None else np.uint64(int(query.cursor, 16))
    for piece in _pieces(len(table)):
        rows = np.flatnonzero(_filter_mask(table, piece, query, tasks=tasks)) + piece.start
        total += len(rows)
        keys = _keys(table, rows, query.sort)
        keys = keys if cursor_key is None else keys[keys < cursor_key]
        top_keys = np.concatenate([top_keys, keys if len(top_keys) <= query.limit else keys[keys > top_keys[0]]])
        if len(top_keys) > query.limit:  # keep one extra key to detect a next page
            top_keys = np.partition(top_keys, -query.limit - 1)[-query.limit - 1 :]
    sorted_keys: list[int] = sorted(top_keys.tolist(), reverse=True)
    page = sorted_keys[: query.limit]
    page_rows = [key & _ROW_MAX if query.sort == "-start" else _ROW_MAX - (key & _ROW_MAX) for key in page]
    return page_rows, f"{page[-1]:x}" if len(sorted_keys) > query.limit else None, total


def _filter_mask(table: AttemptTable, piece: slice, query: AttemptFilter, *, tasks: bool) -> Column:
    """Returns a boolean mask of the rows in ``piece`` that match the filter."""
    mask = np.ones(piece.stop - piece.start, bool)
    if tasks:
        mask &= (_column(table.flags)[piece] & REPRESENTATIVE) != 0
    if query.state is not None:
        mask &= _column(table.outcome)[piece] == OUTCOMES.index(query.state)
    if query.phase is not None:
        mask &= np.array([stage.phase == query.phase for stage in table.stages])[_column(table.stage)[piece]]
    if query.worker is not None:
        mask &= _column(table.worker)[piece] == table.worker_by_name.get(query.worker, 0xFFFF)
    if query.task is not None:
        stage, task = table.row_of(query.task) or (None, 0)
        mask &= _column(table.stage)[piece] == (0xFFFF if stage is None else stage.number)
        mask &= _column(table.task)[piece] == task
    return mask


def _keys(table: AttemptTable, rows: Column, sort: str) -> Column:
    """Returns a unique 64-bit key for each row, such that descending keys give the requested order.

    The low 32 bits encode the row number. The high 32 bits hold the sort value, unless sorting by start time.
    """
    if sort == "-start":
        return rows.astype(np.uint64)
    keys: Column = (_ROW_MAX - rows).astype(np.uint64)
    if sort != "start":  # non-negative floats sort like their bit patterns
        values = _column(table.seconds if sort == "-seconds" else table.bytes_in)
        keys |= values.view(np.uint32)[rows].astype(np.uint64) << np.uint64(32)
    return keys


def attempts_of(table: AttemptTable, rows: list[int]) -> list[Attempt]:
    """Returns the full description of the attempts in the given rows. Reads one line of the event log per row."""
    lines = table.tail.lines_at([table.offset[row] for row in rows])
    stages = dict.fromkeys([table.stage[row] for row in rows])
    medians = {number: _stage_medians(table, table.stages[number]) for number in stages}
    attempts = []
    for row, line in zip(rows, lines, strict=True):
        stage = table.stages[table.stage[row]]
        attempts.append(
            Attempt(
                line.attempt,
                f"{stage.id}.{table.task[row]}",
                stage.phase,
                table.workers[table.worker[row]].name,
                OUTCOMES[table.outcome[row]],
                round(table.start[row], 6),
                round(table.seconds[row], 6),
                bool(table.flags[row] & SPECULATIVE),
                line.error or None,
                line.bytes_in,
                line.bytes_out,
                line.records_in,
                line.records_out,
                line.memory,
                line.spills,
                _why_slow(table, row, line, medians[stage.number]),
                stage.operators,
            )
        )
    return attempts


def notes_of(table: AttemptTable, row: int) -> list[Line]:
    """Returns the first 10,000 note events that the user function of an attempt emitted."""
    offsets: list[int] = _column(table.note_offsets)[_column(table.note_rows) == row].tolist()
    return table.tail.lines_at(offsets[:10_000])


# ---- stages ---------------------------------------------------------------------------------------


class _StageMedians(NamedTuple):
    """Medians of a stage's committed attempts. ``by_worker`` has the mean seconds of workers with three or more."""

    seconds: float
    bytes_in: float
    by_worker: dict[int, float]


def _stage_medians(table: AttemptTable, stage: StageRows) -> _StageMedians:
    """Returns the medians of a stage's committed attempts, from a sample of at most ``SAMPLE_ROWS`` tasks."""
    task_rows = _column(stage.representative_rows)[:: 1 + len(stage.representative_rows) // SAMPLE_ROWS]
    rows = task_rows[task_rows > 0] - 1
    rows = rows[_column(table.outcome)[rows] == COMMITTED]
    if not len(rows):
        return _StageMedians(0.0, 0.0, {})
    seconds = _column(table.seconds)[rows]
    workers = _column(table.worker)[rows]
    counts = np.bincount(workers)
    sums = np.bincount(workers, seconds)
    means = {worker: float(sums[worker] / counts[worker]) for worker in np.flatnonzero(counts >= 3).tolist()}
    return _StageMedians(float(np.median(seconds)), float(np.median(_column(table.bytes_in)[rows])), means)


def _why_slow(table: AttemptTable, row: int, line: Line, medians: _StageMedians) -> list[str]:
    """Returns how much slower than the median an attempt was, and the likely causes; empty if it was not slow."""
    seconds = table.seconds[row]
    worker = table.worker[row]
    if not medians.seconds or seconds < max(SLOW * medians.seconds, medians.seconds + SLOW_LEAST_S):
        return []
    causes = []
    if medians.bytes_in and line.bytes_in > LARGE * medians.bytes_in:
        causes.append(f"it read {line.bytes_in / medians.bytes_in:.1f} times the bytes of the median task")
    if line.spills:
        causes.append(f"it spilled to disk {line.spills:,} times for lack of memory")
    other_means = [mean for number, mean in medians.by_worker.items() if number != worker]
    if not causes and other_means and medians.by_worker.get(worker, 0.0) > SLOW * float(np.median(other_means)):
        causes.append("tasks of this stage take longer on its worker than on others")
    if not causes and table.outcome[row] == COMMITTED:
        causes.append("its input is of the usual size: check its records, or the load of its machine")
    return [f"{seconds / medians.seconds:.1f} times the median time", *causes]


def stage_of(table: AttemptTable, stage: StageRows) -> Stage:
    """Returns the statistics of a stage: progress, medians and input skew."""
    medians = _stage_medians(table, stage)
    task_rows = _column(stage.representative_rows)
    edges = np.linspace(0, len(task_rows), min(len(task_rows), PARTITIONS_MAX) + 1).astype(int).tolist()
    sizes = _column(table.bytes_in)
    groups = (task_rows[start:stop] for start, stop in itertools.pairwise(edges))
    partitions = [int(sizes[rows[rows > 0] - 1].max(initial=0)) for rows in groups]
    return Stage(
        stage.id,
        stage.phase,
        stage.tasks,
        stage.done,
        dict(zip(OUTCOMES, stage.outcomes, strict=True)),
        stage.start_s,
        stage.end_s,
        round(medians.seconds, 6),
        int(medians.bytes_in),
        partitions,
        round(max(partitions) / medians.bytes_in, 2) if medians.bytes_in else 0.0,
        stage.operators,
        stage.plan_stage,
    )


def samples_of(table: AttemptTable) -> list[Sample]:
    """Returns the job's CPU and memory use over time. Merges samples that are too short or too numerous."""
    if len(table.usage) < 2:
        return []
    (from_s, previous_cpu_s, _) = table.usage[0]
    end_s = table.usage[-1][0]
    interval_min_s = max(SAMPLE_LEAST_S, end_s / (USAGE_MAX - 1))
    peak_memory = 0
    samples = []
    for index, (to_s, cpu_s, memory) in enumerate(table.usage[1:], 2):
        peak_memory = max(peak_memory, memory)
        if to_s > from_s and (index == len(table.usage) or min(to_s - from_s, end_s - to_s) >= interval_min_s):
            cores = max(0.0, cpu_s - previous_cpu_s) / (to_s - from_s)
            samples.append(Sample(round(from_s, 3), round(to_s, 3), round(cores, 2), peak_memory))
            from_s = to_s
            previous_cpu_s = cpu_s
            peak_memory = 0
    return samples


# ---- the time line ----------------------------------------------------------------------------------


def timeline_of(table: AttemptTable, window: Window) -> Timeline:
    """Returns the chart data for the attempts in a time window.

    If there are few attempts, each gets a bar. Otherwise they are counted per lane (a row of the chart, for one or more
    workers) and time column, and only failed or lost attempts get bars.
    """
    first = window.from_s
    columns = window.columns
    last = max(first + 1e-6, table.end_s if window.to_s is None else window.to_s)
    lanes = max(1, min(len(table.workers), LANES_MAX))
    scale = columns / (last - first)
    steps = np.zeros(lanes * (columns + 1), np.int64)  # +1 where an attempt begins, -1 after its end
    total = 0
    rows = list[int]()
    marks = list[int]()
    for piece in _pieces(int(np.searchsorted(_column(table.start), last, "right"))):
        start = _column(table.start)[piece]
        end = start + _column(table.seconds)[piece]
        lane = _column(table.worker)[piece]
        outcome = _column(table.outcome)[piece]
        inside = end >= first
        count = int(np.count_nonzero(inside))
        total += count
        if count and total <= BARS_MAX:
            rows += (np.flatnonzero(inside) + piece.start).tolist()
        if len(marks) < MARKS_MAX:
            marks += (np.flatnonzero(inside & ((outcome == FAILED) | (outcome == LOST))) + piece.start).tolist()
        if count < len(start):
            start = start[inside]
            end = end[inside]
            lane = lane[inside]
        base = (lane if len(table.workers) <= lanes else lane % lanes).astype(np.intp) * (columns + 1)
        steps += np.bincount(base + _time_columns(start, first, scale, columns), minlength=len(steps))
        steps -= np.bincount(base + _time_columns(end, first, scale, columns) + 1, minlength=len(steps))
    is_crowded = total > BARS_MAX
    cells = steps.reshape(lanes, columns + 1).cumsum(axis=1)[:, :columns].tolist() if is_crowded else []
    return Timeline(
        first,
        last,
        table.end_s,
        _lane_names(table, lanes),
        total,
        [_bar(table, row, lanes) for row in (marks[:MARKS_MAX] if is_crowded else rows)],
        cells,
        _phases(table, first, last, columns) if is_crowded else [],
        table.read,
    )


def _time_columns(times: Column, first: float, scale: float, columns: int) -> Column:
    """Returns the timeline column of each time, clamped to the window."""
    positions: Column = times - first
    positions *= scale
    return np.clip(positions, 0, columns - 1, out=positions).astype(np.intp)


def _phases(table: AttemptTable, first: float, last: float, columns: int) -> list[str]:
    """Returns, for each timeline column, the phase of the last attempt that started by the column's end."""
    rows = np.searchsorted(_column(table.start), np.linspace(first, last, columns + 1)[1:], "right")
    return [table.stages[table.stage[max(0, row - 1)]].phase for row in rows.tolist()]


def _lane_names(table: AttemptTable, lanes: int) -> list[str]:
    """Returns a label for each row of the timeline: its first worker's name, and ``+N`` if N more share the row."""
    groups = [table.workers[lane::lanes] for lane in range(min(lanes, len(table.workers)))]
    return [(group[0].name or "driver") + (f" +{len(group) - 1}" if group[1:] else "") for group in groups]


def _bar(table: AttemptTable, row: int, lanes: int) -> Bar:
    """Returns the timeline bar for the attempt in ``row``. Workers share the chart's ``lanes`` rows round-robin."""
    stage = table.stages[table.stage[row]]
    return Bar(
        f"{stage.id}.{table.task[row]}",
        stage.phase,
        table.worker[row] % lanes,
        round(table.start[row], 6),
        round(table.seconds[row], 6),
        OUTCOMES[table.outcome[row]],
        bool(table.flags[row] & SPECULATIVE),
        stage.operators,
    )
