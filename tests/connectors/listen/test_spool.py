"""A spool after the end of a process within a write: whole lines count, and a sender is told of those."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from mrcore.connectors.listen.spool import Spool
from mrcore.connectors.listen.spool_senders import Senders
from mrcore.errors import CorruptionError, OutputExistsError

HEAD = b"a,b\n"


def open_spool(folder: Path) -> Spool:
    return Spool(bytes(folder / "spool"), "csv", HEAD)


def leave(spool: Spool) -> None:
    """Leaves a spool as the end of the process does."""
    folder = Path(spool.path.decode())
    live = f"part-{spool.live:012}.csv"
    spool.close()
    if (folder / live).exists():
        (folder / live).rename(folder / "_work" / live)


@pytest.mark.parametrize(("written", "lines"), [(0, 0), (3, 0), (4, 1), (11, 2), (12, 3)])
def test_a_spool_recovers_from_a_torn_last_write(tmp_path: Path, written: int, lines: int) -> None:
    spool = open_spool(tmp_path)
    senders = Senders(spool)
    text = b"1,1\n2,2\n3,3\n"
    senders.log_append("ann", 1, 0)  # a line that was refused
    senders.log_append("ann", 3, len(text))
    spool.append(memoryview(text[:written]))
    senders.close()
    leave(spool)
    for _ in range(2):
        spool = open_spool(tmp_path)
        senders = Senders(spool)
        assert senders.lines == {"ann": 1 + lines}
        assert spool.sizes[spool.live] == len(HEAD) + 4 * lines
        senders.close()
        leave(spool)


def test_a_head_that_was_cut_off_is_written_again(tmp_path: Path) -> None:
    spool = open_spool(tmp_path)
    leave(spool)
    (tmp_path / "spool/_work/part-000000000001.csv").write_bytes(HEAD[:2])
    spool = open_spool(tmp_path)
    spool.append(memoryview(b"1,1\n"))
    spool.close()
    assert (tmp_path / "spool/part-000000000001.csv").read_bytes() == HEAD + b"1,1\n"


def test_a_foreign_folder_and_a_corrupt_spool_file_are_refused(tmp_path: Path) -> None:
    (tmp_path / "spool").mkdir()
    (tmp_path / "spool/letter").touch()
    with pytest.raises(OutputExistsError, match=r"not a spool .*: choose an empty or new directory"):
        open_spool(tmp_path)
    (tmp_path / "spool/letter").unlink()
    spool = open_spool(tmp_path)
    (tmp_path / "spool/_work/senders").write_text("mrcore-senders 1\nann 1 2 3\n")
    with pytest.raises(CorruptionError, match="senders, line 2: remove the file"):
        Senders(spool)
    spool.close()


def test_the_page_on_spools_shows_what_is_written(tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "docs/reference/formats/spool.md").read_text()
    lines = re.findall(r'^sender   (\{"ts": 1.*\n)', page, re.MULTILINE)
    spool = Spool(bytes(tmp_path / "spool"), "jsonl")
    senders = Senders(spool)
    senders.log_append("till-7", len(lines), len("".join(lines)))
    assert f"```\n{(tmp_path / 'spool/_work/senders').read_text()}```" in page
    senders.close()
    spool.close()
