"""Caches decoded step contexts, so that a step with thousands of tasks reads its context only once."""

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
    """A :class:`mrcore.distributed.sent_tasks.StepContext` with its files and inputs indexed for lookup.

    Attributes:
        host, folder, trace, modules, attachments, values, sources: copied from the context.
        files: the driver's files, by base name.
        inputs: the input files, by their path in spans.
    """

    def __init__(self, context: StepContext) -> None:
        self.host = context.host
        self.folder = context.folder
        self.trace = context.trace
        self.attachments = context.attachments
        self.sources = context.sources
        self.values = context.values
        self.modules: tuple[SentModule, ...] = context.modules
        self.files: dict[bytes, SentFile] = {os.path.basename(file.name): file for file in context.files}
        self.inputs: dict[bytes, SentInput] = {file.path: file for file in context.inputs}


class StepContextCache:
    """An LRU cache of decoded step contexts.

    Args:
        blobs: the store that contains the encoded contexts.
    """

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs
        self._cache: dict[str, IndexedStepContext] = {}

    def get(self, name: str) -> IndexedStepContext:
        """Returns the context in a downloaded blob. Raises msgspec.DecodeError if the blob is not a context."""
        context = self._cache.pop(name, None) or IndexedStepContext(decode_context(self._blobs.read(name)))
        self._cache[name] = context
        if len(self._cache) > CONTEXTS_MAX:
            del self._cache[next(iter(self._cache))]
        return context
