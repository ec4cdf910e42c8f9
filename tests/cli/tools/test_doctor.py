"""What ``mrcore doctor`` says of this Python, of control groups, and of a folder in which no job can write."""

import os
import sys

from mrcore import resources
from mrcore.cli.tools import doctor


def test_doctor_names_features_missing_from_this_python(monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setitem(sys.modules, "lzma", None)
    warnings = "\n".join(doctor._python()[1])
    assert "no os.memfd_create" in warnings and "no module lzma" in warnings and "sqlite3" not in warnings


def test_doctor_names_the_cgroup_limits(tmp_path, monkeypatch):
    files = {"own": "0::/", "memory.high": 1 << 29, "memory.current": 0, "cpu.max": "150000 100000"}
    for name, content in files.items():
        (tmp_path / name).write_text(f"{content}\n")
    monkeypatch.setattr(resources, "CGROUP_ROOT", str(tmp_path))
    monkeypatch.setattr(resources, "OWN_GROUPS", str(tmp_path / "own"))
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 2, 4})
    assert f"0.5 GiB available; limit of 512MiB in {tmp_path}/memory.high" in doctor._memory()
    assert doctor._cores().endswith("affinity and cpuset allow 3, and the CPU quota 2")


def test_a_folder_below_a_file_fails(shell):
    done = shell.run("doctor", shell.write("file", b"") + "/out", ".")
    assert done.status == 1
    assert b"FAIL  folder file/out: " in done.out and b"ok    folder .: " in done.out
    assert os.listdir(shell.folder) == ["file"]
