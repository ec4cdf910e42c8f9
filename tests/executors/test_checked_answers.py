"""Answers of honest workers are equal, however their machines differ."""

import os

from mrcore.engine.skipped_rows import SkippedRow, SkipReport
from mrcore.engine.spec import TaskResult
from mrcore.executors.checked_answers import comparable_result


def answer(folder, memory):
    """That of a task that has read an output of an earlier step, from the folder of a worker."""
    output = os.path.join(folder, b"p0.0.0.1")
    read = os.path.join(folder, b"p1.0.0")
    row = SkippedRow(read, 3, 3, -1, "row", "", "why", b"")
    report = SkipReport((row,), read, b"/input/a.csv", 9)
    result = TaskResult(0, output, 9, 4, 2, 1, check="00" * 8, memory=memory, passes=memory, left_out=report)
    told = comparable_result(result, folder)
    return told.left_out, told.memory, told.passes, told.bytes_out


def test_neither_folders_nor_figures_of_a_machine_count(tmp_path):
    first, second = (answer(os.fsencode(tmp_path / name), memory) for name, memory in (("here", 5), ("there", 7)))
    assert first == second
    report, *_ = first
    assert (report.goes_on, report.last, report.skipped[0].path) == (b"p1.0.0", b"/input/a.csv", b"p1.0.0")
