"""The blocks of the pages on operations and the cluster library that need special treatment, by their first line."""

from tests.docs.blocks.how import ENGINES, HOSTS, NOT, How

PAGES: dict[str, dict[str, How]] = {
    "docs/operations/tuning.md": {},
    "docs/library/chord.md": {},
    "docs/library/raft.md": {},
    "docs/library/pbft.md": {},
    "docs/operations/high-availability.md": {
        "mrcore coordinator": How(NOT, HOSTS),
        "mrcore worker": How(NOT, HOSTS),
    },
    "docs/operations/cluster.md": {
        "mrcore token new\\nmrcore coordinator": How(NOT, HOSTS),
        "mrcore token show": How(NOT, HOSTS),
        "mrcore worker": How(NOT, HOSTS),
        "export MRCORE_COORDINATOR": How(NOT, HOSTS),
        "import mrcore as mr": How(NOT, HOSTS),
        "mrcore cluster put": How(NOT, HOSTS),
        "sbatch": How(NOT, "needs Slurm: tests/cli/cluster/test_slurm.py has it"),
        "PYSPARK_DRIVER_PYTHON": How(NOT, "needs a Spark cluster and a bucket"),
        "useradd": How(NOT, "changes the machine"),
        "runuser": How(NOT, "changes the machine"),
    },
    "docs/operations/observability.md": {
        "export OTEL_": How(NOT, "needs a collector: tests/runtime/trace has one"),
        "mrcore coordinator": How(NOT, "runs until it is stopped: test_metrics_of_clusters.py starts it"),
    },
    "docs/operations/result-verification.md": {"mrcore wordcount": How(NOT, HOSTS)},
    "docs/operations/dask-and-ray.md": {
        "cluster = dask_jobqueue": How(NOT, "needs Slurm: tests/cli/cluster/test_slurm.py has it"),
        "pip install '.[dask]'": How(NOT, ENGINES),
    },
    "docs/library/clocks.md": {},
    "docs/library/crdts.md": {},
    "docs/library/membership.md": {},
    "docs/operations/fault-tolerance.md": {},
}
