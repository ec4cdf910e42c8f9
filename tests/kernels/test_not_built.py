"""A program that is run in the clone finds sources without compiled modules, and says so in one line."""

import os
import shutil
import subprocess
import sys

import mrcore


def test_a_program_in_an_unbuilt_clone_ends_with_the_not_built_error(tmp_path):
    package = os.path.dirname(mrcore.__file__)
    shutil.copytree(package, tmp_path / "mrcore", ignore=shutil.ignore_patterns("*.so", "__pycache__", "testing"))
    code = "import mrcore as mr; mr.read_text('x').words().count().top(3).collect()"
    env = os.environ | {"PYTHONPATH": str(tmp_path)}
    done = subprocess.run([sys.executable, "-P", "-c", code], cwd=tmp_path, capture_output=True, text=True, env=env)
    last = done.stderr.splitlines()[-1]
    assert done.returncode == 1 and "defect" not in done.stderr, done.stderr
    assert f"NotBuiltError: mrcore is not compiled here: {tmp_path}: " in last and "make develop" in last
