"""Makes inputs of objects. Only a sample is looked at, because each look is a request.

The compression of the others follows from their names, and they are tables if all sampled ones with their extension
are. One task reads the whole of such an object. It sees the first bytes anyway, and corrects the guess
(:func:`mrcore.engine.scan.unpacking.plain`).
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

DEVICE = -1 << 40  # of no file
KINDS_MAX = 16  # extensions of which one object is looked at
CUT_BYTES = 8 << 20  # a larger object without the name of a compression is looked at, because tasks may share it


def state_of_object(one: StoredObject) -> FileState:
    """Returns what stands for the place and the time of a file: hashes of the URL and of the version."""
    place, version = [xxh3_64_intdigest(text.encode()) >> 1 for text in (one.url, one.version)]
    return FileState(DEVICE, place, one.size, version)


def with_content(inputs: Sequence[Input], sample: Sequence[Input], look: Callable[[Input], Input]) -> list[Input]:
    """Returns the inputs with their packing and content, as seen or as assumed.

    Args:
        sample: those that are looked at in any case.
        look: returns an input with what its first bytes say.
    """
    filled = [source for source in inputs if source.size]
    kinds = [*{_extension(source): source for source in filled}.values()]
    looked = _looked_at([*sample, *kinds[:KINDS_MAX]], look)
    like: dict[bytes, Input] = {}  # by extension; one without special content if there is any
    for source in sorted(looked.values(), key=lambda source: not source.content):
        like[_extension(source)] = source
    tables = {extension: source for extension, source in like.items() if source.content in TABLES}
    others = [one for one in filled if one.path not in looked and not (tables and _extension(one) in tables)]
    looked |= _looked_at(list(filter(_is_doubtful, others)), look)
    by_window = sorted([source.packing for source in looked.values()], key=large_window)
    widest = {kind_of(packing): packing for packing in by_window}

    def assumed(source: Input) -> Input:
        if tables and (model := tables.get(_extension(source))) is not None:
            return source._replace(content=model.content, raw=model.raw)
        named = packing_by_name(source.path)
        return source._replace(packing=widest.get(named, named) if named else "", is_guess=True)

    return [looked.get(source.path) or (assumed(source) if source.size else source) for source in inputs]


def expect_looks(objects: Iterable[StoredObject]) -> AbstractContextManager[None]:
    """Fetches in parallel what :func:`with_content` looks at, for a body that calls it with each of these objects."""
    return expect_samples([(remember_object(one), 0, HEAD_BYTES) for one in objects])


def _looked_at(inputs: Sequence[Input], look: Callable[[Input], Input]) -> dict[bytes, Input]:
    wanted = {source.path: source for source in inputs}
    with expect_samples([(path, 0, HEAD_BYTES) for path in wanted if len(wanted) > 1]):  # see expect_looks
        return {path: look(source)._replace(copy=source.copy) for path, source in wanted.items()}


def _extension(source: Input) -> bytes:
    return os.path.splitext(source.path)[1]


def _is_doubtful(source: Input) -> bool:
    if named := packing_by_name(source.path):
        return named not in READABLE
    return source.bytes >= CUT_BYTES or has_binary_name(source.path)
