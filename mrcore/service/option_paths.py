"""Holds the values of options that are paths to the allowed roots, by what the job does with them."""

from __future__ import annotations

import os
import re

from mrcore.base.urls import is_url
from mrcore.errors import UsageError
from mrcore.service.refusal import Refusal
from mrcore.service.settings import is_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.allowed import Allowed
    from mrcore.service.settings import Option


def values_of(allowed: Allowed, name: str, option: Option, given: str) -> list[str]:
    """Returns what the command gets for a value: absolute paths without links, or URLs.

    Raises:
        Refusal: a path is not allowed.
        UsageError: the command could not take it.
    """
    match option.use:
        case "model":
            return [_model(allowed, name, given)]
        case "shipped" if name == "archives" and re.fullmatch(r"#[^#,/]+", given):
            return [given]  # a file of the job's bundle
        case "shipped":
            return [_shipped(allowed, piece) for piece in given.split(",") if piece]
        case "file written" | "folder written":
            return [allowed.resolve_output(given)]
    if not allowed.folders and is_text(name, given, os.path.join("/", given)):  # where the job then runs
        return [given]
    path = allowed.resolve(given)
    return [given if is_text(name, given, path) else path]


def _model(allowed: Allowed, name: str, given: str) -> str:
    """Returns the path of a model. The command would fetch any other name, with the service's token for the Hub."""
    path = allowed.resolve(given)
    if is_url(path) or not os.path.exists(path):
        what = f"not allowed: {name} {given}: no such file, and the service fetches no models"
        raise Refusal(403, "not_allowed", f"{what}: download it into an allowed folder, and name its path")
    return path


def _shipped(allowed: Allowed, given: str) -> str:
    """Returns ``PATH#NAME`` for a file of Hadoop's ``-files``. It keeps its name, even if that is a link's."""
    path, mark, name = given.rpartition("#")
    if not mark:
        path = given
        name = os.path.basename(given.rstrip("/"))
    resolved = f"{allowed.resolve(path)}#{name}"
    if "," in resolved or "/" in name:
        raise UsageError(f"cannot ship {given}: its real path has a comma, or its name a slash: rename it")
    return resolved
