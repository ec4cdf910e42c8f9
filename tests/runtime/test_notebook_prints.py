"""What functions print in workers appears in the cell of a notebook."""

import json
import subprocess
import sys

import pytest

from mrcore.executors.job_events import AttemptBegan, Noted
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.notebook_prints import SHOWN_BYTES_MAX, NotebookPrints

RUN_CELLS = """
import json, sys, nbclient, nbformat.v4 as v4
book = v4.new_notebook(cells=list(map(v4.new_code_cell, sys.argv[1:])))
nbclient.NotebookClient(book, allow_errors=True).execute()
print(json.dumps(["".join(output.get("text", "") for output in cell.outputs) for cell in book.cells]))
"""


def test_logs_are_shown_in_whole_lines_and_up_to_a_limit(tmp_path, capsys):
    control = JobControl()
    control.job_id = "job-1"
    control.log_file = lambda worker: bytes(tmp_path / worker)
    prints = NotebookPrints(control)
    for worker in "local", "remote":
        prints._read(AttemptBegan(None, worker))
    (tmp_path / "local").write_text("one\ntw")
    control.say(Noted("printed", "far\n"))
    prints.show()
    assert capsys.readouterr().out == "far\none\n"
    (tmp_path / "local").write_text("one\ntwo\n" + "x" * SHOWN_BYTES_MAX)
    prints.show()
    prints.show(has_ended=True)
    printed, notes = capsys.readouterr()
    assert printed.startswith("two\nx") and len(printed) < SHOWN_BYTES_MAX
    assert notes.count("mrcore jobs logs job-1") == 1


@pytest.mark.slow
def test_prints_reach_the_cells_of_a_real_kernel(tmp_path):
    pytest.importorskip("nbclient")
    pytest.importorskip("ipykernel")
    for name in "abc":
        (tmp_path / f"{name}.txt").write_text(f"{name}\n")
    cells = [
        "import mrcore as mr\nlines = mr.read_text('*.txt', encoding='utf-8')",
        *[f"lines.map(print).run(workers={workers}, split='file')" for workers in (0, 1, 3)],
        "lines.map(print).submit(workers=1).wait()",
        "lines.map(lambda line: print('before', end='') + 1).collect(workers=1)",
        "mr.from_items(range(20_000)).map(print).size(workers=1)",
    ]
    done = subprocess.run(
        [sys.executable, "-P", "-c", RUN_CELLS, *cells], cwd=tmp_path, capture_output=True, check=True
    )
    _, *whole, failed, flooded = json.loads(done.stdout)
    assert [sorted(text.split()) for text in whole] == [["a", "b", "c"]] * 4
    assert "before" in failed
    assert "mrcore jobs logs" in flooded and len(flooded) < 2 * SHOWN_BYTES_MAX
