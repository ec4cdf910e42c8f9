"""``mrcore grep`` gives the bytes and the exit status of GNU grep, for random patterns, options and text."""

import collections
import gzip
import os
import random
import shutil
import subprocess

import pytest
from grep_cases import random_command, shrink_buffers, whole_words, with_characters

from mrcore.cli.main import main


def is_gnu():
    return shutil.which("grep") and b"GNU grep" in subprocess.run(["grep", "--version"], capture_output=True).stdout


pytestmark = pytest.mark.skipif(not is_gnu(), reason="needs GNU grep")


def gnu_grep(*words, is_unicode):
    env = os.environ | {"LC_ALL": "C.UTF-8" if is_unicode else "C"}
    return subprocess.run(["grep", "-a", *words], env=env, capture_output=True, timeout=5)


def words_by_definition(flags, patterns, operands, is_unicode):
    """Returns the output of ``-w -o``, from the lines that GNU grep selects.

    GNU grep itself has two defects here. Behind the first match of a line, it may not try a shorter match if the
    longest is no word. And with several literals, it ignores a word character at the end of the previous match.
    """
    shows_names = [len(operands) > 1, *[flag == "-H" for flag in flags if flag in ("-h", "-H")]][-1]
    out = b""
    selected = gnu_grep(*[flag for flag in flags if flag != "-o"], "-Hn", *operands, is_unicode=is_unicode)
    for found in selected.stdout.split(b"\n")[:-1]:
        name, number, line = found.split(b":", 2)
        prefix = (name + b":" if shows_names else b"") + (number + b":" if "-n" in flags else b"")
        out += b"".join(prefix + word + b"\n" for word in whole_words(flags, patterns, line, is_unicode))
    return out


def compare(seeds, folder, monkeypatch, capfdbinary, is_unicode=False):
    """Returns how many cases had each outcome."""
    pytest.importorskip("pyarrow")
    monkeypatch.chdir(folder)
    outcomes = collections.Counter()
    for seed in seeds:
        rng = random.Random(seed)
        flags, patterns, texts = random_command(rng)
        if is_unicode:
            patterns = [with_characters(pattern).replace(b"\xff", "€".encode()) for pattern in patterns]
            texts = [with_characters(text).replace(b"\xff", "€".encode(), text.count(b"\xff") // 2) for text in texts]
        names = [f"in{number}" for number in range(len(texts))]
        for name, text in zip(names, texts, strict=True):
            (folder / name).write_bytes(text)
        if not patterns or rng.random() < 0.2:
            (folder / "patterns").write_bytes(b"".join(pattern + b"\n" for pattern in patterns))
            flags += ["-f", "patterns"]
        elif rng.random() < 0.5:
            flags += ["-e", os.fsdecode(b"\n".join(patterns))]
        else:
            flags += [f"--regexp={os.fsdecode(pattern)}" for pattern in patterns]
        operands = names.copy()
        if rng.random() < 0.05:
            operands.insert(rng.randint(0, len(names)), "missing")
        try:
            gnu = gnu_grep(*flags, *operands, is_unicode=is_unicode)
        except subprocess.TimeoutExpired:  # its matcher for -o can take exponential time
            outcomes["too slow for GNU grep"] += 1
            continue
        if gnu.returncode < 0:  # it aborts with "program error" on a few patterns
            outcomes["crash of GNU grep"] += 1
            continue
        if rng.random() < 0.15:
            (folder / names[0]).write_bytes(gzip.compress(texts[0]))
        shrink_buffers(monkeypatch, rng)
        own_flags = ["--unicode"] if is_unicode else []
        status = main(["grep", "-j", rng.choice("0023"), *own_flags, *flags, *operands])
        out, errors = capfdbinary.readouterr()
        if status == 2 and b"-o is not supported" in errors:
            outcomes["refused"] += 1
            continue
        if out != gnu.stdout and {"-w", "-o"} <= set(flags):
            (folder / names[0]).write_bytes(texts[0])
            gnu.stdout = words_by_definition(flags, patterns, operands, is_unicode)
            outcomes["defect of GNU grep"] += 1
        assert (status, out) == (gnu.returncode, gnu.stdout), (seed, flags, patterns, errors, gnu.stderr)
        outcomes[f"status {status}"] += 1
    return outcomes


@pytest.mark.slow
def test_random_commands_give_the_bytes_of_gnu_grep(tmp_path, monkeypatch, capfdbinary):
    outcomes = compare(range(200), tmp_path, monkeypatch, capfdbinary)
    assert outcomes["status 0"] > 90 and outcomes["status 1"] > 20 and outcomes["refused"] < 15


@pytest.mark.slow
def test_random_commands_with_unicode_give_the_bytes_of_gnu_grep_in_utf8(tmp_path, monkeypatch, capfdbinary):
    outcomes = compare(range(200), tmp_path, monkeypatch, capfdbinary, is_unicode=True)
    assert outcomes["status 0"] > 90 and outcomes["status 1"] > 20 and outcomes["refused"] < 15


@pytest.mark.soak
@pytest.mark.parametrize("first", range(1000, 31_000, 3000))
def test_many_random_commands_give_the_bytes_of_gnu_grep(first, tmp_path, monkeypatch, capfdbinary, record_property):
    outcomes = compare(range(first, first + 3000), tmp_path, monkeypatch, capfdbinary)
    record_property("soak", ", ".join(f"{outcome}: {count:,}" for outcome, count in sorted(outcomes.items())))
