"""The page on several machines, done on this one: its commands, with another address, and its files for systemd."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import time

import pytest

from mrcore.cli.parsing import build_parser
from tests.docs.test_pages import ROOT, Reader, blocks
from tests.net.ports import reserved_port

PAGE = "docs/operations/cluster.md"
UNITS = sorted((ROOT / "docs/examples/systemd").glob("*.service"))
READY = {"mrcore coordinator": "listens at", "mrcore worker": "connected to"}
"""What the log of a command says that goes on until it is stopped."""


class Host(Reader):
    """Somebody whose machines are all this one.

    Attributes:
        services: what runs until the reader stops it.
    """

    def __init__(self, folder):
        super().__init__(folder)
        self.services = []
        self.address = f"127.0.0.1:{reserved_port()}"
        self.env |= {"XDG_CONFIG_HOME": str(folder / "config"), "MRCORE_COORDINATOR": self.address}

    def follow(self, text):
        """Does what a block in ``sh`` or ``python`` says; returns what its last line printed."""
        text = text.replace("192.168.1.10", self.address)
        if text.startswith("import"):
            return self.python(text)
        for line in text.splitlines():
            service = " ".join(line.split()[:2])
            printed = self.start(line, READY[service]) if service in READY else self.run("bash", "-c", line)
        return printed

    def start(self, line, ready):
        log = self.here.parent / f"log-{len(self.services)}"
        with log.open("wb") as file:
            self.services.append(subprocess.Popen(line.split(), cwd=self.here, env=self.env, stderr=file))
        while ready not in log.read_text():
            assert self.services[-1].poll() is None, log.read_text()
            time.sleep(0.05)
        return log.read_text()

    def stop(self):
        """Ends all services, the last one first; returns their exit statuses."""
        for service in reversed(self.services):
            service.send_signal(signal.SIGTERM)
            service.wait(timeout=60)
        return [service.returncode for service in self.services]


@pytest.mark.slow
def test_the_commands_of_the_machines_page_run(tmp_path):
    host = Host(tmp_path)
    elsewhere = "ssh|/etc/mrcore|sbatch|spark-submit"
    ours = [block.text for block in blocks(PAGE) if block.language and not re.search(elsewhere, block.text)]
    try:
        *_, top, lengths, datasets = [host.follow(text) for text in ours]
        assert len(host.services) == 2
        assert top == host.sh("mrcore top 3 corpus/")
        assert lengths == host.python(re.sub(r"mr.Cluster.*", "mr.Local()", ours[-2])) != ""
        assert datasets == top
    finally:
        statuses = host.stop()
    assert statuses == [0, 0]


@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)
def test_the_systemd_units_are_valid(tmp_path, unit):
    text = unit.read_text()
    program, *words = re.search("^ExecStart=(.*)", text, re.MULTILINE)[1].split()
    build_parser().parse_args(words)  # raises for an option that the verb does not have
    if shutil.which("systemd-analyze") is None:
        pytest.skip("there is no systemd-analyze")
    (tmp_path / unit.name).write_text(text.replace(program, sys.executable))
    done = subprocess.run(
        ["systemd-analyze", "verify", tmp_path / unit.name],
        env=os.environ | {"SYSTEMD_COLORS": "0"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stdout) == (0, "")
