"""Says how to install a missing extra, for every error that asks for one.

mrcore is on no package index, so ``pip install 'mrcore[arrow]'`` could fetch somebody else's package. In a checkout,
pip takes the extra from the folder. A wheel may be deleted by now, and a URL may hold credentials or lead to a newer
commit, so after these the advice names the extra's own requirements, which leaves mrcore as it is.
"""

from __future__ import annotations

import functools
import os
import re

_OF_EXTRA = r"""(?P<requirement>.+?) *(?:;| and) *extra *== *["'](?P<extra>[\w.-]+)["']"""
"""A line of ``Requires-Dist`` of an extra. The requirement keeps its other markers, for pip to evaluate."""


@functools.cache
def install_advice(extra: str) -> str:
    """Returns the command that adds an extra to this installation, and where to run it if that matters."""
    in_checkout = f"pip install '.[{extra}]' in mrcore's checkout"
    if _is_checkout(os.path.abspath(os.path.join(__file__, "../../.."))):
        return in_checkout
    import importlib.metadata
    import shlex

    try:
        distribution = importlib.metadata.distribution("mrcore")
    except importlib.metadata.PackageNotFoundError:  # the package was copied without its metadata
        return in_checkout
    source_folder = _source_folder(distribution.read_text("direct_url.json"))
    if source_folder is not None and _is_checkout(source_folder):
        return in_checkout
    matches = [re.fullmatch(_OF_EXTRA, line) for line in distribution.requires or ()]
    requirements = [match["requirement"] for match in matches if match and match["extra"] == extra]
    return f"pip install {shlex.join(requirements)} (mrcore's extra {extra!r})" if requirements else in_checkout


def _source_folder(direct_url: str | None) -> str | None:
    """Returns the local folder from which mrcore was installed, given its ``direct_url.json`` (PEP 610)."""
    import json
    import urllib.parse

    try:
        origin = json.loads(direct_url or "{}")
        return urllib.parse.unquote(urllib.parse.urlsplit(origin["url"]).path) if "dir_info" in origin else None
    except (ValueError, KeyError, TypeError):  # a damaged record must not hide the error that is being explained
        return None


def _is_checkout(folder: str) -> bool:
    return all(os.path.isfile(os.path.join(folder, name)) for name in ("pyproject.toml", "mrcore/version.py"))
