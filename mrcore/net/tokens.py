"""The tokens of a cluster: who may join it as a worker, and who may submit jobs to it.

A *join* token admits a worker. A *submit* token admits a driver, which runs code on all workers, so it is more
powerful. A *peer* token admits another coordinator of the same cluster, which gets all of this coordinator's state.
Each has 256 random bits and a prefix that names its kind, so that a token of the wrong kind is rejected before it is
used. The prefix is part of the secret that :mod:`mrcore.wire.handshake` proves.

A *metrics* token lets a scraper read the metrics of a coordinator, and nothing else. It is not stored: it is a hash of
the submit token, and changes with it.

Tokens come from the first of these that is set: the option ``--token-file F``, the variables ``MRCORE_TOKEN_FILE`` and
``MRCORE_TOKEN``, and the file ``~/.config/mrcore/token``. A token is never a command-line argument, because all users
of the machine can list those. A file has one token per line, and comments after ``#``. The coordinator's file has
tokens of all kinds, and two of a kind during a rotation.

For a PBFT cluster, ``mrcore coordinator keys`` writes the files. They have three more lines: the *sign* key of the
file's owner, the *group* of coordinators with their public keys, and the *state* secret, which only coordinators have.

Coordinators, workers and drivers use this module as follows:

1. Create one :class:`TokenSource` at startup from the value of ``--token-file``, and keep it. It raises if the tokens
   are unusable, before anything listens or runs.
2. Ask it for the tokens of a role for each new connection. It rereads the file when that has changed, so rotating a
   token needs no restart.
3. Never print a token. The ``repr`` of this module's objects shows none, and neither do its errors.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import re
import secrets
import stat

from mrcore.errors import InputError, MrcoreError, UsageError, shown
from mrcore.storage.filesystem.secret_files import read_secret, write_secret
from mrcore.wire.greetings import Role

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

FILE_VARIABLE = "MRCORE_TOKEN_FILE"
VARIABLE = "MRCORE_TOKEN"
JOIN = "join"
SUBMIT = "submit"
PEER = "peer"
SIGN = "sign"
GROUP = "group"
STATE = "state"
METRICS = "metrics"
OF_A_KIND_MAX = 2

_KINDS = {Role.WORKER: JOIN, Role.DRIVER: SUBMIT, Role.PEER: PEER}  # which token a dialler needs
_RANDOM_BYTES = 32
_TOKEN = re.compile(rb"mrcore-(join|submit|peer|sign|group|state)-([A-Za-z0-9_-]*)")
_RANDOM_CHARACTERS = 43  # of 32 bytes in base64 without padding


class Tokens:
    """Tokens by their kind, the newest of each kind first."""

    def __init__(
        self,
        join: tuple[bytes, ...] = (),
        submit: tuple[bytes, ...] = (),
        peer: tuple[bytes, ...] = (),
        sign: tuple[bytes, ...] = (),
        group: tuple[bytes, ...] = (),
        state: tuple[bytes, ...] = (),
    ) -> None:
        self._by_kind = {JOIN: join, SUBMIT: submit, PEER: peer, SIGN: sign, GROUP: group, STATE: state}

    def __repr__(self) -> str:
        return f"Tokens({', '.join([f'{kind}={len(tokens)}' for kind, tokens in self._by_kind.items() if tokens])})"

    def of(self, kind: str) -> tuple[bytes, ...]:
        """Returns the tokens of a kind."""
        return self._by_kind[kind]


def line_of(kind: str, data: bytes) -> bytes:
    """Encodes bytes as a line of a token file, such as a sign key, a group or a state secret."""
    return f"mrcore-{kind}-".encode() + base64.urlsafe_b64encode(data).rstrip(b"=")


def new_token(kind: str) -> bytes:
    """Returns a new token."""
    return f"mrcore-{kind}-{secrets.token_urlsafe(_RANDOM_BYTES)}".encode()


def parse_tokens(text: bytes, where: str) -> Tokens:
    """Parses the text of a token file or variable, with one token per line.

    Args:
        where: names the source in errors, which never quote its content.

    Raises:
        InputError: there is no token, a line is not a token, or there are too many of a kind.
    """
    by_kind: dict[str, list[bytes]] = {JOIN: [], SUBMIT: [], PEER: [], SIGN: [], GROUP: [], STATE: []}
    for number, line in enumerate(text.splitlines(), 1):
        # API tokens belong to the job service.
        if not (word := line.partition(b"#")[0].strip()) or word.startswith(b"mrcore-api-"):
            continue
        match = _TOKEN.fullmatch(word)
        if match is None or (len(match[2]) != _RANDOM_CHARACTERS and match[1] != GROUP.encode()):
            problem = "is not a token" if match is None else "has an incomplete token"
            raise InputError(f"line {number} of {where} {problem}: copy the output of 'mrcore token show'")
        by_kind[match[1].decode()].append(word)
    for kind, tokens in by_kind.items():
        if len(tokens) > OF_A_KIND_MAX:
            raise InputError(f"too many {kind} tokens: {where}: remove the oldest, so that {OF_A_KIND_MAX} are left")
    if not any(by_kind.values()):
        raise InputError(
            f"no token in {where}: run 'mrcore token show' on the coordinator's machine, and copy its output"
        )
    return Tokens(*[tuple(kind_tokens) for kind_tokens in by_kind.values()])


def default_token_file() -> bytes:
    """Returns the path of the default token file."""
    folder = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    return os.fsencode(os.path.join(folder, "mrcore", "token"))


class TokenSource:
    """Provides this process's tokens, and reloads them when their file changes.

    Args:
        file: the value of ``--token-file``, or None if it was not given.

    Raises:
        InputError: the tokens cannot be read, other users can read them, or there are none.
    """

    def __init__(self, file: bytes | None = None) -> None:
        explicit_file = file or os.fsencode(os.environ.get(FILE_VARIABLE, ""))
        value = "" if explicit_file else os.environ.get(VARIABLE, "")
        self._path = b"" if value else explicit_file or default_token_file()
        self.where = f"the variable {VARIABLE}" if value else shown(self._path)
        self._stamp = self._file_version()
        if value:
            self._tokens = parse_tokens(os.fsencode(value), self.where)
        elif not explicit_file and not os.path.lexists(self._path):
            raise InputError(
                f"no token file at {self.where}: for a new cluster, create it with 'mrcore token new'; otherwise run "
                "'mrcore token show' on the coordinator's machine, and copy its output into the file"
            )
        else:
            self._tokens = parse_tokens(read_secret(self._path), self.where)

    def newest(self, kind: str) -> bytes:
        """Returns the newest token of a kind, to show it to the user.

        Raises:
            UsageError: there is none.
        """
        tokens = self._current().of(kind)
        if not tokens:
            raise UsageError(f"no {kind} token in {self.where}: get the token from the coordinator's machine")
        return tokens[0]

    def for_dialler(self, role: Role) -> bytes:
        """Returns the token with which a process of this role authenticates.

        Raises:
            UsageError: there are only tokens of the other kind.
        """
        kind = _KINDS[role]
        tokens = self._current()
        if not tokens.of(kind):
            if role is Role.PEER:
                raise UsageError(no_peer_token(self.where))
            other_kind = SUBMIT if kind == JOIN else JOIN
            raise UsageError(
                f"a {role.title} needs a {kind} token, not a {other_kind} token: {self.where}: run 'mrcore token "
                f"show --{kind}' on the coordinator's machine, and copy its output"
            )
        return tokens.of(kind)[0]

    def for_scrapers(self) -> tuple[bytes, ...]:
        """Returns the metrics tokens, the newest first. They reveal nothing about the submit tokens."""
        return tuple(
            [line_of(METRICS, hmac.digest(token, b"metrics", "sha256")) for token in self._current().of(SUBMIT)]
        )

    def of_members(self) -> tuple[bytes, ...]:
        """Returns the join tokens, the newest first. Holding any of them proves membership of the cluster."""
        return self._current().of(JOIN)

    def for_listener(self) -> Mapping[Role, tuple[bytes, ...]]:
        """Returns the tokens that a coordinator accepts, by the role of the connecting process.

        Raises:
            UsageError: there is no join token, or no submit token.
        """
        tokens = self._current()
        for kind in (JOIN, SUBMIT):
            if not tokens.of(kind):
                raise UsageError(
                    f"no {kind} token in {self.where}: create the join and submit tokens with 'mrcore token new'"
                )
        return {role: tokens.of(kind) for role, kind in _KINDS.items() if tokens.of(kind)}

    def secret(self, kind: str) -> bytes:
        """Returns the decoded sign key, group or state secret, or empty bytes if there is none."""
        lines = self._current().of(kind)
        encoded = lines[0].split(b"-", 2)[2] if lines else b""
        return base64.urlsafe_b64decode(encoded + b"=" * (-len(encoded) % 4))

    def digest(self) -> str:
        """Returns a hash with which processes can compare their tokens without revealing them."""
        tokens = self._current()
        return hashlib.sha256(b"\n".join([token for kind in _KINDS.values() for token in tokens.of(kind)])).hexdigest()

    def _current(self) -> Tokens:
        """Returns the tokens, rereading the file if it has changed. If that fails, the previous tokens stay valid."""
        stamp = self._file_version()
        if stamp not in (None, self._stamp):
            self._stamp = stamp
            try:
                self._tokens = parse_tokens(read_secret(self._path), self.where)
            except MrcoreError:
                self._stamp = None  # it may be being edited; retry next time
        return self._tokens

    def _file_version(self) -> tuple[int, int, int] | None:
        """Returns the token file's (inode, mtime, size), or None if it is missing or not a regular file."""
        try:
            status = os.stat(self._path)
        except OSError:
            return None
        return (status.st_ino, status.st_mtime_ns, status.st_size) if stat.S_ISREG(status.st_mode) else None


def no_peer_token(where: str) -> str:
    """Returns the error message for a token file that has no peer token."""
    return (
        f"no peer token in {where}: run 'mrcore token new --replace' on one of the coordinators' machines, "
        "and copy the file to the others"
    )


def file_to_write(file: bytes | None) -> bytes:
    """Returns the path that ``mrcore token new`` writes: ``file``, ``$MRCORE_TOKEN_FILE`` or the default file."""
    return file or os.fsencode(os.environ.get(FILE_VARIABLE, "")) or default_token_file()


def make_file(path: bytes, *, replace: bool) -> None:
    """Writes a coordinator's file with a new token of each kind.

    Args:
        replace: whether to replace an existing file. Its newest join and peer tokens are kept and stay valid, because
            workers and coordinators need time to get the new ones. The submit token is replaced at once.

    Raises:
        OutputExistsError: the file exists, or cannot be written.
        InputError: the old file cannot be used.
        UsageError: the old file has no submit token, or was written by ``mrcore coordinator keys``.
    """
    old = parse_tokens(read_secret(path), shown(path)) if replace and os.path.lexists(path) else None
    if old is not None and old.of(GROUP):  # it also holds keys, which could not be recreated
        raise UsageError(
            f"cannot replace a file created by 'mrcore coordinator keys': {shown(path)}: regenerate all files with "
            "that command"
        )
    if old is not None and not old.of(SUBMIT):
        raise UsageError(f"no submit token in {shown(path)}: replace the tokens on the coordinator's machine instead")
    join, peer = [(new_token(kind), *(old.of(kind)[:1] if old else ())) for kind in (JOIN, PEER)]
    text = "\n".join(_lines(Tokens(join, (new_token(SUBMIT),), peer)))
    write_secret(path, f"{text}\n".encode(), replace=replace)


def _lines(tokens: Tokens) -> Iterator[str]:
    yield "# Cluster tokens. 'mrcore token show' prints the ones that other machines need."
    yield "# For workers:"
    yield from _old_and_new(tokens.of(JOIN), "workers")
    yield "# For drivers. This token allows running any code on all workers:"
    yield from [token.decode() for token in tokens.of(SUBMIT)]
    yield "# For other coordinators of the same cluster, which have a copy of this file:"
    yield from _old_and_new(tokens.of(PEER), "coordinators")


def _old_and_new(tokens: tuple[bytes, ...], holders: str) -> Iterator[str]:
    """Yields token file lines: the current token, then any previous token with a comment on when to remove it."""
    for number, token in enumerate(tokens):
        if number:
            yield f"# The previous token. Remove it when all {holders} have the one above:"
        yield token.decode()
