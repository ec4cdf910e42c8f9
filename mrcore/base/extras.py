"""Builds the installation advice for errors about a missing optional dependency (an extra).

mrcore is not on any package index, so ``pip install 'mrcore[arrow]'`` could fetch an unrelated package. For a checkout,
the advice installs the extra from that directory. After installation from a wheel or a URL, it lists the extra's
requirements instead, which leaves mrcore itself unchanged: the wheel may have been deleted, and the URL may contain
credentials or point to a newer commit.
"""

from __future__ import annotations

import functools
import os
import re

_EXTRA_REQUIREMENT = r"""(?P<requirement>.+?) *(?:;| and) *extra *== *["'](?P<extra>[\w.-]+)["']"""
"""Matches a ``Requires-Dist`` line of an extra. The requirement keeps its other markers, for pip to evaluate."""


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
    source_directory = _source_folder(distribution.read_text("direct_url.json"))
    if source_directory is not None and _is_checkout(source_directory):
        return in_checkout
    matches = [re.fullmatch(_EXTRA_REQUIREMENT, line) for line in distribution.requires or ()]
    requirements = [match["requirement"] for match in matches if match and match["extra"] == extra]
    return f"pip install {shlex.join(requirements)} (mrcore's extra {extra!r})" if requirements else in_checkout


def _source_folder(direct_url: str | None) -> str | None:
    """Returns the local directory that mrcore was installed from, per ``direct_url.json`` (PEP 610), or None."""
    import json
    import urllib.parse

    try:
        origin = json.loads(direct_url or "{}")
        return urllib.parse.unquote(urllib.parse.urlsplit(origin["url"]).path) if "dir_info" in origin else None
    except (ValueError, KeyError, TypeError):  # corrupt metadata must not hide the original error
        return None


def _is_checkout(folder: str) -> bool:
    return all(os.path.isfile(os.path.join(folder, name)) for name in ("pyproject.toml", "mrcore/version.py"))
