"""``mrcore token``: creates and prints the tokens of a cluster and of the job service."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.service.serve import add_state
from mrcore.errors import UsageError, shown

_ABOUT = """\
Manage the secret tokens that give access to a cluster or to the job service.

A cluster has two kinds of token. Workers connect with the join token. Users start jobs with the submit token, which
lets them run any code on all workers.

The job service ('mrcore serve') has separate tokens. Manage them with the subcommands 'new --scope', 'list' and
'revoke'.
"""
_PLACES = """\
mrcore looks for tokens in these places, and uses the first that is set: --token-file, $MRCORE_TOKEN_FILE,
$MRCORE_TOKEN, ~/.config/mrcore/token. A token file must be readable only by you (chmod 600).
"""
_NEW = f"""\
{_PLACES}
To rotate the tokens of a running cluster:
  1. On the coordinator, run 'mrcore token new --replace'. The old join token
     stays valid. Drivers need the new submit token for their next connection.
  2. Copy the new join token to each worker ('mrcore help token show').
     Workers and coordinator reload the file; no restart is needed.
  3. Remove the old join token from the coordinator's file.

If you are replacing a leaked token, remove the old join token from the coordinator's file at once, without waiting to
update the workers. Then restart the coordinator to close open connections.
"""
_SHOW = """\
mrcore token show --submit
mrcore token show --join | ssh worker7 \\
  'umask 077; mkdir -p ~/.config/mrcore; cat > ~/.config/mrcore/token'
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore token`` and its subcommands."""
    parser = add_command(verbs, "token COMMAND ...", "manage cluster and service tokens", notes=_PLACES, about=_ABOUT)
    actions = parser.add_commands()
    examples = "mrcore token new\nmrcore token new --scope submitter --name ci --expires 30d"
    new = add_command(actions, "new [options]", "create cluster tokens, or a service token", examples, _NEW)
    new.set_defaults(run=run_new)
    new.add_argument("--token-file", metavar="FILE", help="file to write; without it, a service token is printed")
    new.add_argument("--replace", action="store_true", help="replace the tokens in an existing file")
    service_group = new.group("service token")
    service_group.add_argument(
        "--scope",
        choices=("viewer", "submitter", "admin"),
        help="viewer: reads submitted jobs and their outputs; submitter: also runs code; admin: full access",
    )
    service_group.add_argument("--name", metavar="NAME", help="token name, recorded as the owner of its jobs")
    service_group.add_argument("--expires", metavar="TIME", help="lifetime, such as 30d (default: unlimited)")
    list_parser = add_command(actions, "list [options]", "list service tokens", "mrcore token list")
    list_parser.set_defaults(run=run_served)
    list_parser.add_argument("--json", action="store_true", help="print JSON")
    summary = "revoke a service token; its jobs keep running"
    revoke = add_command(actions, "revoke [options] NAME", summary, "mrcore token revoke ci")
    revoke.set_defaults(run=run_served)
    revoke.add_argument("name", metavar="NAME", help="a name from 'mrcore token list'")
    for group in (service_group, list_parser, revoke):
        add_state(group)
    show = add_command(actions, "show [options]", "print the newest cluster tokens", _SHOW, _PLACES)
    show.set_defaults(run=run_show)
    kinds = show.add_mutually_exclusive_group()
    kinds.add_argument("--join", action="store_true", help="only the join token, for workers")
    kinds.add_argument("--submit", action="store_true", help="only the submit token, for starting jobs")
    kinds.add_argument("--metrics", action="store_true", help="the read-only token for the coordinator's /metrics")
    show.add_argument("--token-file", metavar="FILE", help="the coordinator's token file")
    add_verbose(new, show, list_parser, revoke)


def run_served(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Creates, lists or revokes service tokens, depending on the subcommand."""
    from mrcore.cli.cluster import token_served

    actions = {"new": token_served.run_new, "list": token_served.run_list, "revoke": token_served.run_revoke}
    actions[arguments.action](arguments)
    return 0


def run_new(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Creates the cluster's token file and prints its path. With ``--scope``, creates a service token instead."""
    from mrcore.net.tokens import file_to_write, make_file

    if arguments.scope is not None:
        return run_served(arguments, closed)
    if (arguments.name, arguments.expires, arguments.state) != (None, None, None):
        raise UsageError("--name, --expires and --state apply only to service tokens: add --scope SCOPE")
    path = file_to_write(os.fsencode(arguments.token_file or ""))
    make_file(path, replace=arguments.replace)
    write_note(
        f"mrcore: the tokens are in {shown(path)}; 'mrcore token show --join' prints the token that workers need"
    )
    return 0


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the newest token of each kind that was asked for."""
    from mrcore.net.tokens import JOIN, SUBMIT, TokenSource

    check_open()
    source = TokenSource(os.fsencode(arguments.token_file or ""))
    if arguments.metrics:
        source.newest(SUBMIT)  # raises an error with a remedy if there is no submit token
        write_out(source.for_scrapers()[0].decode())
        return 0
    if arguments.join:
        kinds = [JOIN]
    elif arguments.submit:
        kinds = [SUBMIT]
    else:
        kinds = [JOIN, SUBMIT]
    write_out(*[source.newest(kind).decode() for kind in kinds])
    return 0
