"""``mrcore streaming`` with its input, its shipped files and its output in a store."""

import gzip

import pytest

from tests.stages.hadoop.scenarios import BOOKS, WORD_COUNT, sh
from tests.stores.store_jobs import stored, succeed

pytestmark = pytest.mark.parametrize("server", ["minio", "hdfs"], indirect=True)


def parts_of(output):
    assert "_SUCCESS" in output
    return {name: content for name, content in output.items() if name.startswith("part-")}


def test_a_word_count_has_the_parts_of_a_local_one(shell, server):
    shell.env |= server.env
    files = {name: content.encode() for name, content in (BOOKS | WORD_COUNT).items()}
    files |= {"in/d.gz": gzip.compress(b"packed sand\n"), "in/empty": b"", "in/_hidden": b"unread\n"}
    for name, content in files.items():
        server.put(name, content)
        (shell.folder / name).parent.mkdir(exist_ok=True)
        shell.write(name, content)
    for place in server.url, ".":
        succeed(
            shell,
            "streaming",
            "-D",
            "mapreduce.job.maps=7",
            "-files",
            f"{place}/bin/words#map,{place}/bin/sum",
            "-input",
            f"{place}/in",
            "-output",
            f"{place}/out",
            "-mapper",
            "map",
            "-combiner",
            "sum",
            "-reducer",
            "sum",
            "-numReduceTasks",
            "3",
        )
    expected = parts_of({path.name: path.read_bytes() for path in (shell.folder / "out").iterdir()})
    assert parts_of(stored(server, "out")) == expected and b"sand\t4\n" in expected["part-00000"]


def test_a_mapper_gets_the_url_of_its_input(shell, server):
    shell.env |= server.env
    server.put("in/a.txt", b"longer\n")
    server.put("in/b.txt", b"x\n")
    shell.write("map", sh('cat >/dev/null; echo "$map_input_file"').encode())
    succeed(
        shell,
        "streaming",
        "-input",
        f"{server.url}/in/{{a,b}}.txt",
        "-output",
        f"{server.url}/out",
        "-mapper",
        "map",
        "-reducer",
        "NONE",
    )
    assert parts_of(stored(server, "out")) == {
        "part-00000": f"{server.url}/in/a.txt\t\n".encode(),
        "part-00001": f"{server.url}/in/b.txt\t\n".encode(),
    }
