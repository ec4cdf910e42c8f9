"""Restricts path-valued options to the allowed roots, according to how the job uses each path."""

from __future__ import annotations

import os
import re

from mrcore.base.urls import is_url
from mrcore.errors import UsageError
from mrcore.service.refusal import Refusal
from mrcore.service.settings import is_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.allowed import AllowedPaths
    from mrcore.service.settings import Option


def values_of(allowed: AllowedPaths, name: str, option: Option, value: str) -> list[str]:
    """Resolves the value of a path option, and returns absolute paths without symlinks, or URLs.

    Raises:
        Refusal: a path is not allowed.
        UsageError: a path cannot be expressed on the command line.
    """
    match option.use:
        case "model":
            return [_model(allowed, name, value)]
        case "shipped" if name == "archives" and re.fullmatch(r"#[^#,/]+", value):
            return [value]  # a file of the job's bundle
        case "shipped":
            return [_shipped(allowed, piece) for piece in value.split(",") if piece]
        case "file written" | "folder written":
            return [allowed.resolve_output(value)]
    # Without allowed directories, the job runs in "/".
    if not allowed.folders and is_text(name, value, os.path.join("/", value)):
        return [value]
    path = allowed.resolve(value)
    return [value if is_text(name, value, path) else path]


def _model(allowed: AllowedPaths, name: str, value: str) -> str:
    """Returns the path of a local model. Rejects other names, which would be fetched with the service's Hub token."""
    path = allowed.resolve(value)
    if is_url(path) or not os.path.exists(path):
        problem = f"not allowed: {name} {value}: no such file, and the service fetches no models"
        raise Refusal(403, "not_allowed", f"{problem}: download it into an allowed folder, and name its path")
    return path


def _shipped(allowed: AllowedPaths, value: str) -> str:
    """Returns ``PATH#NAME`` for an entry of Hadoop's ``-files``. A symlink is resolved but keeps its own name."""
    path, mark, name = value.rpartition("#")
    if not mark:
        path = value
        name = os.path.basename(value.rstrip("/"))
    resolved = f"{allowed.resolve(path)}#{name}"
    if "," in resolved or "/" in name:
        raise UsageError(
            f"cannot ship {value}: its resolved path contains a comma, or the name after '#' contains a slash: "
            "rename it"
        )
    return resolved
