"""ngrams, distinct, top and index at their border: what they print of a little, and what they refuse."""

import json
import os

import pytest
from each import some


@pytest.fixture
def text(shell):
    return shell.write("x", b"To be, or not\nto be\n\nbe to\n")


@pytest.mark.parametrize(
    ("args", "lines"),
    [
        ((), b"To be,\t1\nbe to\t1\nbe, or\t1\nor not\t1\nto be\t1\n"),
        (("-n", "1", "--lower", "--tokenizer", "ascii"), b"be\t3\nnot\t1\nor\t1\nto\t3\n"),
        (("-n", "3"), b"To be, or\t1\nbe, or not\t1\n"),
        (("-n", "3-3", "--cross-lines", "--top", "2"), b"To be, or\t1\nbe be to\t1\n"),
        (("-n", "2", "--cross-lines", "--lower", "--tokenizer", "unicode", "--min-count", "2"), b"to be\t2\n"),
        (("-n", "64"), b""),
    ],
)
def test_ngrams_prints_the_expected_counts(shell, text, args, lines):
    done = shell.run("ngrams", *args, text)
    assert (done.status, done.out, done.err) == (0, lines, b"")


@pytest.mark.parametrize(
    ("n", "said"),
    [
        ("0", "n-grams out of range: 0 to 0: write 1 to 64"),
        ("65", "65 to 65"),
        ("3-2", "3 to 2"),
        ("1-65", "1 to 65"),
        ("", "invalid n-gram length: ''"),
        ("2-", "'2-'"),
        ("two", "'two'"),
        ("1-2-3", "'1-2-3'"),
        ("1.5", "'1.5'"),
        ("²", "invalid n-gram length"),
        ("9" * 50, "n-grams out of range"),
        ("1 ", "'1 '"),
        ("+1", "'+1'"),
    ],
)
def test_invalid_ngram_sizes_are_refused(shell, text, n, said):
    assert shell.run("ngrams", "-n", n, text).failed(2, said)


def test_the_ngram_size_may_be_attached_to_its_flag(shell, text):
    assert shell.run("ngrams", "-n1-2", text).out == shell.run("ngrams", "-n", "1-2", text).out != b""


@pytest.mark.parametrize(
    ("args", "number"),
    [
        ((), 6),
        (("--lower",), 5),
        (("--of", "lines"), 4),
        (("--of", "lines", "--lower"), 4),
        (("--tokenizer", "ascii"), 5),
        (("--approx",), 6),
        (("--approx", "--of", "lines"), 4),
        (("--tokenizer", "regex:[bt]"), 2),
    ],
)
def test_distinct_prints_the_number_of_distinct_keys(shell, text, args, number):
    done = shell.run("distinct", *args, text)
    assert (done.status, done.out, done.err) == (0, b"%d\n" % number, b"")
    assert json.loads(shell.run("distinct", *args, "--json", text).out)["result"] == number


def test_distinct_writes_its_count_to_a_file(shell, text):
    assert shell.run("distinct", text, "-o", "n").out == b""
    assert (shell.folder / "n").read_bytes() == b"6\n"
    assert shell.run("distinct", text, "-o", "n").failed(4, "output exists: n")
    assert shell.run("distinct", "--of", "lines", text, "-o", "n", "--overwrite").status == 0
    assert (shell.folder / "n").read_bytes() == b"4\n"
    assert sorted(os.listdir(shell.folder)) == ["n", "x"]


@pytest.mark.parametrize("args", [("2",), ("2", "-j", "2"), ("-R", "3", "2"), ("--lower", "1")], ids=" ".join)
def test_top_prints_the_most_frequent_words(shell, text, args):
    expected = b"be\t2\nto\t2\n" if "--lower" not in args else b"to\t3\n"
    assert shell.run("top", *args, text).out == expected


@pytest.mark.parametrize(
    ("args", "said"),
    [
        (("top",), "required: K"),
        (("top", "0", "x"), "top out of range: 0"),
        (("top", "x"), "must be the number of words to print"),
        (("top", "9" * 30, "x"), "top out of range"),
        (("top", "1", "--min-count", "2", "x"), "--min-count"),
        (("top", "1", "--single", "x"), "--single"),
        (("distinct", "--top", "1", "x"), "--top"),
        (("distinct", "--of", "words", "x"), "invalid choice: 'words'"),
        (("index", "--top", "1", "x"), "--top"),
        (("distinct", "--of", "lines", "--tokenizer", "ascii", "x"), "--tokenizer does not apply to --of lines"),
        (("index", "--approx", "x"), "--approx"),
        (("index", "--json", "x"), "--json requires an output path"),
        (("ngrams", "--json", "x"), "--json requires an output path"),
        (("ngrams", "--tokenizer", "regex:(", "x"), "not a regular expression: '('"),
        (("index", "--single", "x"), "add -o FILE"),
    ],
)
def test_a_verb_refuses_unknown_arguments(shell, text, args, said):
    assert shell.run(*args).failed(2, said)
    assert os.listdir(shell.folder) == ["x"]


@pytest.mark.parametrize("verb", ["wordcount", "index", "distinct", "top 1"])
def test_lines_is_refused_as_a_tokenizer_name(shell, text, verb):
    assert shell.run(*verb.split(), "--tokenizer", "lines", text).failed(2, "unknown tokenizer: lines")


def test_index_lists_the_escaped_paths_of_each_word(shell, text):
    for name in (b"a,b", b"new\nline", b"tab\tcr\r", b"back\\slash", b"\xff", b"c:1"):
        shell.write(name, b"be " * len(name))
    paths = ["./x", b"a,b", b"new\nline", b"tab\tcr\r", b"back\\slash", b"\xff", b"c:1", "x", "x"]
    assert b"be\t./x,a\\,b,back\\\\slash,c:1,new\\nline,tab\\tcr\\r,\xff\n" in shell.run("index", *paths).out
    counted = b"be\t./x:2,a\\,b:3,back\\\\slash:10,c:1:3,new\\nline:8,tab\\tcr\\r:7,\xff:1\n"
    assert counted in shell.run("index", "--counts", "-j", "2", "--split", "1", *paths).out


def test_an_index_calls_standard_input_by_its_name(shell, text):
    assert shell.sh("mrcore index - < x").out == shell.sh("cat x | mrcore index -").out


@pytest.mark.parametrize("verb", some(["wordcount", "ngrams -n 1", "index", "distinct", "top 9"], 0, 4, rest="slow"))
def test_options_and_paths_may_come_in_any_order(shell, text, verb):
    shell.write("y", b"y z")
    first, *own = verb.split()
    expected = shell.run(first, "--lower", "-j", "0", *own, text, "y").out
    assert expected
    for args in ((*own, text, "--lower", "y"), (*own, "--lower", text, "-j", "0", "y"), (*own, text, "y", "--lower")):
        done = shell.run(first, *args)
        assert (done.status, done.out, done.err) == (0, expected, b"")
    assert shell.run(first, "--lower", *own, "--", text, "y").out == expected


@pytest.mark.parametrize("verb", ["wordcount", "ngrams", "index", "distinct", "top"])
def test_help_names_every_option_and_an_example(shell, verb):
    done = shell.run(verb, "--help-all")
    for words in (
        "--memory SIZE",
        "--tmp DIR",
        "--tmp-limit SIZE",
        "--dry-run",
        "--tokenizer",
        "examples:",
        f"mrcore {verb}",
        "regex:PATTERN",
    ):
        assert words in done.out.decode()
    assert max(map(len, done.out.decode().splitlines())) <= 120


@pytest.mark.parametrize("verb", ["ngrams", "index", "distinct", "top 3"])
def test_verbose_and_progress_go_to_standard_error(shell, text, verb):
    done = shell.run(*verb.split(), "-v", "--progress", "on", text)
    assert done.status == 0
    assert done.out == shell.run(*verb.split(), text).out
    assert b"\rmrcore: " in done.err
    assert b"spills" in done.err.splitlines()[-1]


def test_verbose_reports_the_word_count_of_an_estimate(shell, text):
    assert b"mrcore: 8 words" in shell.run("distinct", "--approx", "-v", text).err


def test_a_hint_names_options_that_the_verb_has(shell, text):
    assert b"--top" not in shell.run("index", "--json", text).err


def test_a_pattern_that_python_warns_about_is_taken_quietly(shell, text):
    assert shell.run("wordcount", "--tokenizer", "regex:[[a]", text).err == b""


@pytest.mark.parametrize("verb", some(["ngrams", "index", "distinct", "top 3"], 1, rest="slow"))
def test_a_broken_pipe_is_quiet_but_a_full_or_closed_standard_output_fails(shell, verb):
    shell.write("many", b"".join(b"%d %d\n" % (i, i * 7) for i in range(60_000)))
    done = shell.sh(f"set -o pipefail; mrcore {verb} many | head -c 1 >/dev/null")
    assert (done.status, done.err) == (0, b"")
    assert shell.sh(f"mrcore {verb} many >/dev/full").failed(5, "no space left: standard output")
    assert shell.sh(f"mrcore {verb} many >&-").failed(4, "standard output: it is closed")
    assert shell.sh(f"mrcore {verb} <&-").failed(3, "standard input: it is closed")
