"""Answers questions about an :class:`mrcore.service.attempt_table.AttemptTable`, each in one pass over its columns.

The pass goes piece by piece, so that what numpy makes on the way stays small. No array of numpy outlives a call,
because a column cannot grow while one looks into it.
"""

from __future__ import annotations

import itertools
from typing import Any, NamedTuple

import numpy as np

from mrcore.service.attempt_table import COMMITTED, FAILED, LOST, OUTCOMES, SPECULATIVE, STANDS, AttemptTable, StageRows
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
# multiples of the median
SLOW = 1.5
LARGE = 1.5
SLOW_LEAST_S = 0.05  # more than the median: less is noise
# the system counts processor time in steps of 10 ms
USAGE_MAX = 500
SAMPLE_LEAST_S = 0.05
_ROW_MAX = 0xFFFF_FFFF


def _column(values: array[Any]) -> Column:
    return np.frombuffer(values, values.typecode)


def _pieces(rows: int) -> Iterator[slice]:
    return (slice(at, min(rows, at + PIECE_ROWS)) for at in range(0, rows, PIECE_ROWS))


# ---- lists ----------------------------------------------------------------------------------------


def find_rows(table: AttemptTable, wanted: AttemptFilter, *, tasks: bool) -> tuple[list[int], str | None, int]:
    """Returns the rows of a page, the cursor of the next one, and how many rows fit.

    Each row has a key that no other has, and the page has the largest keys below the cursor. So a later page costs the
    same as the first, and rows that come meanwhile make none appear twice.

    Args:
        tasks: only the attempts that stand for their tasks.
    """
    best = np.empty(0, np.uint64)
    total = 0
    below = None if wanted.cursor is None else np.uint64(int(wanted.cursor, 16))
    for piece in _pieces(len(table)):
        rows = np.flatnonzero(_fits(table, piece, wanted, tasks=tasks)) + piece.start
        total += len(rows)
        keys = _keys(table, rows, wanted.sort)
        keys = keys if below is None else keys[keys < below]
        best = np.concatenate([best, keys if len(best) <= wanted.limit else keys[keys > best[0]]])
        if len(best) > wanted.limit:  # one more than the page shows that there is a next one
            best = np.partition(best, -wanted.limit - 1)[-wanted.limit - 1 :]
    keys_found: list[int] = sorted(best.tolist(), reverse=True)
    page = keys_found[: wanted.limit]
    found = [key & _ROW_MAX if wanted.sort == "-start" else _ROW_MAX - (key & _ROW_MAX) for key in page]
    return found, f"{page[-1]:x}" if len(keys_found) > wanted.limit else None, total


def _fits(table: AttemptTable, piece: slice, wanted: AttemptFilter, *, tasks: bool) -> Column:
    fits = np.ones(piece.stop - piece.start, bool)
    if tasks:
        fits &= (_column(table.flags)[piece] & STANDS) != 0
    if wanted.state is not None:
        fits &= _column(table.outcome)[piece] == OUTCOMES.index(wanted.state)
    if wanted.phase is not None:
        fits &= np.array([stage.phase == wanted.phase for stage in table.stages])[_column(table.stage)[piece]]
    if wanted.worker is not None:
        fits &= _column(table.worker)[piece] == table.worker_by_name.get(wanted.worker, 0xFFFF)
    if wanted.task is not None:
        stage, task = table.row_of(wanted.task) or (None, 0)
        fits &= _column(table.stage)[piece] == (0xFFFF if stage is None else stage.number)
        fits &= _column(table.task)[piece] == task
    return fits


def _keys(table: AttemptTable, rows: Column, sort: str) -> Column:
    if sort == "-start":
        return rows.astype(np.uint64)
    keys: Column = (_ROW_MAX - rows).astype(np.uint64)
    if sort != "start":  # floats that are not negative sort as their bits do
        values = _column(table.seconds if sort == "-seconds" else table.bytes_in)
        keys |= values.view(np.uint32)[rows].astype(np.uint64) << np.uint64(32)
    return keys


def attempts_of(table: AttemptTable, rows: list[int]) -> list[Attempt]:
    """Returns all that is known of some rows. Cost: it reads a line of the record for each."""
    lines = table.tail.lines_at([table.offset[row] for row in rows])
    stages = dict.fromkeys([table.stage[row] for row in rows])
    usual = {number: _usual(table, table.stages[number]) for number in stages}
    found = []
    for row, line in zip(rows, lines, strict=True):
        stage = table.stages[table.stage[row]]
        found.append(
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
                _why_slow(table, row, line, usual[stage.number]),
                stage.operators,
            )
        )
    return found


def notes_of(table: AttemptTable, row: int) -> list[Line]:
    """Returns what the function of an attempt has said."""
    offsets: list[int] = _column(table.note_offsets)[_column(table.note_rows) == row].tolist()
    return table.tail.lines_at(offsets[:10_000])


# ---- stages ---------------------------------------------------------------------------------------


class _Usual(NamedTuple):
    """Medians of the committed attempts of a stage; ``by_worker`` has means, of workers with three or more."""

    seconds: float
    bytes_in: float
    by_worker: dict[int, float]


def _usual(table: AttemptTable, stage: StageRows) -> _Usual:
    standing = _column(stage.standing)[:: 1 + len(stage.standing) // SAMPLE_ROWS]
    rows = standing[standing > 0] - 1
    rows = rows[_column(table.outcome)[rows] == COMMITTED]
    if not len(rows):
        return _Usual(0.0, 0.0, {})
    seconds = _column(table.seconds)[rows]
    workers = _column(table.worker)[rows]
    counts = np.bincount(workers)
    sums = np.bincount(workers, seconds)
    means = {worker: float(sums[worker] / counts[worker]) for worker in np.flatnonzero(counts >= 3).tolist()}
    return _Usual(float(np.median(seconds)), float(np.median(_column(table.bytes_in)[rows])), means)


def _why_slow(table: AttemptTable, row: int, line: Line, usual: _Usual) -> list[str]:
    seconds = table.seconds[row]
    worker = table.worker[row]
    if not usual.seconds or seconds < max(SLOW * usual.seconds, usual.seconds + SLOW_LEAST_S):
        return []
    why = []
    if usual.bytes_in and line.bytes_in > LARGE * usual.bytes_in:
        why.append(f"it read {line.bytes_in / usual.bytes_in:.1f} times the bytes of the median task")
    if line.spills:
        why.append(f"it spilled to disk {line.spills:,} times for lack of memory")
    others = [mean for number, mean in usual.by_worker.items() if number != worker]
    if not why and others and usual.by_worker.get(worker, 0.0) > SLOW * float(np.median(others)):
        why.append("tasks of this stage take longer on its worker than on others")
    if not why and table.outcome[row] == COMMITTED:
        why.append("its input is of the usual size: check its records, or the load of its machine")
    return [f"{seconds / usual.seconds:.1f} times the median time", *why]


def stage_of(table: AttemptTable, stage: StageRows) -> Stage:
    """Returns the numbers of a stage."""
    usual = _usual(table, stage)
    standing = _column(stage.standing)
    edges = np.linspace(0, len(standing), min(len(standing), PARTITIONS_MAX) + 1).astype(int).tolist()
    sizes = _column(table.bytes_in)
    groups = (standing[start:stop] for start, stop in itertools.pairwise(edges))
    partitions = [int(sizes[rows[rows > 0] - 1].max(initial=0)) for rows in groups]
    return Stage(
        stage.id,
        stage.phase,
        stage.tasks,
        stage.done,
        dict(zip(OUTCOMES, stage.outcomes, strict=True)),
        stage.start_s,
        stage.end_s,
        round(usual.seconds, 6),
        int(usual.bytes_in),
        partitions,
        round(max(partitions) / usual.bytes_in, 2) if usual.bytes_in else 0.0,
        stage.operators,
        stage.plan_stage,
    )


def samples_of(table: AttemptTable) -> list[Sample]:
    """Returns the use of processors and memory. Samples that are too short or too many are joined."""
    if len(table.usage) < 2:
        return []
    (from_s, before, _) = table.usage[0]
    end_s = table.usage[-1][0]
    least = max(SAMPLE_LEAST_S, end_s / (USAGE_MAX - 1))
    most = 0
    samples = []
    for index, (to_s, cpu_s, memory) in enumerate(table.usage[1:], 2):
        most = max(most, memory)
        if to_s > from_s and (index == len(table.usage) or min(to_s - from_s, end_s - to_s) >= least):
            cores = max(0.0, cpu_s - before) / (to_s - from_s)
            samples.append(Sample(round(from_s, 3), round(to_s, 3), round(cores, 2), most))
            from_s = to_s
            before = cpu_s
            most = 0
    return samples


# ---- the time line ----------------------------------------------------------------------------------


def timeline_of(table: AttemptTable, window: Window) -> Timeline:
    """Returns the attempts in a window: each by itself if they are few, else how many touch each column."""
    first = window.from_s
    columns = window.columns
    last = max(first + 1e-6, table.end_s if window.to_s is None else window.to_s)
    lanes = max(1, min(len(table.workers), LANES_MAX))
    scale = columns / (last - first)
    steps = np.zeros(lanes * (columns + 1), np.int64)  # +1 where an attempt begins, -1 behind its end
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
        steps += np.bincount(base + _place(start, first, scale, columns), minlength=len(steps))
        steps -= np.bincount(base + _place(end, first, scale, columns) + 1, minlength=len(steps))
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


def _place(times: Column, first: float, scale: float, columns: int) -> Column:
    places: Column = times - first
    places *= scale
    return np.clip(places, 0, columns - 1, out=places).astype(np.intp)


def _phases(table: AttemptTable, first: float, last: float, columns: int) -> list[str]:
    rows = np.searchsorted(_column(table.start), np.linspace(first, last, columns + 1)[1:], "right")
    return [table.stages[table.stage[max(0, row - 1)]].phase for row in rows.tolist()]


def _lane_names(table: AttemptTable, lanes: int) -> list[str]:
    groups = [table.workers[lane::lanes] for lane in range(min(lanes, len(table.workers)))]
    return [(some[0].name or "driver") + (f" +{len(some) - 1}" if some[1:] else "") for some in groups]


def _bar(table: AttemptTable, row: int, lanes: int) -> Bar:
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
