"""Keeps the contexts of the steps that run here, so that a step of thousands of tasks has its own read once."""

from __future__ import annotations

import os

from mrcore.distributed.sent_tasks import decode_context

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.sent_modules import SentModule
    from mrcore.distributed.sent_tasks import SentFile, SentInput, StepContext
    from mrcore.storage.inputs.blobs import BlobStore

CONTEXTS_MAX = 16


class IndexedStepContext:
    """What a context says: see :class:`mrcore.distributed.sent_tasks.StepContext`.

    Attributes:
        host, folder, trace, modules, attachments, values, sources: as there.
        files: by the last part of their names.
        inputs: by their paths in spans.
    """

    def __init__(self, context: StepContext) -> None:
        self.host = context.host
        self.folder = context.folder
        self.trace = context.trace
        self.attachments = context.attachments
        self.sources = context.sources
        self.values = context.values
        self.modules: tuple[SentModule, ...] = context.modules
        self.files: dict[bytes, SentFile] = {os.path.basename(one.name): one for one in context.files}
        self.inputs: dict[bytes, SentInput] = {one.path: one for one in context.inputs}


class StepContextCache:
    """See the module. It keeps those that were used last.

    Args:
        blobs: has them.
    """

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs
        self._known: dict[str, IndexedStepContext] = {}

    def get(self, name: str) -> IndexedStepContext:
        """Returns a context whose blob is there. Raises msgspec.DecodeError if that is none."""
        context = self._known.pop(name, None) or IndexedStepContext(decode_context(self._blobs.read(name)))
        self._known[name] = context
        if len(self._known) > CONTEXTS_MAX:
            del self._known[next(iter(self._known))]
        return context
