"""What a coordinator says when it cannot go on."""

import errno

import pytest

from mrcore.cli.cluster import coordinator
from mrcore.cli.main import main
from mrcore.distributed.coordinator import server
from mrcore.net.tokens import make_file
from mrcore.storage.filesystem.files import write_error


@pytest.mark.parametrize("moment", ["at the start", "later"])
def test_a_full_disk_error_suggests_a_valid_coordinator_option(tmp_path, monkeypatch, capfd, moment):
    full = write_error(b"state/journal", OSError(errno.ENOSPC, "No space left on device"))

    def start(options):
        if moment == "at the start":
            raise full
        options.note(f"the coordinator is stopping: {full}")
        return 1

    monkeypatch.setattr(server, "ClusterServer", start)
    monkeypatch.setattr(coordinator, "serve", lambda arguments, make: make(print))
    make_file(bytes(tmp_path / "token"), replace=False)
    assert main(["coordinator", "--state", str(tmp_path / "state"), "--token-file", str(tmp_path / "token")])
    assert "free some space, or move its --state to another disk" in "".join(capfd.readouterr())
