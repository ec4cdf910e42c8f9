"""Variables and data files reach the functions of a job on every executor, and libraries are compared with workers'."""

import os
import socket
import sys

import cloudpickle
import pytest
from log_writer import held_by_writer

import mrcore as mr
from mrcore.dataflow.executors import options_of
from mrcore.distributed.worker import worker_job
from mrcore.distributed.worker.start import chosen_data_port, open_data_port
from mrcore.engine.python import libraries
from mrcore.storage.inputs import attachments
from tests.distributed.small_cluster import wait_for

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
SECRET = "value-of-a-secret"
RATES = "content-of-a-data-file"


def seen(_):
    try:
        with open(mr.data_file("rates.csv")) as file:
            rates = file.read()
    except mr.UsageError:
        rates = None
    return os.environ.get("API_KEY"), rates


def files_with(folder, text):
    found = []
    for path in folder.rglob("*"):
        try:
            found += [path.name] if text.encode() in path.read_bytes() else []
        except OSError:  # a folder, a socket, or gone
            continue
    return found


@pytest.fixture
def rates(tmp_path_factory):
    path = tmp_path_factory.mktemp("data") / "rates.csv"
    path.write_text(RATES)
    return path


def on(cluster, tmp_path):
    return mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")


@pytest.mark.sampled(3)
@pytest.mark.parametrize("where", ["inline", "local", "cluster"])
def test_a_job_has_its_variables_and_files_and_leaves_none(request, tmp_path, rates, monkeypatch, where):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))
    executor = {"inline": mr.Inline(), "local": mr.Local(1)}.get(where)
    executor = (executor or on(request.getfixturevalue("cluster"), tmp_path))._replace(tmp=str(tmp_path))
    dataset = mr.from_items([1]).map(seen)
    assert dataset.collect(executor._replace(env={"API_KEY": SECRET}, files=[rates])) == [(SECRET, RATES)]
    assert dataset.collect(executor) == [(None, None)]
    wait_for(lambda: not files_with(tmp_path, SECRET) and not files_with(tmp_path, RATES))


def test_a_cache_serves_only_jobs_with_the_same_variables_and_files(tmp_path, rates):
    def noted(_):
        with open(tmp_path / "calls", "a") as file:
            file.write("x")
        return seen(_)

    cached = mr.from_items([1]).map(noted).cache()
    for calls, key, text in [(1, "a", "x"), (1, "a", "x"), (2, "b", "x"), (3, "b", "y"), (3, "b", "y")]:
        rates.write_text(text)
        assert cached.collect(mr.Inline(env={"API_KEY": key}, files=[rates])) == [(key, text)]
        assert (tmp_path / "calls").stat().st_size == calls
    assert cached.collect(mr.Inline()) == [(None, None)]

    sent = mr.Inline(files=[rates])
    before = (tmp_path / "calls").stat().st_size
    rounds = mr.from_items([1]).iterate(lambda last: last.map(noted), 3, until=lambda last: not last.collect(sent))
    assert rounds.collect(sent) == [(None, "y")] and (tmp_path / "calls").stat().st_size == before + 3


def test_a_changed_data_file_is_another_job(tmp_path, rates):
    def run():
        pairs = mr.from_items([1]).map(seen).map(lambda found: (found[1], 1))
        return pairs.write_tsv(tmp_path / "out", executor=mr.Inline(files=[rates]), resume=True)

    assert [run().was_complete, run().was_complete] == [False, True]
    rates.write_text(RATES.upper())
    with pytest.raises(mr.OutputExistsError, match=r"the data file rates\.csv was added, removed or changed"):
        run()


@pytest.mark.parametrize(
    ("sent", "said"),
    [
        ({"env": [f"API_KEY={SECRET}"]}, "export API_KEY"),
        ({"env": ["NEVER_SET"]}, "NEVER_SET is not set"),
        ({"env": {"API_KEY": SECRET.encode()}}, "must be a str"),
        ({"env": {"MRCORE_TOKEN": SECRET}}, "invalid variable"),
        ({"files": ["."]}, "not a regular file"),
        ({"files": [__file__]}, "more than 100 data files, or"),
    ],
)
def test_an_unsendable_setting_is_refused_without_showing_its_value(monkeypatch, sent, said):
    monkeypatch.setattr(attachments, "FILES_BYTES_MAX", 100)
    with pytest.raises(mr.MrcoreError, match=said) as raised:
        options_of(mr.Local(**sent))
    assert SECRET not in str(raised.value)


def test_the_libraries_of_a_job_are_those_that_its_files_import_anywhere(tmp_path):
    (tmp_path / "job.py").write_text("import json, helper\n")
    (tmp_path / "helper.py").write_text("def later():\n    from _pytest.config import main\n")
    found = libraries.imported_libraries([str(tmp_path / "job.py")], [str(tmp_path)], of_main=False)
    assert found == (("_pytest", "pytest", pytest.__version__),)


@pytest.mark.slow
def test_a_job_warns_once_of_a_library_that_its_functions_load_in_another_version(
    cluster, tmp_path, monkeypatch, capsys
):
    at_driver = ("cloudpickle", "cloudpickle", "0.1"), ("hypothesis", "hypothesis", "0.1")  # no task loads the second
    monkeypatch.setattr(libraries, "imported_libraries", lambda *_, **__: at_driver)
    mr.from_items(range(8)).map(lambda _: cloudpickle.__name__).collect(on(cluster, tmp_path))
    (line,) = [line for line in capsys.readouterr().err.splitlines() if "warning" in line]
    assert f"cloudpickle is version {cloudpickle.__version__} on worker {socket.gethostname()}" in line
    assert "but 0.1 where" in line


@pytest.mark.sampled(3)
@pytest.mark.parametrize("way", ["shared", "sent", "remote"])
def test_workers_read_a_growing_log_as_it_was_planned(cluster, tmp_path, monkeypatch, way):
    log = tmp_path / "app.log"
    executor = on(cluster, tmp_path)
    if way != "shared":  # as if the file were on another machine than the tasks
        monkeypatch.setattr(worker_job, "local_input_state", lambda sent: None)
        monkeypatch.setattr("mrcore.distributed.sent_tasks.local_input_state", lambda sent: None)
    options_of(executor)

    def grow(line):
        with open(log, "ab") as file:
            file.write(b"more\n")
        return line

    with held_by_writer(log, b"line\n" * 6 + b"half"):
        lines = mr.read_text(f"{socket.gethostname()}:{log}" if way == "remote" else log).map(grow)
        assert mr.run([lines.collect(run=False)], executor=executor, split=10)[0].elements == [b"line"] * 6


def test_a_chosen_data_port_is_not_swapped_for_another(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as other:
        monkeypatch.setenv("MRCORE_DATA_PORT", str(other.getsockname()[1]))
        with pytest.raises(mr.MrcoreError, match="the address is in use"):
            open_data_port(os.fsencode(tmp_path), socket.AF_INET, "127.0.0.1", chosen_data_port(), or_next=False)
    with pytest.raises(mr.UsageError, match="--data-port: '70000'"):
        chosen_data_port(70000)


@pytest.mark.parametrize("executor", [mr.Dask("tcp://127.0.0.1:1"), mr.Ray("127.0.0.1:1")])
def test_a_class_runs_on_the_engine_that_its_executor_names(monkeypatch, executor):
    class Job(mr.MapReduce):
        def map(self, record, ctx):
            yield record, 1

    def pool_of(place):
        raise mr.UsageError(f"asked for {place.address}")

    monkeypatch.setattr("mrcore.distributed.dask_ray.engines.pool_of", pool_of)
    with pytest.raises(mr.UsageError, match=f"asked for {executor.address}"):
        mr.run(Job, __file__, executor=executor)
