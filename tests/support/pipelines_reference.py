"""Keyed functions, joins by time and windows in plain Python, with sorted lists, dicts and nested loops.

An event is a pair of a time in microseconds and a row. Input rows have their time in ``ts``, in milliseconds.
"""

import datetime
import hashlib
import json
import operator

MS = 1000
EPOCH = datetime.datetime(1970, 1, 1)
MICROSECOND = datetime.timedelta(microseconds=1)


def in_order(events):
    """Sorts by time. Events of the same time keep their order."""
    return sorted(events, key=operator.itemgetter(0))


def rows_of(events):
    return [row for _, row in events]


def lines(rows):
    """Returns rows in a form that can be compared, whatever their order and that of their columns."""
    return sorted(json.dumps(row, sort_keys=True) for row in rows)


def digest(rows):
    return hashlib.sha256("\n".join(lines(rows)).encode()).hexdigest()


class SourceEvents(list):
    """The events of a source that are on time.

    Attributes:
        arrivals: for the late rows too, the first time that was not late when the row came, its own time, and the row.
    """


def split_late(partitions, disorder_ms):
    """Returns the events that are on time, by time, partition and row; and the rows that are late."""
    events = []
    late = []
    arrivals = []
    for rows in partitions:
        greatest = float("-inf")
        for row in rows:
            if row["ts"] < greatest - disorder_ms:
                late.append(row)
            else:
                events.append((row["ts"] * MS, row))
            arrivals.append((max(row["ts"], greatest - disorder_ms) * MS, row["ts"] * MS, row))
            greatest = max(greatest, row["ts"])
    on_time = SourceEvents(in_order(events))
    on_time.arrivals = in_order(arrivals)
    return on_time, late


class Context:
    """The state and the timers of one key."""

    def __init__(self):
        self.state = None
        self.time = None
        self.last_row = None
        self.timers = {}
        self.is_in_timer = False

    def set_timer(self, name, time):
        self.timers[name] = ((time - EPOCH) // MICROSECOND, self.is_in_timer)

    def cancel_timer(self, name):
        self.timers.pop(name, None)


def process(events, function, *, by=("k",), ttl_ms=None, last_event=None):
    """Calls a function for one key after the other, and returns its results as events.

    Args:
        last_event: the greatest time of the sources, if it is not that of ``events``.
    """
    if last_event is None:
        last_event = max(time for time, _ in events)
    results = []

    def call(method, key, argument, ctx, now):
        if ttl_ms is not None and ctx.last_row is not None and now - ctx.last_row >= ttl_ms * MS:
            ctx.state = None
        ctx.time = EPOCH + now * MICROSECOND
        ctx.is_in_timer = isinstance(argument, str)
        made = method(key, argument, ctx)
        results.extend((now, row) for row in ([made] if isinstance(made, dict) else made or ()))

    def fire(key, ctx, now, before):
        while due := sorted((time, name) for name, (time, _) in ctx.timers.items() if time < before):
            time, name = due[0]
            _, is_of_timer = ctx.timers.pop(name)
            now = max(now, time)
            if not is_of_timer or now <= last_event:
                call(function.on_timer, key, name, ctx, now)

    for key, group in grouped(events, by).items():
        user_key = key[0] if len(by) == 1 else key
        ctx = Context()
        for time, row in group:
            fire(user_key, ctx, ctx.last_row, time)
            call(function.on_row, user_key, dict(row), ctx, time)
            ctx.last_row = time
            fire(user_key, ctx, time, time)
        fire(user_key, ctx, ctx.last_row, float("inf"))
    return in_order(results)


def grouped(events, by):
    groups = {}
    for time, row in events:
        groups.setdefault(tuple(row[name] for name in by), []).append((time, row))
    return groups


def _pair(left, right, right_names):
    return left | {f"{name}_right" if name in left else name: right.get(name) for name in right_names}


def interval_join(left, right, how, before_ms, after_ms):
    """Joins on ``k``. A right row without a partner keeps its own time."""
    left_names = list(left[0][1])
    right_names = [name for name in right[0][1] if name != "k" or how == "full"]
    results = []
    matched = set()
    for time, row in left:
        partners = [
            number
            for number, (other_time, other) in enumerate(right)
            if row["k"] is not None and row["k"] == other["k"] and -before_ms * MS <= other_time - time <= after_ms * MS
        ]
        matched.update(partners)
        if how in ("semi", "anti"):
            if bool(partners) == (how == "semi"):
                results.append((time, row))
            continue
        results += [(time, _pair(row, right[number][1], right_names)) for number in partners]
        if not partners and how in ("left", "outer", "full"):
            results.append((time, _pair(row, {}, right_names)))
    for number, (time, row) in enumerate(right):
        if number not in matched and how in ("right", "outer", "full"):
            nulls = dict.fromkeys(left_names) | ({} if how == "full" else {"k": row["k"]})
            results.append((time, _pair(nulls, row, right_names)))
    return in_order(results)


def asof_join(left, right, *, tolerance_ms=None, allows_equal=True, by=("k",), grace_ms=None, deletes=None):
    """Gives each left row the latest right row of its key that has arrived, unless that is a deletion."""
    right_names = [name for name in right[0][1] if name not in (*by, "ts")]
    arrivals = right.arrivals if isinstance(right, SourceEvents) else [(time, time, row) for time, row in right]
    versions = sorted(arrivals, key=operator.itemgetter(1))
    results = []
    for time, row in left:
        found = {}
        for arrival, other_time, other in versions:
            if grace_ms is not None and arrival - other_time > grace_ms * MS:
                continue
            is_earlier = arrival <= time if allows_equal else arrival < time
            is_near = tolerance_ms is None or time - other_time <= tolerance_ms * MS
            if is_earlier and is_near and all(row[name] is not None and row[name] == other[name] for name in by):
                found = {} if deletes and deletes(other) else other
        results.append((time, _pair(row, found, right_names)))
    return results


def table_join(events, table, how):
    """Joins on ``k`` with rows that have no time."""
    joined = interval_join(events, [(0, row) for row in table], how, float("inf"), float("inf"))
    return in_order(joined)


def _window_event(key, by, start, end, rows):
    values = [row["v"] for row in rows if row["v"] is not None]
    totals = {"start": start // MS, "n": len(rows), "v": sum(values) if values else None}
    return end - 1, dict(zip(by, key, strict=True)) | totals


def windows(events, size_ms, every_ms=None, *, by=("k",)):
    """Counts the rows of tumbling or sliding windows, and sums their ``v``."""
    size = size_ms * MS
    every = (every_ms or size_ms) * MS
    results = []
    for key, group in grouped(events, by).items():
        by_start = {}
        for time, row in group:
            for start in range(time - time % every, time - size, -every):
                by_start.setdefault(start, []).append(row)
        results += [_window_event(key, by, start, start + size, rows) for start, rows in by_start.items()]
    return in_order(results)


def sessions(events, gap_ms, *, by=("k",)):
    """The same for sessions."""
    gap = gap_ms * MS
    results = []
    for key, group in grouped(in_order(events), by).items():
        runs = []
        for time, row in group:
            if not runs or time - runs[-1][-1][0] > gap:
                runs.append([])
            runs[-1].append((time, row))
        results += [_window_event(key, by, run[0][0], run[-1][0] + gap, rows_of(run)) for run in runs]
    return in_order(results)
