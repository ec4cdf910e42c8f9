"""A small store over a local directory, as a user would write one. It needs nothing but mrcore.

``SCHEME://NAME/KEY`` is the file ``NAME/KEY`` in the directory that the option ``top`` names.
"""

import contextlib
import io
import os
import shutil
from pathlib import Path

import mrcore as mr

ABSENT = FileNotFoundError, NotADirectoryError


class FolderStore(mr.Store):
    def __init__(self, root, settings):
        self.top = Path(settings.options["top"], root.partition("://")[2])

    def info(self, key, status):
        return mr.ObjectInfo(key, status.st_size, f"{status.st_ino} {status.st_mtime_ns} {status.st_size}")

    def list(self, prefix, deep):
        with contextlib.suppress(*ABSENT):
            for name in os.listdir(self.top / prefix):
                if (self.top / prefix / name).is_dir():
                    yield from self.list(f"{prefix}{name}/", True) if deep else [mr.ObjectInfo(f"{prefix}{name}/")]
                elif found := self.head(prefix + name):
                    yield found

    def head(self, key):
        with contextlib.suppress(*ABSENT):
            return None if (self.top / key).is_dir() else self.info(key, (self.top / key).stat())

    def read(self, key, version, start, stop):
        with contextlib.suppress(*ABSENT), open(self.top / key, "rb") as file:
            if self.info(key, os.fstat(file.fileno())).version == version:
                return os.pread(file.fileno(), stop - start, start)
        raise mr.InputError("it was replaced or deleted")

    def write(self, key, file, publish):
        (self.top / key).parent.mkdir(parents=True, exist_ok=True)
        hidden = self.top.parent / f".{os.urandom(8).hex()}"
        try:
            with open(hidden, "xb") as copy:
                shutil.copyfileobj(file, copy)
            publish(hidden, self.top / key)
        finally:
            hidden.unlink(missing_ok=True)

    def put(self, key, file):
        self.write(key, file, os.replace)

    def put_new(self, key, data):
        try:
            self.write(key, io.BytesIO(data), os.link)
        except FileExistsError:
            return False
        return True

    def copy(self, key, to):
        with open(self.top / key, "rb") as file:
            self.put(to, file)

    def delete(self, keys):
        for key in keys:
            with contextlib.suppress(*ABSENT):
                (self.top / key).unlink()
