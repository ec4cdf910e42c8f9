"""Signals file changes with Linux's inotify(7), so that a stream knows when to poll its files.

It only reduces latency. The kernel may refuse a watch, drops events when its queue overflows, and does not see writes
by other machines to a network file system. So callers must still poll their files every few seconds.
"""

from __future__ import annotations

import os
import struct

from mrcore.kernels.system.process import add_watch, open_watches, remove_watch

_MODIFY = 0x2
_CLOSE_WRITE = 0x8
_MOVED_TO = 0x80
_CREATE = 0x100
_OVERFLOW = 0x4000  # events were dropped
_IGNORED = 0x8000  # the watch has ended
_MASK_ADD = 0x2000_0000  # a second watch of the same file adds to the first
_HEAD = struct.Struct("=iIII")  # watch, events, cookie, and the length of the name with its trailing NULs
_READ_BYTES = 64 << 10
_READS_MAX = 64


class InotifyWatcher:
    """Watches directories for new files, and open files for writes.

    Attributes:
        fd: readable from an event until :meth:`read_events` is called; -1 if inotify is unavailable.
    """

    def __init__(self) -> None:
        self.fd = open_watches()
        self._folders: dict[int, bytes] = {}
        self._watched: set[bytes] = set()
        self._closed: dict[int, bool | None] = {}  # by watch descriptor; see was_closed()

    def watch_folder(self, path: bytes) -> None:
        """Watches a directory, unless it is already watched."""
        if path not in self._watched:
            watch = add_watch(self.fd, path or b".", _CLOSE_WRITE | _MOVED_TO | _CREATE | _MASK_ADD)
            if watch >= 0:
                self._watched.add(path)
                self._folders[watch] = path

    def watch_file(self, fd: int) -> int:
        """Watches an open file, even across renames. Returns the watch descriptor, or -1 if the kernel refuses."""
        watch = add_watch(self.fd, b"/proc/self/fd/%d" % fd, _MODIFY | _CLOSE_WRITE | _MASK_ADD)
        self._closed[watch] = None
        return watch

    def was_closed(self, watch: int) -> bool | None:
        """Whether a watched file was closed after its last write, or None if neither event was seen."""
        return self._closed.get(watch)

    def end_watch(self, watch: int) -> None:
        """Ends the watch of a file, if there is one."""
        if watch >= 0:
            self._closed.pop(watch, None)
            remove_watch(self.fd, watch)

    def read_events(self) -> tuple[set[bytes], bool]:
        """Consumes the pending inotify events.

        Returns:
            The paths that were closed after writing or moved into place, and whether there may be new files.
        """
        complete_paths = set()
        may_have_new_files = False
        for _ in range(_READS_MAX):
            data = self._read()
            offset = 0
            while offset < len(data):
                watch, events, _, size = _HEAD.unpack_from(data, offset)
                offset += _HEAD.size + size
                folder = self._folders.get(watch)
                if events & _OVERFLOW:
                    may_have_new_files = True
                    self._closed = dict.fromkeys(self._closed)
                elif watch in self._closed:
                    self._closed[watch] = None if events & _IGNORED else bool(events & _CLOSE_WRITE)
                elif folder is not None and events & _IGNORED:
                    self._watched.discard(self._folders.pop(watch))
                elif folder is not None:
                    may_have_new_files = True
                    if events & (_CLOSE_WRITE | _MOVED_TO):
                        complete_paths.add(os.path.join(folder, data[offset - size : offset].rstrip(b"\0")))
            if not data:
                break
        return complete_paths, may_have_new_files

    def close(self) -> None:
        """Ends all watches."""
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1

    def _read(self) -> bytes:
        try:
            return os.read(self.fd, _READ_BYTES) if self.fd >= 0 else b""
        except BlockingIOError:
            return b""
