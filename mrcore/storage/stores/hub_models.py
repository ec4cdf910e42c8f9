"""Downloads a file of a model on the Hugging Face Hub into the cache of ``huggingface_hub``, or finds it there."""

from __future__ import annotations

import os
import re
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.errors import InputError, UsageError, shown

_NAME = re.compile(r"(?P<repository>\w[\w.-]*/\w[\w.-]*)(?:@(?P<revision>[\w.-]+))?(?:/(?P<file>.+))?")
_USUAL_FILE = "model.bin"
_FILE_ENDINGS = (".bin", ".ftz", ".json")


def is_hub_name(name: str) -> bool:
    """Whether a name is ``OWNER/NAME[@REVISION][/FILE]``, and does not look like the path of a missing file."""
    parts = _NAME.fullmatch(name)
    if parts is None or parts["repository"].endswith(_FILE_ENDINGS):
        return False
    return not os.path.isdir(name.partition("/")[0])


def download_model(name: str, endings: tuple[str, ...]) -> str:
    """Downloads a model's file from the Hub, unless it is cached, and returns its local path.

    If ``name`` specifies no file, this is ``model.bin``, or else the only file with one of the ``endings``.

    Raises:
        InputError: the repository or its file cannot be found or fetched.
        UsageError: the library is missing, or the repository has several such files.
    """
    parts = _NAME.fullmatch(name)
    assert parts is not None
    repository = parts["repository"]
    path = download_file(repository, parts["file"] or _USUAL_FILE, parts["revision"])
    if path is not None:
        return path
    try:
        repo_files = _library().list_repo_files(repository, revision=parts["revision"])
    except Exception as error:  # the library and its HTTP client share no exception class
        raise _unavailable(repository, error) from error
    files = [file for file in repo_files if file.endswith(endings)]
    if len(files) == 1 and not parts["file"] and (path := download_file(repository, files[0], parts["revision"])):
        return path
    contents = (
        f"it has {shown(', '.join(files[:8]))}" if files else f"it has no file that ends in {' or '.join(endings)}"
    )
    raise UsageError(f"cannot choose the model: {shown(name)}: {contents}: name a file as OWNER/NAME/FILE")


def download_file(repository: str, file: str, revision: str | None = None) -> str | None:
    """Downloads a file unless it is cached, and returns its local path, or None if the repository lacks it.

    Raises:
        InputError: the repository cannot be found or reached.
    """
    library = _library()
    try:
        return str(library.hf_hub_download(repository, file, revision=revision))
    except library.errors.LocalEntryNotFoundError as error:  # the Hub cannot be reached, and the cache lacks the file
        cached = library.try_to_load_from_cache(repository, file, revision=revision)
        if cached is None:
            raise _unavailable(repository, error) from error
        return None  # the cache records that the file does not exist
    except library.errors.EntryNotFoundError:
        return None
    except Exception as error:  # the library and its HTTP client share no exception class
        raise _unavailable(repository, error) from error


def _library() -> Any:
    try:
        import huggingface_hub
        import huggingface_hub.errors
    except ImportError as error:
        remedy = f"{install_advice('hub')}, or name a local file"
        raise UsageError(f"a model on the Hugging Face Hub needs the library huggingface_hub: {remedy}") from error
    return huggingface_hub


def _unavailable(repository: str, error: Exception) -> InputError:
    cause = shown(str(error).strip().partition("\n")[0][:200])
    remedy = "check the name, set HF_TOKEN if the repository is private, or name a local file"
    return InputError(f"cannot fetch from the Hugging Face Hub: {shown(repository)}: {cause}: {remedy}")
