"""Reads the size, version and byte ranges of an object from HTTP responses."""

from __future__ import annotations

import re

from mrcore.errors import InputError
from mrcore.storage.stores.base import MODIFIED, UNVERSIONED
from mrcore.storage.stores.http_client import parse_date
from mrcore.storage.stores.service_errors import NoRangesError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.stores.http_client import Response
    from mrcore.storage.stores.retries import RetryPolicy

_CONTENT_RANGE = r"(?i)bytes ([0-9]{1,19})-([0-9]{1,19})/([0-9]{1,19})"


def range_header(start: int, stop: int) -> dict[str, str]:
    """Returns the header that asks for the bytes ``[start, stop)``."""
    return {"range": f"bytes={start}-{stop - 1}"}


def size_in(response: Response) -> int:
    """Returns the size of the whole object, even if the response has only a range of it."""
    if response.status == 206 and (content_range := re.fullmatch(_CONTENT_RANGE, response.header("content-range"))):
        return int(content_range[3])
    if response.status != 206 and re.fullmatch(r"[0-9]{1,19}", length := response.header("content-length")):
        return int(length)
    raise OSError("the server does not report the size: download the file first, or pipe it in with curl")


def version_in(response: Response) -> str:
    """Returns the object version in a response, or an empty string if the server reports none."""
    tag = response.header("etag")
    return version_from(tag, 0 if tag else parse_date(response.header("last-modified")), size_in(response))


def version_from(tag: str, modified_s: float, size: int) -> str:
    """Returns a version string: the ETag, or else the modification time and size, or else an empty string.

    The quotes of a strong ETag are removed, because some stores omit them in listings.
    """
    if tag:
        return tag if tag.startswith("W/") else tag.strip('"')
    return f"{MODIFIED}{modified_s:.0f}, {size} bytes" if modified_s else ""


def check_version(response: Response, version: str) -> None:
    """Raises InputError if a response has another version of the object.

    If the object was listed without an ETag or a modification time, only the sizes are compared.
    """
    if not version.startswith(UNVERSIONED):
        is_same = version == version_in(response)
    else:
        size, space, _ = version[len(UNVERSIONED) :].partition(" ")
        is_same = not space or size == str(size_in(response))
    if not is_same:
        raise InputError("it was replaced")


def read_range(
    retries: RetryPolicy, get: Callable[[int, int], Response], version: str, start: int, buffer: memoryview
) -> memoryview:
    """Fills and returns a buffer with a range of an object. A retry requests only the missing bytes.

    Args:
        get: sends a request for a range, and raises for an error.

    Raises:
        InputError: the object has another version, or is gone.
        NoRangesError: the server sends other bytes than those asked for.
    """
    stop = start + len(buffer)
    filled = 0

    def read_rest() -> None:
        nonlocal filled
        with get(start + filled, stop) as response:
            check_version(response, version)  # some servers ignore the condition
            if _range_in(response) != (start + filled, stop):
                raise NoRangesError
            while filled < len(buffer):
                if not (count := response.read_some(buffer[filled:])):
                    raise NoRangesError
                filled += count

    try:
        retries.run(read_rest)
    except FileNotFoundError:
        raise InputError("it was deleted") from None
    except FileExistsError:  # the condition on the version has failed
        raise InputError("it was replaced") from None
    return buffer


def _range_in(response: Response) -> tuple[int, int] | None:
    """Returns the byte range ``[start, stop)`` in a response, or None if its Content-Range is invalid."""
    if response.status != 206:
        return 0, size_in(response)
    content_range = re.fullmatch(_CONTENT_RANGE, response.header("content-range"))
    return (int(content_range[1]), int(content_range[2]) + 1) if content_range else None
