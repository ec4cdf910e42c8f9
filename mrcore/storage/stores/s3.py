"""The store for ``s3://BUCKET``, at AWS or a compatible server, using mrcore's own HTTP client.

No library supports the retry policy of :mod:`mrcore.storage.stores.retries`. obstore 0.12 hides the headers of an
error, so ``Retry-After`` and the bucket's region are lost. It does not let the caller retry a single part or page,
mistakes a key that contains ``InternalError`` for a failed copy, and rejects responses because of headers and keys that
a job does not need. botocore takes longer to import than a small job runs, in every worker. It is still used for
addresses and credentials, because obstore does not support profiles.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
import io
import itertools
import math
import re
import urllib.parse
from typing import Any
from xml.etree import ElementTree

from mrcore.storage.stores.aws_credentials import AwsAccess, aws_topic
from mrcore.storage.stores.base import MODIFIED, UNVERSIONED, ObjectInfo, Store, part_bytes_for
from mrcore.storage.stores.client_options import ASSEMBLY_TIMEOUT_S, take_client_options
from mrcore.storage.stores.http_client import HttpClient
from mrcore.storage.stores.http_objects import range_header, read_range, size_in, version_from, version_in
from mrcore.storage.stores.machine_cache import cached
from mrcore.storage.stores.retries import RetryPolicy
from mrcore.storage.stores.s3_address import Address, resolve_address
from mrcore.storage.stores.s3_copies import RangeCopier
from mrcore.storage.stores.s3_options import COPY_BYTES_MAX, SUPPORTED, S3Options, content_md5, with_variables
from mrcore.storage.stores.s3_requests import Bucket
from mrcore.storage.stores.s3_uploads import MultipartUpload
from mrcore.storage.stores.service_errors import NoRangesError, RefusalError, error_details, error_for
from mrcore.storage.stores.settings import bucket_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Iterator, Sequence
    from typing import BinaryIO

    from mrcore.storage.stores.base import StoreSettings
    from mrcore.storage.stores.http_client import Response

DELETES_MAX = 1000  # keys in one request


def open_bucket(root: str, settings: StoreSettings) -> Store:
    """Returns the store for an S3 bucket: mrcore's own client, or obstore if the bucket or an option needs it."""
    options = dict(settings.options)
    retries = RetryPolicy(options)
    client_options = take_client_options(options)
    options = with_variables(options)
    address = resolve_address(bucket_of(root), settings, options)
    access = AwsAccess(settings, options, retries)
    if authorities := address.authorities():
        client_options["root_certificate"] = f"{client_options.get('root_certificate', '')}\n{authorities}"
    store = S3(root, settings, address, access, options, client_options, retries)
    is_directory_bucket = root.endswith("--x-s3")
    if is_directory_bucket or "http2_only" in client_options or options.keys() - {*SUPPORTED}:
        from mrcore.storage.stores.obstore_clouds import ObstoreS3

        through_obstore = ObstoreS3(root, settings, address, access, options, client_options)
        through_obstore._range_copier = store._range_copier  # obstore has no UploadPartCopy
        return through_obstore
    return store


class S3(Store):
    """An S3 bucket. Create it with :func:`open_bucket`, which splits up the options."""

    copy_bytes_max = COPY_BYTES_MAX
    _denies_absent_keys = True
    _retries: RetryPolicy

    def __init__(
        self,
        root: str,
        settings: StoreSettings,
        address: Address,
        access: AwsAccess,
        options: dict[str, Any],
        client_options: dict[str, Any],
        retries: RetryPolicy,
    ) -> None:
        self.endpoint = address.endpoint
        self._files_for_workers = address.files_for_workers()
        self._access = access
        self._given_options = options
        self._options = S3Options(options, is_anonymous=settings.anonymous)
        self._retries = retries
        self.credentials = "none: access is anonymous" if self._options.is_anonymous else access.source
        client = HttpClient(
            client_options, self.endpoint if address.url.count("/") > 2 and self.endpoint else address.url
        )
        self._bucket = Bucket(bucket_of(root), address, access, self._options, client)
        if address.needs_check:
            cached(aws_topic(root, address), lambda _: (retries.run(self._bucket.check_address), math.inf))
        self._assembly_timeout_s = client.read_timeout_s if "read_timeout" in settings.options else ASSEMBLY_TIMEOUT_S
        self._deletes_in_bulk = self._options.deletes_in_bulk
        self.sends_conditions = not settings.only_writer
        self.archives = self._options.archives
        self._range_copier = RangeCopier(self._bucket, self._begin_upload, self._copy_source, self.head)

    @property
    def region(self) -> str:
        """The region of the bucket, as far as it is known."""
        return self._bucket.address.region

    def _forget_credentials(self) -> None:
        self._access.invalidate()

    # ---- reading --------------------------------------------------------------------------------

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """Yields the objects under ``prefix``: recursively if ``deep``, and otherwise with the subdirectories."""
        return self._list(prefix, deep)

    def list_matches(self, prefix: str, stem: str) -> Iterator[ObjectInfo]:
        """Yields the entries of a directory that start with ``stem``, which S3 accepts as part of the prefix."""
        return self._list(prefix + stem, False)

    def _list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """Yields the entries on all pages of a ListObjectsV2 listing, retrying each page separately."""
        query = {"list-type": "2", "prefix": prefix, "encoding-type": "url"}
        if not deep:
            query["delimiter"] = "/"
        while True:
            page = self._retries.run(functools.partial(self._bucket.ask, "GET", "", query))
            yield from _entries_of(page)
            token = page.findtext("NextContinuationToken")
            if not token and page.findtext("IsTruncated") != "true":
                return
            if not token or token == query.get("continuation-token"):
                raise OSError("the server cannot continue a listing: it needs to support ListObjectsV2")
            query["continuation-token"] = token

    def head(self, key: str) -> ObjectInfo | None:
        """Returns an object's size and version, or None if it does not exist."""
        try:
            with self._head(key) as response:
                return ObjectInfo(key, size_in(response), version_in(response))
        except FileNotFoundError:
            return None
        except PermissionError:
            # Without permission to list the whole bucket, AWS answers 403 for a missing key. A listing of the key's
            # prefix may still be allowed, and shows whether the key exists.
            with contextlib.suppress(PermissionError, RefusalError, FileNotFoundError):
                first_entries = itertools.islice(self._list(key, False), 1000)  # a key sorts before longer ones
                if all(entry.key != key for entry in first_entries):
                    return None
            raise

    def _head(self, key: str) -> Response:
        """Returns a response with an object's metadata.

        A refused HEAD is repeated as a GET, because only a response body has the reason, such as an expired token.
        """
        with contextlib.suppress(RefusalError, PermissionError):
            return self._bucket.send("HEAD", key, headers=self._options.customer_key)
        try:
            return self._bucket.send("GET", key, headers=self._options.customer_key | range_header(0, 1))
        except NoRangesError:  # the object is empty
            return self._bucket.send("GET", key, headers=self._options.customer_key)

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """Returns the bytes ``[start, stop)`` of a version of an object."""
        return self.read_into(key, version, start, memoryview(bytearray(stop - start)))

    def read_into(self, key: str, version: str, start: int, buffer: memoryview) -> Buffer:
        """Fills ``buffer`` with the bytes at ``start`` of a version of an object, and returns it."""
        headers = dict(self._options.customer_key)
        if self.sends_conditions and not version.startswith((MODIFIED, UNVERSIONED, "W/")):
            headers["if-match"] = f'"{version}"'

        def get(first: int, stop: int) -> Response:
            return self._bucket.send("GET", key, headers=headers | range_header(first, stop))

        return read_range(self._retries, get, version, start, buffer)

    # ---- writing --------------------------------------------------------------------------------

    def put(self, key: str, file: BinaryIO) -> None:
        """Creates or replaces an object with the bytes of a file."""
        self._put(key, file, {})

    def _put(self, key: str, file: BinaryIO, condition: dict[str, str], *, is_whole: bool = False) -> None:
        """Uploads a file with the ``condition`` headers: in one PUT if it is small or ``is_whole``, else in parts."""
        part_bytes = part_bytes_for(file.seek(0, io.SEEK_END))
        file.seek(0)
        if part_bytes is None or is_whole:
            self._bucket.send("PUT", key, headers=self._options.new_object | condition, body=file.read()).close()
            return
        with self._begin_upload(key) as upload:
            upload.send_parts(iter(functools.partial(file.read, part_bytes), b""))
            upload.complete(lambda: (self.head(key) or ObjectInfo(key)).version, condition)

    def check_put(self, key: str) -> None:
        """Checks the write permission by starting and aborting a multipart upload, which leaves no object."""
        with self._begin_upload(key) as upload:
            self._retries.run(functools.partial(upload.send_part, 1, b"?"))

    def _begin_upload(self, key: str) -> MultipartUpload:
        return MultipartUpload(self._bucket, key, self._options, self._retries, self._assembly_timeout_s)

    def put_new(self, key: str, data: bytes) -> bool:
        """Atomically creates an object unless it exists, and returns whether it did."""
        return self.put_new_file(key, io.BytesIO(data), is_whole=True)

    def put_new_file(self, key: str, file: BinaryIO, *, is_whole: bool = False) -> bool:
        """Creates an object from a file unless it exists, and returns whether it did.

        ``is_whole`` forces a single PUT, for which more stores enforce the condition.
        """
        try:  # S3 may ask one of two concurrent requests to retry
            self._retries.run(lambda: self._put(key, file, {"if-none-match": "*"}, is_whole=is_whole))
        except FileExistsError:
            return False
        except RefusalError as error:
            if error.status != 501 and not re.search("(?i)NotImplemented|If-None-Match", error.answer):
                raise
            remedy = "if no other job writes there, add --store PREFIX,only_writer (only_writer=True)"
            if not self.sends_conditions:
                remedy = (
                    "the state of a stream needs conditional writes even with only_writer: use another store, or a "
                    "local state"
                )
            raise OSError(f"{error.answer}: the store may not support conditional writes: {remedy}") from None
        return True

    def copy(self, key: str, to: str) -> None:
        """Copies an object within the bucket with one CopyObject request."""
        headers = self._options.new_object | self._copy_source(key)
        self._bucket.ask("PUT", to, headers=headers, body=b"", timeout_s=self._assembly_timeout_s)

    def _copy_source(self, key: str) -> dict[str, str]:
        """Returns the headers that name ``key`` as the source of a copy."""
        return self._options.copy_source | {"x-amz-copy-source": self._bucket.copy_source(key)}

    def delete(self, keys: Sequence[str]) -> None:
        """Deletes objects, in bulk if the server supports that. Missing keys are ignored."""
        for first in range(0, len(keys), DELETES_MAX):
            batch = [*keys[first : first + DELETES_MAX]]
            if self._deletes_in_bulk:
                try:
                    self._retries.run(functools.partial(self._delete_batch, batch))
                    continue
                except RefusalError as error:
                    if error.status not in (400, 405, 501):  # Google answers 400
                        raise
                    self._deletes_in_bulk = False  # the server does not support bulk deletes
            for key in batch:
                with contextlib.suppress(FileNotFoundError):
                    self._retries.run(functools.partial(self._bucket.send, "DELETE", key)).close()

    def _delete_batch(self, keys: Any) -> None:
        """Deletes a list of keys in one request. If some fail, it leaves only those in the list, and raises."""
        document = ElementTree.Element("Delete")
        ElementTree.SubElement(document, "Quiet").text = "true"
        for key in keys:
            ElementTree.SubElement(ElementTree.SubElement(document, "Object"), "Key").text = key
        body = ElementTree.tostring(document, encoding="utf-8")
        headers = {"content-md5": content_md5(body), "content-type": "application/xml"}
        result = self._bucket.ask("POST", "", {"delete": ""}, headers, body)
        failures = [entry for entry in result.iterfind("Error") if entry.findtext("Code") != "NoSuchKey"]
        if failures:
            failed_keys = {entry.findtext("Key") for entry in failures}
            if failed_keys <= {*keys}:  # else the server spells them differently
                keys[:] = [key for key in keys if key in failed_keys]
            code = failures[0].findtext("Code", "")
            secrets = () if self._options.is_anonymous else filter(None, self._access.keys())
            details = error_details(ElementTree.tostring(failures[0], encoding="unicode"), secrets)
            raise error_for(403 if code == "AccessDenied" else 400, code if code.isalnum() else "", details=details)

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Returns the settings for workers, with the resolved address and, if ``forward`` is set, the credentials."""
        complete = settings._replace(options={**self._given_options, **settings.options})
        shared = self._access.settings_for_workers(super().settings_for_workers(complete))
        return self._bucket.address.settings_for_workers(shared)


def _entries_of(page: ElementTree.Element) -> Iterator[ObjectInfo]:
    """Yields the objects and directories on a listing page. A directory marker ``d/`` becomes an empty ``d``."""
    decode = urllib.parse.unquote_plus if page.findtext("EncodingType") == "url" else str
    for entry in page.iterfind("Contents"):
        key = decode(entry.findtext("Key", ""))
        size = int(entry.findtext("Size", "0"))
        tag = entry.findtext("ETag", "")
        modified_s = 0.0 if tag else _seconds_of(entry.findtext("LastModified", ""))
        yield ObjectInfo(key.removesuffix("/"), 0 if key.endswith("/") else size, version_from(tag, modified_s, size))
    for folder in page.iterfind("CommonPrefixes/Prefix"):
        yield ObjectInfo(decode(folder.text or ""))


def _seconds_of(timestamp: str) -> float:
    """Parses a listing's timestamp to whole Unix seconds, the precision of HTTP headers. Returns 0 if invalid."""
    try:
        return int(datetime.datetime.fromisoformat(timestamp).timestamp())
    except ValueError:
        return 0.0
