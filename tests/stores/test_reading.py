"""Every reader gives for objects what it gives for the same files, and fetches little else."""

from __future__ import annotations

import bz2
import csv
import gzip
import io
import json
import lzma
import random
import re
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

SOAK = pytest.mark.soak
MANY = 100  # more objects than planning looks at; it sees number 98 in no sample


def parquet(table, **options):
    pq.write_table(pa.table(table), file := io.BytesIO(), **options)
    return file.getvalue()


def arrow(table, new=pa.ipc.new_file, **options):
    with new(file := io.BytesIO(), (table := pa.table(table)).schema, options=pa.ipc.IpcWriteOptions(**options)) as out:
        out.write_table(table, max_chunksize=500)
    return file.getvalue()


def samples():
    rng = random.Random(1)
    words = [rng.randbytes(3).hex() for _ in range(300)]
    rows = [
        {"id": at, "k": rng.choice(words[:20]), "t": " ".join(rng.choices(words, k=9)) + rng.choice(["", '\n"é",\n'])}
        for at in range(4000)
    ]
    out = csv.DictWriter(file := io.StringIO(), rows[0], lineterminator="\n")
    out.writeheader()
    out.writerows(rows)
    table = pa.Table.from_pylist(rows)
    text = "".join([f"{row['t']}\n" for row in rows]).encode()
    nested = table.append_column("s", pa.array([{"a": row["id"], "b": [row["k"]]} for row in rows]))
    lines = "".join([json.dumps(row) + "\n" for row in rows]).encode()
    packed = {"gz": gzip.compress, "bz2": bz2.compress, "xz": lzma.compress}
    packed |= {
        name: lambda data, kind=kind: pa.compress(data, kind, asbytes=True)
        for name, kind in {"zst": "zstd", "lz4": "lz4"}.items()
    }
    return {
        "a.txt": text,
        "wide.txt": text.decode().encode("utf-16"),
        "a.csv": file.getvalue().encode(),
        "latin.csv": file.getvalue().encode("cp1252"),
        "a.csv.gz": gzip.compress(file.getvalue().encode(), 1),
        "a.jsonl": lines,
        "a.json": json.dumps(rows, indent=1).encode(),
        "a.jsonl.zst": packed["zst"](lines),
        "bad.jsonl": lines + b"{bad\n" + lines[: lines.index(b"\n") + 1],
        "bad.csv": file.getvalue().encode() + b"1\n",
        "a.parquet": parquet(table, row_group_size=500, compression="none"),
        "nested.parquet": parquet(nested, row_group_size=500, compression="none"),
        "a.arrow": arrow(nested),
        "z.arrow": arrow(table, compression="zstd"),
        "a.arrows": arrow(table, pa.ipc.new_stream),
        **{f"packed/a.{name}": pack(text[:20_000]) for name, pack in packed.items()},
    }


class Twins:
    """The same files in a bucket and in a folder. In the arguments of a command, ``@`` stands for either."""

    def __init__(self, server, folder):
        self.server = server
        self.folder = folder

    def put(self, files):
        for key, data in files.items():
            (self.folder / key).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / key).write_bytes(data)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(self.server.put, files, files.values()))

    def run(self, shell, command, *, is_local=False):
        shell.env = self.server.env | shell.env
        root = str(self.folder) if is_local else self.server.url
        done = shell.run(*command.replace("@", root).split())
        return done._replace(out=done.out.replace(root.encode(), b"@"), err=done.err.replace(root.encode(), b"@"))

    def same(self, shell, command, status=0):
        local = self.run(shell, command, is_local=True)
        stored = self.run(shell, command)
        assert local.status == status and (local.out or status), local
        assert (stored.status, stored.err) == (local.status, local.err)
        assert stored.out == local.out or status


@pytest.fixture(scope="module")
def filled(minio, tmp_path_factory):
    twins = Twins(minio.fresh(), tmp_path_factory.mktemp("twins"))
    twins.put(samples())
    return twins


@pytest.fixture
def twins(minio, tmp_path):
    return Twins(minio.fresh(), tmp_path / "twins")


COMMANDS = [
    "wordcount @/a.txt", "ngrams --cross-lines @/a.txt", "index @/packed @/wide.txt", "sort @/a.txt @/packed/a.gz",
    "wordcount --field t @/a.jsonl.zst", "wordcount --field t @/a.parquet", "convert @/a.csv", "convert @/a.csv.gz",
    "convert --encoding cp1252 @/latin.csv", "aggregate --by k --agg count,sum:id @/a.csv", "convert @/a.jsonl",
    "convert @/a.json", "convert @/a.parquet", "convert --to jsonl @/nested.parquet", "convert --to jsonl @/a.arrow",
    "convert @/z.arrow", "convert @/a.arrows", "join --on id @/a.csv @/a.parquet",
    "aggregate --by s.a --agg count @/nested.parquet", "convert --skip-bad 1 @/bad.jsonl",
]  # fmt: skip
ENDS = ["csv", "json", "arrows"]
WAYS = ["-j 0 --split 70K", "-j 2 --split 50K --memory 400M", "-j 2"]


@pytest.mark.parametrize(
    "command",
    [
        pytest.param(f"{one} {way}", marks=[SOAK] if place != (at % 5 == 1) else [])
        for at, one in enumerate(COMMANDS)
        for place, way in enumerate(WAYS)
    ],
)
def test_jobs_give_the_same_output_for_objects_and_local_files(filled, shell, command):
    filled.same(shell, command)


def test_text_in_several_large_blocks_reads_like_a_local_file(twins, shell):
    rng = random.Random(2)
    lines = [b" ".join([b"%x" % rng.getrandbits(9) for _ in range(rng.randrange(30))]) + b"\n" for _ in range(5000)]
    text = b"".join(rng.choices(lines, k=100_000)) + b"long" * 100_000 + b"".join(rng.choices(lines, k=110_000))
    twins.put({"a": text[: len(text) // 100 * 100]})
    for command in ("wordcount", "ngrams --cross-lines", "sort -s -k 2,2", "sort --record-size 100"):
        twins.same(shell, f"{command} -j 0 --memory 250M @/a")


@pytest.mark.parametrize("name", ["a.csv.gz", "a.parquet", *[pytest.param(f"a.{end}", marks=SOAK) for end in ENDS]])
def test_head_and_schema_give_the_same_output_for_objects_and_local_files(filled, shell, name):
    filled.same(shell, f"head @/{name}")
    filled.same(shell, f"schema @/{name}")


@pytest.mark.parametrize("name", ["bad.jsonl", "bad.csv"])
def test_a_bad_row_is_named_by_its_number(filled, shell, name):
    local, stored = [filled.run(shell, f"convert -j 0 --split 70K @/{name}", is_local=one) for one in (True, False)]
    assert (stored.status, stored.err) == (local.status, local.err) and b" 4001" in stored.err


SCRIPT = """
import sys, mrcore as mr
root, how = sys.argv[1], mr.Local(workers=int(sys.argv[2]))
table, text = mr.read_parquet(f"{root}/nested.parquet"), mr.read_text(f"{root}/a.txt")
table.select("id", "k").show(3)
text.map(len).show(3)
assert "a.csv" in mr.read_csv(f"{root}/a.csv").explain()
print(text.map(lambda line: (line[:1], len(line))).reduce_by_key(mr.sum()).collect(how))
print(table.filter(lambda row: row["s"]["a"] % 900 == 0).collect(how))
print(table.to_arrow(how).slice(3990), mr.read_jsonl(f"{root}/a.jsonl").to_arrow(how).slice(3990))
some = mr.read_csv(f"{root}/a.csv").sample(0.1, seed=1)
assert 300 < some.size(how) == some.size(mr.Inline()) < 500
"""


@pytest.mark.parametrize("workers", [pytest.param(0, marks=SOAK), 2])
def test_a_python_job_gives_the_same_output_for_objects_and_local_files(filled, shell, workers):
    shell.command = [sys.executable]
    filled.same(shell, f"{shell.write('job.py', SCRIPT.encode())} @ {workers}")


# ---- more objects than planning looks at --------------------------------------------------------


def many(suffix, usual, odd, at=98):
    return {f"m/{number:03}{suffix}": odd if number == at else usual for number in range(MANY)}


def test_compression_is_found_whatever_the_name(twins, shell):
    data = b"k,n\n" + b"".join([b"%d,%d\n" % (number % 7, number * 7919 % 1000) for number in range(300)])
    packed = gzip.compress(data)
    is_packed = [at % 2 != (at > 16 and at % 3 == 1) for at in range(MANY)]
    twins.put({f"m/{at:03}.csv{'.gz' * (at % 2)}": packed if is_packed[at] else data for at in range(MANY)})
    for command in ("wordcount -R 3", "aggregate --by k --agg sum:n --split 1K -R 3"):
        local, stored = [twins.run(shell, f"{command} -j 0 @/m/*", is_local=one) for one in (True, False)]
        assert (stored.status, stored.out) == (0, local.out), stored.err


def test_a_csv_object_with_other_columns_is_an_error_with_a_working_remedy(twins, shell):
    twins.put(many(".csv", b"a,b\n1,2\n", b"b,a,c\n4,3,5\n"))
    assert twins.run(shell, "aggregate --agg sum:a -j 0 @/m").failed(3, "@/m/098.csv", "b, a, c", "--schema")
    shell.write("schema", b"a int\nb int\n")
    assert twins.run(shell, "aggregate --agg s=sum:a -j 0 --schema schema @/m").out == b"s\n102\n"


def test_a_json_array_among_json_lines_is_an_error_with_a_working_remedy(twins, shell):
    twins.put(many(".json", b'{"a": 1}\n', b'[{"a": 2}, {"a": 3}]'))
    assert twins.run(shell, "aggregate --agg sum:a -j 0 @/m").failed(3, "@/m/098.json", "as the first input")
    assert twins.run(shell, "aggregate --agg s=sum:a -j 0 @/m/098.json @/m").out == b"s\n104\n"


ODD_COLUMNS = {
    "another column": ({"a": [1]}, {"a": [1], "b": [2]}, "a int\nb int"),
    "a float": ({"a": [1]}, {"a": [1.5]}, "a float"),
    "a wider int": ({"a": pa.array([1], pa.int8())}, {"a": [1 << 40]}, "a int"),
    "a wider float": ({"a": pa.array([1], pa.float32())}, {"a": [0.1]}, "a float"),
    "a finer time": ({"a": pa.array([1], pa.timestamp("ms"))}, {"a": pa.array([1], pa.timestamp("us"))}, "a timestamp"),
    "a first value": ({"a": [None], "b": [1]}, {"a": ["x"], "b": [1]}, "a string\nb int"),
    "a first int": ({"a": [None], "b": [1]}, {"a": [5], "b": [1]}, "a int\nb int"),
    "another field": ({"a": [{"x": 1}]}, {"a": [{"x": 1, "y": 2}]}, "a json"),
    "a field in a list": ({"a": [[{"x": 1}]]}, {"a": [[{"x": 1, "y": 2}]]}, "a json"),
    "floats in a list": ({"a": [[1]]}, {"a": [[1.5]]}, "a json"),
}


@pytest.mark.parametrize(
    ("write", "case"),
    [
        pytest.param(write, case, marks=[SOAK] if write is arrow or case != "another field" else [])
        for write in (parquet, arrow)
        for case in ODD_COLUMNS
    ],
)
def test_a_columnar_object_outside_the_sample_loses_nothing(twins, shell, write, case):
    usual, odd, schema = ODD_COLUMNS[case]
    twins.put(many(".data", write(usual), write(odd)))
    shell.write("schema", schema.encode())
    (wanted,) = pa.table(odd).to_pylist()
    done = twins.run(shell, "convert -j 0 -o out.parquet @/m")
    if done.status:
        assert done.failed(3) and re.search(b"schema|state its actual type", done.err), done
        done = twins.run(shell, "convert -j 0 --schema schema -o out.parquet @/m")
    assert done.status == 0, done
    row = pq.read_table(shell.folder / "out.parquet").to_pylist()[98]
    assert wanted == ({"a": json.loads(row["a"])} if schema == "a json" else row)


# ---- requests -----------------------------------------------------------------------------------


def counted(twins, shell, proxy, command):
    """Returns the requests for ranges that a command makes."""
    shell.env["AWS_ENDPOINT_URL"] = proxy.endpoint
    proxy.reset()
    assert (done := twins.run(shell, command)).status == 0, done
    reads = [request for request in proxy.requests if request.method == "GET" and "list-type" not in request.query]
    assert reads and all(request.range and request.if_match for request in reads)
    return reads


def test_text_is_fetched_about_once(twins, shell, proxy):
    data = b"k,n\n" + b"".join([b"key%d,%d\n" % (number % 50, number) for number in range(1000)]) * 1500
    twins.server.put("a.csv", data)
    for command in ("wordcount", "aggregate --by k --agg sum:n"):
        reads = counted(twins, shell, proxy, f"{command} -j 2 @/a.csv")
        assert len(data) <= sum(request.bytes_down for request in reads) < 1.2 * len(data)


def test_a_small_object_costs_one_request(twins, shell, proxy):
    twins.put(many(".txt", b"a b\n", b"c\n"))
    reads = counted(twins, shell, proxy, "wordcount -j 2 @/m")
    assert len(reads) <= MANY + 34 and len(proxy.requests) <= len(reads) + 2


def test_only_needed_columns_and_row_groups_are_fetched(twins, shell, proxy):
    rng = random.Random(1)
    count = 80_000
    noise = {
        f"c{at}": pa.Array.from_buffers(pa.int64(), count, [None, pa.py_buffer(rng.randbytes(8 * count))])
        for at in range(8)
    }
    twins.server.put("a.parquet", parquet({"id": range(count), **noise}, row_group_size=20_000, use_dictionary=False))
    script = 'import sys, mrcore as mr\nrows = mr.read_parquet(sys.argv[1]).where(mr.col("id") >= 60_000)\n'
    shell.write("job.py", f'{script}print(rows.agg(m=mr.max("c3")).collect(mr.Inline()))'.encode())
    shell.write("all.py", f'{script.partition(".where")[0]}\nprint(rows.agg(m=mr.max("c3")).collect())'.encode())
    shell.command = [sys.executable]
    for command, needed in {"all.py": 8 * count, "job.py": 4 * count}.items():
        reads = counted(twins, shell, proxy, f"{command} @/a.parquet")
        assert needed <= sum(request.bytes_down for request in reads) < 1.2 * needed + (200 << 10), command
