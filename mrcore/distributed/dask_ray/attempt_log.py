"""A node's log of finished attempts, by which the worker of a resumed job takes over the outputs of its predecessor.

The log is in the worker's temporary directory, beside the folder ``worker``::

    name := "finished-" NODE "-" OUTPUT "-" JOB "-" RUN
    file := ("\\n" record)*      an AttemptCommitted in JSON; its holder is empty if the file is known to be gone

A record is written before the coordinator hears of its attempt, and stays when the output is released. The log is not
synced, since it is of use only while the node lives. It needs no version: step names depend on that of mrcore.

The successor renames the job's folder and deletes the log, at which the predecessor exits. It has new ports and tokens,
so an earlier driver that still lives cannot reach the outputs, and no secret has to outlive a driver.
"""

from __future__ import annotations

import contextlib
import glob
import os
from pathlib import Path

import msgspec

from mrcore.engine.spec import TaskResult
from mrcore.errors import MrcoreError
from mrcore.scheduler.records import AttemptCommitted
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.wire.cluster_messages import AttemptFinished


class Handover(msgspec.Struct, frozen=True):
    """Tells the worker of a resumable job whose outputs it takes over.

    Attributes:
        job, run: the job's name on the cluster, and how many runs it had before this one.
        output: a digest of where the job writes.
        node: a digest of the node's name, because several nodes may share a temporary directory.
        secret: from which the coordinator makes the keys of steps.
        replaces: the driver has just claimed the output, so other jobs that wrote there are over.
    """

    job: str
    run: int
    output: str
    node: str = ""
    secret: bytes = b""
    replaces: bool = False


class SupersededError(MrcoreError):
    """A later run of the job has a worker on this node."""

    _is_fenced = True


class AttemptLog:
    """The log in the temporary directory ``work``."""

    def __init__(self, work: bytes, handover: Handover) -> None:
        self.handover = handover
        self._work = Path(os.fsdecode(work))
        self.path = self._work / f"finished-{handover.node}-{handover.output}-{handover.job}-{handover.run}"
        self.folder = self._work / "worker" / "jobs" / handover.job
        self.inherited_steps: set[str] = set()
        self.is_empty = True

    def take_over(self, holder: str) -> list[AttemptCommitted]:
        """Begins the log with the records of earlier runs, whose outputs move to the worker ``holder``.

        Raises:
            SupersededError: nothing of the later run was touched.
        """
        handover = self.handover
        records: list[AttemptCommitted] = []
        for name in glob.glob(f"mrcore-*/finished-{handover.node}-*-*-*", root_dir=self._work.parent):
            earlier = self._work.parent / name
            *_, output, job, run = earlier.name.split("-")
            with contextlib.suppress(OSError, ValueError):  # its worker is exiting, so its tasks run again
                if earlier.parent.lstat().st_uid != os.geteuid():
                    continue
                if job == handover.job and int(run) > handover.run:
                    raise SupersededError("another run has resumed this job: let that one finish it")
                if job == handover.job:
                    records += self._inherit(earlier, holder)
                elif handover.replaces and output == handover.output:
                    earlier.unlink()
        with writing(os.fsencode(self.path)):
            self.path.write_bytes(b"".join(map(_encode, records)))
        self.inherited_steps = {record.job for record in records}
        self.is_empty = not records
        return records

    def _inherit(self, earlier: Path, holder: str) -> list[AttemptCommitted]:
        taken = self._work / earlier.parent.name
        taken.mkdir()
        with contextlib.suppress(FileNotFoundError):  # a worker without outputs has no folder
            (earlier.parent / self.folder.relative_to(self._work)).rename(taken)
        records = {str(record.id): record for record in decode_log(earlier.read_bytes())}
        earlier.unlink()
        self.folder.mkdir(0o700, exist_ok=True)
        # The other files are unfinished, or copies of the earlier driver's files, whose names the next one uses again.
        outputs = {name for name in os.listdir(taken) if name.partition(".part-")[0] in records}
        for name in sorted(outputs):
            (taken / name).rename(self.folder / name)
        remove_tree(os.fsencode(taken), ignore_errors=True)
        return [
            msgspec.structs.replace(record, holder=holder if name in outputs else "")
            for name, record in records.items()
        ]

    def append(self, report: AttemptFinished, holder: str) -> None:
        """Records an attempt. If the disk is full, a resumed job repeats it."""
        check = int.from_bytes(report.output_check, "big")
        if not check and msgspec.msgpack.decode(report.result, type=TaskResult).uploaded is not None:
            return  # it only stood in for a task whose receipt this driver has, and the next one may lack that
        record = AttemptCommitted(*report.attempt, holder, report.output_bytes, check, report.counters, report.result)
        with contextlib.suppress(OSError), self.path.open("r+b") as file:  # a deleted log must not come back
            file.seek(0, os.SEEK_END)
            file.write(_encode(record))
        self.is_empty = False


def _encode(record: AttemptCommitted) -> bytes:
    return b"\n" + msgspec.json.encode(record)


def decode_log(content: bytes) -> list[AttemptCommitted]:
    """Returns the records of a log, without those that were written in part."""
    records = []
    for line in content.split(b"\n"):
        with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError):
            records.append(msgspec.json.decode(line, type=AttemptCommitted))
    return records
