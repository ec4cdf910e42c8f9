"""Writes a job's result as one object: into a local file first, which the commit uploads."""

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

NEW_BYTES = 8 << 20  # a create-only request has the whole object in memory


class ObjectSink(FileSink):
    """One object, which appears whole or not at all. Nothing brings back the one that it replaces."""

    durable = False
    is_final = True

    def __init__(self, url: str, *, overwrite: bool, spelling: Spelling) -> None:
        super().__init__(url.encode(), overwrite=overwrite, spelling=spelling)
        if url.endswith("/") or not split_url(url)[1]:
            raise UsageError(f"a single file needs a name: {shown(url)}: add one behind the slash")
        self._url = url
        self._tmp = b""
        self._folder: WorkDir | None = None
        self._may_list = False
        self._is_checked = False  # the store has said that the key is absent, or that does not matter

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Makes the local file and a work directory; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._tmp = tmp
        return super().open(tmp)

    def create(self) -> None:
        """Checks the URL and the right to write there, and makes the local file."""
        with interruptible():
            access.refresh()
            access.check_writable(self._url)
            guard_url(self.path, claims=False)
            with access.suppress_denial():  # the rights may cover this key alone
                if access.list_folder(f"{self._url}/", deep=True, most=1, writes=True):
                    how = f"choose another name, or write parts to {shown(self._url)}/"
                    raise OutputExistsError(f"output is a prefix of other objects: {shown(self._url)}: {how}")
                self._may_list = True
            self._is_checked = self._check_absent()
            access.check_put(self._url)
            if not self._is_checked and not access.sends_conditions(self._url):
                raise self._unknown()
        self._folder = temporary(self._tmp or default_tmp())
        self._temporary = self._folder.file("result")
        try:
            with writing(self._temporary):
                self._fd = self._make()
        except BaseException:
            self.abandon()
            raise

    def _check_absent(self) -> bool:
        """Returns False if only a conditional write can tell: without ListBucket, AWS answers 403 for an absent key."""
        is_ambiguous = not self._may_list and hasattr(access.store_of(self._url), "put_new_file")
        try:
            exists = not self._overwrite and access.head(self._url, writes=True) is not None
        except MrcoreError as error:
            if is_ambiguous and access.is_denied(error) and not isinstance(error, StoreUnavailableError):
                return False
            raise
        if exists:
            raise self._exists()
        return True

    def _unknown(self) -> OutputExistsError:
        what = f"cannot tell whether the output exists: {shown(self._url)}: only_writer sends no conditional write"
        return OutputExistsError(f"{what}: grant s3:ListBucket and s3:GetObject, or add {self.spelling.overwrite}")

    def _exists(self) -> OutputExistsError:
        how = f"choose another name, or replace it with {self.spelling.overwrite}"
        return OutputExistsError(f"output exists: {shown(self._url)}: {how}")

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Uploads the file. Without ``overwrite``, a small one is created only if no other job was faster."""
        guard_url(self.path, claims=True)  # until now, the store had nothing that could belong to somebody
        with open(self._temporary, "rb") as file:
            if not self._overwrite and os.fstat(file.fileno()).st_size <= NEW_BYTES:
                is_written = access.put_new(self._url, file.read())
            elif self._check_absent():
                access.put(self._url, file)
                is_written = True
            else:
                is_written = access.put_new_file(self._url, file)
        if not is_written:
            raise self._exists()
        if not self._is_checked:
            self._note_if_unreadable()
        self.abandon()
        return (self.path,)

    def _note_if_unreadable(self) -> None:
        """With the right to read, the 403 meant an absent key. Without it, all has depended on the condition."""
        try:
            access.head(self._url)
        except MrcoreError:
            what = "cannot be read: if the store ignores conditional writes, it may have replaced an object"
            note(f"{shown(self._url)} was written, but {what}: grant s3:GetObject")

    def abandon(self) -> None:
        """Removes the local file."""
        if self._fd >= 0:
            fd = self._fd
            self._fd = -1
            os.close(fd)
        if self._folder is not None:
            self._folder.remove()
