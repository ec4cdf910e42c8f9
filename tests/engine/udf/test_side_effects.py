"""Functions that change what outlives their call are told from those that change only their row."""

import pytest

from mrcore.engine.udf.side_effects import FUNCTIONS_MAX, SideEffects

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
score, draw, NOTHING, IS_DONE = Model().update, DRAW.random, None, False
class Tally:
    def bump(self): LIST.append(1)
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
    "return draw()",
    "Tally().bump()",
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
    "return random.random(), random.choice(row)",
    "sys.stderr.write('a'); print(row, file=sys.stderr)",
    "for key, value in zip(TABLE, LIST): row[key] = value; yield row",
    "with open(row) as file: file.write('a')",
]


def effects_of(body, script=SCRIPT):
    namespace = {"__name__": "script"}
    exec(script + body, namespace)
    return SideEffects(namespace["function"])


@pytest.mark.parametrize("body", CHANGING + PURE)
def test_side_effects_of_a_function_are_detected(body):
    assert any(not change.is_cached for change in effects_of(body).changes) == (body in CHANGING)


LAZY = [
    "global NOTHING\n    if NOTHING is None: NOTHING = dict(TABLE)\n    return NOTHING[row]",
    "global NOTHING\n    if not NOTHING:\n        with open('a') as file: NOTHING = file.read()\n    return row",
    "global NOTHING\n    if NOTHING is not None: return NOTHING\n    NOTHING = load()",
    "global NOTHING; NOTHING = NOTHING or load()",
    "if MODEL.weights is None: MODEL.weights = open(MODEL.path).read()",
]
NOT_LAZY = [
    "global NOTHING\n    if NOTHING is None: print()\n    NOTHING = 1",
    "global NOTHING\n    if NOTHING is not None and row == NOTHING: return\n    NOTHING = row",
    "global NOTHING\n    if NOTHING is None: NOTHING = row.split()",
    "global NOTHING\n    if NOTHING is None or row: NOTHING = 1",
    "global NOTHING\n    try: return int(row)\n    except ValueError: NOTHING = 1",
    "global IS_DONE\n    if not IS_DONE: IS_DONE = True",
]


@pytest.mark.parametrize("body", LAZY + NOT_LAZY)
def test_lazy_initialization_is_told_from_state(body):
    (change,) = [change for change in effects_of(body).changes if not change.is_cached]
    assert change.is_lazy == (body in LAZY)


TASKS = """
import functools
import mrcore as mr
from mrcore import context as current
def number(): return mr.context().task
def ctx(): return current()
class Place:
    def number(self): return number()
    def other(self): return 0
    @property
    def task_number(self): return number()
class Other:
    def __init__(self): self.number = number()
class Proxy:
    def __getattribute__(self, name): raise RuntimeError(name)
PLACE, PLACES, BOUND, PROXY = Place(), {"a": Place()}, functools.partial(Place().number), Proxy()
def function(row):
    """
READS_TASK = [
    "return number()",
    "return ctx().task",
    "return getattr(current(), 'task')",
    "return [number() for _ in row]",
    "return PLACE.number()",
    "return PLACE.task_number",
    "return PLACES[row].number()",
    "return Place().number()",
    "return Other()",
    "return BOUND()",
    "import mrcore; return mrcore.context().task",
    "import task_helper; return task_helper.number()",
]
IGNORES_TASK = ["return row.task", "ctx().counter('a').add()", "return PLACE.other(), Place().other()", "return PROXY"]


@pytest.mark.parametrize("body", READS_TASK + IGNORES_TASK)
def test_a_read_of_the_task_number_is_found_through_helpers(body, tmp_path, monkeypatch):
    (tmp_path / "task_helper.py").write_text("import mrcore\ndef number(): return mrcore.context().task\n")
    monkeypatch.syspath_prepend(tmp_path)
    assert effects_of(body, TASKS).may_read_task == (body in READS_TASK)


def test_code_that_is_too_large_counts_as_reading_the_task_number():
    chain = "".join(f"def step{number}(): return step{number + 1}()\n" for number in range(FUNCTIONS_MAX + 1))
    assert effects_of("return step0()", chain + "def function(row):\n    ").may_read_task
