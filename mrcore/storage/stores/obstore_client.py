"""What the stores over obstore share: timeouts and retries, pinned reads, and errors without secrets."""

from __future__ import annotations

import contextlib
import datetime
import os
import re
from typing import Any

import obstore
from obstore import exceptions

from mrcore.errors import InputError, UsageError, did_you_mean, shown
from mrcore.storage.stores.base import UNVERSIONED, ObjectInfo, Store, StoreSettings
from mrcore.storage.stores.settings import seconds_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from typing_extensions import Buffer

CLIENT = {"connect_timeout": "5s", "read_timeout": "20s", "timeout": "24h"}
"""A silent server ends a request, and a slow one does not: ``timeout`` covers the whole body."""
RETRIES = {"max_retries": 12, "retry_timeout": 60}  # seconds
_CLIENT_OPTIONS = (
    *CLIENT, "allow_http", "allow_invalid_certificates", "default_headers", "http1_only", "http2_only", "proxy_url",
    "proxy_ca_certificate", "proxy_excludes", "root_certificate", "user_agent",
)  # fmt: skip
_MODIFIED = "modified "  # begins the version of an object without an ETag

_EXPIRED = "the credentials have expired: renew them"
_NO_BUCKET = "no such bucket or container: check its name and the endpoint"
_REGION = "the bucket is in another region: set AWS_REGION, or --store PREFIX,region=NAME"
_KEYS = "the credentials are wrong: see where they come from with mrcore doctor URL"
_CODES = {
    **dict.fromkeys(("ExpiredToken", "TokenRefreshRequired", "RequestExpired"), _EXPIRED),
    **dict.fromkeys(("NoSuchBucket", "ContainerNotFound", "InvalidBucketName"), _NO_BUCKET),
    **dict.fromkeys(("PermanentRedirect", "AuthorizationHeaderMalformed", "InvalidRegion"), _REGION),
    **dict.fromkeys(("InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "AuthenticationFailed"), _KEYS),
    "InvalidTokenId": _KEYS, "RequestTimeTooSkewed": "this machine's clock is wrong: set it",
    "InvalidObjectState": "the object is archived: restore it first",
}  # fmt: skip

_requests_in = 0  # the process that has started obstore's threads


class NoRangesError(OSError):
    """The server has answered a request for a range with the whole object, or refused the range."""


class ObstoreClient(Store):
    """The base of stores that read with obstore."""

    def __init__(self, root: str, settings: StoreSettings) -> None:
        global _requests_in
        if _requests_in not in (0, os.getpid()):  # every request would hang
            what = f"cannot use {shown(root)} in a process that was forked after a request to a store"
            raise UsageError(f"{what}: start it with the method 'spawn' or 'forkserver'")
        _requests_in = os.getpid()
        self.root, self.options = root, dict(settings.options)
        self.client = CLIENT | {name: self.options.pop(name) for name in _CLIENT_OPTIONS if name in self.options}
        self.client |= {name: f"{round(1000 * seconds_of(name, self.client[name]))}ms" for name in CLIENT}
        count, patience = [str(self.options.pop(name, default)) for name, default in RETRIES.items()]
        if not re.fullmatch(r"[0-9]{1,9}", count):
            raise UsageError(f"invalid max_retries of a store: {shown(count)}: write a whole number")
        self.retries = {
            "max_retries": int(count), "backoff": {"max_backoff": datetime.timedelta(seconds=5)},
            "retry_timeout": datetime.timedelta(seconds=seconds_of("retry_timeout", patience)),
        }  # fmt: skip
        self.options = {name: str(value) if type(value) is int else value for name, value in self.options.items()}
        self.address = root  # for messages

    def get(self, store: Any, path: str, version: str, start: int, stop: int, into: memoryview | None = None) -> Buffer:
        """Does what :meth:`mrcore.Store.read` does, or with a buffer :meth:`mrcore.Store.read_into`."""
        options: dict[str, Any] = {"range": (start, stop)}
        if not version.startswith((_MODIFIED, UNVERSIONED, "W/")):
            options["if_match"] = f'"{version}"'
        try:
            with self.errors():
                response = obstore.get(store, path, options=options)
                check_version(response.meta, version)  # some servers ignore the condition
                if into is None:
                    return memoryview(response.bytes())
                at = 0
                for piece in response.stream(min_chunk_size=0):
                    into[at : at + len(piece)] = piece
                    at += len(piece)
                return into[:at]
        except FileNotFoundError:
            raise InputError("it was deleted") from None
        except FileExistsError:
            raise InputError("it was replaced") from None

    @contextlib.contextmanager
    def errors(self) -> Iterator[None]:
        """Turns obstore's errors into short ones. Their own texts quote signed URLs and the server's answer."""
        try:
            yield
        except exceptions.UnknownConfigurationKeyError as error:
            name = found[1] if (found := re.search(r"'(\w*)'", str(error))) else ""
            how = did_you_mean(name, [*StoreSettings._fields, *_CLIENT_OPTIONS, *RETRIES])
            how = how or ": see the options in docs/guides/stores.md"
            raise UsageError(f"unknown option for {shown(self.root)}: {name}{how}") from None
        except (exceptions.AlreadyExistsError, exceptions.PreconditionError):
            raise FileExistsError("it exists: try again") from None
        except (exceptions.BaseError, FileNotFoundError, NotImplementedError, ValueError) as error:
            raise self._explained(error) from None

    def _explained(self, error: Exception) -> Exception:
        text = str(error)
        if isinstance(error, UsageError):
            return error
        status = int(found[1]) if (found := re.search(r"status code: (\d{3})", text)) else 0
        code = found[1] if (found := re.search(r"<Code>(\w{1,60})</Code>", text)) else ""
        answer = f"{status} {code}".strip()
        if code in _CODES:
            kind = PermissionError if _CODES[code] in (_KEYS, _EXPIRED) else OSError
            return kind(f"{answer}: {_CODES[code]}")
        if status == 301 or "incorrectly configured region" in text:
            return OSError(_REGION)
        if status in (401, 403):
            return PermissionError(f"{answer}: access denied: check the credentials with mrcore doctor URL")
        if status == 404 or isinstance(error, FileNotFoundError):
            return FileNotFoundError(f"{answer or 404}: not found: check the URL")
        if status == 416 or "non-partial response" in text:
            return NoRangesError("the server does not send the range that is asked for: copy the object with its tool")
        if status == 429 or (status >= 500 and status != 501):
            return ConnectionError(f"{answer}, also after retries: the store is busy or down: try later, or lower -j")
        if status:
            kind = PermissionError if answer == "400" else OSError  # all that a HEAD says of an expired token
            return kind(f"{answer}: the store refused the request: check the URL, endpoint and region")
        why = self._without_answer(text)
        return ConnectionError(why) if why.startswith("no ") else OSError(why)

    def _without_answer(self, text: str) -> str:
        if key := re.search(r'Path "(.*?)" contained|parsing segment "(.*?)"', text, re.DOTALL):
            what = f"unsupported key {shown(key[1] or key[2])!r}, with //, . or .. or a control character"
            return f"{what}: rename it, or choose a prefix without it"
        if "Content-Length" in text:
            return "the server does not tell the size: download it first, or pipe it in with curl"
        if "Invalid Access Key" in text:
            return "the account key is not Base64: copy it again, whole"
        if "InvalidContentType" in text:
            return f"{self.address} does not speak TLS: if that is intended, write the endpoint with http://"
        if "ertificate" in text:
            return f"the certificate of {self.address} is not trusted: set SSL_CERT_FILE to that of its issuer"
        if re.search(r"metadata/identity|computeMetadata|oauth2|TokenRequest|AzureCli", text):
            return "no credentials found: set them, or add --store PREFIX,anonymous (anonymous=True) for public data"
        if "HttpError" in text or "reqwest" in text:
            causes = {"ConnectionRefused": "connection refused", "dns error": "unknown host", "Time": "timed out"}
            why = next((why for sign, why in causes.items() if sign in text.partition("Debug")[2]), "connection lost")
            return f"no answer from {self.address}: {why}, also after retries: check the endpoint and the network"
        return re.sub(r"\?\S+", "", text.partition("\n")[0])[:300]


def version_of(meta: Mapping[str, Any]) -> str:
    """Returns the ETag without quotes, which listings of some stores lack; else the time, if that is known."""
    if tag := meta["e_tag"]:
        return str(tag if tag.startswith("W/") else tag.strip('"'))
    time = meta["last_modified"].timestamp()
    return f"{_MODIFIED}{time:.0f}, {meta['size']} bytes" if time else ""


def check_version(meta: Mapping[str, Any], version: str) -> None:
    """Raises InputError if an answer is about another version."""
    if not version.startswith(UNVERSIONED) and version_of(meta) != version:
        raise InputError("it was replaced")


def info_of(meta: Mapping[str, Any]) -> ObjectInfo:
    """Returns what obstore says about an object."""
    return ObjectInfo(meta["path"], meta["size"], version_of(meta))
