"""Converts objects in a store to inputs. Only a sample is inspected, because each inspection costs a request.

For the other objects, compression is guessed from the name, and they are assumed to be tables if all sampled objects
with the same extension are. A single task reads such an object whole. It sees the first bytes anyway, and corrects the
guess (:func:`mrcore.engine.scan.unpacking.plain`).
"""

from __future__ import annotations

import os

from xxhash import xxh3_64_intdigest

from mrcore.formats.codecs.compressed import HEAD_BYTES, READABLE, kind_of, large_window, packing_by_name
from mrcore.formats.discovery.content import TABLES, has_binary_name
from mrcore.storage.inputs.mapped import FileState
from mrcore.storage.inputs.remote_files import expect_samples, remember_object

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from contextlib import AbstractContextManager

    from mrcore.base.urls import StoredObject
    from mrcore.formats.discovery.inputs import Input

DEVICE = -1 << 40  # a device number that no real file has
KINDS_MAX = 16  # one object is inspected for each of up to this many extensions
# A larger object without a compression suffix is always inspected, because it may be split between tasks.
CUT_BYTES = 8 << 20


def state_of_object(stored_object: StoredObject) -> FileState:
    """Returns a ``FileState`` for an object, with hashes of its URL and version as the inode and the mtime."""
    url_hash, version_hash = [
        xxh3_64_intdigest(text.encode()) >> 1 for text in (stored_object.url, stored_object.version)
    ]
    return FileState(DEVICE, url_hash, stored_object.size, version_hash)


def with_content(inputs: Sequence[Input], sample: Sequence[Input], look: Callable[[Input], Input]) -> list[Input]:
    """Returns the inputs with their codec and content type, detected for some and guessed for the rest.

    Args:
        sample: the inputs to inspect in any case.
        look: reads the first bytes of an input, and returns it with the detected codec and content type.
    """
    non_empty = [source for source in inputs if source.size]
    one_per_extension = [*{_extension(source): source for source in non_empty}.values()]
    inspected = _sniff_objects([*sample, *one_per_extension[:KINDS_MAX]], look)
    examples: dict[bytes, Input] = {}  # one per extension, preferring an object with plain content
    for source in sorted(inspected.values(), key=lambda source: not source.content):
        examples[_extension(source)] = source
    tables = {extension: source for extension, source in examples.items() if source.content in TABLES}
    others = [
        source for source in non_empty if source.path not in inspected and not (tables and _extension(source) in tables)
    ]
    inspected |= _sniff_objects(list(filter(_needs_sniffing, others)), look)
    # For each codec, assume that uninspected objects have the largest window that was seen.
    by_window = sorted([source.packing for source in inspected.values()], key=large_window)
    widest = {kind_of(packing): packing for packing in by_window}

    def assumed(source: Input) -> Input:
        if tables and (example := tables.get(_extension(source))) is not None:
            return source._replace(content=example.content, raw=example.raw)
        suffix_format = packing_by_name(source.path)
        return source._replace(packing=widest.get(suffix_format, suffix_format) if suffix_format else "", is_guess=True)

    return [inspected.get(source.path) or (assumed(source) if source.size else source) for source in inputs]


def prefetch_object_heads(objects: Iterable[StoredObject]) -> AbstractContextManager[None]:
    """Returns a context that prefetches the first bytes of these objects in parallel, for :func:`with_content`."""
    return expect_samples([(remember_object(entry), 0, HEAD_BYTES) for entry in objects])


def _sniff_objects(inputs: Sequence[Input], look: Callable[[Input], Input]) -> dict[bytes, Input]:
    """Applies ``look`` to each input, fetching their first bytes in parallel. Returns the results by path."""
    by_path = {source.path: source for source in inputs}
    # A single object is prefetched by ``prefetch_object_heads``.
    with expect_samples([(path, 0, HEAD_BYTES) for path in by_path if len(by_path) > 1]):
        return {path: look(source)._replace(copy=source.copy) for path, source in by_path.items()}


def _extension(source: Input) -> bytes:
    return os.path.splitext(source.path)[1]


def _needs_sniffing(source: Input) -> bool:
    """Whether an object must be inspected: it may be split, or its name suggests a binary or unsupported format."""
    if suffix_format := packing_by_name(source.path):
        return suffix_format not in READABLE
    return source.bytes >= CUT_BYTES or has_binary_name(source.path)
