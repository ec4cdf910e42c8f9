"""Which errors make the service restart a stream."""

import pytest

import mrcore as mr
from mrcore.cli.served_stream import _is_permanent
from mrcore.errors import class_name, code_of
from mrcore.streaming.runner.worker_messages import Failed


@pytest.mark.parametrize("name", ["missing.csv", "two words"])
def test_an_unreadable_input_is_worth_a_restart(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(mr.InputError) as failure:
        mr.read_csv(name)
    error = failure.value
    assert not _is_permanent(error)
    assert not _is_permanent(Failed(class_name(error), "reworded", code=code_of(error)[0]).error())


def test_a_bad_record_is_permanent_whatever_its_message_says():
    assert _is_permanent(mr.BadRecordError("cannot read this value"))
