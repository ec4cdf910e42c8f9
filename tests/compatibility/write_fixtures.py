"""Writes the fixtures of a release, with an interpreter in which that release is installed::

    RELEASE/bin/python -P tests/compatibility/write_fixtures.py [KIND ...]

They go to ``tests/compatibility/fixtures/VERSION/``. The installation needs the extras ``test``, ``service``,
``pbft``, ``tokens``, ``html``, ``kafka`` and ``postgres``, and ``stream_on_servers`` needs the servers of
``tests/stores/install``. Keys and tokens in the fixtures are made here, and protect nothing.
"""

import contextlib
import gc
import json
import os
import platform
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from unittest import mock

import mrcore as mr

ROOT = str(Path(__file__).resolve().parents[2])
sys.path.append(ROOT)  # last, so that the installed mrcore comes first

from tests.compatibility import archives, batch_cases, report_cases  # noqa: E402

IS_FIRST_RELEASE = mr.__version__ == "0.1.0"  # which had no rows, streams, service or cluster
HAS_NEWER_CASES = mr.__version__ not in ("0.1.0", "0.9.0")
HAS_CASES_OF_0_11 = HAS_NEWER_CASES and mr.__version__ != "0.10.0"
HAS_CASES_OF_0_12 = HAS_CASES_OF_0_11 and mr.__version__ != "0.11.0"
HAS_CASES_OF_0_13 = HAS_CASES_OF_0_12 and mr.__version__ != "0.12.0"
KILLER = """
import os, re, signal, sys, time

driver = int(os.environ.setdefault("DRIVER_PID", str(os.getpid())))

def kill_at_file(event, arguments):
    opens_to_write = event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR)  # an input may have the same name
    paths = arguments[:1] if opens_to_write else arguments[1:2] if event == "os.rename" else ()
    names = [os.path.basename(os.fsdecode(path)) for path in paths if isinstance(path, (str, bytes))]
    if any(re.fullmatch(os.environ["KILL_AT"], name) for name in names):
        time.sleep(0.7)  # journal and history get all that came before
        os.kill(driver, signal.SIGKILL)
        os.kill(os.getpid(), signal.SIGKILL)

sys.addaudithook(kill_at_file)
"""
"""The ``sitecustomize`` of the command and its workers."""
SMALL_TABLE_FILES = "import mrcore.runtime.stages.table_steps as steps; steps.PRIVATE_BYTES = 0"
"""Its last line for joins, which otherwise write a table file only from megabytes of rows."""
NEUTRAL_MACHINE = f"""
import os, socket

os.getcwd = lambda: {archives.HERE!r}
os.getcwdb = os.getcwd().encode
socket.gethostname = lambda: "fixture-host"
system = os.uname()
os.uname = lambda: os.uname_result((system.sysname, "fixture-host", *system[2:]))
"""
"""That of a cluster's processes, whose logs record the driver's current folder and the names of the hosts."""
SOCKETS = shutil.ignore_patterns("socket", "*.sock")


def command(folder, words, kill_at="(?!)", setup=""):
    """Runs the command, with its history in the folder. Returns the exit status."""
    with tempfile.TemporaryDirectory() as site:
        Path(site, "sitecustomize.py").write_text(KILLER + setup)
        variables = os.environ | {"XDG_STATE_HOME": str(folder / "state"), "PYTHONPATH": site, "KILL_AT": kill_at}
        words = [sys.executable, "-P", "-m", "mrcore", *shlex.split(words)]
        return subprocess.run(words, cwd=folder, env=variables, check=False).returncode


def outputs(folder):
    batch_cases.write_inputs(folder)
    for name, words in (batch_cases.OUTPUTS | ({} if IS_FIRST_RELEASE else batch_cases.ROW_OUTPUTS)).items():
        assert command(folder, f"{words} -o {name} -q") == 0, name
    if HAS_NEWER_CASES:
        batch_cases.write_newer_inputs(folder)
        for name, words in batch_cases.NEWER_OUTPUTS.items():
            assert command(folder, f"{words} -o {name}/ -q") == 0, name
        _bench(folder)
    if HAS_CASES_OF_0_11:
        batch_cases.write_inputs_of_0_11(folder)
        for name, words in batch_cases.OUTPUTS_OF_0_11.items():
            assert command(folder, f"{words} -o {name}/ -q") == 0, name
    with contextlib.chdir(folder):
        mr.read_text("text", encoding="utf-8").map(str.upper).write_text("lines", executor=mr.Inline())
    shutil.rmtree(folder / "state", ignore_errors=True)


def reports(folder):
    report_cases.write_inputs(folder)
    for name, (words, _) in report_cases.CASES.items():
        assert command(folder, f"{words} -q") == 0, name
    shutil.rmtree(folder / "state", ignore_errors=True)


def typed_keys(folder):
    for name, keys in batch_cases.TYPED_KEYS.items():
        mr.from_items(keys).count().write_tsv(folder / name, executor=mr.Inline())


def counted_ones(folder):
    """Run files, without and with indexes, of a map task that has yielded 15,000 ones for each of two keys."""
    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import Program, Shuffle
    from mrcore.engine.python.collector import Collector, PairStore, scheme_of
    from mrcore.kernels.python.chain import Chain
    from mrcore.storage.intermediate.runfile import RunWriter

    program = Program(shuffle=Shuffle())
    for name, samples in (("plain", 0), ("indexed", 4)):
        with RunWriter(bytes(folder / name), 1, kind="values", samples=samples, counted_ones=True) as run:
            store = PairStore(scheme_of(program, 1, 16 << 20))
            collector = Collector(store, program, Context(0, "map", print), run, str)
            Chain([], collector.sink).push_all([("to", 1), ("be", 1)] * 15_000, "map")
            collector.finish()


def _bench(folder, options="", status=0):
    assert command(folder, batch_cases.BENCH.format("bench", options)) == status
    (folder / "bench/bench.html").unlink()  # nothing reads it
    report = folder / "bench/bench.json"
    report.write_text(report.read_text().replace(platform.release(), "fixture-kernel"))


def compared_jobs(folder):
    """The report of a benchmark with two jobs side by side, and a peer that has failed."""
    batch_cases.write_inputs(folder)
    _bench(folder, "--job bigrams=ngrams --peer broken=false", status=1)


def history(folder):
    """Three records: of a job that succeeded, one that failed, and one that was killed."""
    batch_cases.write_inputs(folder)
    archives.write_input(folder / "fails.py", "import mrcore as mr\ndef job(text): return mr.read_text(text).map(int)")
    assert command(folder, f"run jobs.py:Typed text -o typed {batch_cases.SMALL_TASKS}") == 0
    assert command(folder, f"run fails.py:job text -o failed --max-attempts 1 {batch_cases.SMALL_TASKS}") > 0
    assert command(folder, f"wordcount text -o killed {batch_cases.SMALL_TASKS}", r"p0\.0\.3\.\d+") == -signal.SIGKILL
    for name in ("typed", "killed"):
        shutil.rmtree(folder / name)


def interrupted(folder):
    batch_cases.write_inputs(folder)
    cases = batch_cases.INTERRUPTED | ({} if IS_FIRST_RELEASE else batch_cases.INTERRUPTED_ROWS)
    for name, (words, kill_at) in cases.items():
        assert command(folder, f"{words} -o {name} {batch_cases.SMALL_TASKS}", kill_at) == -signal.SIGKILL, name
    if HAS_NEWER_CASES:
        batch_cases.write_newer_inputs(folder)
        for name, (words, kill_at) in batch_cases.NEWER_INTERRUPTED.items():
            setup = SMALL_TABLE_FILES if "join" in name else ""
            status = command(folder, f"{words} -o {name}/ {batch_cases.SMALL_TASKS}", kill_at, setup)
            assert status == -signal.SIGKILL, name
    if HAS_CASES_OF_0_11:
        batch_cases.write_inputs_of_0_11(folder)
        for name, (words, kill_at) in (batch_cases.INTERRUPTED_OF_0_11 | batch_cases.INTERRUPTED_RULES).items():
            assert command(folder, f"{words} -o {name}/ {batch_cases.SMALL_TASKS}", kill_at) == -signal.SIGKILL, name
    if HAS_CASES_OF_0_12:
        batch_cases.write_inputs_of_0_12(folder)
        for name, (words, kill_at) in batch_cases.INTERRUPTED_OF_0_12.items():
            assert command(folder, f"{words} -o {name}/ {batch_cases.SMALL_TASKS}", kill_at) == -signal.SIGKILL, name
    shutil.rmtree(folder / "state")


def streams(folder):
    from tests.compatibility import stream_cases

    _write_streams(folder, stream_cases.cases_of(mr.__version__))


def expression_streams(folder):
    from tests.compatibility import expression_cases

    _write_streams(folder, expression_cases.CASES)


def _write_streams(folder, cases):
    from tests.compatibility import stream_cases

    for name, case in cases.items():
        with _killed_stream(folder / name, case) as expected:
            stream_cases.start(case, 2).drain()
            expected |= stream_cases.written_rows(case.key)


def upgraded_streams(folder):
    """Streams that an earlier release has left, and that this release has started and stopped, without new rows."""
    from tests.compatibility import stream_cases

    cases = [(release, name) for release, names in stream_cases.UPGRADED.items() for name in names]
    for release, name in cases:
        if release == mr.__version__:
            break
        with _entered(archives.unpack(release, "streams", folder, name)):
            ends = stream_cases.ALL_CASES[name].ends()
            stream = mr.submit(ends, state="state", snapshot="1h", executor=mr.Local(workers=1))
            stream.begun_state()
            stream.cut()
            stream.stop()


def script_streams(folder):
    """Streams of scripts, which are stopped in the first part and killed in the second."""
    from tests.compatibility import script_cases

    for name, text in script_cases.SCRIPTS.items():
        archives.write_input(folder / name / "script.py", text)
        assert script_cases.run(folder / name, 0).returncode == 0
        assert script_cases.run(folder / name, 1).returncode == -signal.SIGKILL


def merged_stream(folder):
    """A stream with epochs that it has merged, and with a dead letter."""
    from tests.compatibility import stream_cases

    with _entered(folder):
        Path("in.csv").write_text("number,square\n0,0\nbad\n")
        stream = stream_cases.start_merging()
        for number in range(1, stream_cases.MERGED_ROWS):
            with open("in.csv", "a") as file:
                print(number, number**2, sep=",", file=file)
            while not list(Path("out").glob(f"epoch-*{number:012}")):  # alone, or as the last of merged ones
                time.sleep(0.01)
        while not Path("out/_CURRENT").exists():
            time.sleep(0.1)
        stream.stop()


def job_in_store(folder):
    """A job that was killed before its commit, without its local directory."""
    from tests.compatibility import store_job_case

    assert store_job_case.run(folder, "killed").returncode == -signal.SIGKILL


def tasks_in_store(folder):
    """A job that was killed when it had uploaded two of its three parts, without its local directory."""
    from tests.compatibility import store_job_case

    assert store_job_case.run(folder, "killed", store_job_case.THREE_PARTS).returncode == -signal.SIGKILL
    (folder / "reduced").unlink()


def stream_in_store(folder):
    """A stopped stream with an open window. Its lease loses the name of this machine."""
    from tests.compatibility import store_stream_case

    stream = store_stream_case.start(folder)
    while not store_stream_case.has_rows(folder):
        time.sleep(0.01)
    stream.stop()
    for path in folder.glob("store/bucket/clicks/leases/*"):
        lease = json.loads(path.read_text())
        lease["owner"] = json.dumps({"host": "fixture-host", "pid": 1, "cache": ""})
        path.write_text(json.dumps(lease))


def required_fields(folder):
    """A stream that was killed before its first checkpoint, and has skipped a message that lacks a field."""
    from tests.compatibility import required_fields_case as case

    with tempfile.TemporaryDirectory() as running, _entered(running):
        stream = case.start(case.INCOMPLETE, case.COMPLETE, require_fields=True)
        while not case.Chain(".").rows():
            time.sleep(0.01)
        time.sleep(0.3)
        shutil.copytree(running, folder, ignore=SOCKETS, dirs_exist_ok=True)
        stream.stop()


def stream_on_servers(folder):
    """A stream from Kafka to Kafka and PostgreSQL, killed when both sinks have epochs behind its snapshot."""
    from tests.compatibility import server_case, stream_cases
    from tests.stores import servers

    with servers.kafka() as kafka, servers.postgres() as postgres, tempfile.TemporaryDirectory() as running:
        pipeline = server_case.Pipeline(kafka, postgres, mr.__version__)
        with _entered(running), server_case.same_topic_ids():
            for part in (0, 1):
                pipeline.send(part)
                stream = pipeline.start()
                while len(kafka.rows(pipeline.sink_topic)) < sum(map(len, stream_cases.SECONDS[: part + 1])):
                    time.sleep(0.1)
                time.sleep(2)  # for the other sink
                if part == 1:
                    shutil.copytree(running, folder, ignore=SOCKETS, dirs_exist_ok=True)
                    (folder / "servers.json").write_text(json.dumps(pipeline.dump(), indent=1))
                stream.stop()


def partial_epochs(folder):
    """Streams whose sink has a part of an epoch, and the rows to which the release goes on."""
    from tests.compatibility import partial_epoch_case

    for name in partial_epoch_case.PROGRAMS:
        with tempfile.TemporaryDirectory() as running, _entered(running):
            partial_epoch_case.crash(name)
            shutil.copytree(running, folder / name, ignore=SOCKETS)
            partial_epoch_case.drain(name, 2)
            (folder / name / "expected.json").write_text(json.dumps(partial_epoch_case.stored_rows()))


def views(folder):
    """Views of a stream: in its state, and in a folder where a batch job has replaced the first part of the events."""
    from tests.compatibility import stream_cases

    for name, dataset in stream_cases.VIEWS.items():

        def write_batch_part(stream, dataset=dataset):
            cut = stream.cut()
            Path("cut").write_bytes(cut.encode())
            dataset().upto(cut).write_view("view", executor=mr.Inline())

        for place, at, then in (("folder", "view", write_batch_part), ("state", None, lambda stream: stream.cut())):
            case = stream_cases.view_case(name, at)
            with _killed_stream(folder / f"{name}-in-{place}", case, then) as expected:
                if at:
                    expected["killed"] = repr(mr.serve(at).scan())
                stream = stream_cases.start(case, 2)
                stream.drain()
                expected["drained"] = repr(stream.view.scan())


@contextlib.contextmanager
def _killed_stream(folder, case, after_first_part=lambda stream: None):
    """Leaves a folder as a kill in the second part does. Yields a dict for what comes of it, in a copy."""
    from tests.compatibility import stream_cases

    expected = {}
    with tempfile.TemporaryDirectory() as scratch:
        running = Path(scratch, "running")
        copy = Path(scratch, "copy")
        running.mkdir()
        with _entered(running):
            stream = stream_cases.start(case, 0)
            _catch_up(stream)
            after_first_part(stream)
            stream.stop()
            stream = stream_cases.start(case, 1)
            _catch_up(stream)
            if not case.is_sent:
                stream.cut()  # the journal has an epoch even if no row came out
            time.sleep(0.3)
            shutil.copytree(running, folder, ignore=SOCKETS)
            (folder / "operators.json").write_text(json.dumps(_living_operators()))
            stream.stop()
        shutil.copytree(folder, copy)
        with archives.same_everywhere(copy):
            yield expected
    (folder / "expected.json").write_text(json.dumps(expected, indent=1))


@contextlib.contextmanager
def _entered(folder):
    """Enters the folder of a stream, for its workers too."""
    with tempfile.TemporaryDirectory() as site:
        Path(site, "sitecustomize.py").write_text(archives.SAME_EVERYWHERE)
        with archives.same_everywhere(folder), mock.patch.dict(os.environ, PYTHONPATH=site):
            yield


def _living_operators():
    """Returns the classes of the operators in this process, with their bases. A stream's only worker runs in it."""
    gc.collect()
    classes = {base for kind in set(map(type, gc.get_objects())) for base in kind.__mro__}
    return sorted(kind.__name__ for kind in classes if str(kind.__module__).startswith("mrcore.streaming.operators."))


def _catch_up(stream):
    time.sleep(1.2)  # a file of a folder is complete after a second
    while stream.describe().lag_bytes:
        time.sleep(0.1)


def service(folder):
    """A job that has succeeded, one that has crashed, one that waits, a stream, a bundle, a token and an audit log."""
    from tests.service.running_service import RunningService, wait_for

    running = RunningService(folder, "--running", "1")
    with contextlib.closing(running):
        known = {"token": running.new_token("ann", "submitter")}
        known["bundle"] = running.ask("POST", "blobs", batch_cases.JOBS.encode()).json["blob"]
        submission = {"verb": "wordcount", "inputs": ["text"], "output": "counts"}
        answer = running.ask("POST", "jobs", submission, token=known["token"], headers={"Idempotency-Key": "first"})
        known["succeeded"] = running.ended(answer.json["id"])["id"]
        source = b"import mrcore as mr\ndef job(text): return mr.read_text(text, follow=True).count().changes()"
        bundle = running.ask("POST", "blobs", source).json["blob"]
        stream = {"file": "live.py:job", "bundle": bundle, "inputs": ["text"], "output": "live", "state": "live-state"}
        answer = running.ask("POST", "streams", stream)
        known["stream"] = answer.json["id"]
        wait_for(lambda: list(running.data.glob("live/epoch-*")))
        assert running.ask("POST", f"streams/{known['stream']}/stop").status < 300
        wait_for(lambda: running.get(f"streams/{known['stream']}")["state"] == "stopped")
        known["crashed"] = running.hold("held", ("to be", "hold"), output="held-counts")
        job = {"verb": "run", "file": "jobs.py:two_stages", "bundle": known["bundle"], "output": "letters"}
        known["queued"] = running.submit(known["token"], **job)
        time.sleep(1)
    for name in ("live", "live-state"):  # the fixture `streams` has these
        shutil.rmtree(running.data / name)
    (folder / "service.log").unlink()
    (folder / "known.json").write_text(json.dumps(known, indent=1))


def bundles(folder):
    """Datasets as ``mr.Client`` sends them, and their elements."""
    from mrcore.client.bundle import bundle_of_object

    batch_cases.write_inputs(folder)
    with contextlib.chdir(folder), mock.patch("mrcore.client.bundle._modules", return_value=()):
        for name, dataset in batch_cases.datasets().items():
            archives.write_input(f"bundle-{name}/bundle.zip", bundle_of_object(dataset))
            archives.write_input(f"bundle-{name}/elements", repr(dataset.collect(mr.Inline())))


def kafka_datasets(folder):
    """Datasets of a topic, pickled as in a bundle. They state their columns, so no server is asked."""
    from mrcore.engine.udf.by_value import dump_by_value

    for form, registry in (("jsonl", None), ("avro", "http://registry.invalid")):
        dataset = mr.read_kafka(
            "broker.invalid", "pickled", format=form, registry=registry, schema="n int", metadata=True
        )
        archives.write_input(folder / f"{form}.pickle", dump_by_value(dataset))


def clusters(folder):
    """For each log: a dataset that was put, one that a job wrote, one that was removed, and jobs without a driver."""
    from tests.compatibility import cluster_case

    for log in cluster_case.COORDINATORS:
        for name, text in batch_cases.TEXTS.items():
            archives.write_input(folder / log / name, text)
        site = folder.parent / "site"
        archives.write_input(site / "sitecustomize.py", NEUTRAL_MACHINE)
        with cluster_case.Cluster(folder / log, log, {"PYTHONPATH": str(site)}) as cluster:
            for words in (
                "cluster put texts text",
                "cluster put removed text",
                "cluster rm removed",
                "wordcount cluster:texts -o cluster:counts --executor cluster",
                "wordcount cluster:texts -o counts -R 2 --executor cluster",
                f"{cluster_case.DETACHED['done']} -o done --detach",
            ):
                cluster.run(words)
            time.sleep(2)
            cluster.kill_worker()
            cluster.run(f"{cluster_case.DETACHED['waiting']} -o waiting --detach")
        shutil.rmtree(folder / log / "state")
    for path in folder.rglob("tls.pem"):  # they are made again
        path.unlink()


def main():
    kinds = [outputs, history, interrupted] + ([] if IS_FIRST_RELEASE else [streams, views, service, bundles, clusters])
    if HAS_NEWER_CASES:
        kinds += [upgraded_streams, script_streams, merged_stream]
    if HAS_CASES_OF_0_11:
        kinds += [stream_in_store, typed_keys, stream_on_servers, partial_epochs, kafka_datasets, expression_streams]
    if HAS_CASES_OF_0_12:
        kinds += [counted_ones, job_in_store, tasks_in_store]
    if HAS_CASES_OF_0_13:
        kinds += [required_fields, compared_jobs, reports]
    os.umask(0o022)
    for kind in kinds:
        if kind.__name__ in sys.argv[1:] or not sys.argv[1:]:
            with tempfile.TemporaryDirectory() as scratch:
                os.environ["XDG_STATE_HOME"] = os.path.join(scratch, "state")
                folder = Path(scratch, "fixture").resolve()
                folder.mkdir()
                kind(folder)
                archives.pack(folder, archives.FIXTURES / mr.__version__ / f"{kind.__name__}.tar.xz")


if __name__ == "__main__":
    main()
