"""``mrcore token``: makes the tokens of a cluster and of the service, and prints what others need of them."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.output import check_open, write_note, write_out
from mrcore.cli.serve import add_state
from mrcore.errors import UsageError, shown

_ABOUT = """\
Makes the tokens of a cluster, and prints what other machines need of them. A join token lets a
worker in. A submit token lets a driver in, which can run any code on all workers.
With --scope, it makes a token of 'mrcore serve' instead, which 'list' shows and 'revoke' ends.
"""
_PLACES = """\
Tokens are in the first of these places that is set: --token-file, $MRCORE_TOKEN_FILE,
$MRCORE_TOKEN, ~/.config/mrcore/token. Only you may be able to read the file (chmod 600).
"""
_NEW = f"""\
{_PLACES}
To replace the tokens of a running cluster:
  1. Where the coordinator runs: mrcore token new --replace
     The old join token stays valid beside the new one. The old submit token does not: drivers on
     other machines need the new one for their next connection.
  2. Give each worker's machine the new join token, see 'mrcore token show --help'. Workers and
     coordinator read their files again when they change, so that none has to start again.
  3. Remove the line of the old join token from the coordinator's file.
If somebody else has seen a token, do step 3 at once. Connections that are open stay open: start
the coordinator again to end them.
"""
_SHOW = f"""\
{_PLACES}
examples:
  mrcore token show --join | ssh worker7 'umask 077; mkdir -p ~/.config/mrcore
                                          cat > ~/.config/mrcore/token'
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = _parser(verbs, "token", "make and show tokens, of a cluster or the service", _ABOUT, _PLACES)
    actions = parser.add_subparsers(dest="action", metavar="ACTION")

    new = _parser(actions, "new", "make a file with new tokens", "Makes a file with a token of each kind.", _NEW)
    new.set_defaults(run=run_new)
    new.add_argument("--replace", action="store_true", help="the tokens of a file that is there")
    served = new.add_argument_group("a token of the service; it is printed, or written into --token-file")
    served.add_argument(
        "--scope", choices=("viewer", "submitter", "admin"),
        help="viewer: sees all jobs and outputs; submitter: runs code, too; admin: may do all",
    )  # fmt: skip
    served.add_argument("--name", metavar="NAME", help="the owner of its jobs")
    served.add_argument("--expires", metavar="TIME", help="such as 30d (default: never)")

    lists = _parser(actions, "list", "the tokens of the service", "Lists the tokens of 'mrcore serve'.", "")
    lists.set_defaults(run=run_served)
    lists.add_argument("--json", action="store_true", help="print one JSON array")
    revoke = _parser(actions, "revoke", "end a token of the service", "Ends a token at once. Its jobs go on.", "")
    revoke.set_defaults(run=run_served)
    revoke.add_argument("name", metavar="NAME", help="as 'mrcore token list' shows it")
    for group in (served, lists, revoke):
        add_state(group)

    show = _parser(actions, "show", "print tokens for other machines", "Prints the newest tokens.", _SHOW)
    show.set_defaults(run=run_show)
    kinds = show.add_mutually_exclusive_group()
    kinds.add_argument("--join", action="store_true", help="only what belongs on a worker's machine")
    kinds.add_argument("--submit", action="store_true", help="only what belongs on the machine of a driver")
    kinds.add_argument("--metrics", action="store_true", help="the token that only reads a coordinator's /metrics")
    for action in (new, show):
        action.add_argument("--token-file", metavar="FILE", help="the coordinator's file")
    for action in (new, show, lists, revoke):
        action.add_argument("-v", "--verbose", action="store_true", help="tracebacks of mrcore's own")


def _parser(
    under: argparse._SubParsersAction[argparse.ArgumentParser], name: str, short: str, about: str, epilog: str
) -> argparse.ArgumentParser:
    return under.add_parser(
        name,
        help=short,
        description=about,
        epilog=epilog,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )


def run_served(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Does something with the tokens of the service."""
    from mrcore.cli import token_served

    actions = {"new": token_served.run_new, "list": token_served.run_list, "revoke": token_served.run_revoke}
    actions[arguments.action](arguments)
    return 0


def run_new(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Makes the file, and says where it is."""
    from mrcore.net.tokens import file_to_write, make_file

    if arguments.scope is not None:
        return run_served(arguments, closed)
    if (arguments.name, arguments.expires, arguments.state) != (None, None, None):
        raise UsageError("--name, --expires or --state without --scope: they are for a token of the service: add that")
    path = file_to_write(os.fsencode(arguments.token_file or ""))
    make_file(path, replace=arguments.replace)
    write_note(f"mrcore: the tokens are in {shown(path)}; 'mrcore token show --join' prints what workers need")
    return 0


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the newest token of each kind that was asked for."""
    from mrcore.net.tokens import JOIN, SUBMIT, TokenSource

    check_open()
    source = TokenSource(os.fsencode(arguments.token_file or ""))
    if arguments.metrics:
        source.newest(SUBMIT)  # it says what to do if there is none
        write_out(source.for_scrapers()[0].decode())
        return 0
    kinds = [JOIN] if arguments.join else [SUBMIT] if arguments.submit else [JOIN, SUBMIT]
    write_out(*[source.newest(kind).decode() for kind in kinds])
    return 0
