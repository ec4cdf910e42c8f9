"""Options that say on which cluster a job runs."""

import pytest

import mrcore as mr
from mrcore.cli.arguments.options import options_of
from mrcore.cli.parsing import parse
from mrcore.dataflow import executors
from mrcore.errors import UsageError
from mrcore.plan.options import ClusterPlace, EnginePlace, check_options


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--executor cluster", "no coordinator address: add --coordinator HOST"),
        ("--coordinator h --executor local", "--coordinator cannot be used with --executor local"),
        ("--detach", "--detach requires --executor cluster"),
        ("--replicas 2", "--replicas requires --executor cluster"),
        ("--hedge off", "--hedge requires --executor cluster"),
        ("--verify-tasks 1", "--verify-tasks requires --executor cluster"),
        ("--executor ray --verify-tasks 1", "--verify-tasks requires --executor cluster, not ray"),
        ("--executor cluster --coordinator h -j 2", "--workers does not apply to a cluster"),
        ("--executor cluster --coordinator h --detach", "--detach requires an output directory"),
        ("--executor dask", "--executor dask requires the scheduler's address: add --coordinator tcp://HOST:8786"),
        ("--executor dask --coordinator h:1 -j 2", "--workers does not apply to a cluster"),
        ("--executor ray --token-file t", "--token-file requires --executor cluster, not ray"),
        ("--executor ray -o out --detach", "--detach requires --executor cluster"),
    ],
)
def test_conflicting_cluster_options_are_refused(monkeypatch, line, said):
    monkeypatch.delenv("MRCORE_COORDINATOR", raising=False)
    with pytest.raises(UsageError, match=said):
        options_of(parse(["wordcount", "x", *line.split()]))


def test_the_environment_may_name_the_coordinator(monkeypatch):
    monkeypatch.setenv("MRCORE_COORDINATOR", "h:7")
    arguments = parse(["wordcount", "x", "-o", "out", "--executor", "cluster", "--token-file", "t", "--detach"])
    assert options_of(arguments).cluster == ClusterPlace("h:7", b"t", detaches=True)
    assert options_of(parse(["wordcount", "x"])).cluster is None


@pytest.mark.parametrize("verb", ["wordcount", "sort", "aggregate", "run job.py"])
def test_a_coordinator_implies_a_cluster(verb):
    arguments = parse([*verb.split(), "x", "--coordinator", "h:7"])
    assert arguments.executor == "cluster" and type(parse([*verb.split(), "x"]).executor) is str
    if verb != "sort":
        assert options_of(arguments).cluster == ClusterPlace("h:7")


def test_other_engines_have_addresses_of_their_own(monkeypatch):
    monkeypatch.setenv("MRCORE_COORDINATOR", "h:7")
    assert options_of(parse(["wordcount", "x", "--executor", "ray"])).cluster == EnginePlace("ray", "auto")
    line = ["wordcount", "x", "--executor", "dask", "--coordinator", "tcp://h:8"]
    assert options_of(parse(line)).cluster == EnginePlace("dask", "tcp://h:8")


def test_replicas_is_a_validated_job_option():
    line = ["wordcount", "x", "--executor", "cluster", "--coordinator", "h"]
    assert options_of(parse([*line, "--replicas", "2"])).cluster == ClusterPlace("h", replicas=2)
    options = options_of(parse([*line, "--replicas", "4", "--hedge", "off"]))
    assert options.cluster == ClusterPlace("h", replicas=4, hedge=False) == options_of_python(options.cluster)
    with pytest.raises(UsageError, match="replicas out of range: 4: write 1 to 3"):
        check_options(options)


def test_verify_tasks_is_a_validated_job_option():
    line = ["wordcount", "x", "--executor", "cluster", "--coordinator", "h", "--verify-tasks"]
    options = options_of(parse([*line, "2"]))
    assert options.cluster == ClusterPlace("h", verify_tasks=2) == options_of_python(options.cluster)
    check_options(options)
    with pytest.raises(UsageError, match="verify_tasks out of range: 6: write 0 to 5"):
        check_options(options_of(parse([*line, "6"])))
    with pytest.raises(UsageError, match="skipping records: a worker's claim"):
        check_options(options_of(parse([*line, "1", "--skip-bad", "3"])))


def options_of_python(place):
    cluster = mr.Cluster(place.coordinator, replicas=place.replicas, hedge=place.hedge, verify_tasks=place.verify_tasks)
    return executors.options_of(cluster).cluster


def test_a_cluster_in_python_may_be_that_of_the_environment(monkeypatch):
    monkeypatch.setenv("MRCORE_COORDINATOR", "h:7")
    assert executors.options_of(mr.Cluster()).cluster == ClusterPlace("h:7")
    monkeypatch.delenv("MRCORE_COORDINATOR")
    with pytest.raises(UsageError, match=r"not a coordinator: .*MRCORE_COORDINATOR"):
        executors.options_of(mr.Cluster())


def test_a_worker_has_enough_memory_for_its_tasks():
    arguments = parse(["worker", "--coordinator", "h", "-j", "3", "--memory", "47MiB"])
    with pytest.raises(UsageError, match="it needs 16 MiB for each task: raise --memory"):
        arguments.run(arguments, set())
