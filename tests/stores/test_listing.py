"""Which objects a URL stands for. The oracle is the same tree on the local disk."""

from __future__ import annotations

import glob
import io
import os
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import Operands, table_paths, text_paths
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores import access
from mrcore.storage.stores.base import ObjectInfo
from tests.stores.proxy import Proxy

OBJECTS: dict[str, bytes] = {}
CALLS: list[tuple[str, str]] = []


class Memory(mr.Store):
    """A store in this process. As obstore does, it lists the marker ``d/`` of a folder as an empty ``d``."""

    def __init__(self, root, settings):
        pass

    def list(self, prefix, deep):
        CALLS.append(("list", prefix))
        for key in sorted(OBJECTS, key=hash):
            name, slash, _ = key[len(prefix) :].partition("/")
            if key.startswith(prefix) and slash and not deep:
                yield ObjectInfo(f"{prefix}{name}/")
            elif key.startswith(prefix):
                yield self._info(key)._replace(key=key.removesuffix("/"))

    def head(self, key):
        CALLS.append(("head", key))
        return self._info(key) if key in OBJECTS else None

    def read(self, key, version, start, stop):
        CALLS.append(("read", key))
        return OBJECTS[key][start:stop]

    def _info(self, key):
        return ObjectInfo(key, len(OBJECTS[key]), str(hash(OBJECTS[key])))


class Narrowing(Memory):
    def list_matches(self, prefix, stem):
        return [info for info in self.list(prefix, True) if info.key.startswith(prefix + stem)]


@pytest.fixture
def memory(monkeypatch):
    monkeypatch.setenv(STORES_VARIABLE, "")
    mr.register_store("mem", Memory)
    mr.register_store("narrow", Narrowing)
    OBJECTS.clear()
    CALLS.clear()
    return OBJECTS


def found(root, names, make=text_paths, **options):
    """Returns the inputs below a root, or the kind of error."""
    try:
        inputs = find_inputs(make([f"{root}/{name}" for name in names], **options))
    except InputError as error:
        return "table" if " table, whose" in str(error) else "none"
    return [one.path.decode().removeprefix(f"{root}/") for one in inputs]


FOLDERS = ["a", "a", "ab", "b", "a.b", "k=1", ".h", "_u", "_work", "_temporary", "[a]", "metadata", "_delta_log"]
FILES = ["x.csv", "y.csv", "a-b", "a.txt", "part-0", ".x", "_SUCCESS", "_manifest.json", "README", "x.crc", "[x].csv"]
PARTS = ["*", "*", "**", "**", "a", "a*", "?", "[ab]*", "[!a]*", ".*", "_*", "*.csv", "x.csv", "p*", "b", "[a]"]


@pytest.mark.parametrize("seeds", [range(12), pytest.param(range(12, 200), marks=pytest.mark.soak)])
def test_random_patterns_find_what_they_do_on_the_disk(memory, tmp_path, seeds):
    matched = 0
    for seed in seeds:
        rng = random.Random(seed)
        local = tmp_path / str(seed)
        memory.clear()
        for _ in range(rng.randint(5, 30)):
            folder = "".join([f"{name}/" for name in rng.choices(FOLDERS[: rng.choice([5, 13])], k=rng.randint(0, 3))])
            key = folder + rng.choice(FILES + (["v1.metadata.json"] if seed % 5 == 0 else []))
            data = b"a\n" * rng.randint(0, 3)
            (local / folder).mkdir(parents=True, exist_ok=True)
            (local / key).write_bytes(data)
            memory |= {f"t/{key}": data} | ({f"t/{folder}": b""} if rng.random() < 0.3 else {})
        for _ in range(25):
            names = [
                "/".join(rng.choices(PARTS, k=rng.randint(1, 3))) + ("/" if rng.random() < 0.2 else "")
                for _ in range(3)
            ]
            names = [*names[: rng.choice([1, 1, 2])], *([""] if rng.random() < 0.2 else [])]
            make = rng.choice([text_paths, table_paths])
            all_files = rng.random() < 0.3
            wanted = found(local, names, make, all_files=all_files)
            for root in ("mem://b/t", "narrow://b/t"):
                assert found(root, names, make, all_files=all_files) == wanted, (seed, root, names, make, all_files)
            matched += isinstance(wanted, list)
    assert matched > 4 * len(seeds)


@pytest.mark.parametrize("pattern", ["**/*.csv", "*/?.csv", "a*/**/[xé].csv", "**/b/*.csv", "**/.*.csv"])
def test_patterns_are_those_of_glob(memory, tmp_path, pattern):
    for key in ("x.csv", "a/é.csv", "a/b/x.csv", "a/.h/x.csv", "ab/b/yy.csv", "b/.x.csv"):
        memory[key] = b"a\n"
        (tmp_path / key).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / key).touch()
    assert found("mem://b", [pattern]) == sorted(glob.glob(pattern, root_dir=tmp_path, recursive=True))


@pytest.mark.parametrize("root", ["mem://b", "narrow://b"])
def test_files_that_databricks_has_not_committed_are_skipped(memory, root, capsys):
    kept = "t/part-0-tid-1-a.csv"
    running = "t/part-0-tid-2-a.csv"
    removed = "t/part-old.csv"
    memory |= dict.fromkeys((kept, running, removed), b"x\n") | {"t/_started_1": b"", "t/_started_2": b""}
    memory["t/_committed_1"] = b'{"added": ["part-0-tid-1-a.csv"], "removed": ["part-old.csv"]}'
    for name in "t", "t/part-*", "**/*.csv":
        assert found(root, [name]) == [kept]
        assert "skipped files that Databricks marks as uncommitted" in capsys.readouterr().err
    with pytest.raises(InputError, match="the input has files that Databricks marks as uncommitted"):
        find_inputs(text_paths([f"{root}/{kept}", f"{root}/{running}"]))


@pytest.mark.parametrize("root", ["mem://b", "narrow://b"])
def test_reports_are_left_out_unless_one_is_named_alone(memory, root):
    data = "p/out/a.jsonl"
    removed = "p/why/_removed.jsonl"
    memory |= dict.fromkeys((data, removed, "p/why/index.jsonl"), b"{}\n") | {"p/why/_mrcore_report": b""}
    for names in ["p"], ["p/*"], ["p/*/*.jsonl"], ["**"], ["**/*.jsonl"], ["p/out", "p/why"], [data, removed]:
        assert found(root, names) == [data]
    assert found(root, [removed]) == [removed]
    for name in "p/why", "p/why/*.jsonl":
        with pytest.raises(InputError, match="name one of its files"):
            find_inputs(text_paths([f"{root}/{name}"]))


def test_names_with_an_underscore_and_binary_files_follow_the_local_rules(memory):
    memory |= {"t/a.csv": b"v\n1\n", "t/_b.csv": b"v\n2\n", "t/_c.json": b"{}"}
    assert mr.read_csv("mem://b/t").collect(mr.Inline()) == [{"v": 2}, {"v": 1}]
    memory["t/_old/a.csv"] = b"v\n4\n"
    for name in "t", "t/**/*.csv":
        with pytest.raises(InputError, match="holds data files: mem://b/t/_old,"):
            mr.read_csv(f"mem://b/{name}")
    assert mr.read_csv(["mem://b/t", "mem://b/t/_old"]).size(executor=mr.Inline()) == 3
    memory |= {f"text/{number:02}": b"a\n" for number in range(60)} | {"text/.a.swp": b"b"}
    memory |= dict.fromkeys(("text/00", "text/41", "text/42"), b"\x89PNG\r\n\x1a\n\0")
    assert mr.read_text("mem://b/text").words().count().collect(mr.Inline()) == [(b"a", 57)]


def test_a_folder_is_whole_although_a_subfolder_was_listed_before(memory):
    memory |= {"a/b/x.csv": b"x\n", "a/b/y.txt": b"y\n"}
    assert found("mem://b", ["a/b/**/*.csv", "a/"]) == ["a/b/x.csv", "a/b/y.txt"]


def test_an_empty_object_named_like_a_folder_is_treated_as_the_folder(memory):
    memory |= {"t/d": b"", "t/d/x": b"x\n", "t/v1.0/": b"", "t/empty": b"", "t/f": b"f\n", "t/f/": b""}
    assert found("mem://b", ["t/d"]) == ["t/d/x"]
    assert found("mem://b", ["t/empty"]) == found("mem://b", ["t/e*"]) == ["t/empty"]
    assert found("mem://b", ["t"]) == ["t/d/x", "t/empty", "t/f"]


def test_a_name_after_two_stars_costs_no_listings(memory):
    memory |= {f"t/{number}/x": b"x\n" for number in range(20)} | {"t/7/b/x": b"x\n"}
    assert found("mem://b", ["t/**/b/*"]) == ["t/7/b/x"]
    assert [key for call, key in CALLS if call == "list"] == ["t/"]


def test_each_epoch_of_a_copied_stream_output_counts_once(memory):
    merged = "epoch-000000000001-000000000002"
    memory |= {f"o/{name}/p": b"x\n" for name in ("epoch-000000000001", merged, "epoch-000000000003")}
    memory |= {"o/_stream": b"s", "o/_CURRENT": f"mrcore-current 1\n{merged}\n".encode()}
    assert found("mem://b", ["o"]) == found("mem://b", ["o/*/p"]) == [f"o/{merged}/p", "o/epoch-000000000003/p"]


@pytest.mark.parametrize("pattern", ["o", "o/*", "o/p*", "**/part-0"])
def test_an_unfinished_output_is_refused(memory, pattern):
    memory |= {"o/part-0": b"x\n", "o/_work/lease-1": b"1"}
    for root in ("mem://b", "narrow://b"):
        with pytest.raises(InputError, match=r"output of an unfinished job: .*/o/: it has no _SUCCESS"):
            find_inputs([f"{root}/{pattern}"])


def test_a_long_listing_gives_a_note(memory, monkeypatch):
    told = threading.Event()
    notes = []
    monkeypatch.setattr(access, "LISTING_NOTICE_S", 0.001)
    monkeypatch.setattr(access, "note", lambda text: (notes.append(text), told.set()))
    monkeypatch.setattr(Memory, "list", lambda *_: [ObjectInfo("t/x", 0, "1")] * told.wait(10))
    assert len(access.list_folder("mem://b/t/", deep=False)) == 1
    assert notes[0].startswith("still listing mem://b/t/")


def test_named_objects_are_looked_at_in_parallel(memory, monkeypatch):
    memory |= {f"{number}.txt": b"word\n" for number in range(8)}
    for name in ("head", "read"):
        together = threading.Barrier(8, timeout=10)
        method = getattr(Memory, name)
        monkeypatch.setattr(Memory, name, lambda *args, do=method, all_=together: (all_.wait(), do(*args))[1])
    assert found("mem://parallel", [*memory, "0.txt"]) == [*memory]
    assert len(find_inputs(Operands(f"mem://sort/{key}" for key in memory))) == 8


def test_cache_notices_a_changed_and_a_new_object(memory):
    memory["t/a"] = b"old\n"
    lines = mr.read_text("mem://b/t").cache()
    assert lines.collect(mr.Inline()) == [b"old"]
    memory["t/a"] = b"new\n"
    assert lines.collect(mr.Inline()) == [b"new"]
    memory["t/b"] = b"more\n"
    assert lines.collect(mr.Inline()) == [b"new", b"more"]


def parquet(**columns):
    arrow = pytest.importorskip("pyarrow")
    writer = pytest.importorskip("pyarrow.parquet")
    file = io.BytesIO()
    writer.write_table(arrow.table(columns), file)
    return file.getvalue()


@pytest.mark.parametrize(
    ("log", "kind"),
    [("_delta_log/0.json", "Delta Lake"), (".hoodie/1.commit", "Hudi"), ("metadata/v1.metadata.json", "Iceberg")],
)
def test_tables_with_a_log_are_refused(memory, log, kind):
    memory |= {f"t/{log}": b"{}", "t/data/k=1/a.parquet": parquet(n=[1])}
    for url in ("t", "t/data", "t/data/k=1/", "t/**/*.parquet", "t/data/*/a*", "t/data/k=1/a.parquet"):
        with pytest.raises(InputError, match=f"a {kind} table, .*: mem://b/t:"):
            mr.read_parquet(f"mem://b/{url}")
    assert mr.read_parquet("mem://b/t/data/k=1/a.parquet", all_files=True).select("n").collect(mr.Inline()) == [
        {"n": 1}
    ]


# ---- real servers -------------------------------------------------------------------------------

BOTH = pytest.mark.parametrize("server", ["minio", "azurite"], indirect=True)
ODD = ["a b", "a%2Fb", "a+b", "a#b", "a?b", "a*b", "a[b]", "é", "a%", "a&b=c", "a~"]


def put_all(server, objects):
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(server.put, objects, objects.values()))


def python(shell, script):
    shell.command = [sys.executable]
    return shell.run("-c", script)


def lines(shell, *urls):
    done = shell.run("sort", "-j", "0", *urls)
    assert (done.status, done.err) == (0, b""), done
    return done.out.decode().splitlines()


@BOTH
def test_keys_are_literal(server, shell):
    put_all(server, {f"{name}/{name}": f"{name}\n".encode() for name in ODD} | {"none": b"", "none.txt": b""})
    for urls in ([""], ["*/*"], ["**"], [f"{name}/{name}" for name in ODD], [f"{glob.escape(name)}/" for name in ODD]):
        assert lines(shell, *[f"{server.url}/{url}" for url in urls]) == sorted(ODD), urls
    narrow = [f"{server.url}/{glob.escape(name)}/{glob.escape(name)}*" for name in ODD]
    assert lines(shell, *narrow) == sorted(ODD)
    assert lines(shell, f"{server.url}/none", f"{server.url}/no*") == []


@BOTH
def test_markers_of_folders_are_no_input(server, shell):
    put_all(server, {"t/": b"", "t/k=1/": b"", "t/k=2.5/": b""})
    server.put("t/k=1/a.parquet", parquet(n=[1]))
    for url in ("t", "t/", "t/*", "t/**", "t/k*"):
        done = shell.run("convert", "-j", "0", f"{server.url}/{url}")
        assert (done.out, done.err) == (b"n,k\n1,1\n", b""), url


def test_a_key_with_two_slashes_gives_one_line(azurite, shell):
    server = azurite.fresh()
    shell.env |= server.env
    server.put("t/a//b", b"word\n")
    assert shell.run("wordcount", f"{server.url}/t").failed(3, "unsupported key", "t/a//b", "rename the object")
    assert shell.run("wordcount", f"{server.url}/t/a//b").failed(2, "invalid input URL", "//")


@pytest.mark.soak
@BOTH
def test_a_listing_of_several_pages_is_complete(server, shell):
    count = 5010 if server.url.startswith("az") else 1010
    server.put("a-first", b"first\n")
    put_all(server, {f"k{number:04}": b"" for number in range(count)})
    server.put("z", b"z\n")
    server.put("a-last", b"last\n")
    for url in ("", "*"):
        assert lines(shell, f"{server.url}/{url}") == ["first", "last", "z"]
    assert lines(shell, f"{server.url}/a*") == ["first", "last"]


def test_a_narrow_pattern_does_not_list_its_folder(minio, proxy, shell):
    server = minio.fresh()
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
    put_all(server, {name: f"{name}\n".encode() for name in ("k09", "k1", "k10", "k1/x", "k2")})
    assert lines(shell, f"{server.url}/k1?") == ["k10"]
    listings = [request.query for request in proxy.requests if "list-type" in request.query]
    assert 0 < len(listings) <= 2 and all(query["prefix"].endswith(("k1", "_")) for query in listings)


def test_a_narrow_pattern_loses_nothing_in_an_unsorted_listing(rclone_s3, shell):
    """rclone lists by time."""
    server = rclone_s3.fresh()
    for key in ("a1", "b1", "b2", "b3", "a2"):
        server.put(key, f"{key}\n".encode())
    script = f"""import mrcore.formats.discovery.inputs as inputs
print(*[one.path[-2:].decode() for one in inputs.find_inputs(["{server.url}/a*"], raw=True)])"""
    shell.env |= server.env
    assert python(shell, script)[:3] == (0, b"a1 a2\n", b"")


def test_partitions_are_pruned_and_keep_their_types(minio, shell):
    server = minio.fresh()
    shell.write("in.csv", b"code,n\n007,1\n08,2\n")
    assert shell.run("convert", "--type", "code=string", "--partition-by", "code", "-o", "o/", "in.csv").status == 0
    files = {os.fspath(path.relative_to(shell.folder)): path for path in (shell.folder / "o").rglob("*")}
    put_all(server, {key: path.read_bytes() for key, path in files.items() if path.is_file()})
    put_all(server, {f"p/k={number}/a.csv": b"n\n%d\n" % number for number in range(100, 200)})
    script = f"""import pathlib, mrcore as mr
print(mr.read_csv(pathlib.Path("{server.url}/o")).collect(mr.Inline()))
rows = mr.read_csv("{server.url}/p").where(mr.col("k") == 198)
print(rows.collect(mr.Inline()))"""
    with Proxy(minio.endpoint) as proxy:
        shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
        done = python(shell, script)
    assert done.out == b"[{'n': 1, 'code': '007'}, {'n': 2, 'code': '08'}]\n[{'n': 198, 'k': 198}]\n", done
    fetched = {Path(request.path).parent.name for request in proxy.requests if request.range and "/p/" in request.path}
    assert "k=198" in fetched and len(fetched) < 75  # the others are the sample of the columns
