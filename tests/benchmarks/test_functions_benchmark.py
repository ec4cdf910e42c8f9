"""The benchmark of a user's job on JSON lines, small: the answers agree, and no time is looked at."""

import json
import subprocess
import sys

import pytest
from rehearsal import BENCHMARKS, UNPREPARED

TEXTS = ["The cat\nthe Cat", "ΛΌΓΟΣ λόγος", 'a\\b "quoted"']


@pytest.mark.slow
def test_a_job_on_json_lines_has_the_answer_of_multiprocessing(tmp_path):
    documents = tmp_path / "documents"
    documents.mkdir()
    for number, text in enumerate(TEXTS):
        (documents / f"{number}.jsonl").write_text(json.dumps({"id": number, "text": text}) + "\n")
    options = ["--text", documents, "--documents", documents, "--cases", "json-words", "--mib", "0.01", "--rounds", "1"]
    script = BENCHMARKS / "jobs/bench_functions.py"
    subprocess.run([sys.executable, "-P", "-c", UNPREPARED, script, *options, "--json", tmp_path / "runs"], check=True)
    assert [entry["peer"] for entry in json.loads((tmp_path / "runs").read_text())] == ["multiprocessing"] * 2


@pytest.mark.slow
@pytest.mark.parametrize(("job", "is_translated"), [("DocumentWords", True), ("UntranslatedWords", False)])
def test_the_mappers_of_the_headline_run_where_their_titles_say(tmp_path, job, is_translated):
    (tmp_path / "lines.txt").write_text('{"text": "a b"}\n')
    job_name = f"{BENCHMARKS / 'jobs/function_programs.py'}:{job}"
    command = [sys.executable, "-P", "-m", "mrcore", "run", job_name, "lines.txt", "-o", "out/", "--dry-run"]
    plan = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout
    assert ("[translated]" in plan) == is_translated
