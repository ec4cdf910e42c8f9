"""Writes a job's result into a directory, as part files.

The sink takes a file in the directory for somebody else's until it is proved to be ours: ``_work`` by its owner, its
permissions and the names in it, parts by a manifest that lists them. It leaves all other files alone; if one of them is
in the way, it refuses the job before that runs.
"""

from __future__ import annotations

import contextlib
import json
import os
import stat

import msgspec

from mrcore.engine.spec import TaskResult
from mrcore.errors import OutputExistsError, UsageError, reason, shown
from mrcore.formats.discovery.inputs import (
    OUTPUT_IDENTITY,
    OUTPUT_MANIFEST,
    OUTPUT_MARKER,
    OUTPUT_RECEIPT,
    OUTPUT_SKIPPED,
    OUTPUT_STREAM,
    OUTPUT_WORK,
)
from mrcore.runtime.sinks.part_names import with_names
from mrcore.runtime.sinks.publication import Publication
from mrcore.runtime.sinks.separation import regular_file, regular_files
from mrcore.runtime.sinks.spelling import COMMAND, Spelling
from mrcore.storage.filesystem.files import write_error, writing
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, others_may_write, why_not_own
from mrcore.storage.filesystem.removal import list_names, remove_empty
from mrcore.storage.intermediate.work_files import DONE, MOVES, OLD, Remedies, check_work, foreign, open_to_others
from mrcore.storage.intermediate.workdir import LOCK, WorkDir
from mrcore.storage.outputs.manifest import DATASET_CONFIG, FORMAT, REPORTS, Part, is_part_name, read_parts, version_of
from mrcore.storage.outputs.output_guard import check_output, claim_output, is_job_running, job_is_running
from mrcore.storage.outputs.partfile import PartWriter, copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

_OTHERS = stat.S_IWGRP | stat.S_IWOTH
BESIDE = (OUTPUT_MARKER, OUTPUT_IDENTITY, OUTPUT_SKIPPED, OUTPUT_RECEIPT)  # the marker goes first


class DirectorySink:
    """Writes ``part-00000…``, ``_manifest.json`` and ``_identity``, and last ``_SUCCESS``.

    Args:
        path: a directory that does not exist yet or is empty.
        overwrite: replace the output of an earlier job in the directory; other files are left alone.
        resume: resume what an interrupted job left there; begin anew if there is nothing.
        spelling: how errors name the options.
    """

    ordered = False
    durable = True
    is_resumable = True
    is_final = False
    ending = ""
    upload = ""
    has_begun_commit = False

    def __init__(
        self, path: bytes, *, overwrite: bool = False, resume: bool = False, spelling: Spelling = COMMAND
    ) -> None:
        check_flags(overwrite, resume, spelling)
        self.path = path.rstrip(b"/") or b"/"
        self.resumed = False
        self.spelling = spelling
        self._overwrite = overwrite
        self.may_resume = resume
        self._made: list[bytes] = []
        self._mode: int | None = None  # permissions that the directory gets at the end
        self._known: set[str] = set()  # our parts in the directory
        self._is_output = False  # whether the directory has a manifest of ours
        elsewhere = f"choose another directory with {spelling.output}"
        anew = f"start over with {spelling.overwrite}"
        self._remedies = Remedies(elsewhere, anew)
        self._publication = Publication(self.path, self._in(OUTPUT_WORK), elsewhere)
        self._parts: list[TaskResult] = []

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the path of ``_work``."""
        return self._in(OUTPUT_WORK)

    def files(self) -> dict[FileId, bytes]:
        """Returns the files in the directory, or the file that has its name."""
        return regular_files(self.path) | regular_file(self.path)

    # ---- before the job -----------------------------------------------------------------

    def find_finished(self) -> list[Part] | None:
        """Returns the parts of a complete output, if the job is to be resumed; None if there is work to do.

        Raises:
            OutputExistsError: the output is not as its job left it.
        """
        if not self.may_resume or not os.path.lexists(self._in(OUTPUT_MARKER)):
            return None
        if os.path.lexists(self._in(OUTPUT_WORK)):
            lock = self._claim(alone=False)
            left = set(list_names(self._in(OUTPUT_WORK))) - {LOCK}
            if left and DONE not in left:
                os.close(lock)  # an interrupted job was about to replace this complete output
                return None
            self._remove_work(lock)  # the job died after its commit, while it removed this
        parts = read_parts(self._in(OUTPUT_MANIFEST))
        if parts is None:
            raise foreign(self._in(OUTPUT_MANIFEST), "it is not an mrcore manifest", self._remedies.elsewhere)
        for part in parts:
            self._check_part(part)
        return parts

    def remove_leftovers(self, tmp: bytes) -> None:
        """Does nothing: :meth:`find_finished` has."""

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found, as ``overwrite`` does."""
        self._overwrite = True

    def _check_part(self, part: Part) -> None:
        name = os.fsencode(part.file)
        try:
            status = os.lstat(self._in(name))
        except FileNotFoundError:
            raise self._changed(name, "it is missing") from None
        if not stat.S_ISREG(status.st_mode) or status.st_size != part.bytes:
            raise self._changed(name, f"it is no longer a file of {part.bytes} bytes")

    def _changed(self, name: bytes, why: str) -> OutputExistsError:
        return OutputExistsError(f"output was changed: {shown(self._in(name))}: {why}: {self._remedies.anew}")

    def open(self, tmp: bytes) -> WorkDir:
        """Makes the directory and ``_work`` in it; see :class:`mrcore.runtime.sinks.base.Sink`."""
        # a job that runs again opens it again
        self.resumed = False
        self._made = []
        self._parts = []
        check_output(self.path)
        self._check_kind()
        work = self._open_work()
        try:
            claim_output(self.path)
        except BaseException:
            (work.keep if self.resumed else work.remove)()
            raise
        return work

    def _open_work(self) -> WorkDir:
        with writing(self.path):
            self._make(self.path)
            present = list_names(self.path)
        if present and not self._overwrite and not (self.may_resume and OUTPUT_WORK in present):
            raise self._exists(present)
        self._learn(self._in(OUTPUT_MANIFEST))
        if OUTPUT_WORK not in present:
            self._check_in_the_way(present)
            self._close_to_others()
            return WorkDir(self._in(OUTPUT_WORK), named=True)
        lock = self._claim(alone=self.may_resume)
        try:
            self._learn(self._in(OUTPUT_WORK, OUTPUT_MANIFEST))
            self._check_in_the_way(present)
        except BaseException:
            os.close(lock)
            raise
        if self.may_resume:
            for name in _names_of_old(self._in(OUTPUT_WORK)):  # the interrupted run was about to replace them
                os.unlink(self._in(OUTPUT_WORK, name))
            self._publication.take_back()
            self.resumed = True
            return WorkDir(self._in(OUTPUT_WORK), lock, named=True)
        self._remove_work(lock)
        return WorkDir(self._in(OUTPUT_WORK), named=True)

    def _in(self, *names: bytes) -> bytes:
        return os.path.join(self.path, *names)

    def _learn(self, manifest: bytes) -> None:
        parts = read_parts(manifest)
        self._is_output |= parts is not None
        self._known |= {part.file for part in parts or ()}

    def _exists(self, present: list[bytes]) -> OutputExistsError:
        words = self.spelling
        if is_job_running(self.path):
            return job_is_running(self.path, words.output, words.overwrite)
        if OUTPUT_WORK in present:
            how = f"continue it with {words.resume}, or start over with {words.overwrite}"
            return OutputExistsError(f"output of an unfinished job: {shown(self.path)}: {how}")
        how = f"choose another directory, or add {words.overwrite}, which replaces only mrcore's own files"
        return OutputExistsError(f"output exists: {shown(self.path)}: {how}")

    def _check_kind(self) -> None:
        """Refuses the path of a file, as the user may mean a single file."""
        if os.path.exists(self.path) and not os.path.isdir(self.path):
            words = self.spelling
            more = f" {words.overwrite}" if os.path.isfile(self.path) else ""
            how = "choose a directory"
            if not self.may_resume:
                how = f"add {words.single}{more} to write one file, or {how}"
            raise OutputExistsError(f"output is not a directory: {shown(self.path)}: {how}")

    def _check_in_the_way(self, present: list[bytes]) -> None:
        """Refuses to write if a file that no manifest of ours lists has a name that the result needs."""
        for name in sorted(present):
            if not self._may_replace(name):
                how = f"move it away, or {self._remedies.elsewhere}"
                raise foreign(self._in(name), "no mrcore manifest lists it", how)

    def check_free(self, names: Iterable[str]) -> None:
        """Does the same for the files of a corpus job, which may have any names."""
        for name in names:
            if name not in self._known and os.path.lexists(path := self._in(os.fsencode(name))):
                raise foreign(path, "no mrcore manifest lists it", f"move it away, or {self._remedies.elsewhere}")

    def _may_replace(self, name: bytes) -> bool:
        """Whether the file of this name is ours, or is not in the way."""
        is_part = is_part_name(os.fsdecode(name))
        if not is_part and name not in (OUTPUT_MANIFEST, *BESIDE):
            return True
        status = os.lstat(self._in(name))
        if not stat.S_ISREG(status.st_mode):
            return False
        if is_part:
            return os.fsdecode(name) in self._known
        return self._is_output or (name == OUTPUT_MARKER and not status.st_size)

    def _make(self, path: bytes) -> None:
        try:
            os.mkdir(path)
        except FileExistsError:
            if not os.path.isdir(path):
                raise
            return
        except FileNotFoundError:
            parent = os.path.dirname(path.rstrip(b"/"))
            if not parent:  # the current directory is gone
                raise
            self._make(parent)
            os.mkdir(path)
        self._made.append(path)

    def _close_to_others(self) -> None:
        """Until the job is done, keeps others from writing to a directory that we made, so that it can be resumed."""
        if self.path not in self._made:
            return
        mode = stat.S_IMODE(os.lstat(self.path).st_mode)
        if mode & _OTHERS:
            with contextlib.suppress(OSError):  # a file system with fixed permissions; only resuming needs this
                os.chmod(self.path, mode & ~_OTHERS)
                self._mode = mode

    # ---- an earlier run's work directory ------------------------------------------------

    def _claim(self, *, alone: bool) -> int:
        """Checks that the work directory is ours and that its job is dead; returns the descriptor that holds its lock.

        Args:
            alone: check that nobody else could change the files in it, because this job will read them.
        """
        work = self._in(OUTPUT_WORK)
        with writing(self.path):
            folder = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            if alone:
                self._check_alone(folder)
            try:
                fd = open_own_folder(OUTPUT_WORK, dir_fd=folder)
            except PermissionError as error:
                raise foreign(work, reason(error), f"move it away, or {self._remedies.elsewhere}") from error
        except OSError as error:
            with writing(work):
                raise error
        finally:
            os.close(folder)
        try:
            check_work(fd, work, self._remedies, alone=alone)
            return self._lock_dead(fd, work)
        finally:
            os.close(fd)

    def _check_alone(self, folder: int) -> None:
        """Refuses a directory in which other users could replace ``_work``."""
        status = os.fstat(folder)
        why = why_not_own(status, b".", folder)
        if why and status.st_uid != 0:
            raise foreign(self.path, why, self._remedies.elsewhere)
        if others_may_write(status, folder):
            raise open_to_others(self.path, self._remedies.anew)

    def _lock_dead(self, fd: int, work: bytes) -> int:
        with writing(work):
            lock = open_own_file(LOCK, os.O_RDWR | os.O_CREAT, dir_fd=fd)
        try:
            lock_file(lock)
            if not os.path.samestat(os.fstat(lock), os.lstat(os.path.join(work, LOCK))):
                raise BlockingIOError
        except (BlockingIOError, FileNotFoundError):
            os.close(lock)
            raise job_is_running(self.path, self.spelling.output, self.spelling.overwrite) from None
        except OSError as error:
            os.close(lock)
            raise write_error(self.path, error) from error
        return lock

    def _remove_work(self, lock: int) -> None:
        work = self._in(OUTPUT_WORK)
        WorkDir(work, lock, named=True).remove()
        if os.path.lexists(work):
            raise foreign(work, "it cannot be emptied", self._remedies.elsewhere)

    # ---- the result ---------------------------------------------------------------------

    def adopt(self, task: int) -> bytes | None:
        """Returns the path of a part that the resumed run had published already, or None."""
        path = self._in(b"part-%05d%s" % (task, self.ending.encode()))
        return path if self.resumed and os.path.isfile(path) and not os.path.islink(path) else None

    def leave(self, fetch: object) -> bool:
        """Returns False: the parts are wanted here."""
        return False

    def take(self, part: TaskResult) -> None:
        """Keeps the part for :meth:`commit`; copies it first if the job's work directory is on another file system."""
        work = self._in(OUTPUT_WORK)
        if os.lstat(part.output).st_dev != os.lstat(work).st_dev:
            path = os.path.join(work, b"copy-%d" % len(self._parts))
            with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
                os.unlink(path)
            copy_part(part.output, path)
            part = msgspec.structs.replace(part, output=path)
        self._parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text into a part, the only one; returns its size in bytes."""
        path = self._in(OUTPUT_WORK, b"result")
        with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
            os.unlink(path)
        with PartWriter(path) as part:
            for block in blocks:
                part.write(block)
        self.take(TaskResult(0, path, 0, part.size, 0, records, part.check))
        return part.size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Renames into place the parts, then the identity and the manifest, and last the marker.

        Whatever needs space on the disk is written before the first rename.
        """
        named = with_names(self._parts, self.ending)
        more = files_beside(named, self.ending, job, identity, skipped)
        prepared = self._write(OUTPUT_MANIFEST, more.pop(OUTPUT_MANIFEST))
        written = [(self._write(name, content), name) for name, content in more.items()]
        marker = self._write(OUTPUT_MARKER, b"")
        files = [(part.output, os.fsencode(name)) for name, part in named]
        if any(part.folder for _, part in named):
            self._write(MOVES, self._publication.moves(files))
        self._put_old_aside()
        publish = self._publication.publish
        outputs = [publish(path, name) for path, name in files]
        for path, name in written:
            publish(path, name)
        publish(prepared, OUTPUT_MANIFEST)
        self._write(DONE, b"")
        publish(marker, OUTPUT_MARKER)
        self._publication.sync()
        if self._mode is not None:
            with writing(self.path):
                os.chmod(self.path, self._mode)
        return tuple([path for path, (name, _) in zip(outputs, named, strict=True) if name not in REPORTS])

    def settle(self) -> None:
        """Makes the commit final; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._publication.settle()

    def _write(self, name: bytes, content: bytes) -> bytes:
        path = self._in(OUTPUT_WORK, name)
        with writing(path):
            with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
                os.unlink(path)
            with open(path, "xb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
        return path

    def _put_old_aside(self) -> None:
        """Moves an earlier output away: first the marker, last the manifest, because it lists which files are ours."""
        with writing(self.path):
            present = list_names(self.path)
            if OUTPUT_STREAM in present:  # a stream has found the directory empty at the same moment
                check_output(self.path)
            self._check_in_the_way(present)
        parts = [os.fsencode(name) for name in sorted(self._known)]
        wanted = (*BESIDE, *[name for name in parts if not os.path.isdir(self._in(name))], OUTPUT_MANIFEST)
        self._publication.put_aside([name for name in wanted if os.path.lexists(self._in(name))])

    def undo(self) -> None:
        """Removes what was published, and moves the earlier output back."""
        self._publication.undo()

    def abandon(self) -> None:
        """Removes the directories that open() made, if they are empty."""
        with contextlib.suppress(OSError):
            for path in reversed(self._made):
                remove_empty(path)


def check_flags(overwrite: bool, resume: bool, spelling: Spelling) -> None:
    """Raises UsageError if a job is both to replace and to resume."""
    if overwrite and resume:
        how = f"remove {spelling.resume} to start over, or {spelling.overwrite} to continue"
        raise UsageError(f"cannot both resume and overwrite: {how}")


def files_beside(
    named: Sequence[tuple[str, TaskResult]],
    ending: str,
    job: Mapping[str, object],
    identity: bytes | None,
    skipped: Skipped | None,
) -> dict[bytes, bytes]:
    """Returns the content of the files that describe some parts, by name. The manifest is the last."""
    listed = [
        {"file": name, "records": part.records_out, "bytes": part.bytes_out, "xxh3": part.check}
        | ({"types": part.types} if part.types else {})
        for name, part in named
    ]
    version = version_of(ending, [name for name, _ in named], [kind for _, part in named for kind in part.types])
    parts = [one for one in listed if one["file"] not in REPORTS]
    manifest: dict[str, object] = {"format": FORMAT, "version": version, "job": job, "parts": parts}
    if reports := [one for one in listed if one["file"] in REPORTS]:
        # The released reports keep their places in this list.
        manifest["reports"] = sorted(reports, key=lambda report: report["file"] == DATASET_CONFIG)
    more = {} if identity is None else {OUTPUT_IDENTITY: identity}
    if skipped is not None and skipped.total:
        manifest["skipped"] = skipped.total
        more[OUTPUT_SKIPPED] = skipped.lines()
    return more | {OUTPUT_MANIFEST: json.dumps(manifest, indent=1).encode() + b"\n"}


def _names_of_old(work: bytes) -> list[bytes]:
    return [name for name in os.listdir(work) if name.startswith(OLD)]
