"""The blocks of ``docs/tutorial.md`` run as printed, and give the answers that plain Python computes.

The slow tier uses a small generated archive in place of Debian's, and leaves out the section on Dask if Dask is
missing. The test marked ``outside`` needs Dask and the package ``linux-source``. If that package has the version which
the page names, the page's counts and file names must also match exactly.
"""

from __future__ import annotations

import importlib.util
import random
import re
import shlex
import signal
import tarfile
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import pytest
from killed_driver import start_driver

from tests.docs.test_pages import ROOT, Block, Reader, blocks, check_shown

PAGE = "docs/tutorial.md"
DEBIAN_SOURCES = Path("/usr/src")
DOUBLED_WORDS = (b"is is", b"of of", b"the the", b"to to")
# Counting all words of the kernel in Python takes too long, so the word count is checked for one initial.
WORD_WITH_R = re.compile(rb"r(?<![a-z]r)[a-z]*")

pytestmark = pytest.mark.timeout(3600)  # only a hang should reach this, even on a loaded machine


class Answers(NamedTuple):
    """The lines that the tutorial's jobs must produce, in the order in which the page shows them."""

    words: list[str]
    doubled_words: list[str]
    misspelled_files: list[str]
    typos: list[str]


def compute_answers(tree: Path) -> Answers:
    """Computes the answers without mrcore and without the page's code."""
    words = Counter()
    bigrams = Counter()
    tokens = Counter()
    misspelled_files = []
    for path in tree.rglob("*"):
        if path.is_symlink() or not path.is_file():  # links lead to files of the tree, which mrcore reads once
            continue
        if path.name.endswith((".gif", ".exe", ".exe.debug")):  # mrcore skips these binary files
            continue
        content = path.read_bytes().lower()
        file_words = WORD_WITH_R.findall(content)
        words.update(file_words)
        if b"recieve" in file_words:
            misspelled_files.append(str(path.relative_to(tree.parent)))
        file_tokens = content.decode(errors="replace").lower().split()
        tokens.update([token for token in file_tokens if len(token) >= 7 and "_" not in token])
        single_spaced = f" {' '.join(file_tokens)} ".encode()
        if any(b" %s " % bigram in single_spaced for bigram in DOUBLED_WORDS):
            for line in content.split(b"\n"):
                bigrams.update(b" ".join(pair) for pair in pairwise(line.split()) if pair[0] == pair[1])
    return Answers(
        words=[f"{word.decode()}\t{count}" for word, count in sorted(words.items())],
        doubled_words=[f"{bigram.decode()}\t{bigrams[bigram]}" for bigram in DOUBLED_WORDS if bigrams[bigram]],
        misspelled_files=sorted(misspelled_files),
        typos=rank_typos(tokens),
    )


def rank_typos(tokens: Counter[str]) -> list[str]:
    """Returns the output lines of ``typos.py``, the most frequent typo first."""
    anagrams = defaultdict(Counter)
    for token, count in tokens.items():
        if match := re.fullmatch(r'[.,:;!?"()]*([a-z]{7,})[.,:;!?"()]*', token):
            word = match[1]
            anagrams[word[0], word[-1], *sorted(word)][word] += count
    typos = []
    for counts in anagrams.values():
        usual_count, usual = max((count, word) for word, count in counts.items())
        typos += [
            (-count, f"{word} -> {usual}\t{count}") for word, count in counts.items() if count <= usual_count / 100
        ]
    return [line for _, line in sorted(typos)]


def write_stand_in(folder: Path) -> None:
    """Writes a small archive like Debian's, with typos, several scripts, a binary file and a symbolic link."""
    draw = random.Random(1)
    long_words = ["Function", "receive,", "(structure)", "firmware.", "interrupt", "receive_buf(tty,"]
    vocabulary = [*long_words, "the", "is", "of", "to", "form", "from", "funzionalità", "内核文档", "\t", "\n", "\n"]
    tree = folder / "linux-source-1.0"
    for number in range(40):
        words = draw.choices(vocabulary, k=8000)
        words += ["reserved", "reversed"]
        if number % 9 == 0:
            words.append("recieve")
        for word in long_words:
            at = draw.randrange(len(word) - 1)
            words.append(word[:at] + word[at + 1] + word[at] + word[at + 2 :])
        path = tree / ("drivers" if number % 4 else "Documentation") / f"{number}.txt"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(" ".join(words) + "\n")
    (tree / "Documentation/logo.gif").write_bytes(b"GIF89a" + draw.randbytes(2000))
    (tree / "drivers/link.txt").symlink_to("1.txt")
    (tree / "Makefile").write_text("VERSION = 1\nPATCHLEVEL = 0\nSUBLEVEL = 0\n")
    with tarfile.open(folder / f"{tree.name}.tar.xz", "w:xz", preset=0) as archive:
        archive.add(tree, tree.name)


def without_numbers(text: str) -> list[str]:
    """Returns the words of a text, with a placeholder for each number or size."""
    return re.sub(r"\d[\d,.]*([KMGT]iB)?", "N", text).split()


class TutorialReader(Reader):
    """Follows the tutorial section by section. Each method takes the next blocks of the page."""

    timeout_s = None

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.env["LC_ALL"] = "C.UTF-8"  # for the order of `sort`
        self.unread = blocks(PAGE)
        self.has_version_of_page = False

    def take(self, beginning: str = "") -> Block:
        """Returns the next block, which must begin as given."""
        block = self.unread.pop(0)
        assert block.text.startswith(beginning), f"{PAGE}, line {block.line}"
        return block

    def query(self, beginning: str) -> list[str]:
        """Runs a script whose output depends on the kernel's version, and returns the lines that it prints."""
        printed = re.sub(r"(?m)^mrcore: note: .*\n", "", self.sh(self.take(beginning).text))
        shown = self.take()
        if self.has_version_of_page:
            check_shown(shown, printed)
        return printed.splitlines()

    def parts(self, output: str) -> dict[str, bytes]:
        """Returns the part files of an output directory by name."""
        return {path.name: path.read_bytes() for path in (self.here / output).glob("part-*")}

    def unpack(self, sources: Path) -> None:
        self.take("sudo apt-get install")
        self.sh(self.take("mkdir linux").text.replace(str(DEBIAN_SOURCES), str(sources)))
        numbers = re.findall(
            r"(?m)^(?:VERSION|PATCHLEVEL|SUBLEVEL) = (\d+)", (self.here / "linux/Makefile").read_text()
        )
        self.has_version_of_page = f"Linux {'.'.join(numbers)}," in (ROOT / PAGE).read_text()

    def find_typos(self) -> None:
        with ThreadPoolExecutor(1) as pool:
            oracle = pool.submit(compute_answers, self.here / "linux")
            spellings = self.query("mrcore wordcount")
            doubled_words = self.query("mrcore ngrams")
            misspelled_files = self.query("mrcore index")
            (self.here / "typos.py").write_text(self.take("import mrcore").text)
            top_typos = self.query("mrcore run")
        expected = oracle.result()
        assert all(expected)
        words = (self.here / "words.tsv").read_text().splitlines()
        assert [line for line in words if line.startswith("r")] == expected.words
        assert spellings == [line for line in expected.words if line.startswith(("receive\t", "recieve\t"))]
        assert doubled_words == expected.doubled_words
        assert sorted(misspelled_files) == expected.misspelled_files
        assert top_typos == expected.typos[:8]
        assert sorted(b"".join(self.parts("typos").values()).decode().splitlines()) == sorted(expected.typos)

    def read_plan(self) -> None:
        printed = re.sub(r"mrcore: note: skipped as not text.*", "", self.python(self.take("from typos").text))
        assert without_numbers(printed) == without_numbers(self.take("collect()").text)

    def interrupt_and_resume(self, tasks_before_interrupt: int) -> None:
        # The driver sends itself SIGINT, so the job cannot finish before the signal arrives.
        arguments = shlex.split(self.take("mrcore run").text)[1:]
        with start_driver(
            arguments, self.env["TMPDIR"], tasks_before_interrupt, signal.SIGINT, cwd=self.here, env=self.env
        ) as driver:
            _, errors = driver.communicate()
        assert driver.returncode in (-signal.SIGINT, 128 + signal.SIGINT), errors
        assert errors.endswith(self.take("mrcore: interrupted").text)
        assert [path.name for path in (self.here / "typos2").iterdir()] == ["_work"]

        header, row = self.sh(self.take("mrcore run").text).splitlines()[-2:]
        assert header.split() == self.take("phase").text.splitlines()[0].split()
        first_phase = dict(zip(header.split(), row.split(), strict=True))
        assert first_phase["step"] == "0"
        if first_phase["phase"] == "map":
            assert int(first_phase["tasks"]) - int(first_phase["committed"]) >= tasks_before_interrupt
        else:  # a phase is not listed if all its tasks were reused, like the only map task of a small corpus
            assert (first_phase["phase"], tasks_before_interrupt) == ("reduce", 1)
        assert self.sh(self.take("cat typos2/").text) == self.take("identical").text
        assert self.parts("typos2") == self.parts("typos")

    def benchmark(self) -> None:
        printed = self.sh(self.take("mrcore bench").text)
        title, header, *rows = [line.split() for line in printed.splitlines() if not line.startswith("mrcore: ")]
        shown_title, shown_header, *shown_rows = map(str.split, self.take("run typos.py").text.splitlines())
        assert (title, header) == (shown_title, shown_header)
        assert [row[:3] for row in rows] == [row[:3] for row in shown_rows]
        typos = compute_answers(self.here / "linux/Documentation").typos
        assert {row[-1] for row in rows} == {f"{len(typos):,}"}
        assert (self.here / "report/bench.html").is_file()

    def run_on_dask(self) -> None:
        self.take("pip install")
        (self.here / "on_dask.py").write_text(self.take("from dask").text)
        script = self.take("python on_dask.py")
        shown = self.take("identical")
        if dask := importlib.util.find_spec("distributed"):
            self.env["PYTHONPATH"] += f":{Path(dask.origin).parents[1]}"
            assert self.sh(script.text).endswith(shown.text)  # Dask may log before it
            assert self.parts("from-dask") == self.parts("typos")


def follow_tutorial(folder: Path, sources: Path, *, tasks_before_interrupt: int) -> None:
    reader = TutorialReader(folder)
    reader.unpack(sources)
    reader.find_typos()
    reader.read_plan()
    reader.interrupt_and_resume(tasks_before_interrupt)
    reader.benchmark()
    reader.run_on_dask()
    assert reader.unread == []


@pytest.mark.slow
def test_the_tutorial_runs_on_a_generated_corpus(tmp_path):
    write_stand_in(tmp_path / "sources")
    follow_tutorial(tmp_path, tmp_path / "sources", tasks_before_interrupt=1)


@pytest.mark.outside
def test_the_tutorial_runs_on_the_linux_source(tmp_path):
    if not any(DEBIAN_SOURCES.glob("linux-source-*.tar.xz")):
        pytest.skip("no kernel source: apt-get install linux-source")
    if not importlib.util.find_spec("distributed"):
        pytest.skip("no Dask: install the extra dask")
    follow_tutorial(tmp_path, DEBIAN_SOURCES, tasks_before_interrupt=5)
