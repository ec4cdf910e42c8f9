"""What tasks find in the data is counted once, and told in one note."""

import pytest

import mrcore as mr
from mrcore.base import findings

ODD = findings.Kind("odd_numbers", "numbers that are odd", "halve them")


def look(row):
    if row["n"] % 2:
        findings.report(ODD, 1, lambda: findings.example_of(row["n"]))
    return row


@pytest.mark.parametrize("split", [100, "1MiB"])
def test_the_note_has_the_total_and_the_first_example_for_any_split(tmp_path, capsys, split):
    (tmp_path / "a.csv").write_text("n\n" + "0\n" * 100 + "".join(f"{n}\n" for n in range(6, 106)))
    rows = mr.read_csv(tmp_path / "a.csv").map(look)
    result = rows.write_jsonl(tmp_path / "out", split=split, executor=mr.Inline())
    assert result.counters["odd_numbers"] == 50
    said = f"mrcore: note: numbers that are odd: 50, the first is 7 in {tmp_path / 'a.csv'}: halve them\n"
    assert capsys.readouterr().err == said


def test_a_stream_reports_the_first_finding_and_keeps_counting(tmp_path, capsys):
    (tmp_path / "a.csv").write_text("n\n2\n3\n5\n")
    rows = mr.read_csv(tmp_path / "a.csv", follow=True).map(look)
    stream = mr.submit([rows.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state", executor=mr.Inline())
    assert stream.drain().counters["odd_numbers"] == 2
    said = f"mrcore: note: numbers that are odd: 2 so far, the first is 3 in {tmp_path / 'a.csv'}: halve them\n"
    assert capsys.readouterr().err == said


def test_a_task_reports_a_limited_number_of_kinds():
    with findings.Findings() as found:
        for number in range(findings.KINDS_MAX + 5):
            findings.report(findings.Kind("odd_numbers", f"kind {number}"))
    first, *others = found.take()
    assert (first.text(), len(others)) == ("further odd numbers: 5", findings.KINDS_MAX)
