"""A job with windows and an as-of join that is killed behind each of its steps resumes to the same bytes."""

import itertools
import os
import signal
import subprocess
import sys

import pytest

JOB = """
import os, signal, sys
import mrcore as mr
from mrcore import col
from mrcore.runtime.stages import stage_steps
from mrcore.stages.analytic import driver as analytic_driver

output, steps_left = sys.argv[1], int(sys.argv[2])
analytic_driver.MEMORY_MIN = 1 << 18  # so that a small input needs all three phases
analytic_driver.TABLES_SHARE = 0
run = stage_steps.StageSteps.run

def run_and_die(*arguments, **options):
    global steps_left
    results = run(*arguments, **options)
    steps_left -= 1
    if not steps_left:
        os.killpg(0, signal.SIGKILL)
    return results

stage_steps.StageSteps.run = run_and_die
if __name__ == "__main__":
    rows = mr.read_csv("rows.csv").with_columns(total=col("x").cum_sum().over("k"), mean=col("x").mean().over("k"))
    earlier = mr.read_csv("rows.csv").select("at", "k", earlier=col("x"))
    rows = rows.join_asof(earlier, on="at", by="k", allow_exact_matches=False)
    rows.write_csv(output, reducers=2, resume=True, executor=mr.Local(workers=2))
"""


@pytest.mark.slow
def test_a_window_job_survives_a_kill_after_each_step(tmp_path):
    (tmp_path / "job.py").write_text(JOB)
    (tmp_path / "rows.csv").write_text("at,k,x\n" + "".join(f"{n},{n * n % 97},{n % 13 / 7}\n" for n in range(20_000)))

    def run(output, steps):
        command = [sys.executable, "job.py", output, str(steps)]
        environment = {**os.environ, "TMPDIR": str(tmp_path)}
        return subprocess.run(command, cwd=tmp_path, env=environment, start_new_session=True).returncode

    def parts(output):
        return [path.read_bytes() for path in sorted((tmp_path / output).glob("part-*"))]

    assert run("whole", 0) == 0
    for steps in itertools.count(1):  # a resumed run takes the finished steps from the journal
        if (status := run("killed", steps)) != -signal.SIGKILL:
            break
    assert status == 0
    assert steps > 7
    assert len(parts("whole")) == 2
    assert parts("killed") == parts("whole")
