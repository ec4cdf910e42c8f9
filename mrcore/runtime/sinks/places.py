"""Creates sinks for the output paths given to the Python API."""

from __future__ import annotations

import os

from mrcore.base.urls import checked_url, fspath_or_url, is_url
from mrcore.errors import UsageError
from mrcore.runtime.sinks.names import parts_sink, single_sink
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.spelling import Spelling


def output_path(path: str | bytes | os.PathLike[str]) -> bytes:
    """Returns the path of an output as bytes.

    Raises:
        UsageError: ``path`` is empty, not a path, or an invalid URL.
    """
    try:
        target = os.fsencode(fspath_or_url(path))
    except TypeError:
        raise UsageError(f"not a path: {path!r}: write str, bytes or an os.PathLike") from None
    if not target:
        raise UsageError("empty output path: '': give a directory, or a file with single=True")
    return checked_url(target, "output").encode() if is_url(target) else target


def sink_at(
    path: str | bytes | os.PathLike[str], *, single: bool, overwrite: bool, resume: bool, spelling: Spelling = PYTHON
) -> Sink:
    """Returns the sink for a path: a directory of parts, or with ``single`` one file or device.

    Raises:
        UsageError: ``path`` is not a path, or ``resume`` is combined with ``single`` or ``overwrite``.
    """
    target = output_path(path)
    if (dataset := dataset_of(target)) is not None:
        from mrcore.runtime.sinks.dataset import dataset_sink

        return dataset_sink(dataset, single=single, overwrite=overwrite, resume=resume, spelling=spelling)
    if not single:
        return parts_sink(target, overwrite=overwrite, resume=resume, spelling=spelling)
    if resume:
        raise UsageError("cannot resume a single file, only a directory: remove resume=True")
    return single_sink(target, overwrite=overwrite, spelling=spelling)
