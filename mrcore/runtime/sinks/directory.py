"""Writes a job's result into a directory, as part files.

The sink treats a file in the directory as foreign until it is proved to belong to mrcore: ``_work`` by its owner,
permissions and contents, and a part file by a manifest that lists it. Foreign files are never touched. If one has a
name that the result needs, the job is rejected before it runs.
"""

from __future__ import annotations

import contextlib
import json
import os
import stat

import msgspec

from mrcore.base.shell import quote_path
from mrcore.engine.spec import TaskResult
from mrcore.errors import InputError, MrcoreError, OutputExistsError, UsageError, reason, shown
from mrcore.formats.discovery.inputs import (
    OUTPUT_IDENTITY,
    OUTPUT_MANIFEST,
    OUTPUT_MARKER,
    OUTPUT_RECEIPT,
    OUTPUT_SKIPPED,
    OUTPUT_STREAM,
    OUTPUT_WORK,
)
from mrcore.formats.discovery.report_folders import REPORT_MARKER
from mrcore.runtime.sinks.base import SinkDefaults
from mrcore.runtime.sinks.part_names import with_names
from mrcore.runtime.sinks.publication import Publication
from mrcore.runtime.sinks.separation import regular_file, regular_files
from mrcore.runtime.sinks.spelling import COMMAND, Spelling
from mrcore.storage.filesystem.files import closing_fd, write_error, writing
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, others_may_write, why_not_own
from mrcore.storage.filesystem.removal import list_names, remove_empty
from mrcore.storage.filesystem.small_files import read_beginning, read_own_file
from mrcore.storage.intermediate.work_files import (
    DONE,
    FAILED,
    MOVES,
    OLD,
    Remedies,
    check_work,
    unmanaged_path_error,
    writable_by_others_error,
)
from mrcore.storage.intermediate.workdir import LOCK, WorkDir
from mrcore.storage.outputs.manifest import FORMAT, REPORTS, Part, is_part_name, read_parts, version_of
from mrcore.storage.outputs.output_guard import check_output, claim_output, is_job_running, running_job_error
from mrcore.storage.outputs.partfile import PartWriter, copy_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

_WRITABLE_BY_OTHERS = stat.S_IWGRP | stat.S_IWOTH
# The success marker must be first.
METADATA_FILE_NAMES = (OUTPUT_MARKER, OUTPUT_IDENTITY, OUTPUT_SKIPPED, OUTPUT_RECEIPT)


class DirectorySink(SinkDefaults):
    """A sink that writes ``part-00000…``, ``_manifest.json``, ``_identity`` and finally ``_SUCCESS``.

    Args:
        path: a directory that does not exist yet or is empty.
        overwrite: replace the output of an earlier job in the directory; other files are left alone.
        resume: resume an interrupted job in the directory, or start from scratch if there is none.
        spelling: how errors name the options.
    """

    ordered = False
    durable = True
    is_resumable = True
    is_final = False
    ending = ""
    upload = ""
    has_begun_commit = False
    discards_work = False
    has_discarded_failed_work = False
    _directory_mode = 0o777  # of a new directory, before the umask

    def __init__(
        self, path: bytes, *, overwrite: bool = False, resume: bool = False, spelling: Spelling = COMMAND
    ) -> None:
        check_flags(overwrite, resume, spelling)
        self.path = path.rstrip(b"/") or b"/"
        self.resumed = False
        self.spelling = spelling
        self.may_overwrite = overwrite
        self.may_resume = resume
        self._created_directories: list[bytes] = []
        self._mode: int | None = None  # the permissions to restore after the commit
        self._listed_parts: set[str] = set()  # the names of the part files that a manifest lists
        self._is_output = False  # whether the directory has an mrcore manifest
        elsewhere = f"choose another directory with {spelling.output}"
        start_over = f"start over with {spelling.overwrite}"
        self._remedies = Remedies(elsewhere, start_over)
        self._publication = Publication(self.path, self._path_in_output(OUTPUT_WORK), elsewhere)
        self._parts: list[TaskResult] = []

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the path of ``_work``."""
        return self._path_in_output(OUTPUT_WORK)

    def files(self) -> dict[FileId, bytes]:
        """Returns the regular files in the directory, or the output path itself if it is a regular file."""
        return regular_files(self.path) | regular_file(self.path)

    # ---- before the job -----------------------------------------------------------------

    def find_finished(self) -> list[Part] | None:
        """Returns the parts of the output if a job to be resumed is already complete, and otherwise None.

        Raises:
            OutputExistsError: the output was modified after its job finished.
        """
        if not self.may_resume or not os.path.lexists(self._path_in_output(OUTPUT_MARKER)):
            return None
        if os.path.lexists(self._path_in_output(OUTPUT_WORK)):
            lock = self._claim(alone=False)
            leftovers = set(list_names(self._path_in_output(OUTPUT_WORK))) - {LOCK}
            if leftovers and DONE not in leftovers:
                os.close(lock)  # an interrupted job was about to replace this complete output
                return None
            self._remove_work(lock)  # the job was killed after its commit, while removing _work
        parts = read_parts(self._path_in_output(OUTPUT_MANIFEST))
        if parts is None:
            raise unmanaged_path_error(
                self._path_in_output(OUTPUT_MANIFEST), "it is not an mrcore manifest", self._remedies.elsewhere
            )
        for part in parts:
            self._check_part(part)
        return parts

    def remove_leftovers(self, tmp: bytes) -> None:
        """Does nothing, because :meth:`find_finished` has already removed them."""

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found, as ``overwrite`` does."""
        self.may_overwrite = True

    def stored_identity(self) -> None:
        """Returns None, because the identity of an unfinished job is in the work directory."""

    def has_failed_work(self) -> bool:
        """Whether ``_work`` holds the kept work of a run that failed."""
        return os.path.lexists(self._path_in_output(OUTPUT_WORK, FAILED))

    def failed_job(self) -> str:
        """Returns the ID of the failed run whose work is in ``_work``; empty if there is none."""
        return os.fsdecode(read_own_file(self._path_in_output(OUTPUT_WORK, FAILED)) or b"")

    def mark_failed(self, *, has_failed: bool, job_id: str = "") -> None:
        """Records whether the work is that of a failed run. Without the marker, it is that of an interrupted run."""
        with contextlib.suppress(OSError, MrcoreError):
            if has_failed:
                self._write(FAILED, job_id.encode())
            else:
                os.unlink(self._path_in_output(OUTPUT_WORK, FAILED))

    def obstacle_to_resuming(self) -> str:
        """Returns a request to restrict the directory's permissions if other users may write to it; else empty."""
        with contextlib.suppress(OSError), closing_fd(os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)) as fd:
            if others_may_write(os.fstat(fd), fd):
                return f"other users may write to the directory (chmod go-w {quote_path(self.path)})"
        return ""

    def _check_part(self, part: Part) -> None:
        """Raises OutputExistsError unless the part is a regular file with the size that the manifest records."""
        name = os.fsencode(part.file)
        try:
            status = os.lstat(self._path_in_output(name))
        except FileNotFoundError:
            raise self._output_changed_error(name, "it is missing") from None
        if not stat.S_ISREG(status.st_mode) or status.st_size != part.bytes:
            raise self._output_changed_error(name, f"it is no longer a file of {part.bytes} bytes")

    def _output_changed_error(self, name: bytes, problem: str) -> OutputExistsError:
        return OutputExistsError(
            f"output was changed: {shown(self._path_in_output(name))}: {problem}: {self._remedies.anew}"
        )

    def open(self, tmp: bytes) -> WorkDir:
        """Creates and claims the output directory, and returns its work directory, ``_work``."""
        # Reset the state: a job that is rerun opens the sink again.
        self.resumed = False
        self.has_discarded_failed_work = False
        self._created_directories = []
        self._parts = []
        check_output(self.path)
        self._check_is_directory()
        work = self._open_work()
        try:
            claim_output(self.path)
        except BaseException:
            (work.keep if self.resumed else work.remove)()
            raise
        return work

    def _open_work(self) -> WorkDir:
        """Creates ``_work``, or takes over that of an interrupted run, after checking for conflicting files."""
        with writing(self.path):
            self._create_directories(self.path, self._directory_mode)
            existing_names = self._existing_names()
        has_failed_work = OUTPUT_WORK in existing_names and self.has_failed_work()
        obstacles = [name for name in existing_names if not (has_failed_work and name == OUTPUT_WORK)]
        if obstacles and not self.may_overwrite and not (self.may_resume and OUTPUT_WORK in existing_names):
            raise self._output_exists_error(obstacles)
        self._load_manifest(self._path_in_output(OUTPUT_MANIFEST))
        if OUTPUT_WORK not in existing_names:
            self._check_name_conflicts(existing_names)
            self._restrict_permissions()
            return WorkDir(self._path_in_output(OUTPUT_WORK), named=True)
        resumes = self.may_resume and not self.discards_work
        lock = self._claim(alone=resumes)
        try:
            self._load_manifest(self._path_in_output(OUTPUT_WORK, OUTPUT_MANIFEST))
            self._check_name_conflicts(existing_names)
        except BaseException:
            os.close(lock)
            raise
        if resumes:
            # Files of an older output that the interrupted commit had moved aside.
            for name in _names_of_old(self._path_in_output(OUTPUT_WORK)):
                os.unlink(self._path_in_output(OUTPUT_WORK, name))
            self._publication.take_back()
            self.resumed = True
            return WorkDir(self._path_in_output(OUTPUT_WORK), lock, named=True)
        self._remove_work(lock)
        self.has_discarded_failed_work = has_failed_work
        return WorkDir(self._path_in_output(OUTPUT_WORK), named=True)

    def _existing_names(self) -> list[bytes]:
        return list_names(self.path)

    def _path_in_output(self, *names: bytes) -> bytes:
        return os.path.join(self.path, *names)

    def _load_manifest(self, manifest: bytes) -> None:
        """Marks the part files in a manifest as belonging to mrcore. A missing or foreign manifest is ignored."""
        parts = read_parts(manifest)
        self._is_output |= parts is not None
        self._listed_parts |= {part.file for part in parts or ()}

    def _output_exists_error(self, existing_names: list[bytes]) -> OutputExistsError:
        """Returns the error for a non-empty directory: it holds a running job, an unfinished job or other files."""
        spelling = self.spelling
        if is_job_running(self.path):
            return running_job_error(self.path, spelling.output, spelling.overwrite)
        if OUTPUT_WORK in existing_names:
            remedy = f"continue it with {spelling.resume}, or start over with {spelling.overwrite}"
            return OutputExistsError(
                f"the directory holds the output of an unfinished job: {shown(self.path)}: {remedy}"
            )
        remedy = f"choose another directory, or add {spelling.overwrite}, which replaces only mrcore's own files"
        return OutputExistsError(f"output exists: {shown(self.path)}: {remedy}")

    def _check_is_directory(self) -> None:
        """Raises OutputExistsError if the path exists but is not a directory; the user may want a single file."""
        if os.path.exists(self.path) and not os.path.isdir(self.path):
            spelling = self.spelling
            overwrite_option = f" {spelling.overwrite}" if os.path.isfile(self.path) else ""
            remedy = "choose a directory"
            if not self.may_resume:
                remedy = f"add {spelling.single}{overwrite_option} to write one file, or {remedy}"
            raise OutputExistsError(f"output is not a directory: {shown(self.path)}: {remedy}")

    def _check_name_conflicts(self, existing_names: list[bytes]) -> None:
        """Raises OutputExistsError if a file that no mrcore manifest lists has a name that the result needs."""
        if REPORT_MARKER in existing_names:  # readers would skip the result
            raise OutputExistsError(f"this is the report of a job: {shown(self.path)}: {self._remedies.elsewhere}")
        for name in sorted(existing_names):
            if not self._may_replace(name):
                remedy = f"move it away, or {self._remedies.elsewhere}"
                raise unmanaged_path_error(self._path_in_output(name), "no mrcore manifest lists it", remedy)

    def check_free(self, names: Iterable[str]) -> None:
        """Raises OutputExistsError if a file that no manifest lists has one of a corpus job's output names."""
        for name in names:
            if name not in self._listed_parts and os.path.lexists(path := self._path_in_output(os.fsencode(name))):
                raise unmanaged_path_error(
                    path, "no mrcore manifest lists it", f"move it away, or {self._remedies.elsewhere}"
                )

    def read_foreign(self, names: Iterable[str], size_max: int) -> dict[str, bytes]:
        """Returns the beginning of each of these files that exists and that no manifest lists; empty if unreadable."""
        files = {}
        for name in names:
            if name not in self._listed_parts and os.path.lexists(path := self._path_in_output(os.fsencode(name))):
                files[name] = b""
                with contextlib.suppress(InputError):
                    files[name] = read_beginning(os.path.realpath(path), size_max) or b""
        return files

    def _may_replace(self, name: bytes) -> bool:
        """Whether an existing file does not block the job: mrcore wrote it, or the result does not need its name."""
        is_part = is_part_name(os.fsdecode(name))
        if not is_part and name not in (OUTPUT_MANIFEST, *METADATA_FILE_NAMES):
            return True
        status = os.lstat(self._path_in_output(name))
        if not stat.S_ISREG(status.st_mode):
            return False
        if is_part:
            return os.fsdecode(name) in self._listed_parts
        return self._is_output or (name == OUTPUT_MARKER and not status.st_size)

    def _create_directories(self, path: bytes, mode: int = 0o777) -> None:
        """Creates a directory and its missing parents, and records them for :meth:`abandon`."""
        try:
            os.mkdir(path, mode)
        except FileExistsError:
            if not os.path.isdir(path):
                raise
            return
        except FileNotFoundError:
            parent = os.path.dirname(path.rstrip(b"/"))
            if not parent:  # the current directory is gone
                raise
            self._create_directories(parent)
            os.mkdir(path, mode)
        self._created_directories.append(path)

    def _restrict_permissions(self) -> None:
        """Removes write permission for other users from a newly created output directory, until the commit.

        A job can be resumed only from a directory that other users cannot modify.
        """
        if self.path not in self._created_directories:
            return
        mode = stat.S_IMODE(os.lstat(self.path).st_mode)
        if mode & _WRITABLE_BY_OTHERS:
            with contextlib.suppress(OSError):  # a file system with fixed permissions; only resuming needs this
                os.chmod(self.path, mode & ~_WRITABLE_BY_OTHERS)
                self._mode = mode

    # ---- an earlier run's work directory ------------------------------------------------

    def _claim(self, *, alone: bool) -> int:
        """Locks an earlier run's work directory, after checking that it is this user's and that its job has ended.

        Args:
            alone: also check that no other user could have modified its files, because this job will read them.

        Returns:
            The file descriptor that holds the lock.
        """
        work = self._path_in_output(OUTPUT_WORK)
        with writing(self.path):
            output_fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            if alone:
                self._check_private_directory(output_fd)
            try:
                work_fd = open_own_folder(OUTPUT_WORK, dir_fd=output_fd)
            except PermissionError as error:
                raise unmanaged_path_error(
                    work, reason(error), f"move it away, or {self._remedies.elsewhere}"
                ) from error
        except OSError as error:
            with writing(work):
                raise error
        finally:
            os.close(output_fd)
        try:
            check_work(work_fd, work, self._remedies, alone=alone)
            return self._lock_abandoned_work(work_fd, work)
        finally:
            os.close(work_fd)

    def _check_private_directory(self, directory_fd: int) -> None:
        """Refuses a directory in which other users could replace ``_work``."""
        status = os.fstat(directory_fd)
        problem = why_not_own(status, b".", directory_fd)
        if problem and status.st_uid != 0:
            raise unmanaged_path_error(self.path, problem, self._remedies.elsewhere)
        if others_may_write(status, directory_fd):
            raise writable_by_others_error(self.path, self._remedies.anew)

    def _lock_abandoned_work(self, fd: int, work: bytes) -> int:
        """Locks the work directory open as ``fd``, and returns the lock's descriptor; raises if a job holds it."""
        with writing(work):
            lock = open_own_file(LOCK, os.O_RDWR | os.O_CREAT, dir_fd=fd)
        try:
            lock_file(lock)
            if not os.path.samestat(os.fstat(lock), os.lstat(os.path.join(work, LOCK))):
                raise BlockingIOError
        except BlockingIOError, FileNotFoundError:
            os.close(lock)
            raise running_job_error(self.path, self.spelling.output, self.spelling.overwrite) from None
        except OSError as error:
            os.close(lock)
            raise write_error(self.path, error) from error
        return lock

    def _remove_work(self, lock: int) -> None:
        """Removes ``_work``, whose lock is held by the descriptor ``lock``; raises if anything remains."""
        work = self._path_in_output(OUTPUT_WORK)
        WorkDir(work, lock, named=True).remove()
        if os.path.lexists(work):
            raise unmanaged_path_error(work, "it cannot be emptied", self._remedies.elsewhere)

    # ---- the result ---------------------------------------------------------------------

    def adopt(self, task: int) -> bytes | None:
        """Returns the path of a task's part if the interrupted run had already published it, else None."""
        path = self._path_in_output(b"part-%05d%s" % (task, self.ending.encode()))
        return path if self.resumed and os.path.isfile(path) and not os.path.islink(path) else None

    def allow_remote_parts(self, fetch: object) -> bool:
        """Returns False, because this sink needs the parts on the driver."""
        return False

    def take(self, part: TaskResult) -> None:
        """Keeps the part for :meth:`commit`; copies it first if the job's work directory is on another file system."""
        work = self._path_in_output(OUTPUT_WORK)
        if os.lstat(part.output).st_dev != os.lstat(work).st_dev:
            path = os.path.join(work, b"copy-%d" % len(self._parts))
            with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
                os.unlink(path)
            copy_part(part.output, path)
            part = msgspec.structs.replace(part, output=path)
        self._parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text as the result's only part, and returns its size in bytes."""
        path = self._path_in_output(OUTPUT_WORK, b"result")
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
        """Renames the parts into place, then the identity and the manifest, and finally ``_SUCCESS``.

        Everything that needs disk space is written before the first rename.

        Returns:
            The paths of the part files, excluding reports.
        """
        named_parts = with_names(self._parts, self.ending)
        metadata = build_metadata_files(named_parts, self.ending, job, identity, skipped, is_report=self.is_report)
        staged_manifest = self._write(OUTPUT_MANIFEST, metadata.pop(OUTPUT_MANIFEST))
        staged_metadata = [(self._write(name, content), name) for name, content in metadata.items()]
        marker = self._write(OUTPUT_MARKER, b"")
        files = [(part.output, os.fsencode(name)) for name, part in named_parts]
        if any(part.folder for _, part in named_parts):
            self._write(MOVES, self._publication.moves(files))
        self._put_old_aside()
        publish = self._publication.publish
        outputs = [publish(path, name) for path, name in files]
        for path, name in staged_metadata:
            publish(path, name)
        publish(staged_manifest, OUTPUT_MANIFEST)
        self._write(DONE, b"")
        publish(marker, OUTPUT_MARKER)
        self._publication.sync()
        if self._mode is not None:
            with writing(self.path):
                os.chmod(self.path, self._mode)
        return tuple([path for path, (name, _) in zip(outputs, named_parts, strict=True) if name not in REPORTS])

    def settle(self) -> None:
        """Makes the commit final; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._publication.settle()

    def _write(self, name: bytes, content: bytes) -> bytes:
        """Writes and syncs a small file in the work directory, and returns its path."""
        path = self._path_in_output(OUTPUT_WORK, name)
        with writing(path):
            with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
                os.unlink(path)
            with open(path, "xb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
        return path

    def _put_old_aside(self) -> None:
        """Moves an earlier output into the work directory, so that :meth:`undo` can restore it.

        ``_SUCCESS`` is moved first. The manifest is moved last, because it proves which files belong to mrcore.
        """
        with writing(self.path):
            existing_names = self._existing_names()
            if OUTPUT_STREAM in existing_names:  # a stream claimed the empty directory at the same time as this job
                check_output(self.path)
            self._check_name_conflicts(existing_names)
        parts = [os.fsencode(name) for name in sorted(self._listed_parts)]
        old_names = (
            *METADATA_FILE_NAMES,
            *[name for name in parts if not os.path.isdir(self._path_in_output(name))],
            OUTPUT_MANIFEST,
        )
        self._publication.put_aside([name for name in old_names if os.path.lexists(self._path_in_output(name))])

    def undo(self) -> None:
        """Takes the published files back, and restores the earlier output."""
        self._publication.undo()

    def abandon(self) -> None:
        """Removes the directories that open() created, if they are empty."""
        with contextlib.suppress(OSError):
            for path in reversed(self._created_directories):
                remove_empty(path)


def check_flags(overwrite: bool, resume: bool, spelling: Spelling) -> None:
    """Raises UsageError if both ``overwrite`` and ``resume`` are set."""
    if overwrite and resume:
        remedy = f"remove {spelling.resume} to start over, or remove {spelling.overwrite} to continue"
        raise UsageError(f"cannot both resume and overwrite: {remedy}")


def build_metadata_files(
    named_parts: Sequence[tuple[str, TaskResult]],
    ending: str,
    job: Mapping[str, object],
    identity: bytes | None,
    skipped: Skipped | None,
    *,
    is_report: bool,
) -> dict[bytes, bytes]:
    """Returns the contents of an output's metadata files by name: identity, skipped rows and, last, manifest.

    Only a report lists the skipped rows. The manifest of any output counts them.
    """
    entries: list[dict[str, object]] = []
    for name, part in named_parts:
        entries.append({"file": name, "records": part.records_out, "bytes": part.bytes_out, "xxh3": part.check})
        if part.types:
            entries[-1]["types"] = part.types
    version = version_of(
        ending, [name for name, _ in named_parts], [kind for _, part in named_parts for kind in part.types]
    )
    parts = [entry for entry in entries if entry["file"] not in REPORTS]
    manifest: dict[str, object] = {"format": FORMAT, "version": version, "job": job, "parts": parts}
    if reports := [entry for entry in entries if entry["file"] in REPORTS]:
        manifest["reports"] = reports
    files = {} if identity is None else {OUTPUT_IDENTITY: identity}
    if skipped is not None and skipped.total:
        manifest["skipped"] = skipped.total
        if is_report:
            files[OUTPUT_SKIPPED] = skipped.lines()
    return files | {OUTPUT_MANIFEST: json.dumps(manifest, indent=1).encode() + b"\n"}


def _names_of_old(work: bytes) -> list[bytes]:
    """Returns the names of the replaced output files that a commit has moved into the work directory."""
    return [name for name in os.listdir(work) if name.startswith(OLD)]
