"""Schemes that fsspec reads: sftp on a real server, a plug-in, and ``hf://`` with a mock of the Hub's client."""

import os
import socket
import sys
import types

import pytest

import mrcore as mr
from mrcore.storage.stores import access, hub_commits
from tests.conftest import count_lines, make_text
from tests.net.ports import reserved_port
from tests.stores.store_jobs import succeed

pytestmark = pytest.mark.stores
on_sftp = pytest.mark.parametrize("server", ["sftp"], indirect=True)

TEXT = make_text(200_000)


@pytest.fixture
def known_hosts(shell, server):
    """The file of the shell's user, with the server's keys."""
    import paramiko

    shell.env |= server.env
    port = int(server.endpoint.rpartition(":")[2])
    with paramiko.Transport(("127.0.0.1", port)) as transport:
        transport.start_client()
        key = transport.get_remote_server_key()
    (shell.folder / ".ssh").mkdir()
    shell.env["HOME"] = os.fspath(shell.folder)
    path = shell.folder / ".ssh/known_hosts"
    path.write_text(f"[127.0.0.1]:{port} {key.get_name()} {key.get_base64()}\n")
    return path


@on_sftp
def test_workers_read_folders_and_patterns(shell, server, known_hosts):
    server.put("in/a.txt", TEXT)
    server.put("in/d/b?#.txt", b"\nmore")
    how = ("wordcount", "-j", "2", "--split", "64k")
    expected = count_lines(TEXT + b"\nmore")
    assert succeed(shell, *how, f"{server.url}/in").out == expected
    assert succeed(shell, "wordcount", f"{server.url}/in/**/*.txt").out == expected
    assert shell.run("wordcount", f"{server.url}/absent").failed(3, "no such object")
    assert shell.run("wordcount", f"{server.url}/in", "-o", f"{server.url}/out/").failed(2, "only reads sftp://")


@on_sftp
def test_only_a_known_host_gets_the_password(shell, server, known_hosts):
    import paramiko

    server.put("a.txt", b"a")
    arguments = ("wordcount", f"{server.url}/a.txt")
    line = known_hosts.read_text()
    host, kind, key = line.split()
    for text in ("", f"other {kind} {key}", f"{host} {kind} A{key}", f"{line}@revoked * {kind} {key}"):
        known_hosts.write_text(text)
        assert shell.run(*arguments).failed(2, "host key", "SHA256:", f"ssh-keyscan -p {host[12:]} 127.0.0.1")
    shell.write("hosts", f"@cert-authority * {kind} A\n{paramiko.HostKeys.hash_host(host)} {kind} {key}".encode())
    assert succeed(shell, *arguments, "--store", f"{server.endpoint},known_hosts=hosts").out == b"a\t1\n"


@on_sftp
def test_a_wrong_password_and_an_invalid_option_are_reported(shell, server, known_hosts):
    done = shell.run("wordcount", f"{server.url}/a", "--store", f"{server.endpoint},colour=red")
    assert done.failed(2, "invalid options", "colour")
    shell.env["FSSPEC_SFTP"] = shell.env["FSSPEC_SFTP"].replace("testsecret", "wrongsecret")
    done = shell.run("wordcount", "-v", f"{server.url}/a")
    assert done.status == 3 and b"the login was refused" in done.err and b"wrongsecret" not in done.err


@on_sftp
def test_a_lost_connection_is_replaced(server, monkeypatch):
    server.put("a.txt", b"abc")
    monkeypatch.setenv("MRCORE_STORES", "")
    mr.configure_store(server.endpoint, options=server.options | {"host_key_policy": "auto_add"})
    access.refresh()
    one = access.head(f"{server.url}/a.txt")
    access.store_of(server.url)._system.client.close()
    assert access.read_range(one, 1, 3) == b"bc"


def test_unreachable_and_silent_servers_are_reported(shell):
    assert shell.run("wordcount", f"sftp://127.0.0.1:{reserved_port()}/a").failed(3, "no answer from sftp://127.0.0.1")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        silent = f"sftp://127.0.0.1:{listener.getsockname()[1]}"
        assert shell.run("wordcount", f"{silent}/a", "--store", f"{silent},read_timeout=200ms").failed(3, "no answer")


def test_a_missing_plug_in_is_named(monkeypatch):
    monkeypatch.setitem(sys.modules, "ossfs", None)
    with pytest.raises(mr.UsageError, match="oss://bucket needs a library: Install ossfs"):
        mr.read_text("oss://bucket/a").collect()


@pytest.fixture
def plug_in(tmp_path, monkeypatch):
    """``plug://NAME/KEY`` is a file of ``tmp_path``. Like s3fs, it caches listings and takes a version second."""
    import fsspec
    from fsspec.implementations.local import LocalFileSystem

    class PlugIn(fsspec.AbstractFileSystem):
        protocol = "plug"

        def ls(self, path, detail=True):
            if "private" in path:
                raise PermissionError("not for you")
            if path not in self.dircache:
                found = LocalFileSystem().ls(os.fspath(tmp_path / path), detail=True)
                found = [one | {"name": os.path.relpath(one["name"], tmp_path)} for one in found]
                self.dircache[path] = [one | {"type": "link"} if one["islink"] else one for one in found]
            return self.dircache[path]

        def info(self, path):
            found = super().info(path)
            return LocalFileSystem().info(os.path.realpath(tmp_path / path)) if found["type"] == "link" else found

        def cat_file(self, path, version=None, start=None, end=None):
            return (tmp_path / path).read_bytes()[start:end]

    monkeypatch.setitem(sys.modules["fsspec.registry"]._registry, "plug", PlugIn)
    (tmp_path / "top/in").mkdir(parents=True)
    (tmp_path / "top/in/a.txt").write_bytes(b"a\n")
    return tmp_path / "top/in"


def lines_of(url):
    return sorted(mr.read_text(url).collect(executor=mr.Inline()))


def test_listings_are_fresh_and_follow_only_links_to_files(plug_in):
    assert lines_of("plug://top/in") == [b"a"]
    (plug_in.parent / "b.txt").write_bytes(b"b\n")
    for name, target in {"file.txt": "../b.txt", "folder": ".", "broken": "absent"}.items():
        (plug_in / name).symlink_to(target)
    assert lines_of("plug://top/in") == [b"a", b"b"]


def test_an_unreadable_subfolder_is_an_error(plug_in):
    (plug_in / "private").mkdir()
    with pytest.raises(mr.InputError, match="not for you"):
        lines_of("plug://top/in")


class Limited(Exception):
    response = types.SimpleNamespace(status_code=429, headers={"RateLimit": '"api";r=0;t=0'})


def test_the_hub_is_read_at_the_commit_of_the_listing(monkeypatch):
    """The mock has what mrcore uses of huggingface_hub, which is no dependency."""
    import fsspec

    commits = {"1" * 40: b"old\n", "2" * 40: b"new text\n"}
    branch = ["1" * 40]
    refusals = [Limited(), Limited()]

    class System(fsspec.AbstractFileSystem):
        protocol = "hf"
        endpoint = "hub"
        token = None

        def resolve_path(self, path):
            name = path.removeprefix("datasets/me/data").lstrip("/")
            return types.SimpleNamespace(repo_id="me/data", revision="main", repo_type="dataset", path_in_repo=name)

        def ls(self, path, detail=True):
            size = len(commits[path.removeprefix("datasets/me/data@")])
            return [{"name": f"{path}/a.txt", "size": size, "type": "file"}]

    def repo_info(name, **_):
        if refusals:
            raise refusals.pop()
        return types.SimpleNamespace(sha=branch[-1])

    def get(url, headers, timeout):
        first, last = map(int, headers["Range"].removeprefix("bytes=").split("-"))
        return types.SimpleNamespace(status_code=206, headers={}, content=commits[url][first : last + 1])

    hub = types.SimpleNamespace(
        HfApi=lambda **how: types.SimpleNamespace(repo_info=repo_info, **how),
        get_session=lambda: types.SimpleNamespace(get=get),
        hf_hub_url=lambda *_, revision, **how: revision,
        build_hf_headers=lambda token: {},
    )
    monkeypatch.setitem(sys.modules, "huggingface_hub", hub)
    monkeypatch.setitem(sys.modules, "huggingface_hub.utils", hub)
    monkeypatch.setitem(sys.modules["fsspec.registry"]._registry, "hf", System)
    access.refresh()
    (one,) = access.list_folder("hf://datasets/me/data/", deep=True)
    branch.append("2" * 40)
    assert (refusals, access.head(one.url), access.read_range(one, 1, 3)) == ([], one, b"ld")
    with hub_commits.commits_pinned():  # however long a job takes
        monkeypatch.setattr(hub_commits, "PIN_S", 0)
        assert access.head(one.url) == one
    assert access.read_small(access.head(one.url), 100) == b"new text\n"
