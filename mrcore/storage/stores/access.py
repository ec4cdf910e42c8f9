"""Performs store requests by URL: creates and caches the store, calls it in a thread, and converts its errors."""

from __future__ import annotations

import functools
import importlib
import io
import os
import re
import threading
import time
from typing import TypeVar

from mrcore.base.extras import install_advice, install_command
from mrcore.base.notes import note
from mrcore.base.shell import quote
from mrcore.base.urls import StoredObject, is_http, split_url, without_secrets
from mrcore.errors import (
    ErrorCode,
    InputError,
    InputUnavailableError,
    MrcoreError,
    OutputExistsError,
    OutputUnavailableError,
    StoreUnavailableError,
    UsageError,
    local_fault,
    reason,
    shown,
    unreadable,
    with_code,
)
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.stores.base import PART_BYTES, UNVERSIONED, Store, is_secret_option
from mrcore.storage.stores.request_threads import Request, call
from mrcore.storage.stores.retries import before_each_retry
from mrcore.storage.stores.service_errors import ExpiredCredentialsError
from mrcore.storage.stores.settings import (
    QUERY,
    configured,
    encode_settings,
    registered_factory,
    settings_of,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Callable, Iterable, Mapping, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.base import ObjectInfo, StoreSettings
    from mrcore.storage.stores.retries import TransientError
    from mrcore.storage.stores.settings import Factory

T = TypeVar("T")

BUILT_IN = {
    **dict.fromkeys(("s3", "s3a"), "s3.open_bucket"),
    **dict.fromkeys(("gs", "gcs"), "obstore_clouds.Gcs"),
    **dict.fromkeys(("az", "azure", "abfs", "abfss", "wasb", "wasbs"), "obstore_clouds.Azure"),
    **dict.fromkeys(("http", "https"), "web.Web"),
    "hdfs": "hdfs.Hdfs",
}
"""The factory for each scheme, as ``module.name`` in this package. All other schemes go to fsspec."""
# A store older than this is recreated when access is denied, because its credentials may have been renewed.
STALE_S = 5.0
LISTING_NOTICE_S = 5.0  # the delay before the first progress message about a listing; it then doubles
OUTAGE_NOTICE_S = 10.0  # notify the user after failing for this long, at most once a minute
GUARD_S = 1.0  # after failing for this long, a request is retried only if its guard allows it

_lock = threading.Lock()
_stores: dict[str, tuple[Store, float]] = {}  # prefix -> (store, creation time)
_cache_context: tuple[int, dict[str, str]] = 0, {}  # the process ID and environment for which the stores were created
_outage_reported_at: dict[str, float] = {}  # by root
_retried_at: dict[str, float] = {}  # by root


def refresh() -> None:
    """Drops cached stores after a fork or an environment change. Call it before listing or opening an output."""
    global _cache_context, _lock
    if _cache_context[0] != os.getpid():
        _lock = threading.Lock()
    if _cache_context != (context := (os.getpid(), dict(os.environ))):
        _stores.clear()
        _cache_context = context


def store_of(url: str) -> Store:
    """Returns the store of a URL.

    Raises:
        UsageError: the scheme is unknown, a library is missing, or a setting is invalid.
        InputError: there are no credentials.
    """
    return _call_store(url, lambda store, key: store, is_request=False)


def _store(url: str, *, renew: bool = False) -> tuple[Store, float]:
    """Returns the cached store for a URL and its creation time, creating the store if needed.

    With ``renew``, a store older than ``STALE_S`` is recreated.
    """
    if _cache_context[0] != os.getpid():
        refresh()
    (prefix, settings) = settings_of(url)
    root = split_url(url)[0]
    if not renew and (cached := _stores.get(prefix)) is not None:
        return cached
    with _lock:
        if (cached := _stores.get(prefix)) is None or time.monotonic() - cached[1] > STALE_S:
            try:
                cached = (_factory_of(url)(root, settings), time.monotonic())
                _stores[prefix] = cached
            except ImportError as error:
                package = (error.name or "it").partition(".")[0]
                is_in_extra = package in ("obstore", "botocore", "hdfs_native")
                remedy = install_advice("stores") if is_in_extra else install_command(package)
                usage_error = UsageError(f"{shown(url)} needs a library: {error.name or error}: {remedy}")
                raise local_fault(usage_error) from None
        return cached


def _factory_of(url: str) -> Factory:
    """Returns the store factory for a URL's scheme: registered, built in, from an entry point, or else fsspec's."""
    scheme = url.partition("://")[0]
    if (factory := registered_factory(scheme)) is not None:
        return factory
    if scheme not in BUILT_IN:
        from importlib.metadata import entry_points

        for point in entry_points(group="mrcore.stores", name=scheme):
            return point.load()  # type: ignore[no-any-return]
    module, _, name = BUILT_IN.get(scheme, "fsspec_schemes.open_store").partition(".")
    return getattr(importlib.import_module(f"{__package__}.{module}"), name)  # type: ignore[no-any-return]


def _call_store(
    url: str,
    work: Callable[[Store, str], T],
    *,
    writes: bool = False,
    is_request: bool = True,
    is_known: bool = False,
    guard: Callable[[], None] | None = None,
) -> T:
    """Returns ``work(store, key)`` for a URL, under the store's retry policy.

    If access is denied and the store's client was created more than ``STALE_S`` ago, the call is repeated once with
    fresh credentials.

    Args:
        writes: whether to raise output errors rather than input errors.
        is_request: whether ``work`` may contact the server. If not, the retry policy is skipped.
        is_known: whether the store has already responded to a process of this job, so that its address is correct.
        guard: raises an error if the request may no longer be retried.
    """

    def with_retries(store: Store, key: str) -> T:
        if store._retries is None or not is_request:
            return work(store, key)
        store._retries.has_answered |= is_known
        with before_each_retry(functools.partial(_before_retry, url, guard, notifies=not is_known)):
            return store._retries.run(lambda: work(store, key))

    def ask() -> T:
        key = split_url(url)[1]
        try:
            store, created_at = _store(url)
            try:
                return with_retries(store, key)
            except PermissionError:
                if time.monotonic() - created_at <= STALE_S:
                    raise
            store._forget_credentials()
            return with_retries(_store(url, renew=True)[0], key)
        except MrcoreError, MemoryError:
            raise
        except Exception as error:
            raise _error(url, error, writes=writes) from None  # not chained: the library's message may contain a secret

    return call(ask)


def _before_retry(
    url: str, guard: Callable[[], None] | None, failure: TransientError, failing_s: float, *, notifies: bool
) -> None:
    """Records a retry and, if ``notifies`` is set, notifies the user of a long outage.

    Only the driver's requests, such as listings and HEADs, notify, because each worker would repeat the message. Once
    the request has failed for ``GUARD_S``, this also calls ``guard``, which raises to prevent the retry.
    """
    root = split_url(url)[0]
    _retried_at[root] = time.monotonic()
    if notifies and failing_s >= OUTAGE_NOTICE_S and time.monotonic() - _outage_reported_at.get(root, -60.0) >= 60:
        _outage_reported_at[root] = time.monotonic()
        note(f"{shown(root)}: {failure.what}, for {failing_s:.0f} s: trying again")
    if guard is not None and failing_s >= GUARD_S:
        guard()


def has_retried_since(url: str, moment_s: float) -> bool:
    """Returns whether a request to a URL's store was retried at or after a time on the monotonic clock."""
    return _retried_at.get(split_url(url)[0], -1.0) >= moment_s


def _error(url: str, error: Exception, *, writes: bool) -> MrcoreError:
    """Converts a store's exception into a user-facing error, removing secrets and filling in the suggested commands."""
    message = reason(error) if isinstance(error, OSError) else f"{type(error).__name__}: {error}"
    message = without_secrets(message.partition("\n")[0])
    message = message.replace("--store PREFIX", store_argument(url))
    if QUERY not in settings_of(url)[1].options:  # else the URL works only with its query, which is not shown
        message = message.replace("mrcore doctor URL", _doctor_command(url, writes=writes))
    url = url.removesuffix("/")  # a listing may have appended it to an object's name
    is_outage = isinstance(error, ConnectionError | ExpiredCredentialsError)
    failure: MrcoreError
    if writes:
        failure = (OutputUnavailableError if is_outage else OutputExistsError)(f"cannot write: {shown(url)}: {message}")
        failure.is_final = True  # the store has retried
    else:
        error_class = InputUnavailableError if is_outage else InputError
        failure = with_code(error_class(f"cannot read: {shown(url)}: {message}"), ErrorCode.UNREADABLE)
    return local_fault(failure) if is_outage or isinstance(error, PermissionError) else failure


def store_argument(url: str) -> str:
    """Returns a ``--store`` argument with a URL's current non-secret settings, to which advice can append another.

    The current settings are included because the new argument replaces them.
    """
    prefix, settings = settings_of(re.sub(r"(?<=://)\d+@", "", url) if is_http(url) else url)
    words = [prefix]
    for name, value in (encode_settings(settings) | dict(settings.options)).items():
        is_plain = isinstance(value, str | int | float) and "," not in str(value) and str(value).isprintable()
        if is_plain and not is_secret_option(name, value) and not name.lower().endswith("access_key_id"):
            words.append(name if value is True and name in settings._fields else f"{name}={value}")
    return f"--store {quote(','.join(words))}"


def _doctor_command(url: str, *, writes: bool) -> str:
    """Returns the ``mrcore doctor`` command that checks an input or output location with this job's settings."""
    location = url.removesuffix("/")  # a listing may have appended it to an object's name
    prefix, settings = settings_of(url)
    if writes and len(folder := re.sub(r"(?<=/)(_work/.*|[^/]*)$", "", url)) > len(prefix):
        location = folder
    command = f"mrcore doctor {quote(location)}"
    return f"{command} {store_argument(url)}" if encode_settings(settings) else command


def is_denied(error: MrcoreError) -> bool:
    """Returns whether an error from this module was caused by missing permissions or invalid credentials."""
    return isinstance(error.__context__, PermissionError)


class suppress_denial:  # noqa: N801 - it is used as contextlib.suppress is
    """A context manager that ignores access-denied errors, for requests that a job can do without."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, MrcoreError) and is_denied(error) and not isinstance(error, StoreUnavailableError)


# ---- reading ------------------------------------------------------------------------------------


def _object(root: str, info: ObjectInfo) -> StoredObject:
    """Returns the object for a listing entry. An entry without a version gets a random one."""
    return StoredObject(f"{root}/{info.key}", info.size, info.version or UNVERSIONED + os.urandom(8).hex())


def head(url: str, *, writes: bool = False) -> StoredObject | None:
    """Returns the object at a URL, if there is one.

    Args:
        writes: whether the URL is an output, so that errors are ``OutputExistsError`` instead of ``InputError``.
    """
    info = _call_store(url, lambda store, key: store.head(key), writes=writes)
    return None if info is None else _object(split_url(url)[0], info)._replace(url=url)


def list_folder(
    url: str, *, deep: bool, stem: str = "", most: int | None = None, writes: bool = False
) -> list[StoredObject]:
    """Returns the objects under a directory URL that ends with a slash; see :meth:`mrcore.Store.list`.

    Args:
        stem: list only names with this prefix. Subdirectories may then be expanded as in a deep listing.
        most: stop after this many objects.
    """
    objects = list[StoredObject]()
    root = split_url(url)[0]

    def work(store: Store, key: str) -> None:
        objects.clear()
        for info in store.list_matches(key, stem) if stem else store.list(key, deep):
            if info.key.startswith(key + stem) and info.key != key:
                objects.append(_object(root, info))
            if len(objects) == most:
                return

    if most is not None or threading.current_thread() is not threading.main_thread():
        _call_store(url, work, writes=writes)
        return objects
    request = Request(lambda: _call_store(url, work, writes=writes))
    seconds = LISTING_NOTICE_S
    try:
        while not request.wait(seconds):
            note(f"still listing {shown(url)}" + (f": {len(objects):,} objects so far" if objects else ""))
            seconds *= 2
    except BaseException:
        request.cancel()
        raise
    request.result()
    return objects


def read_range(stored_object: StoredObject, start: int, stop: int, buffer: Buffer | None = None) -> memoryview:
    """Returns a non-empty range of an object's listed version. The result may be a view of the start of ``buffer``."""

    def read(store: Store, key: str) -> Buffer:
        if buffer is None:
            return store.read(key, stored_object.version, start, stop)
        return store.read_into(key, stored_object.version, start, memoryview(buffer)[: stop - start])

    try:
        data = memoryview(_call_store(stored_object.url, read, is_known=True))
    except InputError as error:
        if stored_object.url in str(error) or shown(stored_object.url) in str(error):
            raise
        problem = f"input changed while it was read: {shown(stored_object.url)}: {error}"
        raise InputError(f"{problem}: run the job again when nothing writes to it") from None
    if len(data) != stop - start:
        problem = f"got {len(data):,} bytes for a range of {stop - start:,} at byte {start:,}"
        raise unreadable(
            f"cannot read: {shown(stored_object.url)}: {problem}: run the job again when nothing writes to it"
        )
    return data


def read_small(stored_object: StoredObject, size_max: int) -> bytes:
    """Returns up to the first ``size_max`` bytes of an object."""
    return bytes(read_range(stored_object, 0, min(stored_object.size, size_max))) if stored_object.size else b""


# ---- writing ------------------------------------------------------------------------------------


def check_writable(url: str) -> None:
    """Raises UsageError if the store of a URL is read-only."""
    if type(_call_store(url, lambda store, key: store, writes=True, is_request=False)).put is Store.put:
        scheme = url.partition("://")[0]
        remedy = "write to s3://, gs://, az://, hdfs:// or a local path"
        raise UsageError(f"output is in a read-only store: {shown(url)}: mrcore only reads {scheme}://: {remedy}")


def check_put(url: str) -> None:
    """Raises OutputExistsError if writing to a URL is not permitted. The object itself is not changed."""
    _call_store(url, lambda store, key: store.check_put(key), writes=True)


def put(url: str, source: BinaryIO | bytes, *, guard: Callable[[], None] | None = None) -> None:
    """Creates or replaces an object.

    Args:
        guard: called before each retry once the request has failed for ``GUARD_S``. It raises to prevent the retry.
    """
    file = io.BytesIO(source) if isinstance(source, bytes) else source

    def work(store: Store, key: str) -> None:
        file.seek(0)
        store.put(key, file)

    _call_store(url, work, writes=True, is_known=True, guard=guard)


def sends_conditions(url: str) -> bool:
    """Whether :func:`put_new` is one atomic request. With ``only_writer``, S3 gets a HEAD and a plain PUT instead."""
    return _call_store(url, lambda store, key: getattr(store, "sends_conditions", True), writes=True, is_request=False)


def put_new(url: str, data: bytes, *, is_fence: bool = False) -> bool:
    """Creates an object unless it exists, and returns whether the object now contains ``data``.

    A retry after a lost response conflicts with its own first attempt, so an existing object is read back and compared.

    Args:
        is_fence: whether the write must be atomic even with ``only_writer``, as writes to a stream's state must be.
    """
    if not is_fence and settings_of(url)[1].only_writer and not sends_conditions(url):
        if head(url, writes=True) is None:
            put(url, data)
            return True
    elif _call_store(url, lambda store, key: store.put_new(key, data), writes=True):
        return True
    return _has_content(url, io.BytesIO(data))


def put_new_file(url: str, file: BinaryIO) -> bool:
    """Creates an object of any size unless it exists, and returns whether this call created it.

    Two jobs may write the same bytes, so an existing object is compared with the file only after a retry, which may
    have conflicted with its own first attempt.
    """

    def work(store: Store, key: str) -> bool:
        file.seek(0)
        return store.put_new_file(key, file)

    began_s = time.monotonic()
    return _call_store(url, work, writes=True, is_known=True) or (
        has_retried_since(url, began_s) and _has_content(url, file)
    )


def _has_content(url: str, file: BinaryIO) -> bool:
    """Whether an object has the same bytes as a file. False if it cannot be read."""
    size = file.seek(0, io.SEEK_END)
    file.seek(0)
    try:
        with suppress_denial():
            existing = head(url, writes=True)
            if existing is None or existing.size != size:
                return False
            return all(
                bytes(read_range(existing, start, min(start + PART_BYTES, size))) == file.read(PART_BYTES)
                for start in range(0, size, PART_BYTES)
            )
        return False
    except StoreUnavailableError:
        raise
    except InputError:  # its owner has replaced it meanwhile
        return False


def move(url: str, to: str, *, guard: Callable[[], None] | None = None) -> None:
    """Moves an object within its store, possibly leaving the source in place. For ``guard``, see :func:`put`."""
    _call_store(to, lambda store, key: store.move(split_url(url)[1], key), writes=True, guard=guard)


def inherit_permissions(prefix: str, replaced: Iterable[str], moves: Mapping[str, str]) -> None:
    """Gives staged objects the permissions of the objects that they will replace, in a store that has permissions.

    Args:
        replaced: the names of the earlier output's objects, relative to ``prefix``.
        moves: the URL of each staged object, by its final name.
    """

    def inherit(store: Store, folder: str) -> None:
        staged_keys = {folder + name: split_url(url)[1] for name, url in moves.items()}
        store._inherit_permissions([folder + name for name in replaced], staged_keys)

    _call_store(prefix, inherit, writes=True)


def write_with(url: str, work: Callable[[Store, str], T], *, guard: Callable[[], None] | None = None) -> T:
    """Calls a function with the store and the key of a URL, with the retries and the errors of :func:`put`."""
    return _call_store(url, work, writes=True, guard=guard)


def delete(urls: Sequence[str], *, guard: Callable[[], None] | None = None) -> None:
    """Deletes objects under one prefix, if they exist. For ``guard``, see :func:`put`."""
    if urls:
        _call_store(
            urls[0], lambda store, key: store.delete([split_url(url)[1] for url in urls]), writes=True, guard=guard
        )


# ---- other machines -----------------------------------------------------------------------------


def one_for_each_store(urls: Iterable[str]) -> list[str]:
    """Returns one representative URL for each configured prefix or store root among ``urls``."""
    return list({settings_of(url)[0]: url for url in urls}.values())


def variable_for_workers(urls: Iterable[str]) -> dict[str, str]:
    """Returns the environment variable with which workers on other machines reach the stores of some URLs."""
    import json

    prefixes = {}
    schemes = {}
    registered = configured()["schemes"]
    for url in urls:
        (prefix, settings) = settings_of(url)
        scheme = url.partition("://")[0]
        shared = _call_store(url, functools.partial(_settings_for_workers, settings), is_request=False)
        prefixes[prefix] = encode_settings(shared)
        if scheme in registered:
            schemes[scheme] = registered[scheme]
    return {STORES_VARIABLE: json.dumps({"prefixes": prefixes, "schemes": schemes}, sort_keys=True)}


def files_for_workers(urls: Iterable[str]) -> dict[str, str]:
    """Returns the paths, by name, of the data files that workers need to access the stores of ``urls``."""
    return {name: path for url in urls for name, path in store_of(url)._files_for_workers.items()}


def _settings_for_workers(settings: StoreSettings, store: Store, key: str) -> StoreSettings:
    return store.settings_for_workers(settings)
