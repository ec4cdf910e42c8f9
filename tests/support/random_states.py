"""A keyed function that builds random object graphs, and reports their shape and the identity of their classes.

``python random_states.py FOLDER WORKERS ROWS END`` runs it as a script, so that its classes are those of ``__main__``.
"""

import collections
import dataclasses
import datetime
import decimal
import enum
import os
import random
import sys
import typing
from pathlib import Path

from stream_pipelines import SCHEMA, catch_up, start, timed

import mrcore as mr


class Phase(enum.Enum):
    OPEN = 1
    PAID = 2


class Rights(enum.IntFlag):
    READ = 1
    WRITE = 2


class Cents(int):
    pass


class Pair(typing.NamedTuple):
    first: object
    second: object


@dataclasses.dataclass
class Order:
    class Phase(enum.Enum):
        OPEN = 1

    Line = collections.namedtuple("OtherName", "content")  # which no module has under its name
    content: object


def handler():
    pass


def new_process():
    """Returns the function. Each call defines its local classes anew, as a restart does."""

    class Color(enum.Enum):
        RED = 1

    @dataclasses.dataclass(frozen=True, slots=True)
    class Box:
        content: object

    def local_handler():
        pass

    class Graphs(mr.KeyedProcess):
        singletons = (Phase.PAID, Order.Phase.OPEN, Color.RED, Order, Box, handler, local_handler)
        classes = (Rights, Cents, Pair, Order, Box)

        def on_row(self, key, row, ctx):
            draw = random.Random(row["v"])
            objects = []
            yield {"ts": row["ts"], "shape": repr(self.shape(ctx.state, objects))}
            leaves = [*self.singletons, Rights(3), Cents(5), True, -0.0, 2**70, decimal.Decimal("1E+3")]
            leaves.append(datetime.datetime(2026, 1, 2, fold=1))
            first, second = [draw.choice(objects if objects and draw.random() < 0.5 else leaves) for _ in range(2)]
            containers = [[first], {"a": first}, Pair(first, second), Order(first), Order.Line(first), Box(first)]
            added = draw.choice([*containers, collections.defaultdict(lambda: Phase.PAID, a=first)])
            ctx.state = (*(ctx.state or ())[-3:], added, second)
            if lists := [value for value in objects if type(value) is list]:
                draw.choice(lists).append(draw.choice([added, ctx.state]))

        def shape(self, value, objects):
            for number, known in enumerate([*self.singletons, *objects]):
                if value is known:
                    return number
            kind = (type(value).__name__, type(value) in (*self.classes, Order.Line))
            if isinstance(value, dict):
                parts = [*value.values(), getattr(value, "default_factory", int)()]
            elif isinstance(value, tuple | list | Order | Box):
                parts = value if isinstance(value, tuple | list) else [value.content]
            else:
                return kind, repr(value)
            objects.append(value)
            return kind, [self.shape(part, objects) for part in parts]

    return Graphs()


def shapes(folder, *, follow=True):
    events = timed(mr.read_jsonl(folder / "a/0.jsonl", schema=SCHEMA, follow=follow))
    return events.group_by("k").process(new_process(), schema="ts int, shape string")


def run(folder, workers, row_count, end):
    stream = start(folder, shapes(folder), workers, snapshot="1h")
    catch_up(stream, row_count)
    if end == "kill":
        os._exit(0)
    getattr(stream, end)()


if __name__ == "__main__":
    run(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]), sys.argv[4])
