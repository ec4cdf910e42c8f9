"""wordcount as a user sees it: every kind of input and output, every option."""

import base64
import gzip
import json
import os
from collections import Counter

import pytest
import xxhash
from each import some, thinned


@pytest.fixture
def source(shell, text):
    return shell.write("in.txt", text)


@pytest.mark.parametrize("workers", ["0", "2"])
def test_wordcount_prints_sorted_lines(shell, source, counted, workers):
    done = shell.run("wordcount", "-j", workers, source)
    assert (done.status, done.out, done.err) == (0, counted, b"")


@pytest.mark.parametrize(
    "options",
    [{"tokenizer": "ascii"}, {"lower": True}, {"tokenizer": "ascii", "lower": True}, {"min_count": 3}],
    ids=str,
)
def test_wordcount_options_select_the_words_to_count(shell, source, text, count_lines, options):
    args = []
    for name, value in options.items():
        args += [f"--{name.replace('_', '-')}"] + ([] if value is True else [str(value)])
    assert shell.run("wordcount", *args, source).out == count_lines(text, **options)


@pytest.mark.parametrize("top", some([1, 20, 10**9], 1, rest="slow"))
def test_the_top_option_prints_the_most_frequent_words(shell, source, text, top):
    best = sorted((-count, word) for word, count in Counter(text.split()).items())[:top]
    done = shell.run("wordcount", "--top", str(top), "-j", "2", "-R", "3", source)
    assert done.out == b"".join(b"%s\t%d\n" % (word, -count) for count, word in best)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "content",
    [
        b"",
        b" ",
        b"\n\n",
        b"\0",
        b"\0\0 \0",
        b"a",
        b"a\r\nb\r\n",
        b"a\nb",
        b"\xff\xfe \x80",
        b"\xc3",
        b"a\x1cb\x85c\xa0d",
        b"caf\xc3\xa9 caf\xc3\xa9",
        b"\xef\xbb\xbfbom bom",
        b"x" * 100_000 + b" x",
    ],
    ids=lambda content: ascii(content[:12]),
)
def test_any_bytes_are_text(shell, content, count_lines):
    shell.write("x", content)
    done = shell.run("wordcount", "x")
    assert (done.status, done.out) == (0, count_lines(content))
    assert shell.run("wordcount", stdin_bytes=content).out == done.out


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "name",
    some([b"a b", b"new\nline", b"\xff\xfe", b"-dash", b"\xc3\xa9", b"[x]", b"'$(x)"], 2, 3, rest="slow"),
    ids=ascii,
)
def test_unusual_file_names_work_as_input_and_output(shell, name):
    shell.write(name, b"a b a")
    assert shell.run("wordcount", "-j", "2", "--", name).out == b"a\t2\nb\t1\n"
    assert shell.run("wordcount", "-j", "2", b"--output=out " + name, "--", name).status == 0
    assert shell.run("wordcount", b"--output=one " + name, "--single", "--", name).status == 0
    folder = os.fsencode(shell.folder)
    assert len(os.listdir(os.path.join(folder, b"out " + name))) == 4
    assert os.path.getsize(os.path.join(folder, b"one " + name)) == 8
    assert shell.run("wordcount", b"--output=out " + name, "--", name).failed(4, "output exists")


class TestInput:
    def test_standard_input_is_the_default_and_dash(self, shell, text, counted):
        assert shell.run("wordcount", stdin_bytes=text).out == counted
        assert shell.run("wordcount", "-", "-j", "2", stdin_bytes=text).out == counted

    @pytest.mark.sampled(2)
    @pytest.mark.parametrize("workers", ["0", "2"])
    def test_a_redirected_file_is_read_from_its_current_offset(self, shell, source, text, count_lines, workers):
        skip = "dd bs=1000 count=1 of=/dev/null 2>/dev/null"
        done = shell.sh(f"({skip}; mrcore wordcount -j {workers} --split 7K) < in.txt")
        assert done.out == count_lines(text[1000:])
        assert shell.sh(f"mrcore wordcount -j {workers} --split 7K < in.txt").out == count_lines(text)

    def test_standard_input_can_be_mixed_with_files(self, shell):
        shell.write("x", b"a")
        shell.write("y", b"b")
        for workers in ("0", "2"):
            done = shell.run("wordcount", "-j", workers, "x", "-", "y", "-", stdin_bytes=b"c a")
            assert done.out == b"a\t2\nb\t1\nc\t1\n"

    def test_a_deleted_file_as_standard_input_is_read(self, shell):
        shell.write("x", b"a b a")
        assert shell.sh("exec 0<x; rm x; mrcore wordcount -j 2").out == b"a\t2\nb\t1\n"

    @pytest.mark.sampled(2)
    @pytest.mark.parametrize("workers", ["0", "2"])
    def test_fifos_process_substitution_and_inherited_descriptors_are_read(self, shell, workers):
        shell.write("x", b"a b a")
        shell.sh("mkfifo fifo")
        assert shell.sh(f"cat x > fifo & mrcore wordcount -j {workers} fifo; wait").out == b"a\t2\nb\t1\n"
        assert shell.sh(f"mrcore wordcount -j {workers} <(cat x) <(cat x)").out == b"a\t4\nb\t2\n"
        for fd in range(3 + int(workers) // 2, 10, 2):
            assert shell.sh(f"mrcore wordcount -j {workers} /dev/fd/{fd} {fd}<x").out == b"a\t2\nb\t1\n"

    @pytest.mark.parametrize("path", ["/dev/null", "/proc/version", "/proc/cpuinfo"])
    def test_devices_and_virtual_files_are_read(self, shell, path):
        done = shell.run("wordcount", path)
        assert done.status == 0
        assert (done.out == b"") == (path == "/dev/null")
        assert shell.sh(f"mrcore wordcount < {path} | wc -l").out == b"%d\n" % done.out.count(b"\n")

    def test_folders_globs_and_the_output_of_another_job_are_read(self, shell):
        for name in ("d/a.txt", "d/e/b.txt", "d/c.log"):
            (shell.folder / name).parent.mkdir(parents=True, exist_ok=True)
            shell.write(name, name.encode())
        assert shell.run("wordcount", "d").out == b"d/a.txt\t1\nd/c.log\t1\nd/e/b.txt\t1\n"
        assert shell.run("wordcount", "d/**/*.txt").out == b"d/a.txt\t1\nd/e/b.txt\t1\n"
        assert shell.run("wordcount", "d", "-o", "d/out").failed(4, "output is inside the input: d/out is in d")
        assert shell.run("wordcount", "d", "-o", "out").status == 0
        os.rename(shell.folder / "out", shell.folder / "d" / "out")
        assert shell.run("wordcount", "d").out == b"1\t3\nd/a.txt\t2\nd/c.log\t2\nd/e/b.txt\t2\n"

    @pytest.mark.slow
    def test_ten_thousand_small_files_are_counted(self, shell):
        (shell.folder / "many").mkdir()
        for index in range(10_000):
            shell.write(f"many/{index}", b"w%d" % (index % 7))
        expected = b"".join(b"w%d\t%d\n" % (i, len(range(i, 10_000, 7))) for i in range(7))
        for args in ((), ("-j", "2", "--split", "4K")):
            done = shell.run("wordcount", "many", *args)
            assert (done.status, done.out) == (0, expected)

    @pytest.mark.parametrize(
        ("path", "said"),
        [
            ("missing", "missing: no such file"),
            ("*.none", "no file matches"),
            ("x/y", "not a directory"),
            ("", ": : no"),
            ("new\nline", "new\\nline"),
            (b"\xff", "\\xff"),
        ],
    )
    def test_a_missing_input_is_an_error_and_leaves_no_output(self, shell, path, said):
        shell.write("x", b"")
        assert shell.run("wordcount", "x", path).failed(3, said)
        assert shell.run("wordcount", "x", path, "-o", "out").failed(3, said)
        assert not (shell.folder / "out").exists()

    def test_standard_input_that_is_closed_or_a_folder_is_an_error(self, shell):
        assert shell.sh("mrcore wordcount <&-").failed(3, "standard input: it is closed")
        # Python itself refuses to start with a folder: mrcore has to get it later.
        opened = "import os, sys; os.dup2(os.open('.', 0), 0); from mrcore.cli.main import main; sys.exit(main())"
        shell.command = [shell.command[0], "-P", "-c", opened]
        assert shell.run("wordcount", "-").failed(3, "standard input: is a directory")


class TestOutput:
    def parts(self, shell, name="out"):
        return sorted(path.name for path in (shell.folder / name).iterdir())

    def test_the_output_is_a_folder_of_parts(self, shell, source, text):
        done = shell.run("wordcount", source, "-o", "a/b/out/", "-R", "3", "-j", "2")
        assert (done.status, done.out, done.err) == (0, b"", b"")
        parts = [f"part-0000{number}" for number in range(3)]
        assert self.parts(shell, "a/b/out") == ["_SUCCESS", "_identity", "_manifest.json", *parts]
        manifest = json.loads((shell.folder / "a/b/out/_manifest.json").read_bytes())
        found = {}
        for part in manifest["parts"]:
            content = (shell.folder / "a/b/out" / part["file"]).read_bytes()
            lines = content.splitlines()
            assert lines == sorted(lines)
            assert part["bytes"] == len(content)
            assert part["records"] == content.count(b"\n")
            assert part["xxh3"] == xxhash.xxh3_64_hexdigest(content)
            found.update((line.split(b"\t")[0], int(line.split(b"\t")[1])) for line in content.split(b"\n")[:-1])
        assert found == Counter(text.split())

    def test_an_output_file_that_is_also_an_input_is_refused(self, shell, source, counted):
        assert shell.run("wordcount", source, "-o", "one", "--single", "-j", "2").status == 0
        assert (shell.folder / "one").read_bytes() == counted
        assert shell.run("wordcount", source, "-o", "one", "--single").failed(4, "output exists: one", "--overwrite")
        assert shell.run("wordcount", "--top", "1", source, "-o", "one", "--single", "--overwrite").status == 0
        assert (shell.folder / "one").read_bytes().count(b"\n") == 1
        assert sorted(os.listdir(shell.folder)) == ["in.txt", "one"]

    def test_a_nonempty_output_folder_needs_overwrite(self, shell, source):
        (shell.folder / "out").mkdir()
        assert shell.run("wordcount", source, "-o", "out", "-R", "4").status == 0, "an empty one is taken"
        assert shell.run("wordcount", source, "-o", "out").failed(4, "output exists: out", "--overwrite")
        assert shell.run("wordcount", source, "-o", "out", "--overwrite").status == 0
        assert self.parts(shell) == ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]
        assert shell.run("wordcount", source, "-o", "out", "--single").failed(4, "is a directory")

    @pytest.mark.parametrize("out", ["in.txt", "in.txt/below", "/proc/out"])
    def test_an_unwritable_output_path_is_refused(self, shell, source, out):
        assert shell.run("wordcount", source, "-o", out).failed(4)
        assert shell.run("wordcount", source, "-o", out, "--single").failed(4)
        assert os.listdir(shell.folder) == ["in.txt"]

    def test_a_missing_temporary_folder_is_refused(self, shell, source):
        assert shell.run("wordcount", source, "--tmp", "nowhere").failed(4, "nowhere: no such file", "--tmp")

    def test_temporary_files_go_where_they_are_told(self, shell, source, counted):
        (shell.folder / "mine").mkdir()
        shell.env["TMPDIR"] = "/nowhere"
        assert shell.run("wordcount", source, "--tmp", "mine", "-j", "2").out == counted
        assert os.listdir(shell.folder / "mine") == []

    def test_json_describes_the_output_folder(self, shell, source, text):
        done = shell.run("wordcount", "--json", "-o", b"o\xff", "-j", "2", "-R", "2", source)
        about = json.loads(done.out)
        job = {"verb": "wordcount", "tokenizer": "whitespace", "lower": False, "min_count": 1, "top": None}
        assert about["job"] == job
        assert (about["counters"]["tokens"], about["counters"]["bytes_in"]) == (len(text.split()), len(text))
        paths = [base64.b64decode(path) for path in about["outputs_base64"]]
        assert paths == [b"o\xff/part-00000", b"o\xff/part-00001"]
        assert about["workers"] == 2
        assert set(about["seconds"]) == {"plan", "map", "reduce", "commit", "total"}

    def test_json_can_contain_the_result(self, shell):
        shell.write("x", b"b a \xff b a\\")
        about = json.loads(shell.run("wordcount", "--json", "--top", "9", "x").out)
        assert about["result"] == [["b", 2], ["a", 1], ["a\\", 1], [{"base64": "/w=="}, 1]]
        assert about["outputs"] == []

    def test_verbose_says_what_was_done(self, shell):
        shell.write("x", b"a b a")
        assert shell.run("wordcount", "-v", "x").err.startswith(b"mrcore: 3 words, 2 lines; 5 bytes in ")

    def test_dry_run_shows_the_plan_and_does_nothing(self, shell, source):
        for index in range(8):
            shell.write(f"f{index}", b"a")
        done = shell.run("wordcount", "--dry-run", "--split", "file", "-o", "out", "-R", "5", "-j", "3", "f?")
        assert done.status == 0
        assert done.out.splitlines()[0] == b"input      8 files, 8 bytes"
        assert b"8 tasks, one per file" in done.out
        assert b"5 partitions by key hash" in done.out
        assert not (shell.folder / "out").exists()
        assert shell.run("wordcount", "--dry-run", "missing").failed(3)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("split", "workers"), thinned(["1", "7B", "1K", "4095", "file"], ["0", "2"], rest="slow"))
def test_a_token_across_any_number_of_splits_is_one_token(shell, split, workers):
    content = b"aa " + b"y" * (30 if split in ("1", "7B") else 20_000) + b" bb\n aa"
    shell.write("x", content)
    done = shell.run("wordcount", "--split", split, "-j", workers, "x")
    assert done.out == b"aa\t2\nbb\t1\n" + content.split()[1] + b"\t1\n"


def test_splitting_by_file_gives_one_map_task_per_file(shell):
    for index in range(8):
        shell.write(f"f{index}", b"word " * index)
    done = shell.run("wordcount", "--split", "file", "-R", "10", "-j", "2", "--json", "-o", "out", "f?")
    counters = json.loads(done.out)["counters"]
    assert (counters["map_tasks"], counters["reduce_tasks"], counters["tokens"]) == (8, 10, 28)


LINES = b"b a\n\n\ncaf\xe9\r\nB a\ncaf\xe9\n\tx\n" + b"long " * 40_000 + b"\n\nb a"


@pytest.mark.parametrize("options", ["-j 0 in.txt", "-j 2 --split 4K in.txt", "in.txt.gz", "-"])
def test_wordcount_of_lines_counts_every_line_as_sort_and_uniq_do(shell, options):
    shell.write("in.txt", LINES)
    shell.write("in.txt.gz", gzip.compress(LINES))
    done = shell.run("wordcount", "--of", "lines", *options.split(), stdin_bytes=LINES if options == "-" else None)
    assert done.out == b"".join([b"%b\t%d\n" % pair for pair in sorted(Counter(LINES.split(b"\n")).items())])


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("top 2", b"\t3\nb a\t2\n"),
        ("top 2 --lower", b"\t3\nb a\t3\n"),
        ("wordcount --min-count 2", b"\t3\nb a\t2\n"),
        ("wordcount --top 2 --to jsonl", b'{"line":"","count":3}\n{"line":"b a","count":2}\n'),
        ("wordcount --min-count 2 --follow --drain --every 1h", b"\t3\nb a\t2\n"),
    ],
)
def test_counts_of_lines_take_the_other_options(shell, words, expected):
    shell.write("in.txt", LINES + b"\n")
    assert shell.run(*words.split(), "--of", "lines", "in.txt").out == expected


@pytest.mark.parametrize("option", ["--tokenizer=ascii", "--stop-words=english"])
def test_counts_of_lines_refuse_the_options_of_words(shell, option):
    done = shell.run("top", "1", "--of", "lines", option, shell.write("in.txt", b"a\n"))
    assert done.failed(2, f"{option.partition('=')[0]} does not apply to --of lines")
