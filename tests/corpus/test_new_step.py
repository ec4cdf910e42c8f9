"""A new corpus step needs only the entries that ``docs/internals/extending.md`` lists; see ``toy_steps.py``."""

import subprocess
import sys
from pathlib import Path

import pytest
from corpus_reference import listed, report, write_corpus
from crawl_reference import rows_in, write_crawl

pytestmark = pytest.mark.usefixtures("here")

TEXTS = ["one two", "one two three four", "STOP IT", "one two", "FAR TOO MANY WORDS HERE", "to ann@mail.org"]
REGISTER = f"import sys; sys.path.insert(0, {str(Path(__file__).parent)!r}); import toy_steps; toy_steps.register()"


def run_with_toy_steps(code, *arguments):
    """Runs Python code in a new process that has the steps. Workers would lack them, so jobs must run inline."""
    program = f"{REGISTER}\nimport mrcore as mr\n{code}"
    done = subprocess.run([sys.executable, "-P", "-c", program, *arguments], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done


def run_command(line):
    return run_with_toy_steps("from mrcore.cli.entry import entry; entry()", *line.split())


@pytest.mark.parametrize(
    ("write", "reader"), [(write_corpus, "read_jsonl"), (write_crawl, "read_warc")], ids=["jsonl", "warc"]
)
def test_new_steps_run_as_methods_in_a_chain(write, reader):
    write("in", TEXTS, files=2)
    chain = f"mr.{reader}('in').max_words(3).mask(email='<email>').calm().dedup()"
    run_with_toy_steps(f"{chain}.write_like('out/', executor=mr.Inline())")
    assert [row["text"] for row in rows_in("out")] == ["one two", "to <email>"]
    assert [(entry["rule"], entry.get("value")) for entry in listed("out")] == [
        ("too_long", 4),
        ("capitals", None),
        ("duplicate", None),
        ("too_long", 5),
        ("email", 1),
    ]
    assert {"verb": "max_words", "limit": 3, "field": "text"} in report("out")["job"]["steps"]


def test_a_new_row_of_the_table_is_a_command():
    write_corpus("in", TEXTS, files=1)
    done = run_command("max-words --limit 3 -j 0 -o out/ in")
    assert "2 of 6 documents removed: see out.report/_removed.jsonl" in done.stderr
    assert [row["id"] for row in rows_in("out")] == [0, 2, 3, 5]
    assert [(entry["id"], entry["rule"], entry["value"], entry["limit"]) for entry in listed("out")] == [
        (1, "too_long", 4, 3),
        (4, "too_long", 5, 3),
    ]


def test_a_new_document_step_runs_inside_the_extraction():
    write_crawl("in", TEXTS, files=1)
    assert "runs max_words as it reads" in run_command("max-words --limit 3 -j 0 --dry-run -o out/ in").stdout
