"""Why workers do not start is named as it is."""

import pytest

from mrcore.errors import WorkerLostError
from mrcore.streaming.runner import worker_template


@pytest.mark.parametrize(
    ("program", "start_s", "said"),
    [
        ("import time; time.sleep(600)", 0.05, "did not start within 0.2 s: check the machine's load"),
        ("raise SystemExit(7)", 60, "exit during start-up: exit status 7"),
        ("import os; os.kill(os.getpid(), 9)", 60, "killed by SIGKILL: the system may be out of memory"),
    ],
)
def test_only_a_kill_by_the_system_is_taken_for_a_lack_of_memory(tmp_path, monkeypatch, program, start_s, said):
    (tmp_path / "bad_start.py").write_text(program)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setattr(worker_template, "MODULE", "bad_start")
    monkeypatch.setattr(worker_template, "START_S", start_s)
    template = worker_template.WorkerTemplate()
    try:
        with pytest.raises(WorkerLostError, match=said):
            template.make()
    finally:
        template.close()
