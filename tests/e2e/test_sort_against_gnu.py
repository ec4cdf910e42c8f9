"""``mrcore sort`` has the output and the exit status of GNU sort 9.1 on seeded random cases.

A seed chooses the options, the lines and their arrangement, the files, the output, and how the job is executed. A
seed that shows a defect goes to ``tests/fuzz/sort_seeds.txt``.
"""

from __future__ import annotations

import dataclasses
import gzip
import itertools
import random
import re
import shutil

import pytest
from random_lines import Options, gnu_sort, has_oracle, kept_seeds, random_lines, random_options, soak, text_of

from mrcore.kernels.shuffle.line_key import LineKeys

pytestmark = pytest.mark.skipif(not has_oracle(), reason="needs sort of GNU Coreutils 9.1 on x86-64")

SHORT_RUN = [0, 1, 2, 30, 300, 300, 3_000, 20_000]  # counts of lines
LONG_RUN = [*SHORT_RUN * 2, 100_000, 100_000, 600_000]
BYTES_MAX = 40 << 20
STARTS = [b"\xef\xbb\xbf", b"\xff\xfe", b"a\0b\0", b"PAR1", b"PK", b"BZh", b"#", b"\r"]  # that other readers interpret


def many_lines(draw: random.Random, options: Options, count: int) -> list[bytes]:
    """Returns lines of the corpora, made distinct, skewed or long, and put in an order that is hard for some sort."""
    lines = random_lines(draw, options, min(count, 1_000))
    if not lines or any(key.ordering == "general-numeric" for key in options.order.keys):
        lines = [line for line in lines if b"nan" not in line.lower()] or [b""]  # they are about to be repeated
    count = min(count, BYTES_MAX * len(lines) // (sum(map(len, lines)) + 10 * len(lines)))
    lines = draw.choices(lines[: draw.choice([1, 3, *[len(lines)] * 8])], k=count)
    if not lines:
        return lines
    if draw.random() < 0.6:
        form = draw.choice([b"%s%d", b"%s %d"])
        lines = [form % (line, draw.getrandbits(20)) for line in lines]
    if draw.random() < 0.15:
        prefix = b"p" * draw.choice([7, 16, 200 if count <= 100_000 else 14])
        lines = [prefix + line for line in lines]
    if draw.random() < 0.2:  # one line is half of the input
        frequent = min(lines[:10], key=len)
        lines = [line if draw.random() < 0.5 else frequent for line in lines]
    for _ in range(draw.choice([0, 0, 0, 0, 1, 3])):
        size = draw.choice([8_192, 65_536, 500_000])
        if options.order.keys:  # GNU sort may scan a long line once for every other line, which takes minutes
            size = min(size, 10**9 // count)
        lines[draw.randrange(count)] += draw.choice([b"x", b"1", b"a "]) * size
    lines = arranged(draw, options, lines)
    if draw.random() < 0.1:
        lines[0] = draw.choice(STARTS).replace(bytes([options.order.terminator]), b"") + lines[0]
    return lines


def arranged(draw: random.Random, options: Options, lines: list[bytes]) -> list[bytes]:
    shape = draw.choice(["sorted", "reversed", "sawtooth", "organ pipe", "median killer", *["random"] * 7])
    if shape == "random":
        return lines
    lines = sorted(lines, key=LineKeys(options.order).full_key, reverse=shape == "reversed")
    if shape == "sawtooth":
        return [line for start in range(7) for line in lines[start::7]]
    if shape == "organ pipe":
        return lines[::2] + lines[1::2][::-1]
    if shape == "median killer":  # Musser, "Introspective sorting and selection algorithms", 1997
        half = len(lines) // 4 * 2
        front = [lines[index + (half - 1) * (index % 2)] for index in range(half)]
        return front + lines[1 : 2 * half : 2] + lines[2 * half :]
    return lines


def execution(draw: random.Random, size: int) -> list[str]:
    """Options that must not change the output."""
    if draw.random() < 0.2:
        return []
    split = max(draw.choice([100, 5_000, 1 << 20]), size // draw.choice([3, 10, 40]))
    return [
        *draw.choice([[], ["--parallel=1"], ["-j0"], ["-j1"], ["-j2"], ["-j2"], ["-j3"], ["-j5"]]),
        *draw.choice([[], [], ["-S1"], ["-S1"], ["-S100M"], ["-S300M"]]),
        *draw.choice([[], [f"--split={split}"]]),
    ]


class Case:
    """Runs both commands, each on its own copy of the files."""

    def __init__(self, seed: int, shell, counts: list[int]) -> None:
        self.seed = seed
        self.shell = shell
        self.draw = random.Random(seed)
        self.count = self.draw.choice(counts)
        self.ours = shell.folder
        self.theirs = shell.folder.parent / "gnu"
        self.theirs.mkdir(exist_ok=True)
        for folder in self.ours, self.theirs:
            for path in folder.iterdir():
                shutil.rmtree(path) if path.is_dir() else path.unlink()

    def check(self) -> None:
        draw = self.draw
        if draw.random() < 0.08:
            self.sort_records()
            return
        options = random_options(draw)
        if draw.random() < 0.25:  # whole lines take a path of their own
            options = dataclasses.replace(options, keys=(), letters=draw.choice(["", "r"]))
        lines = many_lines(draw, options, self.count)
        mode = draw.choice(["-c", "-m", *["sort"] * 8])
        if mode == "-c":
            self.check_order(options, lines)
            return
        cuts = sorted(draw.randint(0, len(lines)) for _ in range(draw.choice([0, 0, 0, 1, 2, 39])))
        parts = [lines[start:end] for start, end in itertools.pairwise([0, *cuts, len(lines)])]
        if mode == "-m":
            parts = [sorted(part, key=LineKeys(options.order).full_key) for part in parts]
        texts = [text_of(draw, options.order, part) for part in parts]
        self.sort(options.arguments + (["-m"] if mode == "-m" else []), texts)

    def write(self, name: str, text: bytes, *, compressed: bool = False) -> str:
        (self.ours / name).write_bytes(gzip.compress(text, 1) if compressed else text)
        (self.theirs / name).write_bytes(text)
        return name

    def operands(self, texts: list[bytes], *, is_merge: bool) -> tuple[list[str], bytes]:
        """Writes the inputs, and returns the arguments that name them and the standard input."""
        draw = self.draw
        compressed = [draw.random() < 0.1 for _ in texts]
        names = [  # descending, so that sorting the names would show
            self.write(f"in{99 - index}{'.gz' if packed else ''}", text, compressed=packed)
            for index, (text, packed) in enumerate(zip(texts, compressed, strict=True))
        ]
        how = draw.choice(["stdin", "stdin", "list", "list on stdin", "repeated", "missing", *["files"] * 10])
        if how == "stdin":
            index = draw.randrange(len(names))
            names[index] = "-"
            again = (
                ["-"] if draw.random() < 0.2 and not is_merge else []
            )  # two readers of one pipe have no defined merge
            return [] if names == ["-"] and draw.random() < 0.5 else names + again, texts[index]
        listed = "\0".join(names).encode() + draw.choice([b"", b"\0"])
        if how == "list":
            return [f"--files0-from={self.write('list', listed)}"], b""
        if how == "list on stdin":
            return ["--files0-from=-"], listed
        return names + {"repeated": names[:1], "missing": ["missing"]}.get(how, []), b""

    def sort(self, arguments: list[str], texts: list[bytes]) -> None:
        draw = self.draw
        operands, stdin = self.operands(texts, is_merge="-m" in arguments)
        output = draw.choice([None, None, None, "out", "out", "in99", "in99", "out.gz", "parts/"])
        to_file = ["-o", output.rstrip("/")] if output else []
        expected = gnu_sort(*arguments, *to_file, *operands, stdin=stdin, cwd=self.theirs)
        more = execution(draw, sum(map(len, texts))) + (["-o", output] if output else [])
        if output == "parts/":
            more += ["--reducers", str(draw.choice([1, 2, 7]))]
        done, case = self.run([*arguments, *more, *operands], stdin)
        assert done.status == expected.returncode, f"{case}: {done.err!r}"
        assert_same(done.out, expected.stdout, case)
        if output and not done.status:
            assert_same(self.read(output), (self.theirs / output.rstrip("/")).read_bytes(), case)
        elif output == "in99" and (self.ours / output).exists():
            assert_same(self.read(output), texts[0], f"{case}: the input after an error")

    def check_order(self, options: Options, lines: list[bytes]) -> None:
        draw = self.draw
        text = gnu_sort(*options.arguments, stdin=text_of(draw, options.order, lines)).stdout
        text += text_of(draw, options.order, lines[: draw.choice([0, 1, 2])])
        arguments = [*options.arguments, draw.choice(["-c", "-c", "-C", "--check=quiet"])]
        arguments += draw.choice([[], ["-"], [self.write("in", text)]])
        expected = gnu_sort(*arguments, stdin=text, cwd=self.theirs)
        done, case = self.run(arguments, text)
        assert (done.status, done.out) == (expected.returncode, b""), f"{case}: {done.err!r}"
        place = expected.stderr.removeprefix(b"sort: ").partition(b" disorder: ")[0]
        assert b": " + place + b" disorder: " in done.err if place else not done.err, f"{case}: {done.err!r}"

    def sort_records(self) -> None:
        """GNU sort gets each record as a line of hexadecimal digits."""
        draw = self.draw
        size = draw.choice([1, 2, 7, 8, 16, 100, 100 if self.count > 300 else 70_000])
        count = min(self.count, BYTES_MAX // 2 // size)
        alphabet = draw.choice([bytes(range(256)), b"\0\n\r\xff" * 64, b"\0" * 255 + b"\1"])
        text = draw.randbytes(size * count).translate(alphabet)
        offsets = [draw.randrange(size) for _ in range(draw.choice([0, 1, 1, 2]))]
        ranges = [(offset, draw.randint(1, min(12, size - offset))) for offset in offsets]
        flags = [flag for flag in ("-r", "-s", "-u") if draw.random() < 0.3]
        keys = [f"-k1.{2 * offset + 1},1.{2 * (offset + length)}" for offset, length in ranges]
        expected = gnu_sort(*flags, *keys, stdin=text.hex("\n", size).encode()).stdout
        flags += [f"--record-size={size}", *(f"--record-key={offset}:{length}" for offset, length in ranges)]
        operand = draw.choice(["-", self.write("in", text)])
        done, case = self.run([*flags, *execution(draw, len(text)), operand], text)
        assert done.status == 0, f"{case}: {done.err!r}"
        assert_same(done.out, bytes.fromhex(expected.decode()), case)

    def run(self, arguments: list[str], stdin: bytes):
        """GNU sort exceeds -S for a long line, which mrcore refuses. Such a case is repeated without -S."""
        done = self.shell.run("sort", *arguments, stdin_bytes=stdin)
        refused = re.match(rb"mrcore: a (?:line|record) of ([\d,]+) bytes .* guaranteed to fit", done.err)
        if done.status == 2 and refused and int(refused[1].replace(b",", b"")) >= 65_536:
            shutil.rmtree(self.ours / "parts", ignore_errors=True)
            done = self.shell.run("sort", *(word for word in arguments if word[:2] != "-S"), stdin_bytes=stdin)
        case = f"seed {self.seed}, {self.count} lines: sort {arguments[:20]}"
        assert not list(self.shell.tmp.iterdir()), case
        return done, case

    def read(self, output: str) -> bytes:
        path = self.ours / output
        if output.endswith("/"):
            return b"".join(part.read_bytes() for part in sorted(path.glob("part-*")))
        return gzip.decompress(path.read_bytes()) if output.endswith(".gz") else path.read_bytes()


def assert_same(ours: bytes, theirs: bytes, case: str) -> None:
    """Shows the first difference. The diff of pytest would take minutes."""
    if ours != theirs:
        at = next((at for at, (a, b) in enumerate(zip(ours, theirs, strict=False)) if a != b), len(ours))
        near = slice(max(0, at - 60), at + 60)
        sizes = f"{len(ours)} bytes, GNU {len(theirs)}"
        raise AssertionError(f"{case}: {sizes}; at {at}: {ours[near]!r}, GNU {theirs[near]!r}")


@pytest.mark.slow
def test_sort_matches_gnu_on_fixed_and_regression_seeds(shell):
    for seed in range(30):
        Case(seed, shell, SHORT_RUN).check()
    for seed in kept_seeds("command"):
        Case(seed, shell, LONG_RUN).check()


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_sort_matches_gnu_on_new_seeds(shell, record_property):
    record_property("soak", soak(lambda seed: Case(seed, shell, LONG_RUN).check(), minutes=20))
