"""Packs the code of a job into a zip for the service. The same files always give the same bytes."""

from __future__ import annotations

import io
import json
import os
import sys
import zipfile

from mrcore.engine.flag_pickles import repair_flag_pickles
from mrcore.engine.python.libraries import LIBRARIES_FILE, imported_libraries
from mrcore.engine.udf.interpreter_settings import interpreter_settings
from mrcore.engine.udf.module_files import checks_of_modules
from mrcore.errors import InputError, UsageError, shown
from mrcore.storage.inputs.attachments import read_data_file
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.engine.spec import Library

BYTES_MAX = 64 << 20
DATA_FOLDER = "data-files"
OBJECT_FILE = "submitted_object.py:job"
_LOADER = b"""\
import os
import pickle


def job(inputs):
    with open(os.path.join(os.path.dirname(__file__), "submitted_object.pickle"), "rb") as file:
        pickle.load(file).adopt()
        return pickle.load(file)
"""


def bundle_of_file(given: str, data_files: Mapping[str, str] = {}) -> tuple[bytes, str]:
    """Returns the zip of ``JOB.py[:NAME]`` with the modules and packages beside it, and the job's name in there.

    Args:
        data_files: paths by name. The zip has them in :data:`DATA_FOLDER`.

    Raises:
        InputError: a file cannot be read.
        UsageError: they are too large.
    """
    path, colon, name = (given, "", "") if os.path.exists(given) or ":" not in given else given.rpartition(":")
    if not os.path.isfile(path):
        raise InputError(f"cannot read: {shown(path)}: no such file: name a Python file with a job in it")
    folder, file = os.path.split(os.path.realpath(path))  # modules are beside the file, not beside a link to it
    file = file if file.endswith(".py") else os.path.basename(path)
    others = _others(data_files, imported_libraries([os.path.realpath(path)], [folder], of_main=False))
    return _zip(folder, {file: read_source(os.fsencode(path)), **others}), file + colon + name


def bundle_of_object(job: object, data_files: Mapping[str, str] = {}) -> bytes:
    """Returns the zip of a job or dataset in this program, with the modules and packages beside the program.

    Raises:
        SerializationError: it cannot be pickled.
    """
    from mrcore.engine.udf.by_value import dump_by_value
    from mrcore.errors import SerializationError

    repair_flag_pickles()
    try:
        pickled = dump_by_value(interpreter_settings()) + dump_by_value(job)
    except Exception as error:  # the classes of the user decide what happens
        raise SerializationError(f"the job cannot be pickled: {error}: submit it as a file") from error
    main = getattr(sys.modules["__main__"], "__file__", None)
    folder = os.path.dirname(os.path.realpath(main)) if main and not _is_tool(main) else os.getcwd()
    others = _others(data_files, imported_libraries([*checks_of_modules()], [folder], of_main=True))
    return _zip(folder, {OBJECT_FILE.partition(":")[0]: _LOADER, "submitted_object.pickle": pickled, **others})


def bundle_of_files(sources: Mapping[str, str]) -> bytes:
    """Returns the zip of some files, whose paths are given by their names in it. Errors are those of the others."""
    if sum(map(os.path.getsize, sources.values())) > BYTES_MAX:
        largest = max(sources.values(), key=os.path.getsize)
        what = f"more than 64 MiB of shipped files: {shown(largest)} is the largest"
        raise UsageError(f"{what}: copy the files to the service's machine, and add --on-server (on_server=)")
    return _packed({name: read_data_file(path) for name, path in sources.items()})


def _others(data_files: Mapping[str, str], libraries: tuple[Library, ...]) -> dict[str, bytes]:
    """Returns what a zip has beside code: the data files, and the versions of the libraries that the code imports."""
    found = {f"{DATA_FOLDER}/{name}": read_data_file(path) for name, path in data_files.items()}
    return found | ({LIBRARIES_FILE: json.dumps(libraries).encode()} if libraries else {})


def _is_tool(path: str) -> bool:
    """Whether the program is one that runs the user's code, such as a notebook's kernel."""
    return os.path.abspath(path).startswith((sys.prefix + os.sep, sys.base_prefix + os.sep))


def _zip(folder: str, files: Mapping[str, bytes]) -> bytes:
    found = dict(files)
    size = sum(map(len, files.values()))
    for name in _modules(folder):
        if name not in found and size <= BYTES_MAX:
            found[name] = read_source(os.fsencode(os.path.join(folder, name)))
            size += len(found[name])
    if size > BYTES_MAX:
        raise UsageError(f"more than 64 MiB of code and data files: {shown(folder)}: give the job a folder of its own")
    return _packed(found)


def _packed(files: Mapping[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:  # not compressed: it is little, and no ratio can look like a bomb
        for name, content in sorted(files.items()):
            archive.writestr(zipfile.ZipInfo(name), content)
    return packed.getvalue()


def _modules(folder: str) -> Iterator[str]:
    for place, inner, names in os.walk(folder):
        inner[:] = [one for one in inner if one.isidentifier() and os.path.isfile(f"{place}/{one}/__init__.py")]
        for name in names:
            if name.endswith(".py") and name[:-3].isidentifier() and os.path.isfile(path := os.path.join(place, name)):
                yield os.path.relpath(path, folder)
