"""Uploads a large object to S3 in parts. Each request is retried separately, and a failed upload is aborted."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import hashlib
import queue
import threading
from typing import TypeVar
from xml.etree import ElementTree

from mrcore.base.notes import note
from mrcore.errors import shown
from mrcore.storage.stores.request_threads import cleaning_up, is_cancelled, start_thread
from mrcore.storage.stores.retries import OutageError, RetryPolicy, TransientError, run_cleanup

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.storage.stores.s3_options import S3Options
    from mrcore.storage.stores.s3_requests import Bucket

T = TypeVar("T")

PARTS_IN_FLIGHT = 3
_CANCEL_POLL_S = 0.05  # the interval between checks for cancellation


class MultipartUpload:
    """An S3 multipart upload; a context manager that aborts the upload on exit unless it was completed.

    Args:
        timeout_s: the read timeout for uploading a part and for completing the upload.
    """

    def __init__(self, bucket: Bucket, key: str, options: S3Options, retries: RetryPolicy, timeout_s: float) -> None:
        self._bucket = bucket
        self._key = key
        self._options = options
        self._retries = retries
        self._timeout_s = timeout_s
        self._id = ""
        self._tags: dict[int, str] = {}  # the ETags of the uploaded parts, by part number
        self._has_ended = threading.Event()
        self._exit = contextlib.ExitStack()

    def __enter__(self) -> MultipartUpload:
        with contextlib.ExitStack() as stack:
            stack.enter_context(cleaning_up())
            begin = functools.partial(self._bucket.ask, "POST", self._key, {"uploads": ""}, self._options.new_object)
            self._id = self._retries.run(begin).findtext("UploadId", "")
            if not self._id:
                raise OSError("the store returned no ID for a multipart upload: check the endpoint")
            stack.callback(self._abort)
            self._exit = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        self._exit.close()

    def send_parts(self, parts: Iterator[bytes]) -> None:
        """Uploads parts, a few at a time."""
        self._add_parts(parts, self.send_part, PARTS_IN_FLIGHT)

    def copy_parts(self, sources: Sequence[Mapping[str, str]], threads: int) -> None:
        """Copies parts on the server, ``threads`` at a time. Each is given by the headers that name its source."""
        self._add_parts(iter(sources), self._copy_part, min(threads, len(sources)))

    def _add_parts(self, parts: Iterator[T], add_part: Callable[[int, T], str], threads: int) -> None:
        """Calls ``add_part`` for each part in ``threads`` threads, with retries, and records the ETags.

        The calling thread only waits, so that it can abort the upload while a request is stalled.
        """
        numbered_parts = enumerate(parts, 1)
        iterator_lock = threading.Lock()
        outcomes = queue.SimpleQueue[BaseException | None]()

        def send_some() -> None:
            try:
                while not self._has_ended.is_set():
                    with iterator_lock:
                        number, part = next(numbered_parts, (0, None))
                    if part is None:
                        break
                    self._tags[number] = self._retries.run(functools.partial(add_part, number, part))
                    del part  # free it before reading the next part
                outcomes.put(None)
            except BaseException as error:
                outcomes.put(error)

        for _ in range(threads):
            start_thread(functools.partial(contextvars.copy_context().run, send_some))
        running = threads
        while running:
            if is_cancelled():
                raise OutageError("the upload was interrupted: run the job again")
            with contextlib.suppress(queue.Empty):
                if (error := outcomes.get(timeout=_CANCEL_POLL_S)) is not None:
                    raise error
                running -= 1

    def send_part(self, number: int, part: bytes) -> str:
        """Uploads a part without retrying, and returns its ETag."""
        query = self._part_query(number)
        with self._bucket.send("PUT", self._key, query, self._options.customer_key, part, self._timeout_s) as response:
            return response.header("etag")

    def _copy_part(self, number: int, source: Mapping[str, str]) -> str:
        headers = {**self._options.customer_key, **source}
        result = self._bucket.ask("PUT", self._key, self._part_query(number), headers, b"", self._timeout_s)
        return result.findtext("ETag", "")

    def _part_query(self, number: int) -> dict[str, str]:
        if self._has_ended.is_set():
            raise OutageError("the upload was aborted: run the job again")
        return {"partNumber": str(number), "uploadId": self._id}

    def complete(self, current_version: Callable[[], str], condition: Mapping[str, str] | None = None) -> None:
        """Completes the upload, which assembles the object from its parts.

        Args:
            current_version: returns the key's current ETag, or an empty string if there is no object.
            condition: conditional headers, such as ``if-none-match``.

        Raises:
            FileExistsError: the condition has failed.
            TransientError: the upload is gone, and may not have been completed. The caller begins another one.
        """
        document = ElementTree.Element("CompleteMultipartUpload")
        for number, tag in sorted(self._tags.items()):
            part = ElementTree.SubElement(document, "Part")
            ElementTree.SubElement(part, "PartNumber").text = str(number)
            ElementTree.SubElement(part, "ETag").text = tag
        request = functools.partial(
            self._bucket.ask,
            "POST",
            self._key,
            {"uploadId": self._id},
            {**self._options.customer_key, **(condition or {})},
            ElementTree.tostring(document),
            self._timeout_s,
        )
        try:
            self._retries.run(request)
        except FileNotFoundError:  # also happens if an earlier try succeeded and its response was lost
            if self._retries.run(current_version) != self._expected_version():
                raise TransientError("404 NoSuchUpload", "check that nothing aborts uploads in the bucket") from None
        self._id = ""

    def _expected_version(self) -> str | None:
        """Returns the ETag that S3 gives an object of these parts: the MD5 of their ETags, and their number."""
        with contextlib.suppress(ValueError):
            digests = b"".join([bytes.fromhex(tag.strip('"')) for _, tag in sorted(self._tags.items())])
            return f"{hashlib.md5(digests, usedforsecurity=False).hexdigest()}-{len(self._tags)}"
        return None

    def _abort(self) -> None:
        """Aborts an incomplete upload. It gives up quickly and raises nothing, so the original error is reported."""

        def abort() -> None:
            self._bucket.send("DELETE", self._key, {"uploadId": self._id}).close()

        if not self._id:
            return
        try:
            run_cleanup(abort)
        except PermissionError:
            note(
                f"an unfinished multipart upload of {shown(self._key)} could not be aborted, and stays in the "
                "bucket: grant s3:AbortMultipartUpload"
            )
        except OSError:
            pass
