"""``mrcore token new --scope``, ``list`` and ``revoke``: manage the tokens of this user's local job service.

These commands access the service's database directly, so the service need not be running.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import sqlite3

import msgspec

from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.printing.tables import table
from mrcore.cli.service.serve import use_state
from mrcore.errors import UsageError, shown
from mrcore.service import access
from mrcore.service.database import NAME, connect, error_of
from mrcore.service.messages import NewToken
from mrcore.service.refusal import Refusal
from mrcore.service.state_folder import ON_MACHINE, state_folder
from mrcore.storage.filesystem.secret_files import write_secret
from mrcore.windowing.times import parse_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


@contextlib.contextmanager
def _transaction(arguments: argparse.Namespace) -> Iterator[sqlite3.Connection]:
    """Yields a connection to the service's database in a write transaction, and commits on success."""
    use_state(arguments)
    directory = state_folder()
    try:
        with contextlib.closing(connect(directory)) as db:
            db.execute("BEGIN IMMEDIATE")
            yield db
            db.execute("COMMIT")
    except Refusal as refusal:
        raise UsageError(str(refusal)) from None
    except sqlite3.Error as error:
        raise error_of(error, os.path.join(directory, NAME)) from error


def run_new(arguments: argparse.Namespace) -> None:
    """Creates a service token, and prints it or writes it to ``--token-file``."""
    check_open()
    seconds = None if arguments.expires is None else parse_duration(arguments.expires, "--expires", least=1) / 1e6
    if seconds is not None and seconds > 3e9:
        raise UsageError(
            f"--expires {arguments.expires} is too long: write less than 95 years, or omit the option for no expiry"
        )
    name = arguments.name or f"{arguments.scope}-{os.urandom(3).hex()}"
    with _transaction(arguments) as db:
        secret = str(access.make_token(db, ON_MACHINE, NewToken(name, arguments.scope, seconds)).token)
        if arguments.token_file:
            write_secret(os.fsencode(arguments.token_file), f"{secret}\n".encode(), replace=arguments.replace)
    if arguments.token_file:
        write_note(f"mrcore: the token {name} is in {shown(arguments.token_file)}")
    else:
        write_out(secret)


def run_list(arguments: argparse.Namespace) -> None:
    """Prints all tokens, without their secrets."""
    check_open()
    with _transaction(arguments) as db:
        tokens = access.list_tokens(db)
    if arguments.json:
        write_out(msgspec.json.encode(tokens).decode())
    elif tokens:
        rows = [
            (token.name, token.scope, token.created, token.expires or "never", token.last_used or "never")
            for token in tokens
        ]
        write_out(*table(("NAME", "SCOPE", "CREATED", "EXPIRES", "LAST USED"), rows))
    else:
        write_note("mrcore: the service has no token yet: create one with 'mrcore token new --scope SCOPE'")


def run_revoke(arguments: argparse.Namespace) -> None:
    """Revokes the named service token."""
    with _transaction(arguments) as db:
        access.revoke_token(db, ON_MACHINE, shown(arguments.name))
