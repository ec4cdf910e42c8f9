"""``--resume`` compares the code that the programs run from outside their working directory."""

import json
import os
import shlex
import sys

import pytest

from mrcore.stages.hadoop.job import VARIABLES, StreamingJob
from mrcore.stages.hadoop.unshipped_code import unshipped_checksums
from tests.stages.hadoop.jobs import Job, read_parts

MAPPER = "#!/usr/bin/env python3\nimport sys\nfrom weights import WEIGHT\nprint('total', WEIGHT, sep='\\t')\n"


@pytest.fixture
def code(tmp_path):
    folder = tmp_path / "code"
    folder.mkdir()
    for name, text in {"map.py": MAPPER, "mapper": MAPPER, "weights.py": "WEIGHT = 1", "unused.py": ""}.items():
        (folder / name).write_text(text)
    (folder / "mapper").chmod(0o700)
    return folder


def checksums_of(command, shipped=(), python_path=""):
    names = tuple([(os.fsencode(path.name), path.name) for path in shipped])
    job = StreamingJob(tuple(map(os.fsencode, shlex.split(command))), files=names)
    variables = {VARIABLES: json.dumps([{}, {"map": {"PYTHONPATH": python_path}}])}
    return unshipped_checksums(job, {path.name: str(path) for path in shipped}, variables)


@pytest.mark.parametrize(
    ("command", "has_python_path"),
    [
        ("python3 {}/map.py", False),
        ("{}/mapper", False),
        ("mapper", False),
        ("sh -c 'python3 {}/map.py|sort'", False),
        ("python3 -m map", True),
        ("python3 shipped.py", True),
    ],
)
def test_a_module_that_a_program_imports_in_place_counts(command, has_python_path, code, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{code}:{os.environ['PATH']}")
    (tmp_path / "shipped.py").write_text(MAPPER)
    arguments = command.format(code), [tmp_path / "shipped.py"], str(code) if has_python_path else ""
    before = checksums_of(*arguments)
    (code / "unused.py").write_text("WEIGHT = 2")
    assert checksums_of(*arguments) == before
    (code / "weights.py").write_text("WEIGHT = 2")
    assert checksums_of(*arguments) != before


def test_all_modules_beside_a_script_count_if_it_cannot_be_parsed(code):
    (code / "map.py").write_text("import weights\nprint weights.WEIGHT\n")
    before = checksums_of(f"python2 {code}/map.py")
    (code / "weights.py").write_text("WEIGHT = 2")
    assert checksums_of(f"python2 {code}/map.py") != before


def test_installed_programs_shipped_files_and_logs_add_nothing(code, monkeypatch):
    """Such jobs keep the digests of earlier releases."""
    monkeypatch.chdir(code)
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    (code / "map.py").write_text(f"import sys\nsys.path.append('.')\n{MAPPER}")
    (code / "log").write_text("grows")
    for command in ("cat", "grep -m 1 zcat", "python3 map.py", f"sh -c 'python3 map.py 2>>{code}/log'"):
        assert checksums_of(command, [code / "map.py", code / "weights.py"]) == []


def test_finished_output_is_refused_after_an_edit_of_a_module_beside_the_mapper(streaming, code):
    command = f"-mapper '{sys.executable} {code}/map.py' -numReduceTasks 0"
    assert streaming.run(Job(command, {"in": "a\n"})).status == 0
    assert streaming.run(Job(command, {}), "--resume").status == 0
    (code / "weights.py").write_text("WEIGHT = 22")
    assert streaming.run(Job(command, {}), "--resume").failed(4, "the code of the job changed")
    assert read_parts(streaming.output) == {"part-00000": b"total\t1\n"}
