#!/usr/bin/env python3
"""Counts the bytes of a result that its driver sends to MinIO or reads back, on a cluster of two workers.

The driver has other keys than the workers, so a proxy can tell its requests. All of them count, those for the manifest
and the journal too, except the samples that it reads of the input. The limit of a single copy is lowered below the size
of a part, as if the parts had more than 5 GiB. The parts must be those of a local run.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/stores/driver_bytes.py --text corpora/zipf-256m.txt
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.cluster.local_cluster import local_cluster
from benchmarks.corpora.documents import write_documents
from benchmarks.timing import MRCORE, Run, absolute, benchmark, option_parser
from tests.stores.driver_keys import by_worker, temporary_keys
from tests.stores.proxy import Proxy
from tests.stores.servers import S3, minio

INPUT = "in/part-0.jsonl"  # a dedup names its part after its input
JOBS = {
    "sort": ["sort"],
    "dedup": ["dedup"],
    "groups": ["aggregate", "--by", "text", "--agg", "count"],
    "tokenize": ["tokenize", "--eos", "<|endoftext|>", "--to", "nanotron", "--tokenizer"],
}
WITH_LOW_COPY_LIMIT = """
from mrcore.cli.entry import entry
from mrcore.storage.stores.s3 import S3

S3.copy_bytes_max = 1 << 20
entry()
"""


def count_bytes(words: list[str], output: Path, server: S3, proxy: Proxy, cluster_options: list[str]) -> Run:
    """Runs a job from store to store, and into the local folder ``output``, which names the prefix too."""
    subprocess.run([*MRCORE, *words, "-j", "2", "-o", f"{output}/"], check=True)
    proxy.reset()
    command = [sys.executable, "-P", "-c", WITH_LOW_COPY_LIMIT, *words, "-o", f"{server.url}/{output.name}/"]
    subprocess.run([*command, *cluster_options], env=os.environ | temporary_keys(server), check=True)
    parts = list(output.glob("part-*"))
    for part in parts:
        if server.get(f"{output.name}/{part.name}") != part.read_bytes():
            raise SystemExit(f"{output.name}: {part.name} differs from that of a local run")
    driver_bytes = sum(
        request.bytes_up + request.bytes_down
        for request in proxy.requests
        if not by_worker(request) and not request.path.endswith(INPUT)
    )
    output_bytes = sum(part.stat().st_size for part in parts)
    return {"output_bytes": output_bytes, "driver_percent": 100 * driver_bytes / output_bytes}


def main() -> None:
    parser = option_parser(__doc__, JOBS, rounds=0)
    parser.add_argument("--text", type=absolute, required=True, metavar="FILE", help="of lower-case words")
    parser.add_argument("--tokenizer", default="openai-community/gpt2", help="a name or a folder (%(default)s)")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report), minio() as server, Proxy(server.endpoint) as proxy:
        write_documents(options.text, scratch / "documents")
        server.put(INPUT, (scratch / "documents/000.jsonl").read_bytes())
        os.environ.update(server.env, AWS_ENDPOINT_URL=proxy.endpoint)
        with local_cluster(scratch) as cluster:
            for case in options.cases:
                words = [*JOBS[case], options.tokenizer] if case == "tokenize" else JOBS[case]
                words = [*words, f"{server.url}/{INPUT}"]
                report.add(case, [count_bytes(words, scratch / case, server, proxy, cluster.job_options)])


if __name__ == "__main__":
    main()
