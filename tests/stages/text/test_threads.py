"""Text stages that count in threads give what the tasks give, and hand over to the workers when they cannot."""

import errno
import gc
import gzip
import json
import os
import random
import signal
import threading
import weakref

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.runtime.sinks import single
from mrcore.stages.text import thread_choice, thread_map, thread_reduce, threads
from mrcore.storage.outputs.partfile import PartWriter

RESULT_COUNTERS = ("bytes_in", "tokens", "records_out", "bytes_out", "records_skipped")
ALPHABETS = ["ab", "abcXYZ_9", "a\x00\x01\x1f\x7f", "aéЖжİ語", "abcdefghijklmnopqrstuvwxyz'-."]
GAPS = [" "] * 8 + ["\n", "\n", "\r\n", "\n\n", "\t", "  ", ", "]


@pytest.fixture(autouse=True)
def _small_jobs_use_threads(monkeypatch):
    monkeypatch.setattr(thread_choice, "TEXT_BYTES_MIN", -1)
    monkeypatch.setattr(thread_choice, "FILE_BYTES_MIN", 0)
    monkeypatch.setattr(thread_map, "PIECE_BYTES_MIN", 1000)


def random_text(draw, word_count):
    alphabet = draw.choice(ALPHABETS)
    prefix = draw.choice(["", "", "p" * 7, "p" * 30])
    lengths = draw.choice([[1, 2, 3], range(1, 20), [7, 8, 9, 11, 12, 13, 15, 16, 17, 31, 32, 33, 100]])
    words = [
        prefix + "".join(draw.choices(alphabet, k=draw.choice(lengths))) for _ in range(draw.choice([3, 90, 3000]))
    ]
    if draw.random() < 0.2:
        words[1:3] = ["L" * draw.randrange(4000, 4200), "L" * 20_000]
    weights = [1 / rank if len(word) < 1000 else 0.005 for rank, word in enumerate(words, 1)]
    text = "".join(word + draw.choice(GAPS) for word in draw.choices(words, weights, k=word_count))
    return text[:-1] if draw.random() < 0.5 else text


def random_input(draw, folder):
    """Writes random files, and returns the arguments with which a command reads their text."""
    form = draw.choice(["txt", "txt", "txt.gz", "jsonl", "jsonl.gz", "parquet"])
    folder.mkdir()
    for number in range(draw.choice([1, 2, 5])):
        text = random_text(draw, draw.choice([0, 1, 500, 6000]) if number else 4000)
        path = folder / f"file, {number}.{form}"
        documents = [text[start : start + 700] for start in range(0, len(text), 700)]
        if form == "parquet":
            pq.write_table(pa.table({"text": pa.array([*documents, None], pa.string())}), path, row_group_size=9)
            continue
        if form.startswith("jsonl"):
            text = "".join(json.dumps({"text": document}) + "\n" for document in documents)
        data = (f"plain text\n{text}" if form.startswith("txt") and text else text).encode()
        path.write_bytes(gzip.compress(data, 1) if form.endswith("gz") else data)
    if form.startswith("txt"):
        return [str(folder), *draw.choice([[], [], ["--encoding", "latin-1"], ["--errors", "replace"]])]
    return [str(folder), "--field", "text"]


def random_command(draw, stop_words):
    command = draw.choice(
        [
            *["wordcount", "wordcount --min-count 3", "wordcount --of lines", "wordcount --top 1", "top 40"],
            *["ngrams", "ngrams --cross-lines", "ngrams --min-count 2", "ngrams --top 30", "index", "index --counts"],
            *["distinct", "distinct --of lines", "distinct --values", "distinct --values --of lines"],
        ]
    ).split()
    if "lines" not in command:
        tokenizers = ["whitespace", "whitespace", "ascii", "unicode", "regex:[a-z']+", "regex:[ab][ab ]?"]
        command += ["--tokenizer", draw.choice(tokenizers)]
        command += draw.choice([[], [], ["--stop-words", str(stop_words)]])
    if command[0] not in ("top", "distinct"):
        command += draw.choice([[], ["--single"], [] if "--top" in command else ["-R", "3"]])
    return command + draw.choice([[], [], ["--lower"]])


def outcome(capfd, output, *command):
    """Runs a command, and returns what its user sees: the status, the messages, the files and the counters."""
    status = main([*map(str, command), "-o", str(output), "--json"])
    report, messages = capfd.readouterr()
    paths = sorted(output.iterdir()) if output.is_dir() else list(filter(os.path.exists, [output]))
    files = [path.read_bytes() for path in paths if path.name != "_identity"]  # which has all counters
    counters = json.loads(report)["counters"] if report else {}
    return status, messages.replace(str(output), ""), files, [counters.get(name) for name in RESULT_COUNTERS]


def compare_random_job(seed, folder, monkeypatch, capfd):
    draw = random.Random(seed)
    monkeypatch.setattr(threads, "FIRST_IDS_MAX", draw.choice([1, 1 << 14]))
    monkeypatch.setattr(thread_map, "WINDOW_BYTES", draw.choice([300, 5000, 1 << 20]))
    monkeypatch.setattr(thread_reduce, "BUCKET_BYTES", draw.choice([2000, 1 << 18]))
    monkeypatch.setattr(thread_reduce, "BIN_PAIRS", draw.choice([16, 1 << 14]))
    monkeypatch.setattr(thread_reduce, "CHUNK_BYTES", draw.choice([50, 1 << 16]))
    (folder / "stop").write_text("a\nab\nb\n")
    command = random_command(draw, folder / "stop") + random_input(draw, folder / "in")
    expected = outcome(capfd, folder / "tasks", *command, "-j", 0)
    assert expected[0] == 0, expected[1]
    thread_count = draw.choice([1, 2, 3, 8, 64])
    assert outcome(capfd, folder / "threads", *command, "-j", thread_count, "--memory", "4GiB") == expected, command
    return command


@pytest.fixture
def finished(monkeypatch):
    """For each job that began in threads, whether they finished it."""
    outcomes = []
    run = threads.ThreadedStage.run

    def recording(stage):
        outcomes.append((parts := run(stage)) is not None)
        return parts

    monkeypatch.setattr(threads.ThreadedStage, "run", recording)
    return outcomes


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "seed", [*range(40), *[pytest.param(seed, marks=pytest.mark.soak) for seed in range(40, 1000)]]
)
def test_random_commands_give_the_results_of_tasks(tmp_path, monkeypatch, capfd, finished, seed):
    command = compare_random_job(seed, tmp_path, monkeypatch, capfd)
    # Different bigrams can have the same text if their tokens contain spaces.
    may_hand_over = command[0] == "ngrams" and "regex:[ab][ab ]?" in command
    assert finished == [True] or (finished == [False] and may_hand_over)


@pytest.fixture
def book(tmp_path):
    path = tmp_path / "book.txt"
    path.write_text("".join(f"w{number % 700} x{number % 3} é\n" for number in range(20_000)))
    return path


def test_datasets_count_in_threads_unless_the_program_passes_an_executor(tmp_path, book, finished):
    pq.write_table(pa.table({"text": book.read_text().splitlines()}), tmp_path / "book.parquet")
    for text in (
        mr.read_text(book),
        mr.read_text(book, encoding="utf-8"),
        mr.read_parquet(tmp_path / "book.parquet").field("text"),
    ):
        words = text.words()
        for result in words.count(), words.top(3), words.distinct(), text.ngrams(2).count():
            finished.clear()
            assert result.collect(workers=3) == result.collect(mr.Inline())
            assert result.size(workers=3) == result.size(mr.Inline())
            assert set(finished) == {True}
    index = mr.read_text(book).words().index(counts=True)
    assert index.collect(workers=2) == index.collect(mr.Inline())
    assert "threads    none: the program names an executor" in words.count().explain(mr.Local(workers=2))


@pytest.mark.parametrize(
    ("options", "line"),
    [
        ("wordcount", "3 in this process count into one table"),
        ("wordcount --resume", "none: the job is resumed"),
        ("wordcount --split 1MiB", "none: an option concerns tasks"),
        ("wordcount --max-attempts 2", "none: an option concerns failures"),
        ("wordcount --task-timeout 9", "none: an option concerns failures"),
        ("wordcount --skip-bad 1", "none: an option concerns failures"),
        ("wordcount --memory 100MiB", "none: the memory budget is too small"),
        ("wordcount --output-compression gzip", "none: the result is compressed"),
        ("wordcount --output-compression gzip --single", "none: the result is compressed"),
        ("wordcount --to parquet", "none: the job converts its result, or has further steps"),
        ("wordcount -R 65", "none: there are more than 64 parts"),
        ("ngrams -n 3", "none: threads count only"),
    ],
)
def test_a_dry_run_says_whether_threads_will_count(tmp_path, capfd, book, options, line):
    assert main([*options.split(), str(book), "-j", "3", "-o", str(tmp_path / "out"), "--dry-run"]) == 0
    assert f"\nthreads    {line}" in capfd.readouterr().out


@pytest.mark.parametrize(
    ("variable", "value", "line"),
    [
        ("MRCORE_THREADS", "0", "threads    none: MRCORE_THREADS is 0"),
        ("MRCORE_THREADS", "off", "MRCORE_THREADS is 'off': set it to 0"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1", "threads    none: the job is traced"),
    ],
)
def test_the_environment_can_ask_for_workers(capfd, monkeypatch, book, variable, value, line):
    monkeypatch.setenv(variable, value)
    main(["wordcount", str(book), "-j", "2", "--dry-run"])
    assert line in "".join(capfd.readouterr())


def test_a_job_that_is_longer_than_seconds_uses_workers(capfd, monkeypatch, book):
    monkeypatch.setattr(thread_choice, "TEXT_BYTES_PER_CORE", book.stat().st_size - 1)
    main(["wordcount", str(book), "-j", "1", "--dry-run"])
    assert "threads    none: there is more than" in capfd.readouterr().out


@pytest.mark.parametrize("verb", ["wordcount", "ngrams", "index"])
def test_keys_that_outgrow_the_budget_go_to_the_workers_early(tmp_path, capfd, monkeypatch, finished, verb):
    path = tmp_path / "distinct.txt"
    path.write_text("".join(f"{number} +{number}\n" for number in range(400_000)))
    monkeypatch.setattr(threads, "table_bytes", lambda text, sizing: 16 << 20)
    monkeypatch.setattr(thread_map, "WINDOW_BYTES", 10_000)
    maps = []
    monkeypatch.setattr(threads, "TableMap", lambda *arguments: maps.append(thread_map.TableMap(*arguments)) or maps[0])
    assert outcome(capfd, tmp_path / "out", verb, path, "-j", 2) == outcome(
        capfd, tmp_path / "tasks", verb, path, "-j", 0
    )
    assert finished == [False]
    assert maps[0].read_bytes < path.stat().st_size / 10


@pytest.mark.parametrize(
    ("command", "line", "is_finished"),
    [
        ("wordcount", "{0} +{0}\n", False),
        ("wordcount", "GET /index.html HTTP/1.1 200 request {0}\n", False),
        ("ngrams", "{0} +{0}\n", False),
        ("distinct --of lines", "{0}\n", False),
        ("distinct --of lines", "{0:100}\n", True),
        ("wordcount", "{0} {0}\n", True),
    ],
)
def test_many_short_keys_that_occur_once_go_to_the_workers(
    tmp_path, capfd, monkeypatch, finished, command, line, is_finished
):
    path = tmp_path / "identifiers.txt"
    path.write_text("".join(map(line.format, range(100_000))))
    monkeypatch.setattr(thread_map, "SINGLETONS_MAX", 50_000)
    monkeypatch.setattr(thread_map, "WINDOW_BYTES", path.stat().st_size // 50)
    seen = outcome(capfd, tmp_path / "out", *command.split(), path, "-j", 1)
    assert seen == outcome(capfd, tmp_path / "tasks", *command.split(), path, "-j", 0)
    assert finished == [is_finished]


def damaged_inputs(folder):
    text = b"".join(b'{"text": "w%d"}\n' % number for number in range(30_000))
    packed = gzip.compress(text, 1)
    (folder / "cut.gz").write_bytes(packed[:-3000])
    (folder / "flipped.gz").write_bytes(packed[:-6] + b"??" + packed[-4:])
    (folder / "bad.jsonl").write_bytes(text * 3 + b'{"text": "open\n' + text)
    (folder / "long.txt").write_bytes(b"a b\n" + b"x" * (3 << 20) + b" b\n")


@pytest.mark.parametrize(
    ("arguments", "has_error"),
    [("cut.gz", True), ("flipped.gz", True), ("bad.jsonl --field text", True), ("long.txt", False)],
)
def test_bad_input_has_the_outcome_of_the_workers(tmp_path, capfd, monkeypatch, finished, arguments, has_error):
    damaged_inputs(tmp_path)
    monkeypatch.chdir(tmp_path)
    raw_text = [] if "--field" in arguments else ["--format", "text"]
    command = ["wordcount", *arguments.split(), *raw_text, "-j", 2]
    seen = outcome(capfd, tmp_path / "out", *command)
    monkeypatch.setenv("MRCORE_THREADS", "0")
    assert seen == outcome(capfd, tmp_path / "tasks", *command)
    assert (finished, seen[0] != 0) == ([False], has_error)


def after_first_window(monkeypatch, action):
    """Calls ``action`` in a counting thread, while most of the input is still unread."""
    actions = [action]
    monkeypatch.setattr(thread_map, "WINDOW_BYTES", 1000)
    monkeypatch.setattr(thread_map.TableMap, "_predict_memory", lambda self: actions and actions.pop()())


def test_a_file_that_shrinks_fails_the_job_and_not_the_process(tmp_path, monkeypatch, book):
    after_first_window(monkeypatch, lambda: os.truncate(book, 100))
    with pytest.raises(mr.InputError, match=r"changed.*book\.txt"):
        mr.read_text(book).words().count().write_tsv(tmp_path / "out", workers=1)
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize("phase", ["count", "write"])
def test_ctrl_c_stops_the_threads_and_leaves_nothing(tmp_path, monkeypatch, book, phase):
    def interrupt():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    if phase == "count":
        after_first_window(monkeypatch, interrupt)
    else:
        monkeypatch.setattr(thread_reduce, "CHUNK_BYTES", 50)
        monkeypatch.setattr(PartWriter, "write", lambda self, data: interrupt())
    with pytest.raises(KeyboardInterrupt):
        mr.read_text(book).words().count().write_tsv(tmp_path / "out", workers=1 if phase == "count" else 4)
    assert not (tmp_path / "out").exists()
    assert not [thread for thread in threading.enumerate() if thread.name == "mrcore-counter"]


@pytest.mark.parametrize("kind", [TimeoutError, RuntimeError])
def test_an_error_of_a_signal_handler_reaches_the_program(monkeypatch, book, kind):
    def handler(number, frame):
        raise kind("the program's own")

    after_first_window(monkeypatch, lambda: signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1))
    previous = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(kind, match="the program's own"):
            mr.read_text(book).words().count().size(workers=1)
    finally:
        signal.signal(signal.SIGUSR1, previous)


def test_an_error_of_a_signal_handler_is_no_refusal_if_the_thread_has_ended(monkeypatch, book):
    start = threading.Thread.start

    def start_and_raise(thread):
        start(thread)
        if thread.name == "mrcore-counter":
            thread.join()
            raise RuntimeError("the program's own")

    monkeypatch.setattr(threading.Thread, "start", start_and_raise)
    with pytest.raises(RuntimeError, match="the program's own"):
        mr.read_text(book).words().count().size(workers=1)


def test_the_workers_count_if_the_system_refuses_threads(monkeypatch, book, finished):
    start = threading.Thread.start

    def refuse(thread):
        if thread.name == "mrcore-counter":
            raise RuntimeError("can't start new thread")
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert (mr.read_text(book).words().count().size(workers=2), finished) == (704, [False])


def test_a_full_disk_fails_the_job_and_leaves_nothing(tmp_path, monkeypatch, book):
    def refuse(descriptor, data):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(single, "write_all", refuse)
    with pytest.raises(mr.DiskFullError, match=r"no space left: .*out\.tsv: free some space"):
        mr.read_text(book).words().count().write_tsv(tmp_path / "out.tsv", workers=2)
    assert list(tmp_path.iterdir()) == [book]


@pytest.mark.parametrize("budget", [1 << 30, 1 << 16], ids=["finished", "handed over"])
def test_the_table_is_freed_without_the_garbage_collector(monkeypatch, book, finished, budget):
    monkeypatch.setattr(threads, "table_bytes", lambda text, sizing: budget)
    tables = []

    class WatchedTable(threads.SharedTable):
        def __init__(self, *arguments):
            super().__init__(*arguments)
            tables.append(weakref.ref(self))

    monkeypatch.setattr(threads, "SharedTable", WatchedTable)
    gc.disable()
    try:
        assert mr.read_text(book, errors="replace").ngrams(2).count().size(workers=2) == 2103
        assert [table() for table in tables] == [None]
    finally:
        gc.enable()
    assert finished == [budget > 1 << 20]


def test_the_history_has_a_map_task_and_a_reduce_task(tmp_path, capfd, book):
    assert main(["wordcount", str(book), "-j", "2", "-o", str(tmp_path / "out"), "--json"]) == 0
    assert json.loads(capfd.readouterr().out)["threads"] == 2
    assert main(["jobs", "show", "last"]) == 0
    shown = capfd.readouterr().out
    assert all(word in shown for word in ("succeeded", "map", "reduce", "  threads  "))


def test_the_history_of_a_job_that_was_handed_over_is_complete(tmp_path, capfd, monkeypatch, book):
    monkeypatch.setattr(threads, "table_bytes", lambda text, sizing: 1 << 16)
    assert main(["wordcount", str(book), "-j", "2", "-o", str(tmp_path / "out")]) == 0
    assert main(["jobs", "show", "last"]) == 0
    shown = capfd.readouterr().out
    assert "map 100 %, reduce 100 %" in shown
    assert "the workers take over" in shown


def test_bench_times_the_threads_that_a_program_would_use(tmp_path):
    path = tmp_path / "large.txt"
    path.write_bytes(b"to be or not to\n" * (33 << 16))
    report = mr.read_text(path).words().count().bench(tmp_path / "report", workers=[2], repeat=1)
    assert [run["ran_in"] for result in report["results"] for run in result["runs"]] == ["threads"]
