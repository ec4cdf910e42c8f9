"""Copies objects of any size inside their store, and checks beforehand that the store can do that."""

from __future__ import annotations

import os

from mrcore.base.config import show_size
from mrcore.base.urls import split_url, without_secrets
from mrcore.errors import OutputExistsError, StoreUnavailableError, shown
from mrcore.storage.stores import access
from mrcore.storage.stores.base import Store
from mrcore.storage.stores.service_errors import RefusalError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.base.urls import StoredObject


def move_in_store(source: StoredObject, to: str, threads: int = 1, guard: Callable[[], None] = lambda: None) -> str:
    """Does what :func:`access.move` does, in ranges if need be. Returns why the store cannot; empty if it is done.

    Args:
        threads: how many ranges are copied at a time.
    """
    limit = access.store_of(to).copy_bytes_max
    if limit is not None and source.size > limit:
        return _copy_in_ranges(source, to, limit, threads, guard)
    try:
        access.move(source.url, to, guard=guard)
    except OutputExistsError as error:
        if not isinstance(error.__context__, RefusalError | NotImplementedError):
            raise
        refusal = _answer_in(error)
    else:
        return ""
    # Servers and gateways have limits of their own, and no common code for them. The smallest ranges may fit.
    return refusal if _copy_in_ranges(source, to, 0, threads, guard) else ""


def _copy_in_ranges(source: StoredObject, to: str, limit: int, threads: int, guard: Callable[[], None]) -> str:
    def copy(store: Store, key: str) -> str:
        if store._range_copier is None:
            return "it has no copy in ranges"
        store._range_copier.copy(split_url(source.url)[1], key, source.size, limit, threads, guard)
        return ""

    try:
        return access.write_with(to, copy, guard=guard)
    except OutputExistsError as error:
        if isinstance(error, StoreUnavailableError) or not isinstance(error.__context__, OSError):
            raise
        return f"UploadPartCopy: {_answer_in(error)}"


def _answer_in(error: OutputExistsError) -> str:
    """Returns what the store has said, without the URL."""
    cause = error.__context__
    return without_secrets(cause.answer if isinstance(cause, RefusalError) else str(cause) or "not implemented")


def abort_copies(url: str, guard: Callable[[], None]) -> None:
    """Frees the ranges that a killed process has copied towards a URL, if that is possible."""
    if (copier := access.store_of(url)._range_copier) is not None:
        access.write_with(url, lambda store, key: copier.abort_uploads(key, guard))


def check_copy(source: StoredObject, folder: str) -> None:
    """Copies a tiny object into a folder and deletes the copy, unless the store's commits copy no such object.

    Raises:
        OutputExistsError: the store cannot copy it.
    """
    store = access.store_of(folder)
    may_rename = type(store).move is not Store.move
    if may_rename or (store.copy_bytes_max is not None and source.size > store.copy_bytes_max):
        return
    if why := _probe(folder, lambda probe: move_in_store(source, probe)):
        what = f"the store refuses to copy objects, which an output of parts needs: {shown(folder)}: {why}"
        raise OutputExistsError(f"{what}: check its options, write a single file, or choose another store")


def large_part_warning(source: StoredObject, folder: str) -> str:
    """Tries a copy in ranges in the same way; returns a warning if large parts would pass through the driver."""
    limit = access.store_of(folder).copy_bytes_max
    if limit is None or not (why := _probe(folder, lambda probe: _copy_in_ranges(source, probe, 0, 1, lambda: None))):
        return ""
    what = f"parts of more than {show_size(limit)} pass through the driver, because the store cannot copy them"
    return f"{what} ({why}): for smaller parts, raise -R (reducers=)"


def _probe(folder: str, copy_to: Callable[[str], str]) -> str:
    probe = f"{folder}.probe.{os.urandom(8).hex()}.mrcore"  # readers skip hidden names, and jobs remove these
    if not (why := copy_to(probe)):
        with access.suppress_denial():  # a new output needs no right to delete
            access.delete([probe])
    return why
