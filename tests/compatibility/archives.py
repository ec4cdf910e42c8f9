"""Packs and unpacks the fixtures: folders that a release wrote, free of anything that belongs to one machine.

A fixture is a tar archive, because git keeps neither modes, nor times, nor empty folders. What mrcore stores also names
absolute paths and inodes. In JSON, identities and databases, the folder's path is replaced with :data:`PLACEHOLDER`
and back. Streams keep both in their journals, so they are written and continued inside
:func:`same_everywhere`.
"""

import contextlib
import os
import platform
import re
import sqlite3
import sys
import tarfile
import tempfile
import zlib
from pathlib import Path
from unittest import mock

import msgspec
from xxhash import xxh3_64_intdigest

FIXTURES = Path(__file__).with_name("fixtures")
PLACEHOLDER = "/fixture-folder"
HERE = "/proc/self/cwd"
"""An absolute path of the current folder that is the same on every machine."""
SAME_EVERYWHERE = f"""
import sys
sys.path.append({str(FIXTURES.parents[2])!r})
from tests.compatibility.archives import same_everywhere
(entered := same_everywhere(".")).__enter__()
"""
"""A ``sitecustomize`` for the other processes of a stream."""
MTIME = 1_767_225_600
"""Of every file, in whole seconds, which all file systems can keep."""


def releases_with(kind):
    """Returns the releases that have a fixture of this kind, the oldest first."""
    found = [path.parent.name for path in FIXTURES.glob(f"*/{kind}.*")]
    return sorted(found, key=lambda release: [int(number) for number in release.split(".")])


def releases_since(first, kind):
    """Returns those of :func:`releases_with` from one on."""
    releases = releases_with(kind)
    return releases[releases.index(first) :]


def files_in(release, kind):
    """Yields the name and the content of each file of a fixture."""
    with tarfile.open(FIXTURES / release / f"{kind}.tar.xz") as tar:
        for member in tar:
            if member.isfile():
                yield member.name, tar.extractfile(member).read()


def cases_in(kind):
    """Returns each release with the name of each folder at the top of its fixture."""
    found = []
    for release in releases_with(kind):
        with tarfile.open(FIXTURES / release / f"{kind}.tar.xz") as tar:
            found += [(release, member.name) for member in tar if member.isdir() and "/" not in member.name]
    return found


def write_input(path, content):
    """Writes a file whose time is the same after packing and unpacking."""
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    os.utime(path, (MTIME, MTIME))


def pack(folder, archive):
    """Writes the archive of a folder, and fails if a file still has a path or the name of this machine."""
    host = f'"{platform.node()}"'
    _replace_texts(folder, {str(folder): PLACEHOLDER, sys.prefix: "/fixture-python", host: '"fixture-host"'})
    private = [str(folder.parent), sys.prefix, sys.base_prefix, str(FIXTURES.parents[2]), f"{Path.home()}/", host]
    site = re.escape(tempfile.gettempdir()) + r"/\w+(?=/sitecustomize)"  # each command has a folder of its own for it
    paths = [path for path in sorted(folder.rglob("*")) if not path.is_socket() and "__pycache__" not in path.parts]
    for path in filter(Path.is_file, paths):
        if re.fullmatch(r"program-\d+|functions", path.name):  # pickled functions, which only their release loads
            content = path.read_bytes()
            for text in map(str.encode, [*private, *re.findall(site, content.decode("latin-1"))]):
                content = content.replace(text, b"/" * len(text))
            path.write_bytes(content)
        for text in map(str.encode, private):
            assert text not in path.read_bytes(), (path, text)
    archive.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(archive, "w:xz") as tar:
        for path in paths:
            tar.add(path, path.relative_to(folder), recursive=False, filter=_anonymous)


def _anonymous(member):
    member.uid = 0
    member.gid = 0
    member.uname = ""
    member.gname = ""
    member.mtime = MTIME
    return member


def unpack(release, kind, folder, inside=""):
    """Unpacks a fixture, or one folder ``inside`` it, as files of this user. Returns that folder."""
    with tarfile.open(FIXTURES / release / f"{kind}.tar.xz") as tar:
        for member in tar:
            if Path(member.name).is_relative_to(inside):
                path = folder / member.name
                if member.isdir():
                    path.mkdir()
                else:
                    write_input(path, tar.extractfile(member).read())
                path.chmod(member.mode)
    _replace_texts(folder, {PLACEHOLDER: str(folder)})
    return folder / inside


def _replace_texts(folder, texts):
    for path in sorted(folder.rglob("*")):
        if path.suffix == ".db":
            _replace_in_database(path, texts)
        elif path.name in ("identity", "_identity"):
            _replace_in_identity(path, texts, path.parents[1 + (path.name == "identity")])
        elif path.is_file() and re.search(r"\.(json|jsonl|log|status)$|^(result|log)$", path.name):
            content = path.read_bytes()
            before = content
            for old, new in texts.items():
                content = content.replace(old.encode(), new.encode())
            if content != before:
                path.write_bytes(content)


def _replace_in_identity(path, texts, folder):
    """Also gives the inputs the inodes that they have beside the output, and their time in the archive."""
    identity = msgspec.msgpack.decode(unseal(path))
    identity["job"] = _with_replaced_texts(identity["job"], texts)  # it has the path of a tokenizer
    snapshots = identity.get("snapshots", [])
    for entry in [*identity["inputs"], *snapshots]:  # each begins with a path
        for old, new in texts.items():
            entry[0] = entry[0].replace(old.encode(), new.encode())
    for state in identity["inputs"]:
        if (file := folder / os.fsdecode(state[0])).is_file():
            state[2:] = MTIME * 10**9, file.stat().st_ino
    for name, state, *_ in snapshots:
        if (file := folder / os.fsdecode(name)).is_file():
            state[:] = file.stat().st_dev, file.stat().st_ino, state[2], MTIME * 10**9
    seal(path, msgspec.msgpack.encode(identity))


def _with_replaced_texts(value, texts):
    if isinstance(value, dict):
        return {name: _with_replaced_texts(member, texts) for name, member in value.items()}
    if isinstance(value, list):
        return [_with_replaced_texts(member, texts) for member in value]
    if isinstance(value, str):
        for old, new in texts.items():
            value = value.replace(old, new)
    return value


def unseal(path):
    """Returns the content of a sealed file: mrcore/storage/filesystem/sealed.py."""
    return path.read_bytes()[24:]


def seal(path, content):
    head = path.read_bytes()[:8] + len(content).to_bytes(8, "little")
    path.write_bytes(head + xxh3_64_intdigest(head + content).to_bytes(8, "little") + content)


def _replace_in_database(path, texts):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        for (table,) in database.execute("select name from sqlite_master where type = 'table'").fetchall():
            for _, column, *_ in database.execute(f"pragma table_info({table})").fetchall():
                for kind in ("text", "blob"):
                    change = f'update {table} set "{column}" = cast(replace("{column}", ?1, ?2) as {kind})'
                    where = f'where typeof("{column}") = \'{kind}\' and instr(cast("{column}" as text), ?1)'
                    database.executemany(f"{change} {where}", texts.items())
        database.execute("vacuum")  # free pages have the old texts


@contextlib.contextmanager
def same_everywhere(folder):
    """Enters a folder. For this process its path is :data:`HERE`, and the inode of a file follows from its name."""
    from mrcore.connectors.files import cut, identity, open_file

    real = os.path.realpath(folder)
    realpath = os.path.realpath
    file_status = identity.file_status

    def neutral_path(path, **options):
        found = os.fsdecode(realpath(path, **options))
        found = HERE + found.removeprefix(real) if Path(found).is_relative_to(real) else found
        return os.fsencode(found) if isinstance(path, bytes) else found

    def neutral_status(file):
        status = file_status(file)
        name = neutral_path(f"/proc/self/fd/{file}" if isinstance(file, int) else file)
        return (1, zlib.crc32(os.fsencode(name)), MTIME * 10**9, *status[3:])  # device, inode, time of birth

    def real_file(position, find=cut._find):  # for a batch job up to a cut
        path, state = find(position)
        return path, type(state)(os.stat(path).st_dev, os.stat(path).st_ino, state.size, state.mtime_ns)

    with (
        contextlib.chdir(folder),
        mock.patch.multiple(os, getcwd=lambda: HERE, getcwdb=HERE.encode),
        mock.patch.object(os.path, "realpath", neutral_path),
        mock.patch.object(identity, "file_status", neutral_status),
        mock.patch.object(open_file, "file_status", neutral_status),
        mock.patch.object(cut, "_find", real_file),
    ):
        yield
