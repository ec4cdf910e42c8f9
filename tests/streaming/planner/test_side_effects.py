"""Functions that change what outlives their call are told from those that change only their row."""

import pytest

from mrcore.streaming.planner.side_effects import SideEffects

SCRIPT = """
import collections, functools, heapq, itertools, math, operator, random, re, sys
TABLE, LIST, IDS, DRAW, WORD = {}, [], itertools.count(), random.Random(1), re.compile("a")
def remember(seen, row): seen.append(row)
def remember_in(row, seen): seen.append(row)
def with_default(row, seen=[]): seen.append(row)
def fill(row, table): row["x"] = table[row["k"]]
@functools.cache
def load(): TABLE["model"] = 1
class Model:
    def __init__(self): self.calls = 0
    def count(self, row): self.calls += 1
    def keep(self, row): self.last = row
    def update(self, row): row["calls"] = self.calls
class Counting(Model):
    def __call__(self, row): self.count(row)
MODEL, COUNTING = Model(), Counting()
def counter():
    count = 0
    def step(row):
        nonlocal count
        count += 1
    return step
STEPS, APPEND, BOUND = [counter()], LIST.append, functools.partial(remember_in, seen=[])
CODES, NAMES = collections.defaultdict(lambda: len(CODES)), collections.defaultdict(lambda: "unknown")
class Vocabulary(dict):
    def __missing__(self, key): return self.setdefault(key, len(self))
WORDS, COUNTS, encode = Vocabulary(), collections.defaultdict(int), CODES.__getitem__
score = Model().update
def function(row):
    """
CHANGING = [
    "global N; N = 1",
    "TABLE[row['k']] = 1",
    "TABLE[row['k'] if row else 0] += row['v'] or 1",
    "TABLE[row['k']].append(1)",
    "TABLE.get(row['k']).append(1)",
    "history = TABLE[row['k']]; history.append(1)",
    "del TABLE[1]",
    "return CODES[row]",
    "return encode(row)",
    "return WORDS[row]",
    "return next(IDS)",
    "return DRAW.random()",
    "return [LIST.append(key) for key in row]",
    "remember(LIST, row)",
    "with_default(row)",
    "heapq.heappush(LIST, 1)",
    "COUNTING(row)",
    "MODEL.keep(row)",
    "Model.total = 1",
    "APPEND(row)",
    "BOUND(row)",
    "for step in STEPS: step(row)",
    "try: int(row)\n    except ValueError: LIST.append(row)",
]
PURE = [
    "return NAMES[row], COUNTS[row]",
    "row['x'] = TABLE[row['k']]; row.update(TABLE); row['n'] += LIST[0]",
    "new = dict(TABLE); new['x'] = 1",
    "new = TABLE.copy(); new.pop('x')",
    "new = {**TABLE}; new['x'] = 1",
    "new = LIST[:]; new.append(1)",
    "new = [LIST, 1]; new.append(LIST + [1])",
    "new = [key for key in TABLE]; new.append(1)",
    "new = collections.Counter(); new[1] += 1",
    "remember([], row); fill(row, TABLE)",
    "MODEL.update(row); score(row)",
    "model = Model(); model.count(row)",
    "return load(), WORD.match(row), operator.add(1, math.pi), random.Random(row).random()",
    "sys.stderr.write('a'); print(row, file=sys.stderr)",
    "for key, value in zip(TABLE, LIST): row[key] = value; yield row",
    "with open(row) as file: file.write('a')",
]


@pytest.mark.parametrize("body", CHANGING + PURE)
def test_side_effects_of_a_function_are_detected(body):
    script = {"__name__": "script"}
    exec(SCRIPT + body, script)
    assert bool(SideEffects(script["function"]).changed) == (body in CHANGING)
