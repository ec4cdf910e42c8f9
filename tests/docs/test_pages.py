"""Every fenced block of the pages with commands is run as it is printed, and prints what the page says.

A page's blocks run one after the other in a folder with the files of ``mrcore demo``. A block in ``sh`` is a
script of bash, one in ``python`` a program in that folder, and one without a language what the block before it
printed, TABs shown as spaces; ``...`` stands for anything. What a block is beside that, :data:`PAGES` says by its
first line. A block that is neither run nor named here is a failure. A program that needs pandas, Polars or DuckDB is
left out where they are missing. A block in ``sql``, which DuckDB runs, and a program in which Polars works without
mrcore, must have the same answer as the last block in which mrcore ran, or a part of it.
"""

from __future__ import annotations

import ast
import importlib.util
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from crawl_reference import write_model, write_tokenizer

import mrcore
from mrcore.cli.tools.sample_files import sample_files
from tests.docs.blocks import commands, internals, operations, start, streams, tables
from tests.docs.blocks.how import How
from tests.service.running_service import wait_for

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "docs" / "examples"
LEFT_OUT = "left out"
SLOW = pytest.mark.slow
PAGES = start.PAGES | tables.PAGES | commands.PAGES | streams.PAGES | operations.PAGES | internals.PAGES
CONTEXT = {  # what stands around a block that shows a part of a class
    "combine.py": "import mrcore as mr\n\n\nclass Means(mr.MapReduce):\n    encoding = 'utf-8'\n\n"
    "    def map(self, record, ctx):\n        visitor, page, seconds = record.split()[:3]\n"
    "        if seconds.isdigit():\n            yield page, int(seconds)\n\n"
}


class Block(NamedTuple):
    """A fenced block."""

    line: int
    language: str
    text: str


def blocks(page: str) -> list[Block]:
    """All of a page."""
    text = (ROOT / page).read_text()
    found = re.finditer(r"^```(\w*)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    return [Block(text.count("\n", 0, match.start()) + 1, match[1], match[2]) for match in found]


QUESTION = """\
import csv, io, sys
import duckdb

found = duckdb.sql(sys.argv[1])
rows = found.fetchall()
text = io.StringIO()
csv.writer(text, lineterminator="\\n").writerows([found.columns, *rows])
lines = ["\\t".join(["" if value is None else str(value) for value in row]).rstrip() for row in rows]
dicts = [str(dict(zip(found.columns, row))) for row in rows]
print(repr([text.getvalue(), "\\n".join(lines), "\\n".join(dicts)]))
"""  # rows as `mrcore aggregate` prints them, as `mrcore top` does, and as dicts


class Reader:
    """Somebody who does what a page says."""

    answer = ""  # what mrcore printed last
    timeout_s: float | None = 120  # for each block

    def __init__(self, folder: Path) -> None:
        self.here = folder / "here"
        programs = folder / "bin"
        for one in (self.here, programs, folder / "tmp"):
            one.mkdir()
        for name, what in (("mrcore", "-P -m mrcore"), ("python", "")):
            (programs / name).write_text(f'#!/bin/sh\nexec "{sys.executable}" {what} "$@"\n')
            (programs / name).chmod(0o755)
        self.env = os.environ | {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "PYTHONPATH": str(Path(mrcore.__file__).parents[1]),
            "PYTHONDONTWRITEBYTECODE": "1",
            "PYTHONWARNINGS": "ignore:SOCKS support in urllib3",  # from importing trafilatura without PySocks
            "PYTEST_DEBUG_TEMPROOT": str(folder),
            "XDG_STATE_HOME": str(folder / "state"),
            "TMPDIR": str(folder / "tmp"),
        }
        self._prepare()

    def _prepare(self) -> None:
        for name, content in sample_files().items():
            (self.here / name).parent.mkdir(exist_ok=True)
            (self.here / name).write_bytes(content)
        shutil.copytree(EXAMPLES, self.here / "docs/examples", ignore=shutil.ignore_patterns("__pycache__"))
        # These stand for the published files, so that nothing is downloaded.
        write_model(self.here / "lid.176.ftz")
        if importlib.util.find_spec("tokenizers"):
            (self.here / "openai-community").mkdir()
            write_tokenizer(self.here / "openai-community/gpt2", eos=None)

    def run(self, *command: str, status: int = 0) -> str:
        """What it prints, to standard output and standard error."""
        done = subprocess.run(
            command,
            cwd=self.here,
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=self.timeout_s,
            check=False,
        )
        assert done.returncode == status, (command, done.stdout)
        return re.sub(
            r"(?m)^mrcore: .*: [0-9,]+ records?, [0-9,]+ bytes, in .*\n", "", done.stdout
        )  # on a busy machine

    def sh(self, text: str, status: int = 0) -> str:
        """A script, of which each line counts; in front of a pipe, where ``head`` may end it, what mrcore says does."""
        printed = self.run("bash", "-e", "-c", text, status=status)
        assert status or not re.search(r"^mrcore: (?!log: |note: )", printed, re.MULTILINE), printed
        return printed

    def python(self, text: str) -> str:
        """A program in the folder."""
        (self.here / "block.py").write_text(text)
        return self.run("python", "block.py")

    def stream(self, text: str, output: Path) -> None:
        """Runs a program that does not end by itself, and interrupts it when it has published an epoch."""
        (self.here / "block.py").write_text(text)
        with subprocess.Popen(["python", "block.py"], cwd=self.here, env=self.env) as program:
            try:
                wait_for(lambda: program.poll() is not None or any(output.glob("epoch-*/part-*")))
                assert program.poll() is None
            finally:
                program.terminate()

    def compare(self, block: Block) -> None:
        """Compares what others answer with what mrcore has printed."""
        if not has_libraries("import duckdb" if block.language == "sql" else block.text):
            return
        if block.language == "sql":
            answers = ast.literal_eval(self.run("python", "-c", QUESTION, block.text))
        else:
            rows = [ast.literal_eval(line) for line in self.python(block.text).splitlines()]
            texts = [["" if value is None else str(value) for value in row.values()] for row in rows]
            answers = ["\n".join(["\t".join(text).rstrip() for text in texts])]
        shown = re.sub("  +", "\t", self.answer)  # show() aligns the columns of its table with blanks
        assert any(answer and answer in shown for answer in answers), (answers, self.answer)

    def do(self, block: Block, how: How, before: str) -> str:
        """Does what a block says; what was printed last. ``before``: the same, by the block before."""
        if how.action == "not":
            return ""
        file = self.here / how.what
        if how.action == "save":
            file.write_text(CONTEXT.get(how.what, "") + block.text)
        elif how.action == "append":
            file.write_text(file.read_text() + "\n\n" + block.text)
        elif how.action == "shown":
            check_shown(block, self.sh(how.what, status=int("combine" in how.what)))
        elif how.action == "stream":
            self.stream(block.text, file)
        elif is_of_others(block):
            self.compare(block)
        elif block.language == "sh":
            self.answer = self.sh(block.text, how.status) if has_libraries(block.text) else LEFT_OUT
            return self.answer
        elif block.language == "python":
            self.answer = self.python(block.text) if has_libraries(block.text) else LEFT_OUT
            return self.answer
        else:
            check_shown(block, before)
        return ""


def is_of_others(block: Block) -> bool:
    """Does DuckDB or Polars do the job of a recipe here?"""
    return block.language == "sql" or (block.language == "python" and block.text.startswith("import polars"))


def has_libraries(program: str) -> bool:
    """Are the libraries there with which a program looks at results? They are no dependencies of the tests."""
    names = "pandas", "polars", "duckdb", "deltalake", "trafilatura"
    needed = [name for name in names if re.search(rf"to_{name}\(|import {name}", program)]
    if "openai-community/gpt2" in program:
        needed.append("tokenizers")
    if 'read_warc("warc/"' in program:
        needed += ["fastwarc", "resiliparse"]
    return all(importlib.util.find_spec(name) for name in needed)


def check_shown(block: Block, printed: str) -> None:
    """The page's lines, with TABs as they are shown on a screen; ``...`` is anything inside a line."""
    if printed == LEFT_OUT:
        return
    wanted = "".join(r"[^\n]*" if part == "..." else re.escape(part) for part in re.split(r"(\.\.\.)", block.text))
    shown = "\n".join(line.expandtabs() for line in printed.splitlines()) + "\n"
    assert re.fullmatch(wanted, shown), f"line {block.line} of the page shows\n{block.text}\nand it is\n{shown}"


def how_of(page: str, block: Block) -> How:
    """What the page's table says of a block, else what its language says."""
    for beginning, how in PAGES[page].items():
        if block.text.startswith(beginning.replace("\\n", "\n")):
            return how
    return How(block.language or "printed")


@pytest.mark.parametrize("page", [page if page in start.PAGES else pytest.param(page, marks=SLOW) for page in PAGES])
def test_the_examples_of_each_page_run_as_printed(tmp_path, page):
    reader = Reader(tmp_path)
    printed = ""
    used = set()
    if page == "README.md":
        shutil.copy(ROOT / "LICENSE", reader.here)
    for block in blocks(page):
        how = how_of(page, block)
        used.add(how)
        try:
            printed = reader.do(block, how, printed)
        except AssertionError as error:
            raise AssertionError(f"{page}, line {block.line}: {error}") from error
    assert used >= set(PAGES[page].values()), "PAGES names a block that the page has no more"
    assert os.listdir(tmp_path / "tmp") == []


def test_a_differing_answer_of_another_engine_is_detected(tmp_path):
    pytest.importorskip("duckdb")
    reader = Reader(tmp_path)
    reader.answer = "a    b\nint  string\n1    x\n2    y\n"
    reader.compare(Block(1, "sql", "SELECT 2 AS a, 'y' AS b"))
    with pytest.raises(AssertionError):
        reader.compare(Block(1, "sql", "SELECT 2 AS a, 'x' AS b"))


def test_all_pages_with_commands_are_read():
    pages = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]
    with_commands = {
        str(page.relative_to(ROOT)) for page in pages if re.search(r"^```(sh|python|sql)$", page.read_text(), re.M)
    }
    own_tests = ["operations/service", "operations/stream-failover", "guides/stores", "guides/kafka", "guides/postgres"]
    own_tests += ["guides/change-data-capture", "tutorial"]
    assert with_commands == {*PAGES, *[f"docs/{page}.md" for page in own_tests]}


INPUTS = {
    "points.txt": "0 0.25\n0 -0.25\n5 5\n5 6\n9 1\n", "links.txt": "a b\nb a c\nc a\n",
    "customers.tsv": "1\tann\n2\tbob\n", "orders.tsv": "10\t1\tbook\n11\t2\tpen\n",
    "visits.log": "ann 100 /home\nann 160 /about\nbob 5 /home\n", "access.log": "a 2\nb 1\n",
}  # fmt: skip


@pytest.mark.slow
def test_the_commands_in_the_header_of_each_example_run(tmp_path):
    reader = Reader(tmp_path)
    for name, text in INPUTS.items():
        (reader.here / name).write_text(text)
    (reader.here / "logs").mkdir()
    (reader.here / "logs" / "x.log").write_text("it timed out\nfine\n")
    with_own_tests = {EXAMPLES / "score_onnx.py", EXAMPLES / "kafka_on_ray.py"}
    for example in sorted(set(EXAMPLES.glob("*.py")) - with_own_tests):
        shutil.copy(example, reader.here)
        lines = re.findall(r"^    ((?:mrcore run|python) .*)$", example.read_text(), re.MULTILINE)
        assert lines, example
        for line in lines:
            printed = reader.sh(line)
            assert ("-o " in line) == (printed == ""), (line, printed)
