"""The tokens of a cluster: who may join it as a worker, and who may submit jobs to it.

A *join* token lets a worker in. A *submit* token lets a driver in, which runs code on all workers, so it is the
stronger one. A *peer* token lets another coordinator of the same cluster in, which gets all that this one has. Each has
256 random bits and a prefix that tells its kind, so that a wrong one is refused before it is used. The prefix belongs
to the secret that :mod:`mrcore.wire.handshake` proves.

A *metrics* token lets a scraper read the metrics of a coordinator, and nothing else. No file of mrcore has it: it is a
hash of the submit token, and changes with that.

A token is found in the first of these places that is set: the option ``--token-file F``, the variables
``MRCORE_TOKEN_FILE`` and ``MRCORE_TOKEN``, and the file ``~/.config/mrcore/token``. It is never an argument of a
command, because everybody on the machine can list these. A file has one token a line, and comments after ``#``. The
coordinator's file has tokens of all kinds, and there may be two of a kind while one is replaced.

If the coordinators of a cluster check each other, ``mrcore coordinator keys`` writes the files. They have three further
lines: a *sign* key of whoever has the file, the *group* of coordinators with their public keys, and the *state* secret,
which coordinators alone have.

For the verbs ``coordinator`` and ``worker``, and for drivers:

1. Make one :class:`TokenSource` at the start, from the value of ``--token-file``, and keep it. It raises if the tokens
   cannot be used, which is before anything listens or runs.
2. Ask it for the tokens of a role each time a connection is made or accepted. It reads the file again when that has
   changed, so nobody has to start again when a token is replaced.
3. Show no token. ``repr`` of what this module returns shows none, and no error has one.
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
        return f"Tokens({', '.join([f'{kind}={len(some)}' for kind, some in self._by_kind.items() if some])})"

    def of(self, kind: str) -> tuple[bytes, ...]:
        """Returns the tokens of a kind."""
        return self._by_kind[kind]


def line_of(kind: str, data: bytes) -> bytes:
    """Returns the line with a sign key, a group or a state secret."""
    return f"mrcore-{kind}-".encode() + base64.urlsafe_b64encode(data).rstrip(b"=")


def new_token(kind: str) -> bytes:
    """Returns a new token."""
    return f"mrcore-{kind}-{secrets.token_urlsafe(_RANDOM_BYTES)}".encode()


def parse_tokens(text: bytes, where: str) -> Tokens:
    """Returns the tokens in the text of a file or variable. Each stands on a line of its own.

    Args:
        where: names the place in errors, which never show what stands there.

    Raises:
        InputError: there is none, a line is no token, or there are too many of a kind.
    """
    found: dict[str, list[bytes]] = {JOIN: [], SUBMIT: [], PEER: [], SIGN: [], GROUP: [], STATE: []}
    for number, line in enumerate(text.splitlines(), 1):
        if not (word := line.partition(b"#")[0].strip()) or word.startswith(b"mrcore-api-"):  # of the service
            continue
        match = _TOKEN.fullmatch(word)
        if match is None or (len(match[2]) != _RANDOM_CHARACTERS and match[1] != GROUP.encode()):
            why = "no token" if match is None else "an incomplete token"
            raise InputError(f"{why}: line {number} of {where}: copy what 'mrcore token show' prints")
        found[match[1].decode()].append(word)
    for kind, tokens in found.items():
        if len(tokens) > OF_A_KIND_MAX:
            raise InputError(f"too many {kind} tokens: {where}: remove the oldest, so that {OF_A_KIND_MAX} are left")
    if not any(found.values()):
        raise InputError(f"no token: {where}: copy what 'mrcore token show' prints where the coordinator runs")
    return Tokens(*[tuple(some) for some in found.values()])


def usual_file() -> bytes:
    """Returns the path of the file that is read if no other place is named."""
    folder = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    return os.fsencode(os.path.join(folder, "mrcore", "token"))


class TokenSource:
    """Where this process has its tokens from.

    Args:
        file: the value of ``--token-file``; None: the option is not there.

    Raises:
        InputError: the tokens cannot be read, others may read them, or there are none.
    """

    def __init__(self, file: bytes | None = None) -> None:
        named = file or os.fsencode(os.environ.get(FILE_VARIABLE, ""))
        value = "" if named else os.environ.get(VARIABLE, "")
        self._path = b"" if value else named or usual_file()
        self.where = f"the variable {VARIABLE}" if value else shown(self._path)
        self._stamp = self._look()
        if value:
            self._tokens = parse_tokens(os.fsencode(value), self.where)
        elif not named and not os.path.lexists(self._path):
            raise InputError(
                f"no token: {self.where}: there is no such file: make it with 'mrcore token new' for a new cluster, "
                "else with what 'mrcore token show' prints where the coordinator runs"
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
            raise UsageError(f"no {kind} token: {self.where}: ask for it where the coordinator runs")
        return tokens[0]

    def for_dialler(self, role: Role) -> bytes:
        """Returns the token with which a worker or driver proves who it is.

        Raises:
            UsageError: there are only tokens of the other kind.
        """
        kind = _KINDS[role]
        tokens = self._current()
        if not tokens.of(kind):
            if role is Role.PEER:
                raise UsageError(no_peer_token(self.where))
            other = SUBMIT if kind == JOIN else JOIN
            raise UsageError(
                f"a {role.title} needs a {kind} token, not a {other} token: {self.where}: "
                f"copy what 'mrcore token show --{kind}' prints where the coordinator runs"
            )
        return tokens.of(kind)[0]

    def for_scrapers(self) -> tuple[bytes, ...]:
        """Returns the metrics tokens, the newest first. They tell nothing about the submit tokens."""
        return tuple([line_of(METRICS, hmac.digest(one, b"metrics", "sha256")) for one in self._current().of(SUBMIT)])

    def of_members(self) -> tuple[bytes, ...]:
        """Returns the join tokens, the newest first: whoever has one of them belongs to the cluster."""
        return self._current().of(JOIN)

    def for_listener(self) -> Mapping[Role, tuple[bytes, ...]]:
        """Returns the tokens that a coordinator takes from diallers of each role.

        Raises:
            UsageError: there is none of a kind.
        """
        tokens = self._current()
        for kind in (JOIN, SUBMIT):
            if not tokens.of(kind):
                raise UsageError(f"no {kind} token: {self.where}: make both with 'mrcore token new'")
        return {role: tokens.of(kind) for role, kind in _KINDS.items() if tokens.of(kind)}

    def secret(self, kind: str) -> bytes:
        """Returns the bytes in the line of a sign key, a group or a state secret; empty: there is none."""
        found = self._current().of(kind)
        word = found[0].split(b"-", 2)[2] if found else b""
        return base64.urlsafe_b64decode(word + b"=" * (-len(word) % 4))

    def digest(self) -> str:
        """Returns a hash that is the same where the tokens are. It tells nothing about them."""
        tokens = self._current()
        return hashlib.sha256(b"\n".join([one for kind in _KINDS.values() for one in tokens.of(kind)])).hexdigest()

    def _current(self) -> Tokens:
        """Returns the tokens, from the file if it has changed. If it cannot be read now, the last ones stay valid."""
        stamp = self._look()
        if stamp not in (None, self._stamp):
            self._stamp = stamp
            try:
                self._tokens = parse_tokens(read_secret(self._path), self.where)
            except MrcoreError:
                self._stamp = None  # somebody is editing it
        return self._tokens

    def _look(self) -> tuple[int, int, int] | None:
        """Returns what differs when the file was written anew; None: there is none, or it is a pipe."""
        try:
            status = os.stat(self._path)
        except OSError:
            return None
        return (status.st_ino, status.st_mtime_ns, status.st_size) if stat.S_ISREG(status.st_mode) else None


def no_peer_token(where: str) -> str:
    """Returns what to say of a file without a token for other coordinators."""
    return (
        f"no peer token: {where}: run 'mrcore token new --replace' on one of the coordinators' machines, "
        "and copy the file to the others"
    )


def file_to_write(file: bytes | None) -> bytes:
    """Returns the path where ``mrcore token new`` writes: the first place that is set, as for reading."""
    return file or os.fsencode(os.environ.get(FILE_VARIABLE, "")) or usual_file()


def make_file(path: bytes, *, replace: bool) -> None:
    """Writes a coordinator's file with a new token of each kind.

    Args:
        replace: takes the place of a file that is there. Its newest join and peer tokens stay valid, behind the new
            ones, because each worker and coordinator has to get the new one. The submit token is replaced at once.

    Raises:
        OutputExistsError: there is a file, or it cannot be written.
        InputError: the old file cannot be used.
        UsageError: the old one is no coordinator's.
    """
    old = parse_tokens(read_secret(path), shown(path)) if replace and os.path.lexists(path) else None
    if old is not None and old.of(GROUP):  # it has more than tokens, and nobody could make that again
        raise UsageError(f"created by 'mrcore coordinator keys': {shown(path)}: regenerate all files with that command")
    if old is not None and not old.of(SUBMIT):
        raise UsageError(f"no submit token: {shown(path)}: replace the tokens where the coordinator runs")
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


def _old_and_new(tokens: tuple[bytes, ...], whose: str) -> Iterator[str]:
    for number, token in enumerate(tokens):
        if number:
            yield f"# The previous token. Remove it when all {whose} have the one above:"
        yield token.decode()
