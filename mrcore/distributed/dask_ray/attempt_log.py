"""A node's log of finished attempts, which lets the worker of a resumed job inherit its predecessor's outputs.

The log is in the worker's temporary directory, next to the subdirectory ``worker``::

    name := "finished-" NODE "-" OUTPUT "-" JOB "-" RUN
    file := ("\\n" record)*      an AttemptCommitted in JSON; its holder is empty if the file is known to be gone

A record is written before its attempt is reported to the coordinator, and remains after the output is released. The log
is not synced, since it is useful only while the node stays up. It needs no format version, because step names depend on
the mrcore version.

The successor renames the job's directory and deletes the log, which makes the predecessor exit. The successor has new
ports and tokens, so an earlier driver that is still running cannot reach the outputs, and no secret has to outlive a
driver.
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
    """Identifies a run of a resumable job, so that its worker can find the outputs of earlier runs.

    Attributes:
        job, run: the job's name on the cluster, and the number of earlier runs.
        output: a digest of the job's output location.
        node: a digest of the node's name, because several nodes may share a temporary directory.
        secret: the secret from which the coordinator derives the keys of steps.
        replaces: whether the driver has just claimed the output, which makes other jobs that wrote there obsolete.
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
    """The log of one worker's finished attempts, stored in the temporary directory ``work``."""

    def __init__(self, work: bytes, handover: Handover) -> None:
        self.handover = handover
        self._work = Path(os.fsdecode(work))
        self.path = self._work / f"finished-{handover.node}-{handover.output}-{handover.job}-{handover.run}"
        self.folder = self._work / "worker" / "jobs" / handover.job
        self.inherited_steps: set[str] = set()
        self.is_empty = True

    def take_over(self, holder: str) -> list[AttemptCommitted]:
        """Moves the outputs of earlier runs to the worker ``holder``, and logs and returns their records.

        Raises:
            SupersededError: a later run has a worker on this node. Its files are left untouched.
        """
        handover = self.handover
        records: list[AttemptCommitted] = []
        for name in glob.glob(f"mrcore-*/finished-{handover.node}-*-*-*", root_dir=self._work.parent):
            earlier_log = self._work.parent / name
            *_, output, job, run = earlier_log.name.split("-")
            with contextlib.suppress(OSError, ValueError):  # its worker is exiting, so its tasks run again
                if earlier_log.parent.lstat().st_uid != os.geteuid():
                    continue
                if job == handover.job and int(run) > handover.run:
                    raise SupersededError("another run has resumed this job: let that one finish it")
                if job == handover.job:
                    records += self._inherit(earlier_log, holder)
                elif handover.replaces and output == handover.output:
                    earlier_log.unlink()
        with writing(os.fsencode(self.path)):
            self.path.write_bytes(b"".join(map(_encode, records)))
        self.inherited_steps = {record.job for record in records}
        self.is_empty = not records
        return records

    def _inherit(self, earlier_log: Path, holder: str) -> list[AttemptCommitted]:
        """Moves one earlier run's outputs into this worker's directory, deletes its log, and returns its records."""
        staging = self._work / earlier_log.parent.name
        staging.mkdir()
        with contextlib.suppress(FileNotFoundError):  # a worker without outputs has no job directory
            (earlier_log.parent / self.folder.relative_to(self._work)).rename(staging)
        records = {str(record.id): record for record in decode_log(earlier_log.read_bytes())}
        earlier_log.unlink()
        self.folder.mkdir(0o700, exist_ok=True)
        # Keep only logged outputs. The other files are unfinished, or are copies of the earlier driver's files, whose
        # names the next driver reuses.
        outputs = {name for name in os.listdir(staging) if name.partition(".part-")[0] in records}
        for name in sorted(outputs):
            (staging / name).rename(self.folder / name)
        remove_tree(os.fsencode(staging), ignore_errors=True)
        return [
            msgspec.structs.replace(record, holder=holder if name in outputs else "")
            for name, record in records.items()
        ]

    def append(self, report: AttemptFinished, holder: str) -> None:
        """Appends a finished attempt to the log. If the write fails, a resumed job simply repeats the task."""
        check = int.from_bytes(report.output_check, "big")
        if not check and msgspec.msgpack.decode(report.result, type=TaskResult).uploaded is not None:
            # This attempt did no work, because its task's output was already uploaded and this driver has the receipt.
            # Do not log it, since the next driver may lack that receipt.
            return
        record = AttemptCommitted(*report.attempt, holder, report.output_bytes, check, report.counters, report.result)
        with contextlib.suppress(OSError), self.path.open("r+b") as file:  # do not recreate a deleted log
            file.seek(0, os.SEEK_END)
            file.write(_encode(record))
        self.is_empty = False


def _encode(record: AttemptCommitted) -> bytes:
    return b"\n" + msgspec.json.encode(record)


def decode_log(content: bytes) -> list[AttemptCommitted]:
    """Returns the records of a log, skipping any that were only partly written."""
    records = []
    for line in content.split(b"\n"):
        with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError):
            records.append(msgspec.json.decode(line, type=AttemptCommitted))
    return records
