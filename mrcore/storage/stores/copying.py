"""Copies objects of any size inside their store, and checks beforehand that the store can do that."""

from __future__ import annotations

from mrcore.base.config import show_size
from mrcore.base.urls import split_url, without_secrets
from mrcore.errors import OutputExistsError, StoreUnavailableError, shown
from mrcore.storage.stores import access
from mrcore.storage.stores.base import Store, hidden_key_beside
from mrcore.storage.stores.service_errors import RefusalError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.base.urls import StoredObject


def move_in_store(source: StoredObject, to: str, threads: int = 1, guard: Callable[[], None] = lambda: None) -> str:
    """Moves an object like :func:`access.move`, falling back to a multipart copy if it is too large or refused.

    Args:
        threads: the number of ranges to copy concurrently.

    Returns:
        An empty string on success, or else the reason why the store cannot copy the object.
    """
    limit = access.store_of(to).copy_bytes_max
    if limit is not None and source.size > limit:
        return _copy_in_ranges(source, to, limit, threads, guard)
    try:
        access.move(source.url, to, guard=guard)
    except OutputExistsError as error:
        if not isinstance(error.__context__, RefusalError | NotImplementedError):
            raise
        refusal = _store_message(error)
    else:
        return ""
    # Servers and gateways have their own size limits, and no common error code for them. Try the smallest ranges.
    return refusal if _copy_in_ranges(source, to, 0, threads, guard) else ""


def _copy_in_ranges(source: StoredObject, to: str, limit: int, threads: int, guard: Callable[[], None]) -> str:
    """Copies an object with a multipart copy. Returns an empty string on success, or else the store's reason."""

    def copy(store: Store, key: str) -> str:
        if store._range_copier is None:
            return "the store does not support multipart copies"
        store._range_copier.copy(split_url(source.url)[1], key, source.size, limit, threads, guard)
        return ""

    try:
        return access.write_with(to, copy, guard=guard)
    except OutputExistsError as error:
        if isinstance(error, StoreUnavailableError) or not isinstance(error.__context__, OSError):
            raise
        return f"UploadPartCopy: {_store_message(error)}"


def _store_message(error: OutputExistsError) -> str:
    """Returns the store's own message from a write error, without the URL or secrets."""
    cause = error.__context__
    return without_secrets(cause.answer if isinstance(cause, RefusalError) else str(cause) or "not implemented")


def abort_copies(url: str, guard: Callable[[], None]) -> None:
    """Aborts the multipart copies to a URL that a killed process left unfinished, if the store supports that."""
    if (copier := access.store_of(url)._range_copier) is not None:
        access.write_with(url, lambda store, key: copier.abort_uploads(key, guard))


def check_copy(source: StoredObject, folder: str) -> None:
    """Checks that a store can copy objects, by copying a tiny one into ``folder`` and deleting the copy.

    The check is skipped if a commit would not copy such an object, for example because the store can rename.

    Raises:
        OutputExistsError: the store refuses the copy.
    """
    store = access.store_of(folder)
    may_rename = type(store).move is not Store.move
    if may_rename or (store.copy_bytes_max is not None and source.size > store.copy_bytes_max):
        return
    if refusal := _probe(folder, lambda probe: move_in_store(source, probe)):
        problem = f"the store refuses to copy objects, which is needed to write part files: {shown(folder)}: {refusal}"
        raise OutputExistsError(f"{problem}: check its options, write a single file, or choose another store")


def large_part_warning(source: StoredObject, folder: str) -> str:
    """Tests a multipart copy, and returns a warning if large parts would pass through the driver, or else ``""``."""
    limit = access.store_of(folder).copy_bytes_max
    if limit is None or not (
        refusal := _probe(folder, lambda probe: _copy_in_ranges(source, probe, 0, 1, lambda: None))
    ):
        return ""
    problem = f"parts of more than {show_size(limit)} pass through the driver, because the store cannot copy them"
    return f"{problem} ({refusal}): for smaller parts, raise -R (reducers=)"


def _probe(folder: str, copy_to: Callable[[str], str]) -> str:
    """Calls ``copy_to`` with a temporary URL and deletes the copy. Returns its failure reason, empty on success."""
    probe = hidden_key_beside(folder, "probe")  # jobs remove such leftovers
    if not (refusal := copy_to(probe)):
        with access.suppress_denial():  # a new output needs no permission to delete
            access.delete([probe])
    return refusal
