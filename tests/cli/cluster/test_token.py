"""``mrcore token``: makes the tokens of a cluster once, and prints what other machines need."""

import pytest


@pytest.fixture
def token(shell, tmp_path):
    """Runs ``mrcore token ...`` for a user who has no tokens yet."""
    for name in ("MRCORE_TOKEN", "MRCORE_TOKEN_FILE"):
        shell.env.pop(name, None)
    shell.env["XDG_CONFIG_HOME"] = str(tmp_path / "config")
    return lambda *args: shell.run("token", *args)


def test_new_tokens_are_shown_by_kind_and_replaced_only_if_that_is_asked(token, tmp_path):
    token("show").failed(3, "no token", "mrcore token new")
    made = token("new")
    assert (made.status, made.out) == (0, b"")
    assert str(tmp_path / "config/mrcore/token").encode() in made.err
    join, submit = token("show").out.splitlines()
    assert (join[:12], submit[:14]) == (b"mrcore-join-", b"mrcore-submit-")
    assert token("show", "--join").out == join + b"\n"
    assert token("show", "--submit").out == submit + b"\n"
    assert join not in made.err and submit not in made.err

    token("new").failed(4, "file exists", "--replace")
    assert token("new", "--replace").status == 0
    assert token("show", "--join").out != join + b"\n"
    assert join in (tmp_path / "config/mrcore/token").read_bytes().splitlines()


def test_a_printed_join_token_works_as_a_token_file(token, shell, tmp_path):
    token("new", "--token-file", "tokens")
    (shell.folder / "given").write_bytes(token("show", "--join", "--token-file", "tokens").out)
    (shell.folder / "given").chmod(0o600)
    shell.env["MRCORE_TOKEN_FILE"] = "given"
    assert token("show", "--join").status == 0
    token("show", "--submit").failed(2, "no submit token in given")
