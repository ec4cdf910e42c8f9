"""A stream goes on although its files look different, its paths are spelled differently, or it has further inputs."""

import json
import os

import msgspec
import pytest
from killed_streams import lines_of
from watched_streams import crash, until

import mrcore as mr
from mrcore.streaming.runner.state_folder import read_stored_identity


def write(path, *ids):
    path.parent.mkdir(exist_ok=True)
    with open(path, "a") as file:
        file.write("".join([f'{{"id":{one}}}\n' for one in ids]))


def start(paths, out="out", state="state", **how):
    rows = mr.read_jsonl(paths, follow=True).where(mr.col("id") > 0).select("id")
    return mr.submit([rows.write_csv(out, run=False)], state=state, sync="none", **how)


def ids(folder):
    return sorted(map(int, lines_of(folder / "out")))


def run(folder, paths, count, end=lambda stream: stream.stop(), **how):
    """Runs the stream until the output has so many rows."""
    stream = start(paths, **how)
    until(lambda: stream.status != "running" or len(ids(folder)) >= count)
    end(stream)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write(tmp_path / "logs" / "a.log", 1, 2)
    return tmp_path


BOTH_ENDS = pytest.mark.parametrize("end", [lambda stream: stream.stop(), crash], ids=["stop", "crash"])


@pytest.mark.sampled(4)
@pytest.mark.parametrize("text", [None, "", '{"other":1}\n', '{"id":null,"more":"x"}\n'])
def test_the_schema_outlives_the_log_that_it_was_inferred_from(folder, text):
    run(folder, "logs/a.log", 2)
    os.rename("logs/a.log", "logs/a.log.1")
    if text is not None:
        (folder / "logs" / "a.log").write_text(text)
    stream = start("logs/a.log")
    write(folder / "logs" / "a.log", 3)
    stream.drain()
    assert ids(folder) == [1, 2, 3]


def test_an_empty_log_needs_only_the_state(folder, monkeypatch):
    run(folder, "logs/a.log", 2)
    os.rename("logs/a.log", "logs/a.log.1")
    write(folder / "logs" / "a.log")
    monkeypatch.setenv("XDG_STATE_HOME", str(folder / "another home"))
    stream = mr.read_jsonl("logs/a.log", follow=True).where(mr.col("id") > 0).select("id")
    assert isinstance(stream, mr.Dataset)
    stream = start("logs/a.log")
    write(folder / "logs" / "a.log", 3)
    stream.drain()
    assert ids(folder) == [1, 2, 3]


def test_the_dialect_of_csv_is_kept_too(folder):
    def start_csv(**how):
        return mr.read_csv("a.csv", follow=True).select(id=mr.col("id") + 1).submit("out", state="state", **how)

    (folder / "a.csv").write_text("id;user\n1;ann\n2;bob\n")
    stream = start_csv()
    until(lambda: len(ids(folder)) == 2)
    stream.stop()
    os.rename("a.csv", "a.csv.1")
    (folder / "a.csv").touch()
    stream = start_csv(upgrade=True)
    (folder / "a.csv").write_text("id;user\n3;cat\n")
    stream.drain()
    assert ids(folder) == [2, 3, 4]


def test_a_new_stream_does_not_get_the_schema_of_another(folder):
    run(folder, "logs/a.log", 2)
    os.rename("logs/a.log", "logs/a.log.1")
    (folder / "logs" / "a.log").write_text('{"id":"x"}\n')
    mr.read_jsonl("logs/a.log", follow=True).select("id").submit("texts", state="texts-state").drain()
    assert lines_of(folder / "texts") == ["x"]


@pytest.mark.sampled(4)
@BOTH_ENDS
@pytest.mark.parametrize("name", ["a.log", "*.log", ""])
def test_paths_are_compared_without_their_links(folder, end, name):
    os.symlink("logs", "link")
    os.symlink(".", "here")
    run(folder, f"link/{name}", 2, end, out="here/out", state="here/state")
    os.unlink("link")
    os.unlink("here")
    write(folder / "logs" / "a.log", 3)
    os.chdir("logs")
    start(f"../logs/./{name}", out=f"{folder}/out/", state="../state").drain()
    assert ids(folder) == [1, 2, 3]


def test_a_link_to_the_log_is_followed_when_rotation_points_it_elsewhere(folder):
    run(folder, "logs/a.log", 2)
    os.symlink("logs/a.log", "current")
    start("current").stop()
    write(folder / "logs" / "a.log", 3)
    write(folder / "logs" / "b.log", 4)
    os.unlink("current")
    os.symlink("logs/b.log", "current")
    start("current").drain()
    assert ids(folder) == [1, 2, 3, 4]


@pytest.mark.slow
@BOTH_ENDS
@pytest.mark.parametrize(
    ("first", "then"),
    [
        ("logs/a.log", ["logs/b.txt", "logs/a.log"]),
        ("logs/*.log", ["logs/*.txt", "logs/*.log", "logs/a.log"]),
        ("logs/a.log", ["logs/"]),
        ("logs/*.log", ["logs/*"]),
    ],
    ids=str,
)
def test_inputs_can_be_added_and_each_file_is_read_once(folder, end, first, then):
    write(folder / "logs" / "b.txt", 4)
    until(lambda: (folder / "clock").touch() or os.stat("clock").st_ctime > os.stat("logs/b.txt").st_ctime + 0.11)
    write(folder / "logs" / "a.log", 3)
    run(folder, first, 3, end)
    run(folder, then, 4, end)
    write(folder / "logs" / "a.log", 5)
    start(then[::-1]).drain()
    assert ids(folder) == [1, 2, 3, 4, 5]


def test_a_rotated_log_that_a_shell_adds_to_the_inputs_is_not_read_again(folder):
    run(folder, "logs/a.log", 2)
    write(folder / "logs" / "a.log", 3)
    os.rename("logs/a.log", "logs/a.log.1")
    write(folder / "logs" / "a.log", 4)
    start(["logs/a.log", "logs/a.log.1"]).drain()
    assert ids(folder) == [1, 2, 3, 4]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.log", "*.log"])
@pytest.mark.parametrize("has_snapshot", [False, True])
def test_on_gap_skips_a_log_that_was_deleted_after_a_crash(folder, name, has_snapshot):
    write(folder / "other.log", 3)
    paths = [f"logs/{name}", "other.log"]
    if has_snapshot:
        run(folder, paths, 3)
    write(folder / "logs" / "a.log", 4)
    write(folder / "other.log", 5)
    run(folder, paths, 5, crash, snapshot="1h")
    os.unlink("logs/a.log")
    write(folder / "logs" / "a.log", 6, 7, 8, 9)
    start(paths, on_gap="skip").drain()
    assert ids(folder) == [1, 2, 3, 4, 5, 6, 7, 8, 9]


def test_to_remove_an_input_needs_an_upgrade(folder):
    write(folder / "logs" / "b.log", 3)
    run(folder, ["logs/b.log", "logs/a.log"], 3, crash)
    with pytest.raises(mr.UsageError, match=r"its inputs: .*b\.log -> nothing: .* upgrade=True"):
        start("logs/a.log").wait()
    write(folder / "logs" / "b.log", 5)
    write(folder / "logs" / "a.log", 4)
    start("logs/a.log", upgrade=True).drain()
    assert ids(folder) == [1, 2, 3, 4]


def test_a_narrower_input_would_read_files_again_and_is_refused(folder):
    run(folder, "logs/*.log", 2)
    with pytest.raises(mr.UsageError, match=r"another input also matches .*a\.log: keep both"):
        start("logs/a.log", upgrade=True).wait()


def test_a_version_3_state_resumes_as_version_9(folder):
    run(folder, "logs/a.log", 2, crash)
    program = folder / "state" / "program.json"
    found = json.loads(program.read_text())
    old = {name: found[name] for name in ("id", "format", "inputs", "output", "steps")}
    source, sink = read_stored_identity(bytes(folder / "state")).program.operators
    read = msgspec.structs.replace(source.rows, steps=sink.inputs[0].steps)
    old["program"] = {"type": "rows", "source": read, "output": sink.output}
    program.write_bytes(msgspec.json.encode(old | {"version": 3}))
    os.rename("logs/a.log", "logs/a.log.1")
    write(folder / "logs" / "a.log")
    write(folder / "logs" / "b.log")
    stream = start([folder / "logs" / "a.log", "logs/b.log"])
    write(folder / "logs" / "b.log", 3)
    stream.drain()
    found = json.loads(program.read_text())
    assert (ids(folder), found["version"], found["began"]) == ([1, 2, 3], 9, 3)


def test_invalid_utf8_in_a_state_is_reported_as_corruption(folder):
    run(folder, "logs", 2)
    program = folder / "state" / "program.json"
    program.write_bytes(program.read_bytes().replace(b"logs", b"l\xffgs"))
    with pytest.raises(mr.CorruptionError, match=r"invalid stream program: .*program\.json"):
        run(folder, "logs", 3)
