"""Outputs, histories and interrupted jobs that a release has left."""

import csv
import json
import re
import shutil
import sys
from collections import Counter

import msgspec
import pytest

import mrcore as mr
from mrcore.formats.typed_text import read_typed
from tests.compatibility import batch_cases as cases
from tests.compatibility.archives import cases_in, releases_with, seal, unpack, unseal

LINES = [line for text in cases.TEXTS.values() for line in text.splitlines()]
WORDS = Counter(word for line in LINES for word in line.split())
SALES = [
    {"shop": row["shop"], "day": row["day"], "amount": int(row["amount"]), "price": float(row["price"])}
    for row in csv.DictReader(cases.SALES.splitlines())
]
HAS_SAME_BYTECODE = sys.version_info[:2] == (3, 11)  # as the releases had when they wrote the fixtures


def as_text(rows):
    return sorted(sorted((name, str(value)) for name, value in row.items()) for row in rows)


def files_of(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.name != "_identity"}


def as_if_this_python_had_written(identity):
    found = msgspec.msgpack.decode(unseal(identity)) | {"python": "{}.{}".format(*sys.version_info)}
    seal(identity, msgspec.msgpack.encode(found))


# ---- outputs ------------------------------------------------------------------------------------


@pytest.mark.parametrize("release", releases_with("outputs"))
def test_outputs_of_text_read_back_whole(release, tmp_path):
    unpack(release, "outputs", tmp_path)

    def lines(name):
        return sorted(mr.read_text(tmp_path / name, encoding="utf-8").collect(mr.Inline()))

    def elements(name):
        parts = json.loads((tmp_path / name / "_manifest.json").read_text())["parts"]
        return [one for part in parts for one in read_typed(bytes(tmp_path / name / part["file"]), part["types"])]

    pairs = Counter(" ".join(pair) for line in LINES for pair in zip(line.split(), line.split()[1:], strict=False))
    files = {word: {name: text.split().count(word) for name, text in cases.TEXTS.items()} for word in WORDS}
    assert lines("wordcount") == sorted(f"{word}\t{count}" for word, count in WORDS.items())
    assert lines("ngrams") == sorted(f"{pair}\t{count}" for pair, count in pairs.items())
    assert lines("index") == sorted(
        f"{word}\t" + ",".join(f"{name}:{count}" for name, count in found.items() if count)
        for word, found in files.items()
    )
    assert elements("typed") == cases.TYPED
    assert elements("lines") == [line.upper() for line in LINES]
    letters = {len(word.encode()) * count: word for word, count in sorted(WORDS.items(), reverse=True)}
    assert sorted(elements("two-stages")) == sorted(letters.items())


@pytest.mark.parametrize("release", releases_with("streams"))  # those that had rows
def test_outputs_of_rows_read_back_whole(release, tmp_path):
    unpack(release, "outputs", tmp_path)
    readers = {"csv": mr.read_csv, "jsonl": mr.read_jsonl, "parquet": mr.read_parquet, "arrow": mr.read_ipc}
    for name in sorted(cases.ROW_OUTPUTS.keys() - {"aggregate"}):
        rows = readers[name.replace("skipped", "csv").removeprefix("folders-")](tmp_path / name).collect(mr.Inline())
        assert as_text(rows) == as_text(SALES), name
    totals = [(shop, 4, sum(row["amount"] for row in SALES if row["shop"] == shop)) for shop in "abc"]
    assert [tuple(row.values()) for row in mr.read_csv(tmp_path / "aggregate").collect(mr.Inline())] == totals
    assert json.loads((tmp_path / "skipped/_skipped.jsonl").read_text())["text"] == "a,b"


@pytest.mark.parametrize("release", releases_with("outputs"))
def test_outputs_pass_inspection_and_can_be_overwritten(release, shell):
    unpack(release, "outputs", shell.folder)
    for manifest in sorted(shell.folder.glob("*/_manifest.json")):
        assert shell.run("inspect", manifest.parent.name).status == 0, manifest
    assert shell.run("wordcount", "text/0.txt", "-o", "wordcount", "--overwrite").status == 0
    assert shell.run("wordcount", "text/0.txt", "-o", "fresh").status == 0
    assert files_of(shell.folder / "wordcount") == files_of(shell.folder / "fresh")


def test_resuming_finished_output_does_nothing_unless_the_upgrade_may_change_it(shell):
    unpack("0.9.0", "outputs", shell.folder)
    for name in ("wordcount", "aggregate"):
        as_if_this_python_had_written(shell.folder / name / "_identity")
    before = (shell.folder / "wordcount/_identity").read_bytes()
    assert shell.run(*cases.OUTPUTS["wordcount"].split(), "-o", "wordcount", "--resume").status == 0
    assert (shell.folder / "wordcount/_identity").read_bytes() == before
    words, rows = cases.ROW_OUTPUTS["aggregate"].split(), files_of(shell.folder / "aggregate")
    assert shell.run(*words, "-o", "aggregate", "--resume", "--by", "day").failed(4, "--by is ", "--overwrite")
    shutil.copy(shell.folder / "sales.csv", shell.folder / "other.csv")
    other = [word.replace("sales", "other") for word in words]
    assert shell.run(*other, "-o", "aggregate", "--resume").failed(4, "input was added: other.csv")
    done = shell.run(*words, "-o", "aggregate", "--resume")
    assert done.status == 0 and b"aggregate: the output was written with mrcore 0.9.0: it is recomputed" in done.err
    assert files_of(shell.folder / "aggregate") == rows
    assert shell.run(*words, "-o", "aggregate", "--resume")[:3] == (0, b"", b"")


# ---- history ------------------------------------------------------------------------------------


@pytest.mark.parametrize("release", releases_with("history"))
def test_history_is_listed_shown_and_traced_and_takes_new_jobs(release, shell):
    unpack(release, "history", shell.folder)
    shell.env["XDG_STATE_HOME"] = str(shell.folder / "state")
    succeeded, failed, killed = sorted(path.name for path in (shell.folder / "state/mrcore/jobs").glob("2*"))
    assert shell.run(*f"wordcount text -o new {cases.SMALL_TASKS}".split()).status == 0
    listed = shell.run("jobs", "list").out.decode()
    assert len(re.findall(r"\d{8}-\d{6}-\w{6}", listed)) == 4
    for job, state, attempts, told in (
        (succeeded, "succeeded", 6, "Typed"), (failed, "failed", 1, "invalid literal"),
        (killed, "crashed", 0 if release == "0.1.0" else 4, "wordcount"),  # 0.1.0 had not written its events yet
    ):  # fmt: skip
        assert re.search(rf"{job}.* {state} ", listed)
        assert told in shell.run("jobs", "show", job).out.decode()
        assert shell.run("trace", job, "-o", f"{job}.json").status == 0
        events = json.loads((shell.folder / f"{job}.json").read_text())["traceEvents"]
        assert sum(bool(re.fullmatch(r"(map|reduce) \d", event["name"])) for event in events) == attempts
    assert b"printed word0" in shell.run("jobs", "logs", succeeded).out


# ---- interrupted jobs ---------------------------------------------------------------------------

REUSED, SOME, NONE = "its finished tasks are reused", "reused in 1 of 3 stages", "all of it runs again"
RESUMED = {
    ("0.9.0", "in-map"): (REUSED, 5), ("0.9.0", "in-reduce"): (REUSED, 2), ("0.9.0", "in-commit"): (REUSED, 0),
    ("0.9.0", "index"): (REUSED, 5), ("0.9.0", "functions"): (REUSED, 2), ("0.9.0", "text-then-rows"): (SOME, None),
}  # fmt: skip
"""What the note says, and how many tasks are left. Of all other jobs, no task is reused."""
COMMANDS = cases.INTERRUPTED | cases.INTERRUPTED_ROWS


def resume(shell, name, *more):
    return shell.run(*f"{COMMANDS[name][0]} -o {name} {cases.SMALL_TASKS} --resume".replace(" -q", "").split(), *more)


@pytest.mark.parametrize(("release", "name"), [case for case in cases_in("interrupted") if case[1] in COMMANDS])
def test_an_interrupted_job_is_resumed_to_the_bytes_of_a_fresh_one(release, name, shell):
    folder = unpack(release, "interrupted", shell.folder)
    as_if_this_python_had_written(folder / name / "_work/identity")
    for path in (folder / name / "_work").glob("p0.0.0.0"):
        assert b"records" in shell.run("inspect", path).out  # a run file
    for path in (folder / name / "_work").glob("journal*/journal"):
        assert b"AttemptCommitted" in shell.run("inspect", path).out
    shell.env["XDG_STATE_HOME"] = str(folder / "state")
    done = resume(shell, name)
    assert done.status == 0, done
    (told,) = re.findall(".*was started with.*", done.err.decode())
    assert f"{name}: the job was started with mrcore {release}: " in told
    if HAS_SAME_BYTECODE or not COMMANDS[name][0].startswith("run"):
        said, tasks = RESUMED.get((release, name), (NONE, None))
        (events,) = folder.glob("state/mrcore/jobs/*/events.jsonl")
        assert said in told and tasks in (None, events.read_text().count('"event":"start"'))
    resumed = files_of(folder / name)
    shutil.rmtree(folder / name)
    assert resume(shell, name, "-j", "0").status == 0
    assert resumed == files_of(folder / name)


def test_after_an_upgrade_other_options_are_refused_and_edited_functions_run_again(shell):
    folder = unpack("0.9.0", "interrupted", shell.folder)
    assert resume(shell, "in-map", "--lower").failed(4, "--lower is given, was not given")
    as_if_this_python_had_written(folder / "functions/_work/identity")
    (folder / "jobs.py").write_text(cases.JOBS.replace("len(word)", "1"))
    assert NONE in resume(shell, "functions").err.decode()
    assert b"10\tbe\n" in b"".join(path.read_bytes() for path in (folder / "functions").glob("part-*"))
