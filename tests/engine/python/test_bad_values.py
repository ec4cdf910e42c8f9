"""Whatever a function yields that cannot be taken names file and byte, and may be skipped as a bad record."""

import re

import pytest
from each import each

import mrcore as mr

LINES = ["1", "2", "x", "4"]
BAD_AT = 4  # the byte at which the third line begins


def job(made, aggregate=None):
    """A job whose lines are numbers but x, xx, ..., for each of which it yields what is given."""

    class Job(mr.MapReduce):
        combine = aggregate

        def map(self, record, ctx):
            if not record.startswith(b"x"):
                yield "key", int(record)
                return
            bad = made[len(record) - 1]
            yield bad(record) if callable(bad) else bad

    return Job


BAD = {
    "no pair": (None, None),
    "a triple": ((1, 2, 3), None),
    "no key": ((object, 1), None),
    "another key": ((b"key", 1), None),
    "a list as key": (([1], 1), None),
    "a surrogate": (("\ud800", 1), None),
    "None in a sum": (("key", None), mr.Sum()),
    "text in a sum": (("key", "1"), mr.Sum()),
    "None in a mean": (("key", None), mr.Mean()),
    "text in a mean": (("other", "1"), mr.Mean()),
    "None in a least": (("key", None), mr.Min()),
    "NaN in a largest": (("key", float("nan")), mr.Max()),
    "None in a largest": (("other", None), mr.Max()),
    "an error": (lambda record: 1 / 0, None),
}


@each("name", BAD)
def test_the_error_for_a_bad_value_names_its_record(tmp_path, name):
    path = tmp_path / "in"
    path.write_text("\n".join(LINES))
    made, aggregate = BAD[name]
    task = "$" if isinstance(aggregate, mr.Min | mr.Max) else ", map task 0"
    with pytest.raises(mr.UserCodeError, match=re.escape(f"{path}, byte {BAD_AT}") + task):
        mr.run(job([made], aggregate), path, executor=mr.Inline())


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("kind", "values"), [(type(None), [1, 2, 4]), (mr.Sum, [7]), (mr.Mean, [7 / 3]), (mr.Min, [1]), (mr.Max, [4])]
)
def test_each_kind_of_bad_value_can_be_skipped(tmp_path, tried_again_at_once, kind, values):
    made = [made for made, aggregate in BAD.values() if type(aggregate) is kind]
    path = tmp_path / "in"
    path.write_text("\n".join(["1", "2", *("x" * (at + 1) for at in range(len(made))), "4"]))
    aggregate = None if kind is type(None) else kind()
    result = mr.run(job(made, aggregate), path, executor=mr.Local(workers=1, skip_bad=len(made)))
    assert result.counters["records_skipped"] == len(made) > 0
    assert list(result.read()) == [("key", value) for value in values]


@pytest.mark.parametrize("value", [1, 2.5, True, 1 << 70, float("inf")])
def test_all_numbers_are_taken(value):
    data = mr.from_items([("key", value)])
    for aggregate in (mr.Sum(), mr.Mean(), mr.Min(), mr.Max()):
        assert data.reduce_by_key(aggregate).collect(mr.Inline()) == [("key", value)]


def test_min_accepts_orderable_values_and_first_accepts_any():
    for value in ("a", b"a", (1, "a"), [1]):
        assert mr.from_items([(1, value)]).reduce_by_key(mr.Min()).collect(mr.Inline()) == [(1, value)]
    for value in (None, float("nan")):
        found = mr.from_items([(1, value)])
        assert len(found.reduce_by_key(mr.First()).collect(mr.Inline())) == 1
        assert found.reduce_by_key(mr.Count()).collect(mr.Inline()) == [(1, 1)]


@pytest.mark.parametrize("end", ["write_text", "write_tsv"])
def test_an_output_that_cannot_be_written_names_the_record(tmp_path, end):
    path = tmp_path / "in"
    path.write_text("\n".join(LINES))
    data = mr.read_text(path, encoding="utf-8").map(lambda line: "a\nb" if line == "x" else (line, 1))
    if end == "write_text":
        data = mr.read_text(path, encoding="utf-8").map(lambda line: "a\nb" if line == "x" else line)
    with pytest.raises(mr.UserCodeError, match=re.escape(f"{path}, byte {BAD_AT}")):
        getattr(data, end)(tmp_path / "out", executor=mr.Inline())
    assert not (tmp_path / "out").exists()
