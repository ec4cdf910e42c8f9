"""Writes a job's result as a single object. It is staged in a local file and uploaded on commit."""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.urls import split_url
from mrcore.engine.interruption import interruptible
from mrcore.errors import MrcoreError, OutputExistsError, StoreUnavailableError, UsageError, shown
from mrcore.runtime.sinks.single import FileSink
from mrcore.storage.filesystem.files import writing
from mrcore.storage.intermediate.workdir import default_tmp, temporary
from mrcore.storage.outputs.output_guard import guard_url
from mrcore.storage.stores import access

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.intermediate.workdir import WorkDir


class ObjectSink(FileSink):
    """A sink for a single object, which appears atomically. An object that it replaces cannot be restored."""

    durable = False
    is_final = True

    def __init__(self, url: str, *, overwrite: bool, spelling: Spelling) -> None:
        super().__init__(url.encode(), overwrite=overwrite, spelling=spelling)
        if url.endswith("/") or not split_url(url)[1]:
            raise UsageError(f"a single file needs a name: {shown(url)}: add one after the slash")
        self._url = url
        self._tmp = b""
        self._folder: WorkDir | None = None
        self._may_list = False
        self._is_checked = False  # the key is known to be absent, or may be overwritten

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Creates the local staging file, and returns a new work directory."""
        self._tmp = tmp
        return super().open(tmp)

    def create(self) -> None:
        """Checks the URL and the write permission, and creates the local staging file."""
        with interruptible():
            access.refresh()
            access.check_writable(self._url)
            guard_url(self.path, claims=False)
            with access.suppress_denial():  # the permissions may cover only this key
                if access.list_folder(f"{self._url}/", deep=True, most=1, writes=True):
                    remedy = f"choose another name, or write parts to {shown(self._url)}/"
                    raise OutputExistsError(f"output is a prefix of other objects: {shown(self._url)}: {remedy}")
                self._may_list = True
            self._is_checked = self._check_absent()
            access.check_put(self._url)
            if not self._is_checked and not access.sends_conditions(self._url):
                raise self._existence_unknown_error()
        self._folder = temporary(self._tmp or default_tmp())
        self._temporary = self._folder.file("result")
        try:
            with writing(self._temporary):
                self._fd = self._create_temporary_file()
        except BaseException:
            self.abandon()
            raise

    def _check_absent(self) -> bool:
        """Raises OutputExistsError if the object exists and may not be overwritten.

        Returns:
            True if it is safe to write, or False if only a conditional write can determine that. Without ListBucket,
            AWS answers 403 for an absent key.
        """
        is_ambiguous = not self._may_list and access.store_of(self._url)._denies_absent_keys
        try:
            exists = not self.may_overwrite and access.head(self._url, writes=True) is not None
        except MrcoreError as error:
            if is_ambiguous and access.is_denied(error) and not isinstance(error, StoreUnavailableError):
                return False
            raise
        if exists:
            raise self._output_exists_error()
        return True

    def _existence_unknown_error(self) -> OutputExistsError:
        problem = f"cannot tell whether the output exists: {shown(self._url)}: only_writer sends no conditional write"
        return OutputExistsError(f"{problem}: grant s3:ListBucket and s3:GetObject, or add {self.spelling.overwrite}")

    def _output_exists_error(self) -> OutputExistsError:
        remedy = f"choose another name, or replace it with {self.spelling.overwrite}"
        return OutputExistsError(f"output exists: {shown(self._url)}: {remedy}")

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Uploads the file. Without ``overwrite``, the store itself refuses it if the object exists by then."""
        guard_url(self.path, claims=True)  # claimed only now, because the job has left nothing in the store so far
        is_checked = self._check_absent()  # this saves a futile upload, and some stores ignore conditions
        with open(self._temporary, "rb") as file:
            if self.may_overwrite or (is_checked and not access.sends_conditions(self._url)):
                access.put(self._url, file)
            elif not access.put_new_file(self._url, file):
                raise self._output_exists_error()
        if not self._is_checked:
            self._note_if_unreadable()
        self.abandon()
        return (self.path,)

    def _note_if_unreadable(self) -> None:
        """Warns if the new object cannot be read, after the existence check was denied with a 403.

        If it can be read, the 403 meant that the key was absent. Otherwise only the conditional write protected an
        existing object.
        """
        try:
            access.head(self._url)
        except MrcoreError:
            problem = "cannot be read: if the store ignores conditional writes, it may have replaced an object"
            note(f"{shown(self._url)} was written, but {problem}: grant s3:GetObject")

    def abandon(self) -> None:
        """Removes the local file."""
        if self._fd >= 0:
            fd = self._fd
            self._fd = -1
            os.close(fd)
        if self._folder is not None:
            self._folder.remove()
