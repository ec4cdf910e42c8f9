"""The measurements and tables of object stores, clusters, faults and the service."""

from __future__ import annotations

from published.batch import CORPORA
from published.rows import Compared, Figure, Measurement, Row
from published.streams import MINIO_VERSION, WITH_SERVERS

_TEXT = CORPORA / "zipf-1g.txt"
_CSV = CORPORA / "db-benchmark-10m/groups.csv"

STORES = Measurement("stores", "stores/bench_stores.py", ["--text", _TEXT, "--csv", _CSV], WITH_SERVERS, MINIO_VERSION)
CLUSTER = Measurement(
    "cluster",
    "cluster/bench_jobs.py",
    ["--text", _TEXT, "--tokens", CORPORA / "distinct-512m.txt", "--rounds", "5"],
)
DRIVER_BYTES = Measurement(
    "driver-bytes", "stores/driver_bytes.py", ["--text", CORPORA / "zipf-256m.txt"], WITH_SERVERS
)
REPLICAS = Measurement("replicas", "cluster/bench_replicas.py")
FAULTS = Measurement("faults", "faults/bench_faults.py", ["--text", _TEXT])
DRIVER = Measurement("driver", "cluster/bench_driver.py")
SCHEDULER = Measurement("scheduler", "scheduler/bench_scale.py")
SERVICE = Measurement("service", "service/bench_service.py")
VIEWS = Measurement("views", "service/bench_views.py")

TABLES: dict[str, list[Row]] = {
    "stores": [
        Compared("sum by key, 10 million rows of CSV", STORES, "csv"),
        Compared("the same from Parquet", STORES, "parquet"),
        Compared("word count, 1 GiB", STORES, "words"),
        Compared("line count, 1 GiB, 30 ms added to each request", STORES, "latency"),
        Compared("converting 500 MB of CSV, into the store", STORES, "writing"),
    ],
    "driver-bytes": [
        Figure(title, DRIVER_BYTES, case, "{driver_percent} % of {output_bytes}")
        for case, title in {"sort": "sort", "dedup": "dedup", "groups": "group-by", "tokenize": "tokenize"}.items()
    ],
    "cluster": [
        Compared("word count, 1 GiB, on a cluster", CLUSTER, "words"),
        Compared("the same, 512 MiB of distinct tokens", CLUSTER, "distinct"),
        Compared("2,000 almost empty tasks, on a cluster", CLUSTER, "tasks"),
        Compared("400 tasks of 50 ms, three coordinators with Raft", REPLICAS, "raft"),
        Compared("the same, four coordinators with PBFT", REPLICAS, "pbft"),
        Compared("Python word count, 1 GiB, ten kills of a worker and one of the coordinator", FAULTS, "kills"),
        Compared("the same, killed at 60% and resumed; both runs together", FAULTS, "resume"),
    ],
    "coordinators": [
        Figure("pause of a job when the leader is killed", REPLICAS, "failover", "Raft {raft_s}, PBFT {pbft_s}"),
        Figure("the same, when it is frozen", REPLICAS, "freeze", "Raft {raft_s}, PBFT {pbft_s}"),
        Figure(
            "scheduler, a million tasks on 10,000 simulated workers",
            SCHEDULER,
            "job",
            "{cpu_s} of CPU time, {memory_bytes}",
        ),
        Figure("driver, near dedup of 10 TB, simulated", DRIVER, "near-dedup", "{seconds}, {memory_bytes}"),
        Figure("driver, join of 10 TB, simulated", DRIVER, "join", "{seconds}, {memory_bytes}"),
        Figure(
            "service, durable submissions a second",
            SERVICE,
            "submissions",
            "{one_client_per_s} from one client, {eight_clients_per_s} from eight",
        ),
        Figure(
            "service, requests about a job of a million tasks",
            SERVICE,
            "dashboard",
            "median {median_s}, 99th percentile {p99_s}, after {first_load_s} for the first",
        ),
        Figure(
            "lookups a second in a view of 10 million keys",
            VIEWS,
            "lookups",
            "{python_per_s} in Python, {http_per_s} over HTTP",
        ),
    ],
}
