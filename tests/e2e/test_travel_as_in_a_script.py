"""What works in a script with one process works in workers, both ways: of a program's __main__, and of JOB.py."""

import subprocess
import sys

import pytest

DEFINED = """
import collections, dataclasses, enum, functools, typing
import mrcore as mr

class Alias(enum.Enum):
    RED = 1
    CRIMSON = 1
class Perm(enum.IntFlag):
    R = 4
    W = 2
    RW = 6
class Kept(enum.Flag, boundary=enum.KEEP):
    A = 1
class Planet(enum.Enum):
    EARTH = (6, 3)
    MARS = (8, 2)
    def __init__(self, mass, radius):
        self.mass, self.radius = mass, radius
    @property
    def ratio(self):
        return self.mass / self.radius
class Axis(bytes, enum.Enum):
    def __new__(cls, number, label):
        made = bytes.__new__(cls, [number])
        made._value_, made.label = number, label
        return made
    X = (0, "x")
    Y = (1, "y")
class Color(str, enum.Enum):
    RED = "red"
class Pair(tuple, enum.Enum):
    A = (1, 2)

class Same:
    def __eq__(self, other):
        return type(self) is type(other) and repr(self) == repr(other)
    __hash__ = None
class Slots(Same):
    __slots__ = ("a", "__b")
    def __init__(self):
        self.a, self.__b = 1, 2
    def __repr__(self):
        return f"{self.a} {self.__b}"
class Lazy(Same):
    def __init__(self, x):
        self.x = x
    def __repr__(self):
        return f"{vars(self)}"
    @functools.cached_property
    def twice(self):
        return 2 * self.x
class Outer:
    class Inner(Slots):
        pass
@dataclasses.dataclass(slots=True, frozen=True)
class Row:
    a: int
    b: list = dataclasses.field(default_factory=list)
class Named(typing.NamedTuple):
    a: int
    b: str = "b"
Point = collections.namedtuple("Point", "x y")
def local():
    class Local(Same):
        __slots__ = ("z",)
        def __repr__(self):
            return "local"
    return Local
Local = local()

@functools.lru_cache(maxsize=None)
def fib(n):
    return n if n < 2 else fib(n - 1) + fib(n - 2)
@functools.singledispatch
def show(value):
    return "other"
@show.register
def _(value: int):
    return "int"
@show.register(list)
def _(value):
    return [show(one) for one in value]
class Method:
    @functools.singledispatchmethod
    def show(self, value):
        return "other"
    @show.register
    def _(self, value: str):
        return "str"
    @functools.cache
    def plus(self, n):
        return n + 1

ONES = [Alias.CRIMSON, Perm.R, Perm.RW, Perm(0), Kept.A, Kept(9), Planet.MARS, Axis.Y, Color.RED, Pair.A]
OBJECTS = [Slots(), Lazy(3), Outer.Inner(), Row(1, [2]), Named(1), Point(1, 2), Local()]
"""

SCRIPT = """
def same(got, want):
    return got is want if isinstance(want, enum.Enum) else type(got) is type(want) and got == want

local = mr.Local(workers=1)
wanted = ONES + OBJECTS
for got in (
    mr.from_items([0]).flat_map(lambda _: wanted).collect(local),
    [one for (one,) in mr.from_items([(one,) for one in wanted]).collect(local)],
    mr.from_items(wanted).map(lambda one: (1, one)).group_by_key().flat_map(lambda group: group[1]).collect(local),
    mr.from_items([0]).map(lambda _: Planet).collect(local)[:0] or list(wanted),
):
    print([(one, other) for one, other in zip(got, wanted) if not same(one, other)], len(got) == len(wanted))
print(mr.from_items([30]).map(lambda n: (
    fib(n), show(n), show([n, "a", [n]]), Method().show("a"), Method().show(n), Method().plus(n), Lazy(n).twice,
    Planet.MARS.ratio, Axis.Y.label, bytes(Axis.Y), Axis(1) is Axis.Y, [one.name for one in Perm],
    (Perm.R | Perm.W) is Perm.RW, sorted(Alias.__members__), Color("red") is Color.RED,
    dataclasses.replace(Row(1), a=n) == Row(n), Slots() == Slots(),
)).collect(local)[0])
print(mr.from_items([0]).map(lambda _: (fib, Lazy, show)).collect(local)[0] == (fib, Lazy, show))
lazy, = mr.from_items([Lazy(4)]).map(lambda one: (one.twice, one)[1]).collect(local)
print(type(lazy) is Lazy, vars(lazy))
method, member = vars(Lazy)["twice"], Planet.MARS
mr.from_items([Lazy(4)]).map(lambda one: (one.twice, Planet.MARS)).collect(mr.Inline())
print(vars(Lazy)["twice"] is method, Planet.MARS is member, fib.cache_info().currsize)
"""
PRINTED = """\
[] True
[] True
[] True
[] True
(832040, 'int', ['int', 'other', ['int']], 'str', 'other', 31, 60, 4.0, 'y', b'\\x01', True, ['R', 'W'], True, \
['CRIMSON', 'RED'], True, True, True)
True
True {'x': 4, 'twice': 8}
True True 0
"""


@pytest.mark.slow
def test_definitions_of_a_program_behave_the_same_on_workers(shell):
    shell.write("program.py", (DEFINED + SCRIPT).encode())
    done = subprocess.run(
        [sys.executable, "program.py"],
        cwd=shell.folder,
        env=shell.env,
        text=True,
        capture_output=True,
        timeout=120,
        check=False,
    )
    assert (done.stderr, done.stdout) == ("", PRINTED)


JOB = """
def same(one, other):
    return one is other if isinstance(other, enum.Enum) else type(one) is type(other) and one == other

def job(inputs):
    return (
        mr.read_text(inputs, encoding="utf-8")
        .flat_map(lambda line: enumerate(ONES + OBJECTS[:-1]))
        .map(lambda pair: (pair[0], pair[1]))
        .group_by_key()
        .map(lambda group: (group[0], all(same(one, (ONES + OBJECTS)[group[0]]) for one in group[1])))
        .map(lambda pair: (pair[0], (pair[1], fib(30), show([1]), Planet.MARS.ratio, Lazy(2).twice)))
    )
"""


@pytest.mark.parametrize("workers", ["0", "1"])
def test_definitions_of_a_job_file_behave_the_same_on_workers(shell, workers):
    shell.write("job.py", (DEFINED + JOB).encode())
    shell.write("in", b"a\nb\n")
    done = shell.run("run", "job.py:job", "in", "-j", workers)
    assert (done.status, done.err) == (0, b"")
    assert done.out.decode() == "".join(f"{n}\t(True, 832040, ['int'], 4.0, 4)\n" for n in range(16))


ENDS = """
import os, time
import mrcore as mr
import beside
class Job(mr.MapReduce):
    def setup(self, ctx):
        for name in {names}:
            with open(name, "a") as file:
                file.write("\\n1 / 0\\n")
        if {kill}:
            try:
                os.close(os.open("killed", os.O_CREAT | os.O_EXCL))
            except FileExistsError:
                pass
            else:
                os.kill(os.getpid(), 9)
    def map(self, record, ctx):
        yield record, beside.X
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "status", "said"),
    [
        (["job.py"], 0, b""),
        (["beside.py"], 1, b"mrcore: a module was edited after the job started: %s/beside.py: rerun"),
    ],
)
def test_a_source_edit_during_a_job_is_ignored_or_reported(shell, names, status, said):
    """The worker dies once, so that another one, which starts after the edit, does its work."""
    shell.write("job.py", ENDS.format(names=names, kill=True).encode())
    shell.write("beside.py", b"X = 1\n")
    shell.write("in", b"a\n")
    done = shell.run("run", "job.py", "in", "-j", "1")
    folder = str(shell.folder).encode()
    assert (done.status, done.out) == (status, b"" if status else b"a\t1\n")
    assert said.replace(b"%s", folder) in done.err and b"ZeroDivisionError" not in done.err


@pytest.mark.slow
def test_a_pipe_as_the_job_file_is_read_once(shell):
    shell.write(
        "job.py",
        b"import mrcore as mr\nclass Job(mr.MapReduce):\n    def map(self, record, ctx):\n"
        b"        yield record, int(record)\n",
    )
    shell.write("in", b"7\n")
    shell.command = ["bash", "-c", f'exec {sys.executable} -m mrcore run <(cat job.py) "$@"', "bash"]
    for workers in ("0", "1"):
        assert shell.run("in", "-j", workers).out == b"7\t7\n"
    assert shell.sh("mrcore run /dev/stdin in -j 1 <job.py").out == b"7\t7\n"
    shell.write("in", b"soon\n")
    done = shell.run("in", "-j", "1", "-o", "out")
    assert done.status == 1 and b"line 4, in map\n    yield record, int(record)" in done.err
