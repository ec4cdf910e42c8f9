"""Each option of a stream can be given wherever a stream is made, and none is silently ignored."""

import pytest

import mrcore as mr
from mrcore.cli.service.submitted_verbs import grammar
from mrcore.dataflow.streams import StreamOptions, stream_of
from mrcore.streaming.planner.stream_options import OPTIONS, StreamSettings, as_flags


def rows(folder):
    (folder / "a.log").write_text('{"id":1}\n')
    return mr.read_jsonl(folder / "a.log", schema="id int", follow=True).select("id")


def test_python_the_command_and_the_service_have_the_same_options():
    assert set(OPTIONS) == set(StreamOptions.__annotations__) == set(StreamSettings._fields)
    found = grammar()
    for verb in ("run", "wordcount"):
        assert {name.replace("_", "-") for name in OPTIONS} <= set(found.streams[verb])
    assert "on-gap" not in found.verbs["wordcount"]


def test_options_of_sinks_apply_to_the_stream(tmp_path):
    ends = [
        rows(tmp_path).write_csv(tmp_path / "a", run=False, on_gap="skip", compact="2MiB", snapshot="1s"),
        rows(tmp_path).write_jsonl(tmp_path / "b", run=False, compression="gzip", state=tmp_path / "state"),
    ]
    plan = stream_of(ends, None, {"snapshot": "1000ms"})._plan
    assert (plan.settings.on_gap, plan.options.snapshot_us, plan.state) == ("skip", 10**6, bytes(tmp_path / "state"))
    assert [end.compact for end in plan.ends] == [2 << 20, 0]


def test_two_values_and_unknown_names_are_refused(tmp_path):
    end = rows(tmp_path).submit(mr.ForEachEpoch(print), run=False, on_gap="skip")
    with pytest.raises(mr.UsageError, match="two values for on_gap: 'fail' in the call, and 'skip' in a sink"):
        mr.submit([end], state=tmp_path / "state", on_gap="fail")
    with pytest.raises(TypeError, match="on_gpa"):
        rows(tmp_path).write_csv(tmp_path / "out", run=False, on_gpa="skip")


def test_arguments_without_effect_are_noted(tmp_path, capsys):
    how = {"overwrite": True, "executor": mr.Local(timeout=3, memory="64MiB"), "state": tmp_path / "state"}
    assert rows(tmp_path).submit(tmp_path / "out", **how).drain().rows == 1
    notes = capsys.readouterr().err.splitlines()
    assert [line.split()[2] for line in notes] == ["overwrite=", "timeout="]


def test_messages_of_the_command_name_flags_and_keep_paths():
    text = "lost: epoch=5/a.log: go on without it: on_gap='skip', or leave out compact=."
    assert as_flags(text) == "lost: epoch=5/a.log: go on without it: --on-gap skip, or leave out --compact."
