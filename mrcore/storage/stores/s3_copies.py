"""Copies an object that is too large for ``CopyObject`` inside S3, as a multipart upload of its ranges."""

from __future__ import annotations

import contextlib

from mrcore.storage.stores.base import PART_BYTES, PARTS_MAX, ObjectInfo

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.storage.stores.s3_requests import Bucket
    from mrcore.storage.stores.s3_uploads import MultipartUpload

RANGE_BYTES_MAX = 256 << 20  # a server copies this well within the timeout of a request


class RangeCopier:
    """The ``UploadPartCopy`` requests of a bucket.

    Args:
        begin_upload: returns an upload to a key, with the headers that all new objects get.
        source_headers: returns the headers that name a key as the source of a copy.
    """

    def __init__(
        self,
        bucket: Bucket,
        begin_upload: Callable[[str], MultipartUpload],
        source_headers: Callable[[str], Mapping[str, str]],
        head: Callable[[str], ObjectInfo | None],
    ) -> None:
        self._bucket = bucket
        self._begin_upload = begin_upload
        self._source_headers = source_headers
        self._head = head

    def copy(self, key: str, to: str, size: int, limit: int, threads: int, guard: Callable[[], None]) -> None:
        """Creates or replaces the object ``to``, whole or not at all.

        Args:
            limit: no range is larger, as far as S3 allows that.
            guard: is called just before the object appears, and raises an error if it must not.
        """
        range_bytes = max(PART_BYTES, min(limit, RANGE_BYTES_MAX), -(-size // PARTS_MAX))
        source = self._source_headers(key)
        ranges = [source]  # AWS refuses a range of a small object
        if size > range_bytes:
            ranges = [
                {**source, "x-amz-copy-source-range": f"bytes={start}-{min(size, start + range_bytes) - 1}"}
                for start in range(0, size, range_bytes)
            ]
        with self._begin_upload(to) as upload:
            upload.copy_parts(ranges, threads)
            guard()
            upload.complete(lambda: (self._head(to) or ObjectInfo(to)).version)

    def abort_uploads(self, key: str, guard: Callable[[], None]) -> None:
        """Aborts the unfinished uploads to a key, if the store and the rights allow it. MinIO lists none by folder."""
        with contextlib.suppress(OSError):
            for upload in self._bucket.ask("GET", "", {"uploads": "", "prefix": key}).iterfind("Upload"):
                if upload.findtext("Key") == key and (upload_id := upload.findtext("UploadId")):
                    guard()  # after the listing, so that this is no upload of a later job
                    self._bucket.send("DELETE", key, {"uploadId": upload_id}).close()
