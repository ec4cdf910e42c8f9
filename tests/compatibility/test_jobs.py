"""Outputs, histories and interrupted jobs that a release has left."""

import csv
import json
import re
import shlex
import shutil
import sys
from collections import Counter
from pathlib import Path

import msgspec
import pytest

import mrcore as mr
from mrcore.bench.report import read_report
from mrcore.cli.tools.inspect import journal_lines, run_lines
from mrcore.formats.typed_text import read_typed
from mrcore.kernels.join.lookup import Lookup
from mrcore.kernels.values.columns import Columns
from mrcore.stages import KINDS
from mrcore.storage.intermediate.column_file import read_batches
from mrcore.storage.intermediate.table_file import map_table
from mrcore.storage.outputs.manifest import read_parts
from tests.compatibility import batch_cases as cases
from tests.compatibility.archives import cases_in, releases_since, releases_with, seal, unpack, unseal

LINES = [line for text in cases.TEXTS.values() for line in text.splitlines()]
WORDS = Counter(word for line in LINES for word in line.split())
SALES = [
    {"shop": row["shop"], "day": row["day"], "amount": int(row["amount"]), "price": float(row["price"])}
    for row in csv.DictReader(cases.SALES.splitlines())
]


def has_same_bytecode(release):
    """The interrupted jobs of 0.12.0 were written on Python 3.14, and those of earlier releases on 3.11."""
    return release in releases_since("0.12.0", "interrupted") and sys.version_info[:2] == (3, 14)


def as_text(rows):
    return sorted(sorted((name, str(value)) for name, value in row.items()) for row in rows)


def files_of(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.name != "_identity"}


def ids_in(folder):
    return [row["id"] for row in mr.read_jsonl(folder).collect(mr.Inline())]


def documents_without(*removed):
    return [name for name in cases.DOCUMENTS if name not in removed]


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


@pytest.mark.parametrize("release", releases_since("0.9.0", "outputs"))  # those that had rows
def test_outputs_of_rows_read_back_whole(release, tmp_path):
    unpack(release, "outputs", tmp_path)
    readers = {"csv": mr.read_csv, "jsonl": mr.read_jsonl, "parquet": mr.read_parquet, "arrow": mr.read_ipc}
    for name in sorted(cases.ROW_OUTPUTS.keys() - {"aggregate"}):
        rows = readers[name.replace("skipped", "csv").removeprefix("folders-")](tmp_path / name).collect(mr.Inline())
        assert as_text(rows) == as_text(SALES), name
    totals = [(shop, 4, sum(row["amount"] for row in SALES if row["shop"] == shop)) for shop in "abc"]
    assert [tuple(row.values()) for row in mr.read_csv(tmp_path / "aggregate").collect(mr.Inline())] == totals
    assert json.loads((tmp_path / "skipped/_skipped.jsonl").read_text())["text"] == "a,b"


@pytest.mark.parametrize("release", releases_with("typed_keys"))
def test_outputs_with_dates_and_decimals_as_keys_read_back_whole(release, tmp_path):
    unpack(release, "typed_keys", tmp_path)
    for name, keys in cases.TYPED_KEYS.items():
        (part,) = read_parts(bytes(tmp_path / name / "_manifest.json"))
        assert part.types == (name, "int")
        assert list(read_typed(bytes(tmp_path / name / part.file), part.types)) == [(key, 1) for key in keys]


@pytest.mark.parametrize("release", releases_since("0.10.0", "outputs"))
def test_compressed_and_sorted_outputs_read_back_whole(release, tmp_path):
    unpack(release, "outputs", tmp_path)
    for name in cases.COMPRESSIONS:
        assert as_text(mr.read_csv(tmp_path / f"csv-{name}").collect(mr.Inline())) == as_text(SALES), name
    assert mr.read_text(tmp_path / "sorted").collect(mr.Inline()) == sorted(line.encode() for line in LINES)


@pytest.mark.parametrize("release", releases_since("0.10.0", "outputs"))
def test_outputs_of_corpus_jobs_read_back_without_their_reports(release, shell):
    folder = unpack(release, "outputs", shell.folder)
    assert ids_in(folder / "dedup") == documents_without("copy")
    assert ids_in(folder / "decontaminate") == documents_without("quoting")
    assert sorted(ids_in(folder / "shuffle")) == sorted(cases.DOCUMENTS)
    removed = [json.loads(line)["id"] for line in (folder / "dedup-gzip/_removed.jsonl").read_text().splitlines()]
    assert removed[:2] == ["copy", "near-copy"]
    assert ids_in(folder / "dedup-gzip") == documents_without(*removed)

    # Programs read the reports, so today's have all keys of the earlier ones.
    for name in ("dedup", "decontaminate"):
        before = json.loads((folder / name / "_report.json").read_text())
        assert shell.run(*cases.NEWER_OUTPUTS[name].split(), "-o", name, "--overwrite").status == 0
        today = json.loads((folder / f"{name}.report" / "_report.json").read_text())
        assert not list((folder / name).glob("_re*")), "the earlier release's reports are replaced too"
        assert before.pop("job").keys() <= today["job"].keys()
        del before["version"]
        assert before == {key: today[key] for key in before}


@pytest.mark.parametrize("release", releases_since("0.11.0", "outputs"))
def test_outputs_of_hadoop_streaming_and_of_a_crawl_read_back_whole(release, tmp_path):
    unpack(release, "outputs", tmp_path)

    def texts(name):
        return [row["text"] for row in mr.read_jsonl(tmp_path / name).collect(mr.Inline())]

    lines = mr.read_text(tmp_path / "hadoop", encoding="utf-8").collect(mr.Inline())
    assert sorted(lines) == sorted(f"{line}\t" for line in set(LINES))
    assert texts("extract") == [f"The text of page {number}." for number in range(4)]
    assert ids_in(tmp_path / "block") == [0, 2]
    assert [text.split()[2] for text in texts("mask")] == ["email@example.com"] * 4
    assert sorted(ids_in(tmp_path / "mix")) == [0, 1, 1, 2, 3]  # the budget needs a document twice


@pytest.mark.parametrize("name", ["megatron", "npy"])
@pytest.mark.parametrize("release", releases_since("0.11.0", "outputs"))
def test_token_shards_are_written_as_the_release_wrote_them(release, name, shell):
    """Trainers read them, and mrcore does not."""
    pytest.importorskip("tokenizers")
    folder = unpack(release, "outputs", shell.folder)
    assert shell.run(*shlex.split(cases.OUTPUTS_OF_0_11[name]), "-o", "fresh/").status == 0
    shards = [path for path in (folder / name).glob("part-*") if path.suffix != ".gz"]
    assert shards
    for shard in shards:
        assert (folder / "fresh" / shard.name).read_bytes() == shard.read_bytes()


@pytest.mark.parametrize("release", releases_since("0.10.0", "outputs"))
def test_a_benchmark_report_is_read_whole(release, tmp_path):
    path = unpack(release, "outputs", tmp_path, "bench") / "bench.json"
    report = read_report(str(path))
    assert (report.versions["mrcore"], report.corpus.files) == (release, len(cases.TEXTS))
    (stored,) = json.loads(path.read_text())["results"]
    assert [run.seconds for run in report.results[0].runs] == [run["seconds"] for run in stored["runs"]]


@pytest.mark.parametrize("release", releases_since("0.10.0", "outputs"))
def test_a_benchmark_report_serves_as_a_baseline_for_the_output(release, shell):
    unpack(release, "outputs", shell.folder)
    checks = "--baseline bench/bench.json --require-same-output --tolerance 100000000%,tmp=0%"
    assert shell.run(*cases.BENCH.format("again", checks).split()).status == 0
    (result,) = read_report(str(shell.folder / "again/bench.json")).results
    assert result.baseline.output.verdict == "same"


@pytest.mark.parametrize("release", releases_with("compared_jobs"))
def test_a_report_of_several_jobs_is_read_whole(release, tmp_path):
    path = unpack(release, "compared_jobs", tmp_path, "bench") / "bench.json"
    report = read_report(str(path))
    assert json.loads(msgspec.json.encode(report)) == json.loads(path.read_text())
    assert [result.setting.program() for result in report.results] == ["mrcore", "bigrams", "broken"]
    assert report.results[2].failure.status == 1


@pytest.mark.parametrize("release", releases_with("outputs"))
def test_outputs_pass_inspection_and_can_be_overwritten(release, shell):
    unpack(release, "outputs", shell.folder)
    for manifest in sorted(shell.folder.glob("*/_manifest.json")):
        assert shell.run("inspect", manifest.parent.name).status == 0, manifest
    assert shell.run("wordcount", "text/0.txt", "-o", "wordcount", "--overwrite").status == 0
    assert shell.run("wordcount", "text/0.txt", "-o", "fresh").status == 0
    assert files_of(shell.folder / "wordcount") == files_of(shell.folder / "fresh")


@pytest.mark.parametrize("release", ["0.9.0", "0.10.0"])
def test_resuming_finished_output_does_nothing_unless_the_upgrade_may_change_it(release, shell):
    unpack(release, "outputs", shell.folder)
    for name in ("wordcount", "aggregate"):
        as_if_this_python_had_written(shell.folder / name / "_identity")
    before = (shell.folder / "wordcount/_identity").read_bytes()
    assert shell.run(*cases.OUTPUTS["wordcount"].split(), "-o", "wordcount", "--resume").status == 0
    assert (shell.folder / "wordcount/_identity").read_bytes() == before
    words = cases.ROW_OUTPUTS["aggregate"].split()
    rows = files_of(shell.folder / "aggregate")
    assert shell.run(*words, "-o", "aggregate", "--resume", "--by", "day").failed(4, "--by is ", "--overwrite")
    shutil.copy(shell.folder / "sales.csv", shell.folder / "other.csv")
    other = [word.replace("sales", "other") for word in words]
    assert shell.run(*other, "-o", "aggregate", "--resume").failed(4, "input was added: other.csv")
    done = shell.run(*words, "-o", "aggregate", "--resume")
    assert done.status == 0
    assert f"aggregate: the output was written with mrcore {release}: it is recomputed" in done.err.decode()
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
        (succeeded, "succeeded", 6, "Typed"),
        (failed, "failed", 1, "invalid literal"),
        (killed, "crashed", 0 if release == "0.1.0" else 4, "wordcount"),  # 0.1.0 had not written its events yet
    ):
        assert re.search(rf"{job}.* {state} ", listed)
        assert told in shell.run("jobs", "show", job).out.decode()
        assert shell.run("trace", job, "-o", f"{job}.json").status == 0
        events = json.loads((shell.folder / f"{job}.json").read_text())["traceEvents"]
        assert sum(bool(re.fullmatch(r"(map|reduce) \d", event["name"])) for event in events) == attempts
    assert b"printed word0" in shell.run("jobs", "logs", succeeded).out


# ---- interrupted jobs ---------------------------------------------------------------------------

REUSED = "its finished tasks are reused"
SOME = "reused in 1 of 3 stages"
NONE = "the whole job runs again"
RESUMED = {
    ("0.9.0", "in-map"): (REUSED, 5),
    ("0.9.0", "in-reduce"): (REUSED, 2),
    ("0.9.0", "in-commit"): (REUSED, 0),
    ("0.9.0", "index"): (REUSED, 5),
    ("0.9.0", "functions"): (REUSED, 2),
    ("0.9.0", "text-then-rows"): (SOME, None),
    ("0.10.0", "in-map"): (REUSED, 5),
    ("0.10.0", "in-reduce"): (REUSED, 2),
    ("0.10.0", "in-commit"): (REUSED, 0),
    ("0.10.0", "index"): (REUSED, 5),
    ("0.10.0", "functions"): (REUSED, 2),
    ("0.10.0", "text-then-rows"): (SOME, None),
    ("0.10.0", "sort"): (REUSED, 2),
    ("0.11.0", "in-map"): (REUSED, 5),
    ("0.11.0", "in-reduce"): (REUSED, 2),
    ("0.11.0", "in-commit"): (REUSED, 0),
    ("0.11.0", "index"): (REUSED, 5),
    ("0.11.0", "functions"): (REUSED, 2),
    ("0.11.0", "sort"): (REUSED, 2),
    ("0.11.0", "ngrams"): (REUSED, 2),
    ("0.11.0", "class"): (REUSED, 2),
    ("0.11.0", "hadoop-in-map"): (REUSED, 5),
    ("0.11.0", "hadoop-in-reduce"): (REUSED, 2),
    ("0.11.0", "text-then-rows"): (SOME, None),
}
"""What the note says, and how many tasks are left. Of all other jobs, no task is reused."""
EITHER_WAY = ("enum", "near-dedup-of-text", "joined-pairs")
"""Jobs without rows whose results a release may correct. It may reuse their tasks, if the bytes are right."""
FULLY_REUSED = ("0.12.0",)
"""Releases that have today's revisions, so that every task that they have finished is reused."""
COMMANDS = cases.INTERRUPTED | cases.INTERRUPTED_ROWS | cases.NEWER_INTERRUPTED | cases.INTERRUPTED_OF_0_11
COMMANDS |= cases.INTERRUPTED_OF_0_12
JOB_OF_KIND = {
    "text": "in-reduce",
    "aggregate": "rows",
    "operators": "class",
    "analytic": "window-function",
    "keyed": "process-in-map",
    "corpus": "chain-in-score",
    "hadoop": "hadoop-in-reduce",
}
AMOUNTS = {shop: sum(row["amount"] for row in SALES if row["shop"] == shop) for shop in cases.CITIES}
SPENDING = ["shop,spent"] + [
    f"{shop},{spent}"
    for days in range(1, 5)
    for shop, spent in [("a", 14 * days - 3.5), ("b", 1200.0 * days), ("c", days / 4), ("a", 14.0 * days)]
]
REPEATED = {"to": 2, "be": 2, "or": 1, "not": 1}
REPEATED_COUNTS = sorted(f"{word}\t{count * 4 * cases.REPEATED_LINES}" for word, count in REPEATED.items())
LINES_OF = {
    "asof-join": sorted(["shop,rate", *["a,1"] * 3, *["a,2"] * 5, *["b,"] * 2, *["b,3"] * 2, *["c,"] * 4]),
    "counted-ones": REPEATED_COUNTS,
    "translated-mapper": REPEATED_COUNTS,
    "process-in-map": sorted(SPENDING),
    "process-in-write": sorted(SPENDING),
    "broadcast-join": sorted([*["city,amount"] * 3, *(f"{cases.CITIES[shop]},{n}" for shop, n in AMOUNTS.items())]),
    "dedup": sorted(line.rstrip() for line in cases.DOCUMENT_LINES if '"copy"' not in line),
    "sort": sorted(LINES),
}
"""The lines in the outputs of some of them."""


def resume(shell, name, *more):
    words, _ = (COMMANDS | cases.INTERRUPTED_RULES)[name]
    return shell.run(*shlex.split(f"{words} -o {name}/ {cases.SMALL_TASKS} --resume".replace(" -q", "")), *more)


def unpack_interrupted(release, name, shell):
    """Unpacks the fixture, and checks that the job has finished tasks."""
    for library in cases.LIBRARIES.get(name, ()):
        pytest.importorskip(library)
    folder = unpack(release, "interrupted", shell.folder)
    as_if_this_python_had_written(folder / name / "_work/identity")
    for path in (folder / name / "_work").glob("journal*/journal"):
        assert "AttemptCommitted" in "".join(journal_lines(bytes(path), None))
    shell.env["XDG_STATE_HOME"] = str(folder / "state")
    return folder


def journal_text(output):
    journals = (output / "_work").glob("journal*/journal")
    return "\n".join(line for path in journals for line in journal_lines(bytes(path), -1))


def finished_tasks(output):
    """Returns the step, stage and number of each task that the journal of an interrupted job has committed."""
    return set(re.findall(r"AttemptCommitted\(job='(\w+)', stage=(\d+), task=(\d+)", journal_text(output)))


def started_tasks(folder):
    """Returns the same for each task that the only job in the history has started."""
    (path,) = folder.glob("state/mrcore/jobs/*/events.jsonl")
    events = map(json.loads, path.read_text().splitlines())
    return {tuple(event["attempt"].split(".")[:3]) for event in events if event["event"] == "start"}


def can_be_reused(release, name):
    """Whether the digests of a job's stages are the same here as where the release wrote the fixture."""
    words, _ = (COMMANDS | cases.INTERRUPTED_RULES)[name]
    if "tokenizer.json" in words:  # a digest covers its absolute path
        return False
    if name == "times-filter":  # 0.12.0 took infinity for null
        return False
    if name == "enum":  # the attributes of an enum class differ between patch releases of Python
        return False
    if name == "counts-in-global":  # its class has a teardown, whose counts 0.12.0 could repeat
        return False
    if name in ("dedup", "dedup-in-commit"):  # 0.12.0 gave more files to each task
        return False
    return has_same_bytecode(release) or ".py:" not in words


def resume_and_check_reuse(release, name, shell):
    """Resumes a job of the fixture, and returns the finished command."""
    folder = unpack_interrupted(release, name, shell)
    finished = finished_tasks(folder / name)
    done = resume(shell, name)
    assert done.status == 0, done
    if release in FULLY_REUSED and can_be_reused(release, name):
        assert f"the job was started with mrcore {release}: {REUSED}" in done.err.decode()
        assert finished and not finished & started_tasks(folder)
    return done


def check_equal_to_fresh_run(shell, name):
    def output_and_report():
        return files_of(shell.folder / f"{name}.report") | files_of(shell.folder / name)

    resumed = output_and_report()
    shutil.rmtree(shell.folder / name)
    assert resume(shell, name, "-j", "0").status == 0
    fresh = output_and_report()
    if name.startswith("skipped-in-"):  # the tasks that 0.12.0 finished did not record their exceptions
        for files in resumed, fresh:
            listed = files[Path("_skipped.jsonl")]
            files[Path("_skipped.jsonl")] = re.sub(rb'(a function failed on it)[^"]*', rb"\1", listed)
    if name in ("mask", "quality"):  # the tasks that 0.12.0 finished did not measure the text that remains
        for files in resumed, fresh:
            files[Path("_report.json")] = json.loads(files[Path("_report.json")]) | {"remaining_text": None}
    assert resumed == fresh


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("release", "name"), [case for case in cases_in("interrupted") if case[1] in COMMANDS])
def test_an_interrupted_job_is_resumed_to_the_bytes_of_a_fresh_one(release, name, shell):
    folder = shell.folder
    done = resume_and_check_reuse(release, name, shell)
    if release not in (*FULLY_REUSED, mr.__version__):  # an unreleased format has a fixture of today's version
        (told,) = re.findall(".*was started with.*", done.err.decode())
        assert re.search(f"{name}/?: resuming: .*; the job was started with mrcore {release}: ", told)
        if name not in EITHER_WAY and (has_same_bytecode(release) or not COMMANDS[name][0].startswith("run")):
            said, tasks = RESUMED.get((release, name), (NONE, None))
            (events,) = folder.glob("state/mrcore/jobs/*/events.jsonl")
            assert said in told and tasks in (None, events.read_text().count('"event":"start"'))
    if name in LINES_OF:
        assert sorted(mr.read_text(folder / name, encoding="utf-8").collect(mr.Inline())) == LINES_OF[name]
    check_equal_to_fresh_run(shell, name)


def test_each_job_was_interrupted_after_it_had_begun_its_output():
    found = set(cases_in("interrupted"))
    assert found >= {("0.11.0", name) for name in COMMANDS.keys() - cases.INTERRUPTED_OF_0_12.keys()}
    assert found >= {("0.12.0", name) for name in COMMANDS | cases.INTERRUPTED_RULES}


@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_of_stage_resumes_a_job_of_the_newest_fixture(kind, shell):
    shell.env["PYTHONVERBOSE"] = "1"  # lists the imports; a job imports the drivers of only its own kinds
    done = resume_and_check_reuse(releases_with("interrupted")[-1], JOB_OF_KIND[kind], shell)
    assert f"import 'mrcore.stages.{kind}.driver'" in done.err.decode()
    del shell.env["PYTHONVERBOSE"]
    check_equal_to_fresh_run(shell, JOB_OF_KIND[kind])


@pytest.mark.parametrize(
    ("release", "name"), [case for case in cases_in("interrupted") if case[1] in cases.INTERRUPTED_RULES]
)
def test_a_resumed_job_repeats_the_stages_whose_rules_were_corrected(release, name, shell):
    resume_and_check_reuse(release, name, shell)
    check_equal_to_fresh_run(shell, name)


@pytest.mark.parametrize("name", ["chain-in-score", "chain-in-write"])
@pytest.mark.parametrize("release", releases_since("0.12.0", "interrupted"))
def test_a_resumed_chain_of_corpus_steps_keeps_the_texts_and_removals_of_its_earlier_passes(release, name, shell):
    resume_and_check_reuse(release, name, shell)
    texts = {"first": "The first post.", "second": "The second post.", "third": "The third post."}
    texts["fourth"] = "The last post."
    documents = mr.read_jsonl(shell.folder / name).collect(mr.Inline())
    assert documents == [{"id": post, "text": text, "length": len(text)} for post, text in texts.items()]
    listed = map(json.loads, (shell.folder / f"{name}.report" / "_removed.jsonl").read_text().splitlines())
    assert [(entry["id"], entry["rule"], entry.get("partial", False)) for entry in listed] == [
        ("banner", "rewrite", False),
        ("second", "rewrite", True),
        ("short", "score", False),
        ("copy-of-first", "duplicate", False),
        ("copy-of-second", "duplicate", False),
        ("fourth", "rewrite", True),
    ]


@pytest.mark.parametrize(("name", "skipped_before"), [("skipped-in-map", 3), ("skipped-in-reduce", 4)])
@pytest.mark.parametrize("release", releases_since("0.12.0", "interrupted"))
def test_records_that_were_skipped_before_the_interruption_count_once(release, name, skipped_before, shell, tmp_path):
    """The job has four bad records and may skip four, so it fails if it counts one of them twice."""
    (copy := tmp_path / "copy").mkdir()
    assert journal_text(unpack(release, "interrupted", copy, name)).count("RecordSkipped(") == skipped_before
    resume_and_check_reuse(release, name, shell)
    assert sorted(mr.read_text(shell.folder / name).collect(mr.Inline())) == [b"a\t1111", b"b\t2222"]
    listed = map(json.loads, (shell.folder / f"{name}.report" / "_skipped.jsonl").read_text().splitlines())
    assert [(entry["file"], entry["byte"]) for entry in listed] == [
        (f"readings/{number}.txt", cases.READINGS[number].index(line))
        for number, line in [(0, "b one"), (2, "b two"), (2, "nothing"), (3, "b three")]
    ]


@pytest.mark.parametrize("release", releases_with("interrupted"))
def test_the_run_files_of_interrupted_jobs_are_read_to_their_ends(release, tmp_path):
    """Jobs that run again after an upgrade never open theirs."""
    records = Counter()
    for path in unpack(release, "interrupted", tmp_path).glob("*/_work/p[0-9]*"):
        job = path.parents[1].name
        if not (path.is_file() and path.read_bytes().startswith(b"mrcrun")):
            continue
        head, *_ = run_lines(bytes(path), blocks=True, records=-1)
        records[job] += int(re.search(r"(\d+) records", head)[1])
    assert records["in-reduce"] == sum(len(set(text.split())) for text in cases.TEXTS.values())


@pytest.mark.parametrize("release", releases_since("0.10.0", "interrupted"))
def test_the_column_file_and_the_table_of_an_interrupted_join_have_its_build_side(release, tmp_path):
    work = unpack(release, "interrupted", tmp_path, "broadcast-join") / "_work"
    columns = Columns(["string", "string"])
    lookup = Lookup(map_table(bytes(work / "p1.0.0"), ["string"], ["string"]), columns.types, [0], "left")
    rows = []
    for _ in read_batches(bytes(work / "p0.0.0"), ["shop", "city"], columns):  # a batch lasts until the next one
        joined = lookup.run(columns)
        rows += zip(joined.values(0), joined.values(1), joined.values(2), strict=True)
    assert rows == [(shop, city, city) for shop, city in cases.CITIES.items()]


def test_after_an_upgrade_other_options_are_refused_and_edited_functions_run_again(shell):
    folder = unpack("0.12.0", "interrupted", shell.folder)
    assert resume(shell, "in-map", "--lower").failed(4, "--lower is given, was not given")
    as_if_this_python_had_written(folder / "functions/_work/identity")
    (folder / "jobs.py").write_text(cases.JOBS.replace("len(word)", "1"))
    assert NONE in resume(shell, "functions").err.decode()
    assert b"10\tbe\n" in b"".join(path.read_bytes() for path in (folder / "functions").glob("part-*"))


def test_after_an_upgrade_a_job_with_a_changed_enum_runs_again(shell):
    folder = unpack("0.12.0", "interrupted", shell.folder)
    as_if_this_python_had_written(folder / "enum/_work/identity")
    (folder / "tables.py").write_text(cases.TABLE_JOBS.replace("LONG = 3", "LONG = 1000"))
    assert NONE in resume(shell, "enum").err.decode()
    total = sum(count * (2 if len(word.encode()) <= 2 else 1000) for word, count in WORDS.items())
    assert mr.read_text(folder / "enum").collect(mr.Inline()) == [b"letters\t%d" % total]
