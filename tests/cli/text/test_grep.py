"""``mrcore grep``: its options, inputs, outputs and errors. ``tests/e2e/test_grep_against_gnu.py`` has the matching."""

# ruff: noqa: RUF001 - the texts are in other scripts

import bz2
import errno
import gzip
import lzma
import os
import signal
import subprocess
import sys
import tarfile
import zlib

import lz4.frame
import pytest

from mrcore.cli.main import main
from mrcore.engine.search import blocks, dfa, line_searcher
from mrcore.engine.search.patterns import Query, differing_as_unicode
from mrcore.formats.arrow import arrow_regex
from mrcore.storage.filesystem.mapping import NoMappingError
from mrcore.storage.inputs import mapped

TEXT = b"GET /a 200\npost /b 404\n\nGET /c.d 500\n"
GETS = b"GET /a 200\nGET /c.d 500\n"
NUMBERS = b"".join(b"line %d\n" % number for number in range(1, 150_001))
SEVENS = b"".join(b"%d:line %d\n" % (number, number) for number in range(777, 150_001, 1000))


@pytest.fixture
def grep(tmp_path, monkeypatch, capfdbinary):
    """Runs the command in this process, in a folder with the file ``in``; returns status, output and errors."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "in").write_bytes(TEXT)

    def run(*words):
        status = main(["grep", *words])
        return status, *capfdbinary.readouterr()

    return run


@pytest.fixture
def by_re2(monkeypatch):
    pytest.importorskip("pyarrow")
    monkeypatch.setattr(dfa, "STEPS_MAX", 0)


def write(files):
    for name, content in files.items():
        os.makedirs(os.path.dirname(name) or ".", exist_ok=True)
        with open(name, "wb") as file:
            file.write(content)


# ---- characters ----

RIVERS = "Река\nрека.\nреками\ncafé\nschön\n".encode() + b"caf\xe9\n"


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("-i река", "Река\nрека.\nреками\n"),
        ("-iwn река", "1:Река\n2:река.\n"),
        ("-ixF РЕКА", "Река\n"),
        ("[äö]", "schön\n"),
        ("^.\\{4\\}$", "Река\ncafé\n"),  # a byte that is not UTF-8 is no character
        ("-ow caf", "caf\n"),
        ("-oE рек(а|ами)", "река\nреками\n"),
        ("-o [[:upper:]]\\w", "Ре\n"),
        ("-cv \\<р", "4\n"),
    ],
)
def test_unicode_matches_characters(grep, words, expected):
    pytest.importorskip("pyarrow")
    write({"in": RIVERS})
    assert grep("--unicode", *words.split(), "in") == (0, expected.encode(), b"")


def test_unicode_needs_re2_only_where_characters_differ_from_bytes(grep, monkeypatch):
    monkeypatch.setattr(arrow_regex, "is_installed", lambda: False)
    write({"in": RIVERS})
    assert grep("--unicode", "-c", "река", "in")[:2] == grep("--unicode", "-ci", "^CAF*", "in")[:2] == (0, b"2\n")
    assert b"matches Unicode characters needs RE2" in grep("--unicode", "-i", "река", "in")[2]
    assert b"the pattern is not UTF-8" in grep("--unicode", os.fsdecode(b"\xe9."), "in")[2]


@pytest.mark.parametrize(
    ("pattern", "options", "may_differ"),
    [
        ("река", {}, False),
        ("река", {"extent": "line"}, False),
        ("日本", {"ignores_case": True}, False),
        ("^река|мост$", {"syntax": "extended"}, False),
        ("a.c", {"extent": "words"}, False),
        ("é\\.", {}, False),
        ("é.", {"syntax": "fixed"}, False),
        ("река", {"ignores_case": True}, True),
        ("日本", {"extent": "words"}, True),
        ("[äö]", {}, True),
        ("é.", {}, True),
        ("é*", {}, True),
        ("é\\{2\\}", {}, True),
        ("\\<é", {}, True),
    ],
)
def test_patterns_that_may_match_differently_as_bytes_are_detected(pattern, options, may_differ):
    assert bool(differing_as_unicode(Query([pattern.encode()], **options))) == may_differ


@pytest.mark.parametrize(
    ("locale", "has_note"), [({"LANG": "C.UTF-8"}, True), ({"LANG": "C.UTF-8", "LC_ALL": "C"}, False), ({}, False)]
)
def test_a_note_names_the_option_if_the_locale_is_utf8(locale, has_note):
    env = {name: value for name, value in os.environ.items() if not name.startswith(("LC_", "LANG"))} | locale
    words = [sys.executable, "-P", "-m", "mrcore", "grep", "-ci", "река"]
    done = subprocess.run(words, input=RIVERS, env=env, capture_output=True, check=True)
    assert (done.stdout, b"add --unicode" in done.stderr) == (b"2\n", has_note)


# ---- options ----


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("GET in", GETS),
        ("in -ie get", GETS),
        ("-nivm1 get in", b"2:post /b 404\n"),
        ("--ignore --line-n --max=1 --regexp POST in", b"2:post /b 404\n"),
        ("-i --no-ignore-case -c get in in", b"in:0\nin:0\n"),
        ("--o --ext -- [0-9]+ in", b"200\n404\n500\n"),  # --o is unambiguous for GNU grep, although --output exists
        ("-e -x -e post -H in", b"in:post /b 404\n"),
        ("-hH -lL post in /dev/null", b"/dev/null\n"),
        ("-m-1 -arUc --color=auto --colour --line-buffered --binary-files=text . in", b"3\n"),
        ("-C9 -A0 -n post in", b"1-GET /a 200\n2:post /b 404\n"),
        ("-10n0i POST in", b"2:post /b 404\n"),
        ("-e -1 -1 -e post in", TEXT[:24]),
        ("-F c.d -B 99999999999999999999 in", TEXT),
        ("-c s3://bucket/key in", b"0\n"),
    ],
)
def test_options_are_spelled_as_for_gnu_grep(grep, words, expected):
    assert grep(*words.split())[1:] == (expected, b"")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("", "a pattern is required"),
        ("-P a in", "-P is not supported: use -E"),
        ("-rnI a in", "-I is not supported"),
        ("--color=always a in", "choose one of auto, never"),
        ("--invert-macth a in", "did you mean '--invert-match'"),
        ("-EF a in", "only one of -E, -F and -G"),
        ("-A -1 a in", "-A out of range"),
        ("-m x a in", "invalid int value"),
        ("-oC1 a in", "-o is not supported with"),
        (r"\(a\)\1 in", r"back-references are not supported: \1"),
        (r"-E (a)\1 in", r"back-references are not supported: \1"),
        (r"\(a in", r"unmatched \("),
        (r"a\) in", r"unmatched \)"),
        ("-E (a in", "unmatched ("),
        ("[a in", "unmatched ["),
        ("[[:alpha in", "unmatched [:"),
        ("[[:word:]] in", "unknown class [:word:]"),
        ("[:digit:] in", "write [[:digit:]]"),
        ("[z-a] in", "invalid range"),
        ("[a-c-e] in", "invalid range"),
        ("[[.ab.]] in", "invalid collating element"),
        ("a\\ in", "trailing backslash"),
        (r"a\{1 in", "invalid repetition count"),
        ("-E a{2,1} in", "invalid repetition count"),
        (f"-E a{{{'9' * 5000}}} in", "exceeds 32767"),
        (f"-E {'(' * 5000}a in", "nested more than"),
        (f"-E a{'*' * 5000} in", "nested more than"),
        ("-f missing in", "cannot read: missing"),
        ("-f . in", "is a directory"),
        ("a missing", "cannot read: missing: no such file"),
        ("a none*", "no file matches"),
        ("--memory 1M a in", "raise --memory to"),
        ("--output in a in", "--overwrite"),
        ("--output= a in", "empty output path"),
    ],
    ids=lambda text: text[:30],
)
def test_every_error_has_status_2_and_one_line(grep, words, said):
    status, out, err = grep(*words.split())
    assert (status, out, err.count(b"\n")) == (2, b"", 1)
    assert said in err.decode()


def test_an_escape_of_perl_gets_a_note(grep):
    note = b"mrcore: note: \\d matches the letter d, in '\\d': write [0-9]\n"
    assert grep(r"\d", "in") == (0, b"GET /c.d 500\n", note)


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["-E", "*GET"], GETS),
        (["-cE", "a{1|)|{"], b"0\n"),
        (["-cE", "^*p"], b"1\n"),
        (["[[=c=]][[...]][[.a.]-e]"], b"GET /c.d 500\n"),
    ],
)
def test_unusual_syntax_means_what_it_does_for_gnu_grep(grep, words, expected):
    assert grep(*words, "in")[1] == expected


# ---- RE2 ----


def test_only_large_patterns_need_the_extra(grep, monkeypatch):
    monkeypatch.setattr(arrow_regex, "is_installed", lambda: False)
    many = [f"word{number}" for number in range(3000)]
    write({"words": "\n".join([*many, "POST"]).encode()})
    assert grep("-ciwFf", "words", "in") == grep("-cE", "|".join([*many, "post"]), "in") == (0, b"1\n", b"")
    assert grep("-oE", "GET|G.* /", "in") == (0, b"GET /\nGET /\n", b"")
    status, out, err = grep("-E", "a.{30}b.*c", "in")
    assert (status, out) == (2, b"") and b"needs RE2" in err and b"pip install" in err


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("[0-9]+", b"200 404 500"),
        ("GET|post*", b"GET post GET"),
        ("G|GE+|/[a-z]|/[a-z.]+", b"GE /a /b GE /c.d"),
        ("[0-9]*|x", b"200 404 500"),
        (r"\<.[^ ]*\>", b"GET a 200 post b 404 GET c.d 500"),
        (".{0,200}(/a|/c.d).{0,2}", b"GET /a 2 GET /c.d 5"),
        (".{0,200}0.{0,200}", TEXT),
        ("[0-9]{2,1003}", b"200 404 500"),
    ],
)
def test_re2_finds_the_longest_matches(grep, by_re2, pattern, expected):
    assert grep("-oE", pattern, "in")[1].split() == expected.split()


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("-oE a*(ab)*", "-o is not supported where RE2 would take the first alternative"),
        ("-oE [ab]*a[ab]{40}|c*", "-o is not supported for a pattern so complex"),
        ("-E (a{9000}){9000}b*c", "too large for RE2"),
    ],
)
def test_features_that_re2_lacks_are_refused_by_name(grep, by_re2, monkeypatch, words, said):
    monkeypatch.setattr("mrcore.engine.search.longest.STEPS_MAX", 50_000)
    status, out, err = grep(*words.split(), "in")
    assert (status, out) == (2, b"") and said in err.decode()


def test_repeat_counts_beyond_the_limit_of_re2_still_match(grep, by_re2):
    write({"in": b"".join(b"ab" * count + b"\n" for count in (1199, 1200, 2500, 2501))})
    assert grep("-nxE", "(ab){1200,2500}", "in")[1] == b"2:%s\n3:%s\n" % (b"ab" * 1200, b"ab" * 2500)
    assert grep("-cxE", "((ab){40}){30}", "in")[1] == b"1\n"


def test_many_patterns_with_dots_match_and_get_a_fixed_string_hint(grep, by_re2, monkeypatch):
    monkeypatch.setattr("mrcore.engine.search.line_regex.RE2_NODES", 200)
    write({"patterns": b"".join(b"/.%d\n" % number for number in range(100)) + b"c.d\n/..2"})
    status, out, err = grep("-f", "patterns", "in")
    assert (status, out) == (0, GETS) and b"add -F" in err


@pytest.mark.parametrize("steps", [0, dfa.STEPS_MAX], ids=["RE2", "DFA"])
@pytest.mark.parametrize("pattern", ["(a*)*b", "^(a|aa)+$", "(a+)+(a+)+c", "a.*b|!"])
def test_patterns_that_make_backtracking_explode_end(grep, monkeypatch, steps, pattern):
    pytest.importorskip("pyarrow")
    monkeypatch.setattr(dfa, "STEPS_MAX", steps)
    write({"in": b"a" * 1_000_000 + b"!\n"})
    assert grep("-oE", pattern, "in")[1] == (b"!\n" if "!" in pattern else b"")


def test_an_alternative_that_fails_at_the_end_of_a_line_is_not_tried_for_each_match(grep):
    write({"in": b"a" * 2_000_000})
    assert grep("-oE", "a|a.*b", "in")[1] == b"a\n" * 2_000_000


# ---- files and folders ----


def test_an_error_does_not_stop_the_other_files(grep):
    message = b"mrcore: cannot read: missing: no such file or directory\n"
    assert grep("-c", "GET", "in", "missing", "in") == (2, b"in:2\nin:2\n", message)
    assert grep("-sl", "GET", "missing", "in") == (2, b"in\n", b"")
    assert grep("-q", "GET", "missing", "in") == (0, b"", message)
    assert grep("-q", "GET", "in", "missing") == (0, b"", b"")
    assert grep("-q", "PUT", "in", "missing") == (2, b"", message)


def test_a_folder_has_all_files_in_the_order_of_their_paths(grep):
    write(dict.fromkeys(["d/b/x.log", "d/b.log", "d/.git/HEAD", "d/a.txt", "d/\udce9"], b"hit\n"))
    write(dict.fromkeys(["d/out/_SUCCESS", "d/out/_manifest.json", "d/out/part-00000"], b"hit\n"))
    os.symlink("a.txt", "d/link")
    os.symlink("b", "d/to-folder")
    os.mkfifo("d/pipe")

    def names(*words):
        return grep("-l", "hit", *words)[1].decode("latin-1").split()

    all_names = ["d/.git/HEAD", "d/a.txt", "d/b.log", "d/b/x.log", "d/link", "d/out/part-00000", "d/\xe9"]
    assert names("d") == names("d//") == all_names
    assert names("-r", "d") == names("-r") == [name for name in all_names if name != "d/link"]
    os.symlink("..", "d/b/loop")
    assert names("-R", "d") == names("-R") == sorted([*all_names, "d/to-folder/x.log"])
    assert names("--include=*.log", "--exclude=x*", "d", "d/a.txt") == ["d/b.log"]
    assert names("--exclude=*", "--include=a.*", "d") == ["d/a.txt"]
    assert names("--exclude-dir=[^b]*t", "--exclude=[!x]*", "--include=*[D0]", "d") == ["d/b/x.log"]
    os.remove("d/b/loop")
    assert grep("hit", "d/to-folder")[1] == b"d/to-folder/x.log:hit\n"
    assert grep("hit", "d/*.log")[1] == b"d/b.log:hit\n"


def test_a_folder_that_cannot_be_listed_is_reported_in_its_place(grep, monkeypatch):
    write(dict.fromkeys(["d/a", "d/closed/b", "d/z"], b"hit\n"))
    scandir = os.scandir

    def refuse(path):
        if path == b"d/closed":
            raise PermissionError(errno.EACCES, "Permission denied")
        return scandir(path)

    monkeypatch.setattr(os, "scandir", refuse)
    assert grep("hit", "d") == (2, b"d/a:hit\nd/z:hit\n", b"mrcore: cannot read: d/closed: permission denied\n")


@pytest.mark.parametrize("is_mapped", [True, False])
def test_a_part_has_the_lines_that_begin_in_it(grep, monkeypatch, is_mapped):
    def refuse(fd, size):
        raise NoMappingError

    text = b"\na\n\n\nlonger than some parts\nbc\n\nlast"
    write({"in": text})
    monkeypatch.setattr("mrcore.engine.search.file_search.TASK_BYTES", 1)
    monkeypatch.setattr("mrcore.engine.search.file_search.TINY_BYTES", 0)
    monkeypatch.setattr(blocks, "MAP_MIN", 1)
    monkeypatch.setattr(blocks, "OVERRUN_BYTES", 3)
    monkeypatch.setattr(mapped, "MAP_MIN", 1)
    if not is_mapped:
        monkeypatch.setattr(mapped, "map_read_only", refuse)
    for size in range(1, len(text) + 1):
        monkeypatch.setattr(blocks, "PART_BYTES", size)
        assert grep("-nj3", "", "in")[1] == b"".join(b"%d:%s\n" % line for line in enumerate(text.split(b"\n"), 1))


@pytest.mark.parametrize("options", ["-j0", "-j3", "-j3 --memory 7M"])
def test_a_large_file_has_its_line_numbers_however_it_is_searched(grep, monkeypatch, options):
    monkeypatch.setattr(blocks, "PART_BYTES", 300_000)
    write({"in": NUMBERS})
    assert grep("-n", "777$", "in", *options.split()) == (0, SEVENS, b"")
    assert grep("-v", "x", "in", *options.split()) == (0, NUMBERS, b"")
    assert grep("-cm", "70000", "e.*[0-9]", "in", *options.split()) == (0, b"70000\n", b"")


def test_a_file_that_shrinks_during_the_search_is_an_error(grep, monkeypatch):
    search = line_searcher.LineSearcher.search

    def truncate_first(*arguments):
        os.truncate("in", 100)
        return search(*arguments)

    write({"in": NUMBERS})
    monkeypatch.setattr(line_searcher.LineSearcher, "search", truncate_first)
    status, out, err = grep("-c", "7", "in")
    assert (status, out, err.count(b"\n")) == (2, b"", 1)
    assert b"truncated" in err and b": in:" in err and b"again" in err


@pytest.mark.parametrize("pack", [bytes, lambda text: gzip.compress(text, 1)], ids=["plain", "gzip"])
def test_a_long_line_must_fit_into_the_budget(grep, pack):
    line = b"\0\xff\r" * 1_000_000 + b"end\n"
    write({"long": pack(b"end\n" + line)})
    assert grep("-h", "end", "long", "long", "-j2", "--memory", "48M") == (0, (b"end\n" + line) * 2, b"")
    status, out, err = grep("-h", "end\\|post", "long", "in", "--memory", "8M")
    assert status == 2 and out.endswith(b"post /b 404\n") and b"not enough memory for a long line: long" in err


def test_context_must_fit_into_the_budget(grep):
    write({"in": NUMBERS})
    assert grep("-B", "1000000", "150000", "in") == (0, NUMBERS, b"")
    assert grep("-B", "1000", "150000", "in", "--memory", "8M")[1] == NUMBERS[NUMBERS.index(b"line 149000") :]
    status, out, err = grep("-B", "1000000", "150000", "in", "--memory", "8M")
    assert (status, out) == (2, b"") and b"lower -B or -C" in err


# ---- compression ----


def zstd_compress(text):
    return pytest.importorskip("packed_text").frames(text)


PACKERS = {
    "gz": lambda text: gzip.compress(text[:1001], 1) + gzip.compress(text[1001:], 1),
    "bz2": lambda text: bz2.compress(text, 1),
    "xz": lambda text: lzma.compress(text, preset=0),
    "zst": zstd_compress,
    "lz4": lz4.frame.compress,
    "deflate": lambda text: zlib.compress(text, 1),
}


@pytest.mark.parametrize("suffix", PACKERS)
def test_compressed_files_are_searched_and_truncation_is_an_error(grep, suffix):
    packed = PACKERS[suffix](NUMBERS)
    write({f"in.{suffix}": packed, "unnamed": packed, f"plain.{suffix}": b"777\n", f"cut.{suffix}": packed[:-3]})
    assert grep("-n", "777$", f"in.{suffix}") == (0, SEVENS, b"")
    assert grep("-hc", "777$", "unnamed", f"plain.{suffix}")[1] == (b"0\n1\n" if suffix == "deflate" else b"150\n1\n")
    status, out, err = grep("-n", "777$", f"cut.{suffix}")
    assert status == 2 and b"truncated" in err and len(out) > len(SEVENS) / 2 and SEVENS.startswith(out)
    assert grep("-c", "777$", f"cut.{suffix}")[:2] == (2, b"")
    assert grep("-m1", "777$", f"cut.{suffix}") == (0, b"line 777\n", b"")


def test_a_decompression_window_beyond_the_budget_is_refused(grep):
    write({"in.xz": lzma.compress(TEXT, preset=0)})
    assert b"not enough memory for xz data: in.xz" in grep("GET", "in.xz", "--memory", "64M")[2]
    assert grep("-h", "GET", "in.xz", "in.xz", "-j2", "--memory", "150M") == (0, GETS * 2, b"")


def test_archives_and_other_encodings_are_not_silently_missed(grep):
    with tarfile.open("in.tar.gz", "w:gz") as archive:
        archive.add("in")
    write({"a.zip": b"PK\3\4", "b.zip": b"PK\3\4", "wide": TEXT.decode().encode("utf-16")})
    status, out, err = grep("-l", "post", "in.tar.gz", "a.zip", "b.zip", "wide")
    assert (status, out) == (0, b"in.tar.gz\n")
    assert [line.split(b": ")[2:4] for line in err.splitlines()] == [
        [b"zip data is searched as raw bytes", b"a.zip"],
        [b"utf-16 data is searched as raw bytes", b"wide"],
    ]


@pytest.mark.parametrize("flag", ["-q", "-l", "-m1"])
def test_the_search_stops_when_the_answer_is_known(grep, monkeypatch, flag):
    searched = []
    search = line_searcher.LineSearcher.search
    monkeypatch.setattr(line_searcher.LineSearcher, "search", lambda *given: searched.append(1) or search(*given))
    monkeypatch.setattr(blocks, "PART_BYTES", 1000)
    write({"in": NUMBERS})
    assert grep(flag, "-j2", "^line 2$", "in")[0] == 0
    assert len(searched) < 100 < len(NUMBERS) // 1000


# ---- output ----


def test_an_output_file_appears_only_without_an_error(grep):
    assert grep("GET", "in", "--output", "out.gz") == (0, b"", b"")
    assert grep("GET", "in", "missing", "--output", "out.gz", "--overwrite")[0] == 2
    with gzip.open("out.gz") as file:
        assert file.read() == GETS
    assert grep("-l", "", ".", "--output", "names")[0] == 0
    assert grep("", "names")[1] == b"./in\n./out.gz\n"
    assert grep("PUT", "in", "--output", "empty") == (1, b"", b"")
    assert sorted(os.listdir()) == ["empty", "in", "names", "out.gz"] and not os.path.getsize("empty")


def test_the_file_that_gets_the_output_is_not_searched(shell):
    shell.write("in", TEXT)
    with open(shell.folder / "out", "wb") as out:
        done = shell.run("grep", "-h", "GET", ".", stdout=out)
    assert done.failed(2, "input file is also the output: ./out") and (shell.folder / "out").read_bytes() == GETS


# ---- standard input ----


def test_grep_reads_text_or_patterns_from_standard_input(shell):
    shell.write("in", TEXT)
    assert shell.run("grep", "GET", stdin_bytes=gzip.compress(TEXT)).out == GETS
    counts = shell.run("grep", "-c", "GET", "-", "in", "-", stdin_bytes=TEXT).out
    assert counts == b"(standard input):2\nin:2\n(standard input):0\n"
    assert shell.run("grep", "-H", "--label=L", "b", stdin_bytes=b"a\nb").out == b"L:b\n"
    assert shell.run("grep", "-f", "-", "in", stdin_bytes=b"/a\n/c").out == GETS


@pytest.mark.parametrize(
    ("words", "start", "end"),
    [
        ("-m1 -A1 ^line.2$", 0, 14),
        ("-cm2 line", 7, 21),
        ("-vom1 1", 0, 14),
        ("-m1 none", 0, None),
        ("-c line", 0, None),
        ("-m1 ^line.149999$", 0, len(NUMBERS) - 12),
    ],
)
def test_a_standard_input_file_is_positioned_after_the_last_selected_line(shell, words, start, end):
    shell.write("in", NUMBERS)
    with open(shell.folder / "in", "rb", buffering=0) as file:
        file.seek(start)
        assert shell.run("grep", *words.split(), stdin=file).err == b""
        assert file.tell() == (end or len(NUMBERS))


def test_lines_of_a_pipe_are_printed_as_they_come_until_a_signal(shell):
    with shell.start("grep", "-n", "a.*b", stdin=subprocess.PIPE, bufsize=0) as process:
        for text, expected in (b"ab\nb\na", b"1:ab\n"), (b"-b\n", b"3:a-b\n"):
            process.stdin.write(text)
            assert process.stdout.readline() == expected
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 130


def test_endless_input_ends_with_the_reader_or_the_limit(shell):
    done = shell.sh("yes | mrcore grep y | head -n 1; yes | mrcore grep -m1 -A1 y; yes | mrcore grep -q y")
    assert (done.status, done.out, done.err) == (0, b"y\ny\ny\n", b"")
