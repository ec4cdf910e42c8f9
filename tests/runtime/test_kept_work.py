"""When a failed job keeps its finished tasks, and what later runs do with them."""

import argparse
import json
import os
import re
import shlex
import shutil
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.cli import served
from mrcore.cli.main import main
from mrcore.runtime import job_scope
from mrcore.runtime.sinks.publication import Publication
from mrcore.storage.job_history.history_reader import find_job
from tests.stores.folder_store import FolderStore

JOB = """
import os
import mrcore as mr

def pair(line):
    if line == b"3" and os.path.exists("fault"):
        raise ConnectionError("the service is down")
    with open("calls", "ab") as calls:
        calls.write(line)
    return line, 1

def job(paths):
    return mr.read_text(paths).map(pair)
"""
JOIN = """
import os
import mrcore as mr

def job(paths):
    joined = mr.read_csv(paths[0]).join(mr.read_csv(paths[1]), on="k").group_by("text").agg(n=mr.col("n").sum())
    return joined.map(lambda row: (row["n"], 1 // (not os.path.exists("fault"))))
"""
RUN = "run", "job.py:job", "in", "--split", "file", "-j", "1", "--max-attempts", "1", "-o", "out/"
KEPT = "the finished tasks are kept (3 tasks, "
ALL_LINES = b"0\t1\n1\t1\n2\t1\n3\t1\n"


@pytest.fixture
def folder(shell):
    """Has four inputs, and a job that fails on the last one."""
    shell.write("job.py", JOB.encode())
    (shell.folder / "in").mkdir()
    for number in range(4):
        shell.write(f"in/{number}", b"%d\n" % number)
    shell.write("fault", b"")
    return shell.folder


def has_failed(done, *said):
    """Whether a command failed with these words in its error, which follows the traceback of the user's function."""
    assert done.status and all(words in done.err.decode().splitlines()[-1] for words in said), done
    return True


def fail_and_repair(shell, *options):
    assert has_failed(shell.run(*RUN, "--resume", *options), "the service is down", KEPT)
    (shell.folder / "fault").unlink()
    shell.write("calls", b"")


def calls(folder):
    return (folder / "calls").read_text()


def output(folder):
    return b"".join([path.read_bytes() for path in sorted(folder.glob("out/part-*"))])


def test_a_short_job_without_resume_leaves_nothing(shell, folder):
    done = shell.run(*RUN)
    assert has_failed(done, "the service is down") and b"kept" not in done.err
    assert not (folder / "out").exists()


def test_a_job_that_has_finished_no_task_leaves_nothing(shell, folder):
    assert has_failed(shell.run("run", "job.py:job", "in/3", "-o", "out/", "--resume"), "the service is down")
    assert not (folder / "out").exists()


@pytest.mark.parametrize("options", [(), ("--overwrite",)])
def test_a_run_without_resume_starts_over_with_a_note(shell, folder, options):
    fail_and_repair(shell)
    done = shell.run(*RUN, *options)
    assert done.err == b"mrcore: note: out: the job starts over: only --resume reuses the work of a failed run\n"
    assert (done.status, calls(folder), output(folder)) == (0, "0123", ALL_LINES)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("change", "reason", "expected"),
    [
        (lambda folder: (folder / "in/0").write_text("0\n4\n"), "input changed: in/0", "04123"),
        (lambda folder: (folder / "in/1").unlink(), "input was removed: in/1", "023"),
        (lambda folder: (folder / "in/3").rename(folder / "bad"), "input was removed: in/3", "012"),
        (lambda folder: (folder / "out/_work/identity").write_text("?"), "cannot be read", "0123"),
    ],
    ids=["grown", "removed", "moved", "corrupt"],
)
def test_a_resume_that_cannot_use_the_work_starts_over_with_a_note(shell, folder, change, reason, expected):
    fail_and_repair(shell)
    change(folder)
    done = shell.run(*RUN, "--resume")
    assert re.fullmatch(
        f"mrcore: note: out: the job starts over, without the work of the failed run: .*{re.escape(reason)}.*\n",
        done.err.decode(),
    )
    assert (done.status, calls(folder)) == (0, expected)


def test_a_slip_in_the_command_is_refused_and_the_work_stays(shell, folder):
    fail_and_repair(shell, "-R", "1")
    (folder / "link").symlink_to("in")
    shutil.copytree(folder / "in", folder / "copy/in")
    right = shlex.join([*RUN, "--resume", "-R", "1"])
    slips = {
        right.replace(" in ", " ./in/ "): "input is named ./in/0, was in/0",
        right.replace(" in ", f" {folder}/in "): f"input is named {folder}/in/0, was in/0",
        right.replace(" in ", " link/ "): "input is named link/0, was in/0",
        right.replace(" in ", " in/0 in/1 "): "input was removed: in/2",
        right.replace(" in ", " in job.py "): "input was added: job.py",
        right.replace(" in ", " copy/in "): "input was added: copy/in/0",
        right.replace(" in ", " "): "it is a pipe",
        right.replace("--split file", "--split 1M"): "--split is",
        right.removesuffix(" -R 1"): "--reducers is not given, was 1",
    }
    for command, cause in slips.items():
        assert shell.sh(f"mrcore {command}").failed(4, cause, "is kept: undo the change, or start over with"), command
    elsewhere = right.replace("job.py", "../job.py").replace("out/", "../out/")
    assert shell.sh(f"cd copy; mrcore {elsewhere}").failed(4, f"in the directory {folder}")
    (folder / "out").chmod(0o777)
    assert shell.sh(f"mrcore {right}").failed(4, "(chmod go-w out)")
    assert shell.sh(f"chmod go-w out; mrcore {right}").status == 0
    assert (calls(folder), output(folder)) == ("3", ALL_LINES)
    assert os.fsencode(folder) not in (folder / "out/_identity").read_bytes()


def test_an_omitted_split_size_is_that_of_the_earlier_run(shell, folder):
    shell.write("in/0", b"0\n" * 10_000)
    words = "run", "job.py:job", "in", "-j", "1", "--max-attempts", "1", "-o", "out/", "--resume"
    assert has_failed(shell.run(*words, "--split", "4KiB"), "the finished tasks are kept")
    (folder / "fault").unlink()
    shell.write("calls", b"")
    assert shell.run(*words).status == 0
    assert len(calls(folder)) < 4096 and output(folder) == b"0\t1\n" * 9_999 + ALL_LINES


@pytest.mark.parametrize("is_edited", [False, True])
def test_a_job_on_standard_input_needs_its_redirection(shell, folder, is_edited):
    shell.write("my data", b"0\n" * 10_000 + b"3\n")
    command = "mrcore run job.py:job -o out/ -j 1 --split 4KiB --max-attempts 1 --resume"
    printed = re.search("continue with `(.*)`", shell.sh(f"{command} < 'my data'").err.decode())[1]
    (folder / "fault").unlink()
    shell.write("calls", b"")
    for slip in (command, f"true | {command}", f"{command} < calls"):
        assert shell.sh(slip).failed(4, f"repeat the failed command with < '{folder}/my data'")
        assert os.listdir(folder / "out") == ["_work"]
    if is_edited:
        assert shell.sh("sed -i s/3/4/ 'my data'").status == 0
    assert shell.sh(printed).status == 0
    assert output(folder).count(b"\n") == 10_001 and (len(calls(folder)) == 10_001) == is_edited


def test_an_omitted_option_of_a_command_is_refused(shell):
    shell.write("words", b"".join([b"%x\n" % (number * 2654435761) for number in range(100_000)]))
    command = "wordcount", "words", "--split", "64K", "-j", "1", "-o", "out/", "--resume"
    assert shell.run(*command, "--lower", "--tmp-limit", "600K").failed(5, "the finished tasks are kept")
    assert shell.run(*command).failed(4, "--lower is not given, was given")
    assert b"resuming" in shell.run(*command, "--lower").err


def test_a_data_file_may_be_edited_but_not_left_out(shell, folder):
    shell.write("list", b"old")
    fail_and_repair(shell, "--file", "list")
    assert shell.run(*RUN, "--resume").failed(4, "the data file list")
    shell.write("list", b"new")
    assert shell.run(*RUN, "--resume", "--file", "list").status == 0 and calls(folder) == "0123"


def test_an_omitted_memory_limit_that_changes_a_join_is_refused(shell, folder):
    shell.write("left.csv", b"k,n\n" + b"".join([b"%d,1\n" % number for number in range(10)]))
    shell.write("right.csv", b"k,text\n" + b"".join([b"%d,%01000d!\n" % (number, 0) for number in range(12_000)]))
    shell.write("join.py", JOIN.encode())
    command = "run", "join.py:job", "left.csv", "right.csv", "-j", "1", "--max-attempts", "1", "-o", "out/", "--resume"
    assert has_failed(shell.run(*command, "--memory", "128MiB"), "the finished tasks are kept")
    (folder / "fault").unlink()
    assert shell.run(*command).failed(4, "add --memory 128MiB again")
    assert shell.run(*command, "--memory", "128MiB").status == 0


def test_a_lower_skip_limit_is_a_change(shell, folder):
    shell.write("in/3", b"3\n3\n3\n")
    assert has_failed(shell.run(*RUN, "--resume", "--skip-bad", "2"), KEPT)
    (folder / "fault").unlink()
    assert shell.run(*RUN, "--resume", "--skip-bad", "1").failed(4, "--skip-bad is 1, was 2")


def test_a_second_failure_keeps_the_work_of_the_first_run(shell, folder):
    assert has_failed(shell.run(*RUN, "--resume"), KEPT)
    assert has_failed(shell.run(*RUN, "--resume"), KEPT)
    (folder / "fault").unlink()
    assert shell.run(*RUN, "--resume").status == 0
    assert (calls(folder), output(folder)) == ("0123", ALL_LINES)
    assert shell.run(*RUN, "--resume", "--skip-bad", "5").status == 0, "a higher limit gives the same output"


def test_the_command_in_the_error_removes_the_work(shell, folder):
    error = shell.run(*RUN, "--resume").err.decode()
    assert shell.sh(error.rpartition("remove them with: ")[2]).status == 0
    assert os.listdir(folder / "out") == []


def files_of(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


@pytest.fixture(params=["directory", "store"])
def place(request, folder, monkeypatch):
    """The path of an output, and the directory with its files. Any finished task is worth keeping."""
    monkeypatch.setattr(job_scope, "KEPT_TASK_SECONDS_MIN", 1e-9)
    if request.param == "directory":
        return f"{folder}/out/", folder / "out"
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
    mr.register_store("kept", FolderStore)
    mr.configure_store("kept://", options={"top": str(folder)})
    return "kept://bucket/out/", folder / "bucket" / "out"


def write(folder, path, **options):
    """Runs a job whose map tasks list their lines in ``calls``, and whose reduce tasks fail while ``fault`` exists."""

    def listed(line):
        with (folder / "calls").open("ab") as file:
            file.write(line)
        return line

    def fragile(line):
        if (folder / "fault").exists():
            raise ConnectionError("the service is down")
        return line

    lines = mr.read_text(folder / "in").map(listed).sort().map(fragile)
    return lines.write_text(path, executor=mr.Local(1, max_attempts=1, tmp=folder), **options)


def test_a_long_job_keeps_its_work_without_resume_and_may_run_again(folder, place, capsys):
    path, _ = place
    with pytest.raises(mr.UserCodeError, match=re.escape("continue with resume=True (and no overwrite=True), or")):
        write(folder, path)
    (folder / "fault").unlink()
    assert list(write(folder, path).read()) == [b"0", b"1", b"2", b"3"]
    assert calls(folder) == "01230123"
    assert "the job starts over: only resume=True reuses" in capsys.readouterr().err


def test_earlier_output_stays_until_the_resumed_job_replaces_it(folder, place):
    path, files = place
    mr.from_items(["old"]).write_text(path)
    before = files_of(files)
    with pytest.raises(mr.UserCodeError, match="the finished tasks are kept"):
        write(folder, path, overwrite=True)
    assert files_of(files) == before
    assert mr.read_text(path).collect() == [b"old"]
    with pytest.raises(mr.OutputExistsError, match="output exists"):
        write(folder, path)
    (folder / "fault").unlink()
    assert list(write(folder, path, resume=True).read()) == [b"0", b"1", b"2", b"3"]
    assert calls(folder) == "0123"


def test_changed_input_starts_over(folder, place, capsys):
    path, _ = place
    with pytest.raises(mr.UserCodeError):
        write(folder, path, resume=True)
    (folder / "fault").unlink()
    (folder / "in/3").write_text("7\n8\n")
    assert list(write(folder, path, resume=True).read()) == [b"0", b"1", b"2", b"7", b"8"]
    assert "without the work of the failed run: input changed" in capsys.readouterr().err


def test_a_respelled_input_is_refused_in_python(folder, place, monkeypatch):
    path, _ = place
    with pytest.raises(mr.UserCodeError):
        write(folder, path, resume=True)
    (folder / "fault").unlink()
    monkeypatch.chdir(folder)
    with pytest.raises(
        mr.OutputExistsError, match=r"input is named in/0, was .* overwrite=True instead of resume=True"
    ):
        write(Path(), path, resume=True)
    assert list(write(folder, path, resume=True).read()) == [b"0", b"1", b"2", b"3"]
    assert calls(folder) == "0123"


def test_a_program_may_be_corrected_by_adding_a_step(folder, place):
    path, _ = place
    options = {"resume": True, "split": "file", "executor": mr.Local(1, max_attempts=1, tmp=folder)}
    lines = mr.read_text(folder / "in")
    with pytest.raises(mr.UserCodeError, match="the finished tasks are kept"):
        lines.map(lambda line: b"%d" % (6 // (3 - int(line)))).write_text(path, **options)
    corrected = lines.filter(lambda line: line != b"3").map(lambda line: b"%d" % (6 // (3 - int(line))))
    assert list(corrected.write_text(path, **options).read()) == [b"2", b"3", b"6"]


@pytest.mark.parametrize("place", ["store"], indirect=True)
def test_an_object_may_be_deleted_but_not_left_out(folder, place):
    path, _ = place
    shutil.copytree(folder / "in", folder / "bucket/in")
    options = {"resume": True, "split": "file", "executor": mr.Local(1, max_attempts=1, tmp=folder)}

    def divide(count):
        lines = mr.read_text([f"kept://bucket/in/{number}" for number in range(count)])
        return lines.map(lambda line: b"%d" % (6 // (3 - int(line)))).write_text(path, **options)

    with pytest.raises(mr.UserCodeError, match="the finished tasks are kept"):
        divide(4)
    with pytest.raises(mr.OutputExistsError, match="input was removed: kept://bucket/in/3"):
        divide(3)
    (folder / "bucket/in/3").unlink()
    assert list(divide(3).read()) == [b"2", b"3", b"6"]


def test_a_resumed_job_that_is_interrupted_is_no_longer_a_failed_one(folder, place, monkeypatch):
    def interrupt(*arguments):
        raise KeyboardInterrupt

    path, _ = place
    with pytest.raises(mr.UserCodeError):
        write(folder, path, resume=True)
    (folder / "fault").unlink()
    with monkeypatch.context() as patch:
        patch.setattr(job_scope.JobScope, "commit", interrupt)
        with pytest.raises(KeyboardInterrupt):
            write(folder, path, resume=True)
    with pytest.raises(mr.OutputExistsError, match="continue it with resume=True"):
        write(folder, path)


def test_a_cancelled_job_removes_the_work_of_earlier_runs(folder, place, monkeypatch):
    def cancel(*arguments):
        raise mr.JobCancelledError("cancelled")

    path, files = place
    with pytest.raises(mr.UserCodeError):
        write(folder, path, resume=True)
    (folder / "fault").unlink()
    monkeypatch.setattr(job_scope.JobScope, "commit", cancel)
    with pytest.raises(mr.JobCancelledError):
        write(folder, path, resume=True)
    assert [path for path in files.rglob("*") if path.is_file()] == []


def test_cancelling_a_failed_job_removes_its_work_unless_a_later_run_has_it(folder, place, capsys):
    path, files = place
    mr.from_items(["old"]).write_text(path)
    before = files_of(files)
    with pytest.raises(mr.UserCodeError):
        write(folder, path, overwrite=True)
    first = find_job("last").id
    with pytest.raises(mr.UserCodeError):
        write(folder, path, resume=True)
    assert main(["jobs", "cancel", first]) == 2 and list(files.glob("_work/*"))
    assert main(["jobs", "cancel", "last"]) == 0
    assert files_of(files) == before and not [path for path in files.glob("_work/**/*") if path.is_file()]
    assert not list(folder.rglob("identity"))
    assert main(["jobs", "cancel", "last"]) == 2


@pytest.mark.parametrize("place", ["store"], indirect=True)
def test_the_service_resumes_a_job_with_overwrite_only_if_a_store_has_its_failed_work(folder, place):
    path, _ = place
    arguments = argparse.Namespace(output=path, overwrite=True, resume=False)
    served._resume_failed_work_in_store(arguments)
    assert (arguments.overwrite, arguments.resume) == (True, False)
    with pytest.raises(mr.UserCodeError):
        write(folder, path, overwrite=True)
    served._resume_failed_work_in_store(arguments)
    assert (arguments.overwrite, arguments.resume) == (False, True)


def test_a_failure_in_the_commit_keeps_the_parts_and_the_earlier_output(folder, monkeypatch):
    def fail(publication):
        raise mr.OutputExistsError("cannot write")

    path = f"{folder}/out/"
    mr.from_items(["old"]).write_text(path)
    before = files_of(folder / "out")
    (folder / "fault").unlink()
    with monkeypatch.context() as patch:
        patch.setattr(job_scope, "KEPT_TASK_SECONDS_MIN", 1e-9)
        patch.setattr(Publication, "sync", fail)
        with pytest.raises(mr.OutputExistsError, match="the finished tasks are kept"):
            write(folder, path, overwrite=True)
    assert files_of(folder / "out") == before
    assert list(write(folder, path, resume=True).read()) == [b"0", b"1", b"2", b"3"]
    assert calls(folder) == "0123"


# ---- the kinds of stages

TABLES = """
import mrcore as mr
def grouped(paths): return mr.read_csv(paths).group_by("key").agg(total=mr.col("n").sum())
def grouped_json(paths): return mr.read_jsonl(paths).group_by("key").agg(total=mr.col("n").sum())
def ordered(paths): return mr.read_csv(paths).sort("n", "key")
def windowed(paths): return mr.read_csv(paths).with_columns(total=mr.col("n").cum_sum().over("key", order_by="n"))
"""
ROWS = 60_000  # the malformed row comes after the sample from which types are inferred


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("words", "keeps_tasks"),
    [
        (("wordcount", "--field", "text", "json"), True),
        (("dedup", "json"), True),
        (("run", "tables.py:grouped_json", "json"), True),
        (("run", "tables.py:ordered", "csv"), True),
        (("run", "tables.py:windowed", "csv"), True),
        (("run", "tables.py:grouped", "csv", "--split", "file"), True),
        (("run", "tables.py:grouped", "csv"), False),  # its tasks guessed where their rows begin
    ],
    ids=lambda value: "-".join(value) if isinstance(value, tuple) else "",
)
def test_a_job_goes_on_skipping_with_the_bytes_of_an_undisturbed_run(shell, words, keeps_tasks):
    shell.write("tables.py", TABLES.encode())
    kind = "csv" if "csv" in words else "json"
    (shell.folder / kind).mkdir()
    for number, rows in enumerate([ROWS + 1, ROWS + 1, ROWS]):
        if kind == "csv":
            text = "key,n,text\n" + "".join([f'k{row % 7},{row},"some, words"\n' for row in range(rows)])
        else:
            lines = [json.dumps({"key": f"k{row % 7}", "n": row, "text": f"w{row % 999}"}) for row in range(rows)]
            text = "".join([line + ("\n" if row % 1000 else "\n \n\n") for row, line in enumerate(lines)])
        shell.write(
            f"{kind}/{number}.{kind.replace('json', 'jsonl')}", (text + ("{,1,2,3,4\n" if number == 2 else "")).encode()
        )
    command = *words, *(() if "--split" in words else ("--split", "512KiB")), "-j", "1"
    failed = shell.run(*command, "-o", "out/", "--resume")
    assert failed.status == 3 and b"the finished tasks are kept" in failed.err
    resumed = shell.run(*command, "-o", "out/", "--resume", "--skip-bad", "1")
    assert resumed.status == 0, resumed.err
    assert (b" 0 finished tasks" not in resumed.err) == keeps_tasks
    assert (b"because skipping rows needs another plan" not in resumed.err) == keeps_tasks
    assert shell.run(*command, "-o", "undisturbed/", "--skip-bad", "1").status == 0
    assert files_of(shell.folder / "out") == files_of(shell.folder / "undisturbed")
    assert re.search(rb'"(row|line)": 60\d{3}', files_of(shell.folder / "out.report")["_skipped.jsonl"])


def test_a_job_goes_on_with_a_higher_limit_on_temporary_files(shell):
    shell.write("words", b"".join([b"%x\n" % (number * 2654435761) for number in range(400_000)]))
    command = "wordcount", "words", "--split", "200KiB", "-j", "1"
    failed = shell.run(*command, "-o", "out/", "--resume", "--tmp-limit", "3MiB")
    assert failed.failed(5, "raise --tmp-limit; the finished tasks are kept")
    kept = re.search(rb"kept \((\d+) tasks", failed.err)[1]
    resumed = shell.run(*command, "-o", "out/", "--resume", "--tmp-limit", "1GiB")
    assert resumed.status == 0 and b"resuming: %b finished tasks are kept" % kept in resumed.err
    assert shell.run(*command, "-o", "undisturbed/", "--tmp-limit", "1GiB").status == 0
    assert files_of(shell.folder / "out") == files_of(shell.folder / "undisturbed")


def test_a_command_that_may_copy_pipes_describes_the_kept_work_once(shell):
    shell.write("words", b"".join([b"%x\n" % (number * 2654435761) for number in range(100_000)]))
    failed = shell.run("sort", "words", "--split", "64K", "-j", "1", "-o", "out/", "--resume", "--tmp-limit", "600K")
    assert failed.err.count(b"the finished tasks are kept") == 1


def test_the_remedy_for_a_hadoop_streaming_job_comes_before_the_kept_work(shell, folder):
    command = "streaming", "-input", "in", "-output", "out", "-mapper", "cat", "-reducer", "sh -c 'cat fault'"
    failed = shell.run(*command, "--max-attempts", "1", "--resume")
    assert has_failed(failed, "ship fault with -files fault; the finished tasks are kept")


def test_a_hadoop_streaming_job_goes_on_after_its_reducer_failed(shell, folder):
    mapper = f"sh -c 'tee -a {folder}/calls'"
    command = "streaming", "-input", "in", "-output", "out", "-mapper", mapper, "-reducer", f"sh {folder}/reduce.sh"
    shell.write("reduce.sh", f"test ! -e {folder}/fault && cat".encode())
    failed = shell.run(*command, "--max-attempts", "1", "--resume")
    assert failed.status == 1
    (folder / "fault").unlink()
    resumed = shell.sh(re.search("continue with `(.*)`", failed.err.decode())[1])
    assert resumed.status == 0 and b"the files that your functions open are not compared" in resumed.err
    assert sorted(calls(folder).split()) == ["0", "1", "2", "3"]


def test_a_dry_run_shows_the_sizes_of_the_smallest_and_the_largest_split(shell, folder):
    shell.write("large", b"%099d\n" % 0 * 40_000)
    plan = shell.run("run", "job.py:job", "large", "-j", "2", "--dry-run").out.decode()
    count, least, most = [
        int(number.replace(",", ""))
        for number in re.search(r"map +(\d+) tasks, ([\d,]+) to ([\d,]+) bytes each", plan).groups()
    ]
    assert least < most and count // 2 * (least + most) == pytest.approx(4_000_000, abs=count)
