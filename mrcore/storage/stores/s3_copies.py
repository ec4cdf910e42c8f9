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
    """Copies large objects within a bucket with ``UploadPartCopy`` requests.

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
        """Atomically creates or replaces the object ``to`` with a copy of ``key``, which has ``size`` bytes.

        Args:
            limit: the maximum size of a range, unless S3's limits on parts require more.
            guard: called just before the object becomes visible. It raises to prevent that.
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
        """Aborts the unfinished multipart uploads to a key, if the store and the permissions allow it.

        It takes a single key, because MinIO cannot list uploads by directory.
        """
        with contextlib.suppress(OSError):
            for upload in self._bucket.ask("GET", "", {"uploads": "", "prefix": key}).iterfind("Upload"):
                if upload.findtext("Key") == key and (upload_id := upload.findtext("UploadId")):
                    guard()  # checked after the listing, so that the upload cannot be a later job's
                    self._bucket.send("DELETE", key, {"uploadId": upload_id}).close()
