"""Refuses a URL in the place of a path. The system would take ``s3://bucket/key`` for a local folder named ``s3:``."""

from __future__ import annotations

import os
import re

from mrcore.errors import UsageError, shown

_URL = r"(?s)((?:[A-Za-z][A-Za-z0-9+.-]*::)*[A-Za-z][A-Za-z0-9+.-]*)://(.*)"  # fsspec chains schemes with ::
_FOLDED = r"^(s3a?|gs|gcs|az|abfss?|hdfs|hf|https?|file):/(?!/)"  # pathlib makes one slash of two
_PASSWORD = r"^[^/@]*@"


def refuse_url(path: str | bytes | os.PathLike[str], what: str = "path") -> None:
    """Raises UsageError if a path begins with ``scheme://``. ``cluster:NAME`` and ``HOST:PATH`` are no URLs.

    Args:
        what: the role of the path, for the message: ``input``, ``output``, or the option that names it.
    """
    text = os.fsdecode(path)
    if not isinstance(path, str | bytes):
        text = re.sub(_FOLDED, r"\1://", text)
    if "://" not in text or (found := re.fullmatch(_URL, text)) is None:
        return
    scheme, rest = found.groups()
    if scheme.lower() == "file":
        remedy = f"use the plain path: /{shown(rest.partition('/')[2])}"
    else:
        remedy = "mrcore reads and writes local files: use a local path, and copy the data with another tool"
    url = f"{scheme}://{re.sub(_PASSWORD, '...@', rest)}"
    raise UsageError(f"{what} is a URL: {shown(url)}: {remedy}; for a local folder named {scheme}: put ./ before it")
