"""Builds the installation advice for errors about a missing optional dependency, such as an extra.

The command must reach the environment that runs mrcore. A bare ``pip install`` does so only if that environment has pip
and is activated, which is not the case after ``uv tool install`` or ``pipx install``.

mrcore is not on any package index, so ``pip install 'mrcore[arrow]'`` could fetch an unrelated package. For a checkout
in an activated environment, the advice installs the extra from that directory. Otherwise it lists the extra's
requirements, which leaves mrcore itself unchanged: a wheel may have been deleted, and a URL may contain credentials or
point to a newer commit.
"""

from __future__ import annotations

import functools
import os
import re
import sys

from mrcore.base.shell import quote, quote_command

_EXTRA_REQUIREMENT = r"""(?P<requirement>.+?) *(?:;| and) *extra *== *["'](?P<extra>[\w.-]+)["']"""
"""Matches a ``Requires-Dist`` line of an extra. The requirement keeps its other markers, for pip to evaluate."""
_ACTIVE_PIP = "pip install"


@functools.cache
def install_advice(extra: str) -> str:
    """Returns the command that adds an extra to this installation, and where to run it if that matters."""
    import importlib.metadata

    in_checkout = f"{install_command(f'.[{extra}]')} in mrcore's checkout"
    try:
        distribution = importlib.metadata.distribution("mrcore")
    except importlib.metadata.PackageNotFoundError:  # the package was copied without its metadata
        return in_checkout
    folders = (os.path.join(__file__, "../../.."), _source_folder(distribution.read_text("direct_url.json")))
    if _installer() == _ACTIVE_PIP and any(folder and _is_checkout(os.path.abspath(folder)) for folder in folders):
        return in_checkout
    matches = [re.fullmatch(_EXTRA_REQUIREMENT, line) for line in distribution.requires or ()]
    requirements = [match["requirement"] for match in matches if match and match["extra"] == extra]
    return f"{install_command(*requirements)} (mrcore's extra {extra!r})" if requirements else in_checkout


def install_command(*arguments: str) -> str:
    """Returns the shell command that runs ``pip install`` with these arguments, in the environment of this process."""
    return f"{_installer()} {quote_command(arguments)}"


def _installer() -> str:
    """Returns the equivalent of ``pip install`` for the environment of this process."""
    import shutil

    python = quote(sys.executable)
    with_uv = f"uv pip install --python {python}"
    if os.path.isfile(os.path.join(sys.prefix, "pipx_metadata.json")):
        # 'pipx inject' ignores the markers of requirements, and so would install packages for other Pythons.
        return f"pipx runpip {quote(os.path.basename(sys.prefix))} install"
    if os.path.isfile(os.path.join(sys.prefix, "uv-receipt.toml")):
        return with_uv  # 'uv tool install --with' would need mrcore's source again
    pip_on_path = shutil.which("pip")
    if _has_module("pip"):
        is_active = pip_on_path is not None and os.path.dirname(pip_on_path) == os.path.dirname(sys.executable)
        return _ACTIVE_PIP if is_active else f"{python} -m pip install"
    if shutil.which("uv"):
        return with_uv
    if _has_module("ensurepip"):
        return f"{python} -m ensurepip && {python} -m pip install"
    return f"pip --python {python} install" if pip_on_path else with_uv


def _has_module(name: str) -> bool:
    from importlib.machinery import PathFinder

    # Importing pip, or asking sys.meta_path for it, makes setuptools change sys.modules and print warnings.
    return PathFinder.find_spec(name) is not None


def _source_folder(direct_url: str | None) -> str | None:
    """Returns the local directory that mrcore was installed from, per ``direct_url.json`` (PEP 610), or None."""
    import json
    import urllib.parse

    try:
        origin = json.loads(direct_url or "{}")
        return urllib.parse.unquote(urllib.parse.urlsplit(origin["url"]).path) if "dir_info" in origin else None
    except ValueError, KeyError, TypeError:  # corrupt metadata must not hide the original error
        return None


def _is_checkout(folder: str) -> bool:
    return all(os.path.isfile(os.path.join(folder, name)) for name in ("pyproject.toml", "mrcore/version.py"))
