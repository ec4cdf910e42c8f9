"""Environment variables and data files that are sent with a job.

Worker processes are started with the variables, so the variables apply from the first import, and such a process is
never reused for a job with other variables. The files are copied into the job's directory on each machine, and an
additional variable gives their paths to :func:`data_file`.

The values of variables may be secrets. A job on one machine never writes them to disk. They are sent to other machines
in one private blob (:data:`mrcore.storage.inputs.blobs.PRIVATE`), together with the files::

    blob   := PRIVATE salt:16 length:u32 header file*      the salt prevents guessing a value from the blob's hash
    header := msgpack of [{name: value}, [[name, size], ...]], `length` bytes; names and values are bytes
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import threading
from collections.abc import Mapping
from typing import BinaryIO

from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError, InputError, UsageError, did_you_mean, shown
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.filesystem.ownership import own_opener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# These limits leave space for the job's code in a bundle that is uploaded to the service.
FILES_MAX = 100
FILES_BYTES_MAX = 50 << 20
VARIABLES_BYTES_MAX = 100 << 10  # Linux cannot start a process with a variable of 128 KiB
FILES_VARIABLE = "MRCORE_FILES"
"""The variable with a JSON object that maps the name of each data file to its path."""
STORES_VARIABLE = "MRCORE_STORES"
"""The variable with the settings of object stores (:mod:`mrcore.storage.stores.settings`)."""
SOURCES_VARIABLE = "MRCORE_SOURCES"
"""The variable with the message sources (:mod:`mrcore.engine.scan.job_sources`), sent in a memory-only blob."""
_NAME_BYTES_MAX = 200
_SALT_BYTES = 16
_PIECE_BYTES = 1 << 20
_environment_lock = threading.RLock()


class Attachments(NamedTuple):
    """The environment variables and data files that are sent with a job.

    Attributes:
        env: the values of the variables, by name.
        files: the absolute paths of the files, by the base name of the path that the user gave.
    """

    env: Mapping[str, str]
    files: Mapping[str, str]

    def __repr__(self) -> str:
        return f"Attachments({list(self.env)}, {list(self.files)})"  # without values

    def checksums(self) -> dict[str, str]:
        """Returns the XXH3-128 of each file by its name."""
        from xxhash import xxh3_128

        checksums = {}
        for name, path in sorted(self.files.items()):
            checksum = xxh3_128()
            for piece in _read(path, _size_of(path)):
                checksum.update(piece)
            checksums[name] = checksum.hexdigest()
        return checksums

    def digest(self) -> bytes:
        """Returns a digest of the values and of the files' contents. It stays in memory, as values may be secrets."""
        import json

        from xxhash import xxh3_128_digest

        return xxh3_128_digest(json.dumps([dict(self.env), self.checksums()], sort_keys=True).encode())

    def place(self, folder: bytes) -> dict[str, str]:
        """Copies the files into a job's directory, and returns the environment variables for its workers."""
        copies = {name: _write(folder, name, _read(path, _size_of(path))) for name, path in self.files.items()}
        return Attachments(self.env, copies).variables()

    def variables(self) -> dict[str, str]:
        """Returns the environment variables for a process that reads the files at their current paths."""
        import json  # not at the top, because every worker with user functions imports this module

        return {**self.env, **({FILES_VARIABLE: json.dumps(self.files)} if self.files else {})}

    def pack(self, folder: bytes) -> bytes:
        """Writes the variables and files as one blob into a job's directory, and returns its path."""
        import msgspec

        from mrcore.storage.inputs.blobs import PRIVATE

        sizes = {name: _size_of(path) for name, path in self.files.items()}
        env = {os.fsencode(name): os.fsencode(value) for name, value in self.env.items()}
        header = msgspec.msgpack.encode((env, [(os.fsencode(name), size) for name, size in sizes.items()]))
        path = os.path.join(folder, b"sent-" + os.urandom(_SALT_BYTES).hex().encode())
        with writing(path), open(path, "xb", opener=lambda path, flags: os.open(path, flags, 0o600)) as blob:
            blob.write(PRIVATE + os.urandom(_SALT_BYTES) + len(header).to_bytes(4, "little") + header)
            for name, size in sizes.items():
                blob.writelines(_read(self.files[name], size))
        return path


def unpack(blob: bytes, folder: bytes) -> dict[str, str]:
    """Extracts the files of a blob into a job's directory, and returns the environment variables for its workers.

    Raises:
        CorruptionError, UsageError: the blob is not valid output of :meth:`Attachments.pack`.
    """
    import msgspec

    from mrcore.storage.inputs.blobs import PRIVATE

    with reading(blob), open(blob, "rb", opener=own_opener) as file:
        length = int.from_bytes(file.read(len(PRIVATE) + _SALT_BYTES + 4)[-4:], "little")
        try:
            header = file.read(min(length, 2 * VARIABLES_BYTES_MAX))
            env, sizes = msgspec.msgpack.decode(header, type=tuple[dict[bytes, bytes], list[tuple[bytes, int]]])
        except msgspec.DecodeError:  # not chained, because its message may quote a secret
            raise CorruptionError(f"corrupt file: {shown(blob)}: cannot decode the job's variables and files") from None
        decoded_env = {os.fsdecode(name): os.fsdecode(value) for name, value in env.items()}
        stores = {STORES_VARIABLE: decoded_env.pop(STORES_VARIABLE)} if STORES_VARIABLE in decoded_env else {}
        variables = variables_of(decoded_env) | stores
        # The limit is doubled because the settings of object stores can add files.
        sizes_by_name = {_checked_name(os.fsdecode(name)): size for name, size in sizes[: 2 * FILES_MAX]}
        copies = {name: _write(folder, name, _pieces(file, size, name)) for name, size in sizes_by_name.items()}
    return Attachments(variables, copies).variables()


def attachments_of(env: object, files: object) -> Attachments | None:
    """Returns the validated attachments for the user's ``env`` and ``files``, or None if both are empty.

    Raises:
        UsageError: a name or a value is invalid, a variable is not set, or a size limit is exceeded.
        InputError: a file cannot be read.
    """
    attachments = Attachments(variables_of(env), files_of(files))
    return attachments if attachments.env or attachments.files else None


def variables_of(env: object) -> dict[str, str]:
    """Returns validated environment variables, given as a mapping or as names to look up in ``os.environ``.

    Error messages never include a value.
    """
    env = () if env is None else [env] if isinstance(env, str) else env
    if not isinstance(env, Mapping | list | tuple):
        raise UsageError(f"env needs a dict or a list of names, got {type(env).__name__}")
    variables = {}
    for name in env:
        if isinstance(name, str) and "=" in name:
            name = shown(name.partition("=")[0])
            raise UsageError(
                f"{name}= has a value, which other users could see: export {name} as an environment variable, and "
                "pass only its name"
            )
        if not isinstance(name, str) or not re.fullmatch(r"(?!MRCORE_)[A-Za-z_][A-Za-z0-9_]*", name):
            raise UsageError(f"invalid variable name: {name!r}: use letters, digits and _, and no MRCORE_ prefix")
        value = env[name] if isinstance(env, Mapping) else os.environ.get(name)
        if value is None:
            raise UsageError(f"the environment variable {name} is not set: export it, or leave it out")
        if not isinstance(value, str) or "\0" in value:
            raise UsageError(f"the value of the variable {name} must be a str without NUL")
        variables[name] = value
    if sum(len(os.fsencode(name + value)) for name, value in variables.items()) > VARIABLES_BYTES_MAX:
        raise UsageError(
            f"the job's environment variables exceed the limit of {VARIABLES_BYTES_MAX >> 10} KiB: send large values "
            "as files"
        )
    return variables


def files_of(files: object) -> dict[str, str]:
    """Validates data files and returns their absolute paths by name. Raises as :func:`attachments_of` does."""
    files = () if files is None else [files] if isinstance(files, str | bytes | os.PathLike) else files
    if not isinstance(files, list | tuple) or not all(isinstance(file, str | bytes | os.PathLike) for file in files):
        raise UsageError(f"files needs a list of paths, got {files!r}")
    paths_by_name: dict[str, str] = {}
    total_size = 0
    for path in [os.path.abspath(os.fsdecode(file)) for file in files]:
        name = _checked_name(os.path.basename(path))
        if name not in paths_by_name:
            total_size += _size_of(path)
        if paths_by_name.setdefault(name, path) != path:
            raise UsageError(f"two data files named {name}: {shown(paths_by_name[name])} and {shown(path)}: rename one")
        if total_size > FILES_BYTES_MAX or len(paths_by_name) > FILES_MAX:
            limits = f"{FILES_MAX} data files, or {FILES_BYTES_MAX >> 20} MiB in total"
            raise UsageError(
                f"a job cannot send more than {limits}: {shown(path)}: put the file where all workers can read it"
            )
    return paths_by_name


def data_file(name: str) -> str:
    """Returns the path of a file that was sent with the running job, by ``files=`` of its executor or by ``--file``.

    Call it where the file is opened, such as in ``setup``, because the path differs between machines.

    Args:
        name: the file name, without its directory.

    Raises:
        UsageError: no file of this name was sent.

    Example:
        >>> def is_blocked(host):
        ...     with open(mr.data_file("blocked.txt")) as file:
        ...         return host in file.read().split()
        ...
        >>> hosts = mr.from_items(["site1.example", "site4.example"])
        >>> hosts.filter(is_blocked).collect(mr.Inline(files=["blocked.txt"]))
        ['site4.example']
    """
    import json

    files: dict[str, str] = json.loads(os.environ.get(FILES_VARIABLE, "{}"))
    if name not in files:
        remedy = did_you_mean(str(name), files) or ": send it with --file PATH, or with files=[PATH] of the executor"
        raise UsageError(f"no data file {name!r} in this job{remedy}")
    return files[name]


def read_data_file(path: str) -> bytes:
    """Returns the bytes of a file that :func:`files_of` has accepted."""
    return b"".join(_read(path, _size_of(path)))


@contextlib.contextmanager
def variables_set(variables: Mapping[str, str]) -> Iterator[None]:
    """Sets environment variables while the body runs. Concurrent calls from other threads wait."""
    if not variables:
        yield
        return
    with _environment_lock:
        previous_values = {name: os.environ.get(name) for name in variables}
        try:
            os.environ.update(variables)
            yield
        finally:
            for name, value in previous_values.items():
                os.environ.pop(name, None)
                os.environ.update({} if value is None else {name: value})


def _checked_name(name: str) -> str:
    """Returns the name of a data file, or raises UsageError if it is invalid."""
    if not name.isprintable() or "/" in name or not 0 < len(name.encode()) <= _NAME_BYTES_MAX:
        raise UsageError(f"invalid data file name: {shown(name)}: use up to {_NAME_BYTES_MAX} bytes of text")
    return name


def _size_of(path: str) -> int:
    """Returns the size of a data file, or raises InputError if it is not a regular file."""
    with reading(os.fsencode(path)):
        status = os.stat(path)
    if not stat.S_ISREG(status.st_mode):
        raise InputError(f"data file is not a regular file: {shown(path)}: list each file, or send an archive")
    return status.st_size


def _read(path: str, size: int) -> Iterator[bytes]:
    """Yields the first ``size`` bytes of a file in blocks."""
    with reading(os.fsencode(path)), open(path, "rb") as file:
        yield from _pieces(file, size, path)


def _pieces(file: BinaryIO, size: int, name: str) -> Iterator[bytes]:
    """Yields the next ``size`` bytes of a file in blocks. Raises InputError if the file ends early."""
    while size > 0:
        if not (piece := file.read(min(size, _PIECE_BYTES))):
            raise InputError(f"a data file changed while it was read: {shown(name)}: run the job again")
        size -= len(piece)
        yield piece


def _write(folder: bytes, name: str, pieces: Iterable[bytes]) -> str:
    """Writes a read-only data file, and returns its absolute path."""
    path = os.path.abspath(os.path.join(folder, b"data-" + name.encode()))
    with writing(path):
        with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
            os.unlink(path)
        with open(path, "xb", opener=lambda path, flags: os.open(path, flags, 0o400)) as file:
            file.writelines(pieces)
    return os.fsdecode(path)
