"""Keeps the sheets of the steps that run here, so that a step of thousands of tasks has its own read once."""

from __future__ import annotations

import os

from mrcore.distributed.sent_tasks import decode_sheet

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.sent_modules import SentModule
    from mrcore.distributed.sent_tasks import SentFile, SentInput, Sheet
    from mrcore.storage.blobs import BlobStore

SHEETS_MAX = 16


class KnownSheet:
    """What a sheet says: see :class:`mrcore.distributed.sent_tasks.Sheet`.

    Attributes:
        host, folder, trace, modules, attachments, values: as there.
        files: by the last part of their names.
        inputs: by their paths in spans.
    """

    def __init__(self, sheet: Sheet) -> None:
        self.host, self.folder, self.trace = sheet.host, sheet.folder, sheet.trace
        self.attachments = sheet.attachments
        self.values = sheet.values
        self.modules: tuple[SentModule, ...] = sheet.modules
        self.files: dict[bytes, SentFile] = {os.path.basename(one.name): one for one in sheet.files}
        self.inputs: dict[bytes, SentInput] = {one.path: one for one in sheet.inputs}


class KnownSheets:
    """See the module. It keeps those that were used last.

    Args:
        blobs: has them.
    """

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs
        self._known: dict[str, KnownSheet] = {}

    def get(self, name: str) -> KnownSheet:
        """Returns a sheet whose blob is there. Raises msgspec.DecodeError if that is none."""
        sheet = self._known.pop(name, None) or KnownSheet(decode_sheet(self._blobs.read(name)))
        self._known[name] = sheet
        if len(self._known) > SHEETS_MAX:
            del self._known[next(iter(self._known))]
        return sheet
