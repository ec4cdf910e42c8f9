"""The directory check of ``mrcore doctor``: whether jobs can use its file system, and with which fallbacks."""

from __future__ import annotations

import os

from mrcore.errors import OutputExistsError, shown
from mrcore.net.unix_socket import listen
from mrcore.resources import file_system_type, is_network_file_system, mount_options
from mrcore.storage.filesystem import probe
from mrcore.storage.filesystem.files import writing

# Mount options of Lustre, NFS and SMB with which locks are not shared between machines.
_LOCAL_LOCKS = ("localflock", "nolock", "nobrl", "local_lock=all", "local_lock=flock")


def check_folder(path: bytes) -> tuple[str, list[str]]:
    """Returns a summary of a directory's file system, and a warning for each feature that it lacks.

    If the directory does not exist yet, its nearest existing parent is checked. No files are left behind.

    Raises:
        MrcoreError: jobs cannot write there.
    """
    path = os.path.abspath(path)
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    with probe.scratch_folder(path) as scratch, writing(path):
        probe.check_publishing(scratch)
        if not probe.locks_exclude(scratch):
            remedy = "name a directory on another file system"
            raise OutputExistsError(
                f"file locking does not work, as two processes can hold the same lock: {shown(path)}: {remedy}"
            )
        warnings = _warnings(scratch)
        space = os.statvfs(scratch)
    free_gib = space.f_bavail * space.f_frsize / (1 << 30)
    return f"{shown(path)} is writable, {file_system_type(path) or 'unknown type'}, {free_gib:.1f} GiB free", warnings


def _warnings(folder: bytes) -> list[str]:
    """Probes the file system in a scratch directory, and returns a warning for each missing feature."""
    has_mappings = probe.has_mappings(folder, shared=False)
    is_fuse = file_system_type(folder).partition(".")[0] == "fuse"
    checks = [
        (
            not is_network_file_system(folder),
            "this is a network or FUSE file system: the service does not use SQLite's WAL mode here, and streams "
            "see other machines' writes only by polling",
        ),
        (
            not is_fuse and not any(option in _LOCAL_LOCKS for option in mount_options(folder)),
            "other machines may not see locks on this file system: use each output or state directory from one "
            "machine only",
        ),
        (
            probe.deletes_open_files(folder),
            "deleted files stay on this file system while they are open: a directory that cannot be removed for "
            "that reason is moved to .mrcore-trash-UID",
        ),
        (
            has_mappings,
            "mmap is not supported: input is read without mmap, but views, cluster workers and large stream states "
            "need another file system",
        ),
        (
            not has_mappings or probe.has_mappings(folder, shared=True),
            "shared mmap is not supported: the size of intermediate files is counted under a lock instead",
        ),
        (probe.has_hard_links(folder), "hard links are not supported: files are copied instead"),
        (
            probe.syncs_directories(folder),
            "fsync of directories is not supported: a power failure may undo the last renames",
        ),
        (
            _has_sockets(folder),
            "Unix socket files are not supported: mrcore uses abstract sockets, which other network namespaces "
            "cannot reach",
        ),
        (
            probe.has_private_folders(folder),
            "permissions are ignored on this file system: mrcore refuses to use a directory that others may write "
            "to for --resume or for spool files",
        ),
    ]
    return [warning for is_fine, warning in checks if not is_fine]


def _has_sockets(folder: bytes) -> bool:
    """Whether a Unix socket file can be created in the directory."""
    try:
        with listen(folder) as listener:
            return isinstance(listener.getsockname(), str)  # an abstract address is bytes
    except OSError:
        return False
