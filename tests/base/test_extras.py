"""The advice for a missing extra fits the way in which mrcore was installed."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from mrcore.base import extras, shell

METADATA = """Metadata-Version: 2.4
Name: mrcore
Version: 0.11.0
Requires-Dist: numpy>=1.26
Requires-Dist: isal>=1.6; extra == "fast"
Requires-Dist: backports.zstd>=1.0; python_version < "3.14" and extra == "fast"
Requires-Dist: isal>=1.6; extra == "test"
"""
REQUIREMENTS = """pip install 'isal>=1.6' 'backports.zstd>=1.0; python_version < "3.14"' (mrcore's extra 'fast')"""


def advice(site, direct_url, installer="pip install"):
    """Returns the advice of a copy of the module that is installed in a folder, with a record of its origin."""
    for name, text in {
        "mrcore/__init__.py": "",
        "mrcore/base/__init__.py": "",
        "mrcore-0.11.0.dist-info/METADATA": METADATA,
        "mrcore-0.11.0.dist-info/direct_url.json": direct_url,
    }.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        if text is not None:
            (site / name).write_text(text)
    for module in (extras, shell):
        shutil.copy(module.__file__, site / "mrcore/base")
    code = (
        "from mrcore.base import extras; extras._installer = lambda: "
        f"{installer!r}; print(extras.install_advice('fast'), end='')"
    )
    return subprocess.run([sys.executable, "-S", "-c", code], cwd=site, capture_output=True, text=True).stdout


@pytest.mark.parametrize(
    "direct_url",
    [
        '{"url": "file:///downloads/mrcore-0.11.0-cp311-cp311-linux_x86_64.whl", "archive_info": {}}',
        '{"url": "https://ann:secret@example.org/mrcore.git", "vcs_info": {"vcs": "git", "commit_id": "0a"}}',
        '{"url": "file:///a/checkout/that/is/gone", "dir_info": {}}',
        "damaged",
        None,
    ],
)
def test_install_advice_names_the_requirements_without_a_checkout(direct_url, tmp_path):
    assert advice(tmp_path, direct_url) == REQUIREMENTS


def test_install_advice_names_the_extra_in_a_checkout(tmp_path):
    checkout = tmp_path / "a checkout"
    (checkout / "mrcore").mkdir(parents=True)
    (checkout / "pyproject.toml").touch()
    (checkout / "mrcore" / "version.py").touch()
    direct_url = json.dumps({"url": checkout.as_uri(), "dir_info": {}})
    assert advice(tmp_path / "site", direct_url) == "pip install '.[fast]' in mrcore's checkout"
    # Another installer would build mrcore again, or replace an installation that it does not manage.
    assert advice(tmp_path / "site", direct_url, "uv pip install") == f"uv {REQUIREMENTS}"


@pytest.mark.parametrize(
    ("files", "modules", "expected"),
    [
        ("env/bin/pip", "pip", "pip install"),
        ("other/pip", "pip", "{python} -m pip install"),
        ("env/pipx_metadata.json other/pip", "pip", "pipx runpip env install"),
        ("env/uv-receipt.toml other/pip", "ensurepip", "uv pip install --python {python}"),
        ("other/uv other/pip", "ensurepip", "uv pip install --python {python}"),
        ("other/pip", "ensurepip", "{python} -m ensurepip && {python} -m pip install"),
        ("other/pip", "", "pip --python {python} install"),
    ],
)
def test_the_install_command_reaches_the_environment_of_this_process(tmp_path, monkeypatch, files, modules, expected):
    root = tmp_path / "my tools"
    for name in files.split():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch(0o755)
    monkeypatch.setattr(sys, "prefix", str(root / "env"))
    monkeypatch.setattr(sys, "executable", str(root / "env/bin/python"))
    monkeypatch.setenv("PATH", f"{root / 'env/bin'}{os.pathsep}{root / 'other'}")
    (root / f"{modules}.py").touch()
    with monkeypatch.context() as patch:
        patch.setattr(sys, "path", [str(root)])
        advice = extras.install_command("botocore[crt]")
    command = expected.format(python=f"'{sys.executable}'")
    assert advice == f"{command} 'botocore[crt]'"
