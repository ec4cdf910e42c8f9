"""Accesses a bucket or container through obstore, with mrcore's retries and with errors that hide secrets.

obstore tries each request once, and :mod:`mrcore.storage.stores.retries` retries it. The pages of a listing and the
parts of an upload cannot be retried from outside, so obstore retries those a few times itself.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
import io
import os
import re
from typing import Any

import obstore
from obstore import exceptions

from mrcore.base.notes import note
from mrcore.errors import InputError, UsageError, did_you_mean, shown
from mrcore.storage.stores import client_options, retries
from mrcore.storage.stores.base import (
    MODIFIED,
    UNVERSIONED,
    ObjectInfo,
    Store,
    StoreSettings,
    hidden_key_beside,
    is_secret_option,
    part_bytes_for,
)
from mrcore.storage.stores.http_client import HttpClient
from mrcore.storage.stores.http_objects import range_header, read_range, size_in, version_from, version_in
from mrcore.storage.stores.request_threads import cleaning_up, is_cancelled
from mrcore.storage.stores.s3_uploads import PARTS_IN_FLIGHT
from mrcore.storage.stores.service_errors import (
    WRONG_REGION,
    NoRangesError,
    RefusalError,
    error_code,
    error_details,
    error_for,
    no_answer,
)
from mrcore.storage.stores.settings import bucket_of, check_endpoint
from mrcore.storage.stores.web import get_checked, get_first_byte

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Iterator, Mapping, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.http_client import Response

PAGE = 1000  # keys per page of a listing
INNER_RETRIES = 5  # obstore's own retries of a listing page or an upload part
_SIGNED_FOR = datetime.timedelta(minutes=15)

_library_pid = 0  # the process that has started obstore's threads


class OddHeaderError(OSError):
    """obstore rejected a response because of an invalid header that mrcore does not need."""


class ObstoreStore(Store):
    """The base class of obstore-based stores. Subclasses fill in :attr:`config`, and then call :meth:`connect`.

    Attributes:
        options: the user's options, except those for connections and retries.
        read_headers: extra headers for reading an object.
    """

    kind: Any  # obstore's class
    config: dict[str, Any]
    provider: Any = None  # the credential provider
    read_headers: Mapping[str, str] = {}
    _retries: retries.RetryPolicy

    def __init__(self, root: str, settings: StoreSettings) -> None:
        global _library_pid
        if _library_pid not in (0, os.getpid()):  # every request would hang
            problem = f"cannot use {shown(root)} in a process that was forked after a request to a store"
            raise UsageError(f"{problem}: start the process with the method 'spawn' or 'forkserver'")
        _library_pid = os.getpid()
        self.root = root
        options = dict(settings.options)
        self._retries = retries.RetryPolicy(options)
        self._client_options = client_options.take_client_options(options)
        self._has_own_read_timeout = "read_timeout" in settings.options
        self.options = {name: str(value) if type(value) is int else value for name, value in options.items()}

    def connect(self, settings: StoreSettings, endpoint: str | None) -> None:
        """Validates the endpoint and creates the obstore client."""
        if endpoint is not None:
            check_endpoint(endpoint)
        self.endpoint = endpoint
        self._address = endpoint or f"the service of {shown(self.root)}"
        if (endpoint or "").startswith("http://"):
            self._client_options["allow_http"] = "true"
        if settings.anonymous:
            self.config["skip_signature"] = True
            self.credentials = "none: access is anonymous"
        self._store = self._new_client()

    def _new_client(self, *, inner_retries: int = 0, **changed_options: Any) -> Any:
        """Returns a new obstore client, with the given number of internal retries and overridden client options."""
        options = self._client_options | changed_options
        options |= {name: f"{round(1000 * options[name])}ms" for name in client_options.TIMEOUTS}
        if self._retries.retries_max is not None:
            inner_retries = min(inner_retries, self._retries.retries_max)
        retry_config = {
            "max_retries": inner_retries,
            "retry_timeout": datetime.timedelta(seconds=self._retries.timeout_s),
        }
        arguments = {"config": self.config, "client_options": options, "retry_config": retry_config}
        bucket = bucket_of(self.root)
        with self._errors():
            if "@" in bucket:  # Hadoop's form for Azure, which obstore parses as an abfss:// URL
                return self.kind.from_url(f"abfss://{bucket}", **arguments)
            return self.kind(bucket, credential_provider=self.provider, **arguments)

    @functools.cached_property
    def _for_reading(self) -> Any:
        """The client for reads, which also sends ``read_headers``."""
        if not self.read_headers:
            return self._store
        return self._new_client(
            default_headers={**self.read_headers, **self._client_options.get("default_headers", {})}
        )

    @functools.cached_property
    def _for_listing(self) -> Any:
        """The client for listings, which retries single pages itself."""
        return self._new_client(inner_retries=INNER_RETRIES)

    @functools.cached_property
    def _for_assembling(self) -> Any:
        """The client for copies and multipart uploads, with internal retries and a longer default read timeout."""
        return self._new_patient_client(INNER_RETRIES)

    def _new_patient_client(self, inner_retries: int) -> Any:
        """Returns a new obstore client that waits for the server to assemble or copy a large object."""
        if self._has_own_read_timeout:
            return self._new_client(inner_retries=inner_retries)
        return self._new_client(inner_retries=inner_retries, read_timeout=client_options.ASSEMBLY_TIMEOUT_S)

    # ---- reading --------------------------------------------------------------------------------

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """Yields the objects under ``prefix``: recursively if ``deep``, and otherwise with the subdirectories."""
        with self._errors():
            if deep:
                for page in obstore.list(self._for_listing, prefix, chunk_size=PAGE):
                    yield from map(_info_of, page)
                return
            level = obstore.list_with_delimiter(self._for_listing, prefix)
        yield from map(_info_of, level["objects"])
        yield from [ObjectInfo(f"{folder}/") for folder in level["common_prefixes"]]

    def head(self, key: str) -> ObjectInfo | None:
        """Returns an object's size and version, or None if it does not exist."""
        with contextlib.suppress(FileNotFoundError):
            with contextlib.suppress(OddHeaderError), self._errors():
                return _info_of(obstore.head(self._for_reading, key))
            with get_first_byte(functools.partial(self._get_directly, key)) as response:
                return ObjectInfo(key, size_in(response), version_in(response))
        return None

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """Returns the bytes ``[start, stop)`` of a version of an object."""
        return self.read_into(key, version, start, memoryview(bytearray(stop - start)))

    def read_into(self, key: str, version: str, start: int, buffer: memoryview) -> Buffer:
        """Fills ``buffer`` with the bytes at ``start`` of a version of an object, and returns them."""
        stop = start + len(buffer)
        try:
            return self._get(key, version, buffer, {"range": (start, stop)})
        except NoRangesError:  # small objects, such as leases and manifests, are read whole
            if start or self.head(key) != ObjectInfo(key, stop, version):
                raise
            return self._get(key, version, buffer, {})
        except OddHeaderError:
            return read_range(
                self._retries,
                lambda first, end: self._get_directly(key, range_header(first, end)),
                version,
                start,
                buffer,
            )

    def _get(self, key: str, version: str, buffer: memoryview, options: dict[str, Any]) -> Buffer:
        """Reads an object into ``buffer`` and returns the filled part. Raises InputError if the version changed."""
        if not version.startswith((MODIFIED, UNVERSIONED, "W/")):
            options["if_match"] = f'"{version}"'
        try:
            with self._errors():
                response = obstore.get(self._for_reading, key, options=options)
                if not version.startswith(UNVERSIONED) and _info_of(response.meta).version != version:
                    raise InputError("it was replaced")  # some servers ignore the condition
                filled = 0
                for piece in response.stream(min_chunk_size=0):
                    buffer[filled : filled + len(piece)] = piece
                    filled += len(piece)
                return buffer[:filled]
        except FileNotFoundError:
            raise InputError("it was deleted") from None
        except FileExistsError:
            raise InputError("it was replaced") from None

    def _get_directly(self, key: str, headers: Mapping[str, str]) -> Response:
        """Sends a GET without obstore and returns the response, for an object with a header that obstore rejects."""
        try:
            url = self.unsigned_url(key) or obstore.sign(self._store, "GET", key, _SIGNED_FOR)
        except exceptions.BaseError, NotImplementedError:
            problem = "the object has a header that is not ASCII, and reading it needs credentials that can sign a URL"
            raise OSError(f"{problem}: correct its metadata, such as Content-Disposition") from None
        return get_checked(self._direct_client, url, {**self.read_headers, **headers})

    @functools.cached_property
    def _direct_client(self) -> HttpClient:
        return HttpClient(self._client_options, self._address)

    def unsigned_url(self, key: str) -> str:
        """Returns the URL of an object if it can be read without a signature, or else an empty string."""
        return ""

    # ---- writing --------------------------------------------------------------------------------

    def put(self, key: str, file: BinaryIO) -> None:
        """Creates or replaces an object with the bytes of a file, using a multipart upload if it is large."""
        part_bytes = part_bytes_for(file.seek(0, io.SEEK_END))
        file.seek(0)
        if part_bytes is None:
            with self._errors():
                obstore.put(self._store, key, file.read(), use_multipart=False)
            return

        def parts() -> Iterator[bytes]:
            while part := file.read(part_bytes):
                if is_cancelled():  # obstore aborts the upload when its input fails
                    raise retries.OutageError("the upload was interrupted: run the job again")
                yield part

        try:
            with cleaning_up(), self._errors():
                obstore.put(self._for_assembling, key, parts(), chunk_size=part_bytes, max_concurrency=PARTS_IN_FLIGHT)
        except FileNotFoundError as error:
            if "NoSuchUpload" not in str(error):
                raise
            # The completion response may have been lost, and obstore does not expose the parts to check that.
            raise retries.TransientError("404 NoSuchUpload", "check that nothing aborts uploads there") from None

    def put_new(self, key: str, data: bytes) -> bool:
        """Atomically creates an object unless it exists, and returns whether it did."""
        try:
            with self._errors():
                obstore.put(self._store, key, data, mode="create")
        except FileExistsError:
            return False
        return True

    def put_new_file(self, key: str, file: BinaryIO) -> bool:
        """Creates an object from a file unless it exists, and returns whether it did.

        obstore cannot make a multipart upload conditional, but it can do so with a copy. A large file is therefore
        uploaded under a hidden name, and copied from there. If the store cannot copy it, only a HEAD protects the key.
        """
        size = file.seek(0, io.SEEK_END)
        if part_bytes_for(size) is None or size > (self.copy_bytes_max or size):
            return super().put_new_file(key, file)
        staged = hidden_key_beside(key, "upload")
        with cleaning_up():
            try:
                self.put(staged, file)
                with contextlib.suppress(RefusalError):  # as for an object that is archived at once
                    return self._copy_new(staged, key, size)
            finally:
                self._delete_staged(staged)
        return super().put_new_file(key, file)

    def _copy_new(self, key: str, to: str, size: int) -> bool:
        """Copies an object of ``size`` bytes unless ``to`` exists, and returns whether it did."""
        client = self._new_patient_client(inner_retries=0)  # the caller must learn of each retry

        def copy() -> None:
            with self._errors():
                obstore.copy(client, key, to, overwrite=False)

        def check_complete() -> None:
            if (self.head(to) or ObjectInfo(to)).size != size:
                raise retries.TransientError("the store has not completed a copy", "raise the option retry_timeout")

        try:
            self._retries.run(copy)
        except FileExistsError:
            return False
        self._retries.run(check_complete)  # Azure may copy in the background, and shows an empty object meanwhile
        return True

    def _delete_staged(self, key: str) -> None:
        """Deletes a temporary object, or says that it stays. It raises nothing, so an earlier error is reported."""
        try:
            retries.run_cleanup(lambda: self.delete([key]))
        except OSError as error:
            note(f"the temporary object {shown(f'{self.root}/{key}')} could not be deleted: {error}")

    def copy(self, key: str, to: str) -> None:
        """Copies an object within the store."""
        with self._errors():
            obstore.copy(self._for_assembling, key, to)

    def delete(self, keys: Sequence[str]) -> None:
        """Deletes objects, ignoring missing ones.

        Except in S3, a missing object fails the whole batch, which is then retried in halves.
        """
        try:
            with self._errors():
                obstore.delete(self._store, keys[0] if len(keys) == 1 else [*keys])
        except FileNotFoundError:
            if len(keys) > 1:
                self.delete(keys[: len(keys) // 2])
                self.delete(keys[len(keys) // 2 :])

    # ---- errors ---------------------------------------------------------------------------------

    @contextlib.contextmanager
    def _errors(self) -> Iterator[None]:
        """Converts obstore's errors, whose messages quote signed URLs and the server's response, into short ones."""
        try:
            yield
        except exceptions.UnknownConfigurationKeyError as error:
            name = match[1] if (match := re.search(r"'(\w*)'", str(error))) else ""
            remedy = did_you_mean(name, [*StoreSettings._fields, *client_options.NAMES, *retries.OPTIONS])
            remedy = remedy or ": see the options in docs/guides/stores.md"
            raise UsageError(f"unknown option for {shown(self.root)}: {name}{remedy}") from None
        except UsageError:
            raise
        except (exceptions.BaseError, FileNotFoundError, NotImplementedError, ValueError) as error:
            raise self._translate_error(error) from None

    def _translate_error(self, error: Exception) -> Exception:
        """Returns the store error that corresponds to an obstore error, without secrets."""
        text = str(error)
        if match := re.search(r"status code: (\d{3})|(Server returned error response)", text):
            status = int(match[1] or 200)
            code = error_code(text)
            if (status, code) == (409, "") and isinstance(error, exceptions.AlreadyExistsError):
                status = 412
            secrets = [value for name, value in self.config.items() if is_secret_option(name, value)]
            secrets += self._client_options.get("default_headers", {}).values()
            secrets += self.provider().values() if self.provider else ()
            return error_for(status, code, details=error_details(text, map(str, secrets)))
        if isinstance(error, exceptions.AlreadyExistsError | exceptions.PreconditionError):
            return error_for(412, "")
        if isinstance(error, FileNotFoundError):
            return error_for(404, "")
        if "incorrectly configured region" in text:
            return OSError(WRONG_REGION)
        if "non-partial response" in text:
            return NoRangesError()
        if re.search("contained non UTF-8 characters|Invalid last modified|non-ASCII characters", text):
            return OddHeaderError("the server has sent an invalid header: try another endpoint")
        if message := self._permanent_failure_message(text):
            return OSError(message)
        if "HttpError" in text or "reqwest" in text:
            causes = {"ConnectionRefused": "connection refused", "dns error": "unknown host", "Time": "timed out"}
            details = text.partition("Debug")[2]
            cause = next((causes[keyword] for keyword in causes if keyword in details), "connection lost")
            return no_answer(self._address, cause)
        return OSError(re.sub(r"\?\S+", "", text.partition("\n")[0])[:300])

    def _permanent_failure_message(self, text: str) -> str:
        """Returns a message if an obstore error without an HTTP status is not retryable, or else an empty string."""
        if key := re.search(r'Path "(.*?)" contained|parsing segment "(.*?)"', text, re.DOTALL):
            problem = (
                f"unsupported key {shown(key[1] or key[2])!r}, which contains '//', a '.' or '..' component, or a "
                "control character"
            )
            return f"{problem}: rename the object, or choose a prefix that excludes it"
        if "Content-Length" in text:
            return "the server does not report the size: download the file first, or pipe it in with curl"
        if "Invalid Access Key" in text:
            return "the account key is not Base64: copy it again, whole"
        if "InvalidContentType" in text:
            return f"{self._address} does not speak TLS: if that is intended, write the endpoint with http://"
        if "ertificate" in text:
            return f"the certificate of {self._address} is not trusted: set SSL_CERT_FILE to its issuer's certificate"
        if kind := re.search(r"unknown variant `(\w{1,60})`", text):
            remedy = (
                "use the key of a service account, gcloud auth application-default login, or the option bearer_token"
            )
            return f"Google credentials of the type {kind[1]} are not supported: {remedy}"
        asks_for_token = re.search(r"metadata/identity|computeMetadata|oauth2|TokenRequest|AzureCli", text)
        # After an earlier success, this is an outage of the token server instead.
        if asks_for_token and not self._retries.has_answered:
            return "no credentials found: set them, or add --store PREFIX,anonymous (anonymous=True) for public data"
        return ""


def _info_of(meta: Mapping[str, Any]) -> ObjectInfo:
    version = version_from(meta["e_tag"] or "", meta["last_modified"].timestamp(), meta["size"])
    return ObjectInfo(meta["path"], meta["size"], version)
