"""Files on a web server, through obstore: read-only, and without listings."""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
import threading
import urllib.parse
from typing import Any

import obstore
from obstore.store import HTTPStore

from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.filesystem.files import write_fully
from mrcore.storage.stores.base import UNVERSIONED, ObjectInfo
from mrcore.storage.stores.obstore_client import NoRangesError, ObstoreClient, version_of
from mrcore.storage.stores.settings import QUERY

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.storage.stores.base import StoreSettings

_KEPT = "/%:@!$&'()*+,;=[]"  # in a path, as browsers do
DOWNLOADS_MAX = 4  # that are kept of a server without ranges
_PIECE_BYTES = 1 << 20
_ENCODINGS = ("identity", "gzip", "x-gzip", "zstd")  # nothing decodes them here: the readers know their first bytes


class Web(ObstoreClient):
    """``http://HOST`` and ``https://HOST``. Of a server without ranges, each process downloads as much as it needs."""

    can_list, credentials = False, "none, unless the URL or the option default_headers has some"

    def __init__(self, root: str, settings: StoreSettings) -> None:
        super().__init__(root, settings)
        self.address = re.sub(r"(?<=://)\d+@", "", root)  # see mrcore.storage.stores.settings.accepted_url
        self._query = self.options.pop(QUERY, "")
        if self.options:
            raise UsageError(f"unknown option for {shown(root)}: {shown(min(self.options))}: remove it")
        self.client["allow_http"] = "true"
        self._stores: dict[str, Any] = {}
        self._downloads: dict[tuple[str, str], _Download] = {}
        self._lock, self._without_ranges = threading.Lock(), set[str]()

    def _located(self, key: str) -> tuple[Any, str]:
        """Returns a client and a path. obstore encodes a path anew, so an unusual one is in the client's own URL."""
        is_plain = not self._query and re.fullmatch(r"(/[\w~=-][\w.~=-]*)+", f"/{key}", re.ASCII)
        url = self.address if is_plain else f"{self.address}/{urllib.parse.quote(key, safe=_KEPT)}"
        with self._lock, self.errors():
            if url not in self._stores:
                how: dict[str, Any] = {"client_options": self.client, "retry_config": self.retries}
                self._stores[url] = HTTPStore.from_url(f"{url}?{self._query}" if self._query else url, **how)
            return self._stores[url], key if is_plain else ""

    def _explained(self, error: Exception) -> Exception:
        if "Range request not supported" in str(error):
            return NoRangesError()
        if "TooManyRedirects" in str(error):
            return OSError("too many redirects: check the URL, which may need a login")
        if "CaUsedAsEndEntity" in str(error):
            what = f"the certificate of {self.address} is one for an issuer, and cannot be checked"
            how = f"give the server one with CA:FALSE, or add --store {self.address},allow_invalid_certificates=true"
            return OSError(f"{what}: {how}")
        return super()._explained(error)

    def head(self, key: str) -> ObjectInfo | None:
        """See :meth:`mrcore.Store.head`. It asks with GET, because a URL may be signed for that method alone."""
        store, path = self._located(key)
        try:
            try:
                with self.errors():
                    answer = obstore.get(store, path, options={"range": (0, 1)})
            except NoRangesError:
                with self.errors():
                    answer = obstore.get(store, path)
        except FileNotFoundError:
            return None
        if (encoding := answer.attributes.get("Content-Encoding", "identity")).lower() not in _ENCODINGS:
            raise OSError(f"it is sent with Content-Encoding {shown(encoding)}: pipe it in with curl --compressed")
        version = version_of(answer.meta) or f"{UNVERSIONED}{answer.meta['size']} {os.urandom(8).hex()}"
        return ObjectInfo(key, answer.meta["size"], version)

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """See :meth:`mrcore.Store.read`. It sends no If-Match, which fails for weak and for unquoted ETags."""
        store, path = self._located(key)
        try:
            if key not in self._without_ranges:
                with contextlib.suppress(NoRangesError), self.errors():
                    return memoryview(_get(store, path, version, range=(start, stop)).bytes())
                self._without_ranges.add(key)
            with self._lock:
                download = self._downloads.pop((key, version), None) or _Download(store, path, version)
                self._downloads = dict([*self._downloads.items()][1 - DOWNLOADS_MAX :]) | {(key, version): download}
            with self.errors():
                return download.read(start, stop)
        except FileNotFoundError:
            raise InputError("it was deleted") from None

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Adds the query, which is a part of the URL."""
        shared = super().settings_for_workers(settings)
        return shared._replace(options={**shared.options, QUERY: self._query}) if self._query else shared


def _get(store: Any, path: str, version: str, **options: Any) -> Any:
    """Returns an answer that is about a version. Without a validator, only a change of the size shows."""
    answer = obstore.get(store, path, options=options)
    if version != version_of(answer.meta) and not version.startswith(f"{UNVERSIONED}{answer.meta['size']} "):
        raise InputError("it was replaced")
    return answer


class _Download:
    """The beginning of a response, in a temporary file without a name."""

    def __init__(self, store: Any, path: str, version: str) -> None:
        self._store, self._path, self._version = store, path, version
        self._lock, self._size = threading.Lock(), 0
        self._pieces: Any = None
        self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 - see __del__

    def read(self, start: int, stop: int) -> bytes:
        with self._lock:
            pieces, self._pieces = self._pieces, None  # after an error, the next read begins again
            if pieces is None:
                pieces, self._size = iter(_get(self._store, self._path, self._version).stream(_PIECE_BYTES)), 0
            while self._size < stop and (piece := memoryview(next(pieces, b""))):
                write_fully(self._file.fileno(), piece, self._size)
                self._size += len(piece)
            self._pieces = pieces
            return os.pread(self._file.fileno(), min(stop, self._size) - start, start) if start < self._size else b""

    def __del__(self) -> None:
        self._file.close()
