"""Tokens: where they are found, who may read them, which kind is for whom, and how one is replaced."""

import os
import re

import pytest
from each import each

from mrcore.errors import InputError, OutputExistsError, UsageError
from mrcore.net.tokens import JOIN, SUBMIT, TokenSource, make_file, new_token, parse_tokens
from mrcore.wire.greetings import Role

OLD, NEW, SUBMITS = (new_token(kind) for kind in (JOIN, JOIN, SUBMIT))


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """A user without tokens."""
    for name in ("MRCORE_TOKEN", "MRCORE_TOKEN_FILE", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    return tmp_path


def write(path, *tokens, mode=0o600):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"# for a test\n\n" + b"\n".join(tokens) + b"  # the last one\n")
    path.chmod(mode)
    return os.fsencode(path)


def test_token_sources_are_used_in_order_of_precedence(home, monkeypatch):
    tokens = [new_token(JOIN) for _ in range(4)]

    def found(file=None):
        return TokenSource(file).for_dialler(Role.WORKER)

    with pytest.raises(InputError, match=r"no token file at .*/\.config/mrcore/token: .*token new"):
        found()
    write(home / ".config/mrcore/token", tokens[0])
    assert found() == tokens[0]
    monkeypatch.setenv("MRCORE_TOKEN", tokens[1].decode())
    assert found() == tokens[1]
    monkeypatch.setenv("MRCORE_TOKEN_FILE", os.fsdecode(write(home / "named", tokens[2])))
    assert found() == tokens[2]
    assert found(write(home / "option", tokens[3])) == tokens[3]


def test_a_secret_that_others_may_read_is_refused_with_the_remedy(home):
    for mode in (0o640, 0o604, 0o644):
        with pytest.raises(InputError, match=r"secret file is accessible to other users: .*chmod 600"):
            TokenSource(write(home / "token", OLD, mode=mode))


def test_a_secret_may_come_through_a_pipe():
    reader, writer = os.pipe()
    os.write(writer, OLD + b"\n")
    os.close(writer)
    source = TokenSource(b"/dev/fd/%d" % reader)
    assert [source.for_dialler(Role.WORKER) for _ in range(2)] == [OLD] * 2
    os.close(reader)


@each(
    ("text", "why"),
    [
        (b"", "no token in here"),
        (b"# only a comment", "no token in here"),
        (b"\nsecret word", "line 2 of here is not a token"),
        (OLD + b" " + NEW, "line 1 of here is not a token"),
        (OLD[:-1], "line 1 of here has an incomplete token"),
        (b"\n".join([OLD, NEW, new_token(JOIN)]), "too many join tokens: here"),
    ],
)
def test_an_invalid_token_is_refused_and_not_shown(text, why):
    with pytest.raises(InputError, match=f"{why}: ") as caught:
        parse_tokens(text, "here")
    assert not re.search("secret|mrcore-", str(caught.value))


def test_each_role_needs_a_token_of_its_kind(home):
    worker = TokenSource(write(home / "w", OLD))
    driver = TokenSource(write(home / "d", SUBMITS))
    assert driver.for_dialler(Role.DRIVER) == SUBMITS
    with pytest.raises(UsageError, match=r"a driver needs a submit token, not a join token: .*token show --submit"):
        worker.for_dialler(Role.DRIVER)
    with pytest.raises(UsageError, match=r"a worker needs a join token, not a submit token: .*token show --join"):
        driver.for_dialler(Role.WORKER)
    with pytest.raises(UsageError, match=r"no submit token in .*mrcore token new"):
        worker.for_listener()


def test_a_replaced_token_file_keeps_the_old_join_token_and_is_reloaded(home):
    path = os.fsencode(home / "new/token")
    make_file(path, replace=False)
    source = TokenSource(path)
    first = source.for_listener()
    with pytest.raises(OutputExistsError):
        make_file(path, replace=False)
    assert source.for_listener() == first
    make_file(path, replace=True)
    second = source.for_listener()
    assert second[Role.WORKER][1:] == first[Role.WORKER]
    assert source.for_dialler(Role.WORKER) == second[Role.WORKER][0] != first[Role.WORKER][0]
    assert len(second[Role.DRIVER]) == 1 and second[Role.DRIVER] != first[Role.DRIVER]
    make_file(path, replace=True)
    assert source.for_listener()[Role.WORKER][1:] == second[Role.WORKER][:1]
    assert (os.stat(path).st_mode & 0o777, os.listdir(home / "new")) == (0o600, ["token"])


def test_corrupting_a_token_file_in_use_does_not_change_the_tokens(home):
    source = TokenSource(write(home / "token", OLD, SUBMITS))
    for spoilt in (b"half a tok", b""):
        write(home / "token", spoilt)
        assert source.for_listener()[Role.WORKER] == (OLD,)
    os.unlink(home / "token")
    assert source.for_listener()[Role.WORKER] == (OLD,)
    write(home / "token", NEW, SUBMITS)
    assert source.for_listener()[Role.WORKER] == (NEW,)


def test_a_worker_s_file_is_not_replaced(home):
    with pytest.raises(UsageError, match=r"no submit token in .*coordinator's machine"):
        make_file(write(home / "token", OLD), replace=True)


def test_no_repr_shows_a_token(home):
    source = TokenSource(write(home / "token", OLD, SUBMITS))
    assert repr(parse_tokens(OLD, "")) == "Tokens(join=1)"
    assert "mrcore-" not in repr(source) + repr(vars(source))
