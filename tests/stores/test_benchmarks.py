"""The benchmarks that start servers, small. They check their own answers, and no time is looked at."""

import json

import pytest
from crawl_reference import write_tokenizer
from rehearsal import rehearse

pytestmark = [pytest.mark.stores, pytest.mark.slow]


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("kafka-in", "--messages 3000 --avro-messages 3000"),
        ("kafka-out", "--rows 1000"),
        ("postgres", "--rows 1000 --upsert-rows 1000"),
        ("stream-cores", "--rows 2000 --map-rows 1000 --sleeping-rows 2000"),
        ("stream-takeover", "--keys 20000 --checkpoint 1 --rate 10000"),
    ],
)
def test_a_measurement_reports_what_its_rows_show(tmp_path, name, words):
    rehearse(name, tmp_path, *words.split(), "--rounds", 1)


def test_jobs_on_objects_have_the_answers_of_their_peers(tmp_path):
    pytest.importorskip("polars")
    table = tmp_path / "rows.csv"
    table.write_text("id1,v1\n" + "".join(f"k{number % 7},{number}\n" for number in range(100)))
    text = tmp_path / "words.txt"
    text.write_text("a few words\n")
    rehearse("stores", tmp_path, "--text", text, "--csv", table, "--rounds", 1)


def test_the_driver_moves_less_than_a_hundredth_of_a_result(tmp_path):
    text = tmp_path / "words.txt"
    text.write_text(" ".join(map(str, range(3_000_000))))
    rehearse("driver-bytes", tmp_path, "--text", text, "--tokenizer", write_tokenizer(tmp_path / "tokenizer"))
    for entry in json.loads((tmp_path / "report.json").read_text()):
        assert 0 < entry["ours"][0]["driver_percent"] < 1, entry
