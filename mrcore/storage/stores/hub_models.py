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
    """Returns the local path of the file that is named; else of ``model.bin``, or the only file with such an ending.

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
        listed = _library().list_repo_files(repository, revision=parts["revision"])
    except Exception as error:  # the library and its HTTP client have no common class
        raise _unavailable(repository, error) from error
    files = [file for file in listed if file.endswith(endings)]
    if len(files) == 1 and not parts["file"] and (path := download_file(repository, files[0], parts["revision"])):
        return path
    has = f"it has {shown(', '.join(files[:8]))}" if files else f"it has no file that ends in {' or '.join(endings)}"
    raise UsageError(f"cannot choose the model: {shown(name)}: {has}: name a file as OWNER/NAME/FILE")


def download_file(repository: str, file: str, revision: str | None = None) -> str | None:
    """Returns the local path of a file; None if the repository has no such file.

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
        return None  # the cache knows that there is no such file
    except library.errors.EntryNotFoundError:
        return None
    except Exception as error:  # the library and its HTTP client have no common class
        raise _unavailable(repository, error) from error


def _library() -> Any:
    try:
        import huggingface_hub
        import huggingface_hub.errors
    except ImportError as error:
        how = f"{install_advice('hub')}, or name a local file"
        raise UsageError(f"a model on the Hugging Face Hub needs the library huggingface_hub: {how}") from error
    return huggingface_hub


def _unavailable(repository: str, error: Exception) -> InputError:
    why = shown(str(error).strip().partition("\n")[0][:200])
    how = "check the name, set HF_TOKEN if the repository is private, or name a local file"
    return InputError(f"cannot fetch from the Hugging Face Hub: {shown(repository)}: {why}: {how}")
