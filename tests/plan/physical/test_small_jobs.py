"""Plans of expressions are plain data: on small input they start no process, and nothing of them is pickled."""

import os
import subprocess
import sys

import pytest

import mrcore as mr
from mrcore.engine.task_plan import EncodedPlan
from mrcore.plan.nodes import Collect
from mrcore.plan.physical.lower import graph_of
from mrcore.stages.operators.task_plans import task_plans

QUERIES = """
c = mr.col
queries = [
    rows.filter(c("n") > 2),
    rows.select(twice=c("n") * 2),
    rows.filter(c("n") > 2).group_by("k").agg(total=c("n").sum()),
    rows.sort_by("n", descending=True).limit(3),
    rows.join(rows.rename({"n": "m"}), on="k"),
    rows.with_columns(parts=c("k").str.split("a")).explode("parts").distinct(),
    rows.with_row_index().filter(c("index") > 1),
    rows.with_columns(before=c("n").shift(1).over("k"), total=c("n").rolling_sum(2)),
]
"""
PROGRAM = f"""
import os, sys
import mrcore as mr

def refuse(event, arguments):
    if event in ("os.fork", "os.posix_spawn", "os.exec", "subprocess.Popen"):
        print(event, file=sys.stderr, flush=True)
        os._exit(3)

sys.addaudithook(refuse)
rows = getattr(mr, "read_" + sys.argv[1])("in." + sys.argv[1])
executor = mr.Local(2) if sys.argv[2:] else None
{QUERIES}
for number, query in enumerate(queries):
    assert query.size(executor=executor) == len(query.collect()) > 0
    for sink in ("csv", "jsonl", "parquet"):
        getattr(query, "write_" + sink)(f"out-{{number}}-{{sink}}")
        getattr(query, "write_" + sink)(f"out-{{number}}.{{sink}}")
assert rows.select("n").sum().collect() == [{{"n": 45}}]
print(*[name for name in sys.modules if name.startswith("mrcore.engine.udf")])
"""


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "in.csv").write_text("k,n\n" + "".join(f"ba{number % 3},{number}\n" for number in range(10)))
    return mr.read_csv(tmp_path / "in.csv")


def run_program(folder, *arguments):
    command = [sys.executable, "-P", "-c", PROGRAM, *arguments]
    environment = os.environ | {"TMPDIR": str(folder)}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=120)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("source", ["csv", "jsonl", "parquet"])
def test_small_jobs_start_no_process_and_load_no_support_for_user_functions(rows, tmp_path, source):
    pytest.importorskip("pyarrow")
    if source != "csv":
        getattr(rows, f"write_{source}")(tmp_path / f"in.{source}")
    done = run_program(tmp_path, source)
    assert done.returncode == 0, done.stderr
    assert done.stdout.split() == []


def test_a_collected_aggregation_loads_no_sink_and_no_python_operator(rows, tmp_path):
    program = (
        "import sys, mrcore as mr\n"
        "mr.read_csv('in.csv').filter(mr.col('n') > 2).group_by('k').agg(total=mr.col('n').sum()).collect()\n"
        "print(*sys.modules)"
    )
    command = [sys.executable, "-P", "-c", program]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=True)
    loaded = {name.removeprefix("mrcore.") for name in done.stdout.split()}
    assert "stages.aggregate.tasks" in loaded
    assert loaded.isdisjoint(
        [
            "engine.aggregates.column_fallbacks",
            "engine.aggregates.value_aggregates",
            "engine.functions.row_functions",
            "engine.operators.row_shuffles",
            "engine.python.literals",
            "engine.python.text_records",
            "engine.python.collector",
            "runtime.finished",
            "runtime.sinks.dataset",
            "runtime.sinks.single",
        ]
    )


def test_workers_that_are_asked_for_are_started(rows, tmp_path):
    assert run_program(tmp_path, "csv", "workers").returncode == 3


def pickled_objects(dataset):
    graph = graph_of(Collect(dataset.plan))
    stages = [index for index, stage in enumerate(graph.stages) if stage.kind.folder == "operators"]
    return [value for index in stages for plan in task_plans(graph, index) for value in EncodedPlan(plan).user_objects]


def test_only_the_functions_of_the_user_are_pickled(rows):
    def keep(row):
        return True

    names = {"mr": mr, "rows": rows}
    exec(QUERIES, names)
    for query in names["queries"]:
        assert pickled_objects(query) == []
        assert set(pickled_objects(query.filter(keep).limit(5))) == {keep}


@pytest.mark.parametrize("value", [1 << 62, -(1 << 63), float("inf"), -0.0, "\0\U0001f600", b"\xff", True, None])
def test_a_literal_reaches_the_task_as_it_is(rows, value):
    (row,) = rows.limit(1).select(value=mr.lit(value)).collect(mr.Inline())
    assert repr(row["value"]) == repr(value)


def test_names_and_literals_may_have_the_surrogates_of_file_names(rows):
    name = os.fsdecode(b"a\xff")
    kept = rows.map(dict).filter(mr.col("k") != name).limit(1)
    assert kept.collect(mr.Inline()) == [{"k": "ba0", "n": 0}]
    assert rows.rename({"k": name}).collect(mr.Inline())[0] == {name: "ba0", "n": 0}
