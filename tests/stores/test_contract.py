"""``mr.testing.StoreContract``: mrcore's stores keep it, and broken ones do not."""

import inspect
import os
import shutil
import time

import pytest

import mrcore as mr
from mrcore.base.urls import split_url
from mrcore.storage.stores import access
from tests.stores.folder_store import FolderStore


def folder_store(kind, top):
    return kind("folder://bucket", mr.StoreSettings(options={"top": os.fspath(top)}))


class TestFolderStore(mr.testing.StoreContract):
    large_bytes = 1 << 20

    @pytest.fixture
    def store(self, tmp_path):
        return folder_store(FolderStore, tmp_path)

    @pytest.fixture
    def folder(self):
        return ""


class OnServer:
    @pytest.fixture
    def store(self, server):
        access.refresh()
        return access.store_of(server.url)

    @pytest.fixture
    def folder(self, server):
        return split_url(server.url)[1] + "/"


@pytest.mark.parametrize("server", ["minio", "azurite", "hdfs"], indirect=True)
class TestServers(OnServer, mr.testing.StoreContract):
    pass


@pytest.mark.parametrize("server", ["sftp"], indirect=True)
class TestSftp(OnServer, mr.testing.ReadOnlyStoreContract):
    @pytest.fixture(autouse=True)
    def prepare(self, server, folder, monkeypatch):
        self.server = server
        self.top = folder
        self.clock = int(time.time())
        monkeypatch.setenv("MRCORE_STORES", "")
        mr.configure_store(server.endpoint, options=server.options | {"host_key_policy": "auto_add"})

    def write(self, store, key, data):
        if data is None:
            self.server.delete(key.removeprefix(self.top))
            return
        self.server.put(key.removeprefix(self.top), data)
        self.clock += 1  # the protocol has only whole seconds
        os.utime(self.server._root / key.partition("/")[2], (self.clock, self.clock))


@pytest.mark.parametrize("server", ["rclone_s3"], indirect=True)
class TestRclone(OnServer):
    def test_rclone_lets_several_racers_win(self, store, folder):
        with pytest.raises(AssertionError, match="calls succeeded for one key"):
            mr.testing.StoreContract().test_one_of_many_racers_creates_an_object(store, folder)


class PrefixIsText(FolderStore):
    def list(self, prefix, deep):
        keys = [os.path.relpath(path, self.top) for path in self.top.rglob("*") if path.is_file()]
        return [self.head(key) for key in keys if key.startswith(prefix[:-1])]


class ListsOtherVersions(FolderStore):
    def list(self, prefix, deep):
        return [one._replace(version=f'"{one.version}"') for one in super().list(prefix, deep)]


class IgnoresVersions(FolderStore):
    def read(self, key, version, start, stop):
        return super().read(key, self.head(key).version, start, stop)


class IncludesTheStop(FolderStore):
    def read(self, key, version, start, stop):
        return super().read(key, version, start, stop + 1)


class DecodesKeys(FolderStore):
    def put(self, key, file):
        super().put(key.replace("%20", " "), file)


class WritesInPlace(FolderStore):
    def put(self, key, file):
        self.top.mkdir(exist_ok=True)
        with open(self.top / key, "wb") as copy:
            shutil.copyfileobj(file, copy)


class AlwaysCreates(FolderStore):
    def write(self, key, file, publish):
        super().write(key, file, os.replace)


class CopyMoves(FolderStore):
    def copy(self, key, to):
        super().copy(key, to)
        self.delete([key])


class DeletesByBeginning(FolderStore):
    def delete(self, keys):
        super().delete([one.key for one in self.list("", True) if one.key.startswith(tuple(keys))])


BROKEN = {
    PrefixIsText: "test_a_listing_has",
    ListsOtherVersions: "test_listings_say",
    IgnoresVersions: "test_a_version",
    IncludesTheStop: "test_ranges",
    DecodesKeys: "test_keys",
    WritesInPlace: "test_a_put_that_fails",
    AlwaysCreates: "test_one_of_many",
    CopyMoves: "test_copy",
    DeletesByBeginning: "test_delete",
}


@pytest.mark.parametrize("kind", BROKEN)
def test_a_broken_store_fails(kind, tmp_path):
    (test,) = [test for name, test in inspect.getmembers(TestFolderStore()) if name.startswith(BROKEN[kind])]
    with pytest.raises(AssertionError):
        test(folder_store(kind, tmp_path), "")
