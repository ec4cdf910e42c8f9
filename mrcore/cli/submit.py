"""``mrcore submit VERB ...``: has a service run what ``mrcore VERB ...`` would run here."""

from __future__ import annotations

import argparse
import contextlib
import os

from mrcore.cli.output import check_open, write_note, write_out
from mrcore.cli.parser import below
from mrcore.cli.submitted_verbs import FIELDS, NOT_SUBMITTED, add_verbs, named_actions
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.client.handle import ServedHandle

_ABOUT = """\
Sends a job to 'mrcore serve', and prints its ID. The verbs and their options are those of the command.
"""
_EPILOG = """\
Paths are those of the service's machine. Relative ones count from its first --allow; from your
current folder if you run the service yourself on this machine. JOB.py travels with the Python
files and packages beside it.

examples:
  mrcore submit wordcount --lower -o counts/ corpus/
  mrcore submit run visits.py -o means/ visits/ --wait --server https://jobs.example.org:7463
"""
_OURS = ("json", "progress", "quiet", "verbose", "token-file")  # they mean for this command what they do for a verb
_ADDED = ("server", "priority", "name", "wait", "on-server", "key")


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = verbs.add_parser(
        "submit", help="send a job to the service", description=_ABOUT, epilog=_EPILOG, allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )  # fmt: skip
    parser.set_defaults(server=None, token_file=None, priority=0, name="", wait=False, on_server=False, key=None)
    parser.add_argument("--token-file", metavar="FILE", help="has a token of the service")
    add_verbs(parser.add_subparsers(dest="action", metavar="VERB"))
    _add_options(parser)
    for inner in below(parser).values():
        inner.set_defaults(run=run, verb_parser=inner)
        _add_options(inner)
        for name, action in named_actions(inner):
            if name == "token-file":
                action.default, action.help = argparse.SUPPRESS, "has a token of the service"
            elif name in NOT_SUBMITTED and name not in (*_OURS, "help"):
                action.help = argparse.SUPPRESS


def _add_options(parser: argparse.ArgumentParser) -> None:
    """Adds the options that may stand before the verb or behind it. A default here would hide one that was given."""
    group = parser.add_argument_group("the service", argument_default=argparse.SUPPRESS)
    group.add_argument("--server", metavar="URL", help="(default: $MRCORE_SERVER, or yours on this machine)")
    group.add_argument("--priority", type=int, metavar="N", help="of your waiting jobs, the highest starts first")
    group.add_argument("--name", metavar="TEXT", help="for the list of jobs")
    group.add_argument("--wait", action="store_true", help="watch the job, and end as it does")
    group.add_argument("--on-server", action="store_true", help="JOB.py is under the service's --jobs-dir")
    group.add_argument("--key", metavar="TEXT", help="a second submission with this key gives the first one's job")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Submits the job. With ``--wait``, the exit status is the job's."""
    from mrcore.cli.jobs_served import client_of, print_output, watch

    check_open()
    if "-" in arguments.paths and (arguments.action != "run" or len(arguments.paths) > 1):
        raise UsageError("no input, or standard input: a service cannot read that: name files on its machine")
    client = client_of(arguments)
    output = None if arguments.output == "-" else arguments.output
    handle = client.submit(
        getattr(arguments, "job", arguments.action), [path for path in arguments.paths if path != "-"], output,
        options=_options_of(arguments, is_local=client.is_local), arguments=getattr(arguments, "job_arguments", ()),
        reducers=arguments.reducers, combiner=getattr(arguments, "combiner", "on") == "on", priority=arguments.priority,
        workers=arguments.workers, memory=arguments.memory, name=arguments.name, on_server=arguments.on_server,
        key=arguments.key, env=getattr(arguments, "env", None), files=getattr(arguments, "file", None),
    )  # fmt: skip
    if not arguments.wait:
        write_out(_json_of(handle.detail()) if arguments.json else handle.id)
        return 0
    if not arguments.quiet:
        write_note(f"mrcore: job {handle.id}: {handle.url}")
    try:
        watch(handle, shows=not arguments.quiet and arguments.progress != "off", always=arguments.progress == "on")
    except MrcoreError:
        _repeat_warnings(handle, arguments)
        raise
    _repeat_warnings(handle, arguments)
    if arguments.json:
        write_out(_json_of(handle.detail()))
    elif output is None:
        print_output(handle)
    return 0


def _repeat_warnings(handle: ServedHandle, arguments: argparse.Namespace) -> None:
    if arguments.action == "run":
        with contextlib.suppress(MrcoreError):  # the job's own result counts
            for line in handle.warnings():
                write_note(line)


def _options_of(arguments: argparse.Namespace, *, is_local: bool) -> dict[str, object]:
    """Returns the options that the user has given to the verb."""
    from mrcore.service.settings import is_text

    options: dict[str, object] = {}
    for name, action in named_actions(arguments.verb_parser):
        value = getattr(arguments, action.dest, action.default)
        if value == action.default or name in (*FIELDS, *_OURS, *_ADDED):
            continue
        if name in NOT_SUBMITTED:
            raise UsageError(f"--{name} for a job of a service: leave it out")
        is_path = is_local and action.metavar in ("PATH", "DIR", "FILE") and not is_text(name, str(value), str(value))
        options[name] = os.path.abspath(str(value)) if is_path else value
    return options


def _json_of(content: object) -> str:
    import msgspec

    return msgspec.json.encode(content).decode()
