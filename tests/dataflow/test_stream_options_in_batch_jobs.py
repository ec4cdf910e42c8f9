"""A batch job that is given an option of streams is told so, with a remedy that works."""

import pytest

import mrcore as mr


@pytest.fixture
def days(tmp_path):
    (tmp_path / "days.csv").write_text("day,seconds\nmon,40\ntue,soon\n")
    return mr.read_csv(tmp_path / "days.csv", types={"seconds": int})


@pytest.mark.parametrize("method", ["write_csv", "write_jsonl", "write_tsv"])
def test_skip_bad_belongs_to_the_executor(days, tmp_path, method):
    write = getattr(days, method)
    with pytest.raises(mr.UsageError, match=r"from its executor: pass executor=mr\.Local\(skip_bad=5\)"):
        write(tmp_path / "out", skip_bad=5)
    assert len(list(write(tmp_path / "out", executor=mr.Local(skip_bad=5)).skipped)) == 1


@pytest.mark.parametrize(("name", "value"), [("epoch", "1s"), ("state", "state")])
def test_a_stream_only_option_is_refused_by_name(days, tmp_path, name, value):
    with pytest.raises(mr.UsageError, match=f"{name}= is only for streams: read with follow=True, or remove {name}="):
        days.write_csv(tmp_path / "out", **{name: value})
