"""``mrcore submit VERB ...``: has a service run what ``mrcore VERB ...`` would run here."""

from __future__ import annotations

import argparse
import contextlib
import functools
import os

from mrcore.cli.arguments.options import INPUT_HELP
from mrcore.cli.parser import Commands, Parser, add_command, below
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.service.submitted_verbs import FIELDS, NOT_SUBMITTED, add_verbs, named_actions
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.client.handle import ServedHandle

_ABOUT = "Submit a job to 'mrcore serve' and print its ID. Commands take the same options as when run locally."
_EXAMPLES = """\
mrcore submit wordcount --lower -o counts/ corpus/
mrcore submit run count.py corpus/ --wait --server https://example.org:7463
"""
_NOTES = """\
Paths refer to the service's machine. Relative paths start at its first allowed directory, or at the current one if you
run the service on this machine. The service reaches URLs with its own settings and credentials. JOB.py is uploaded with
the Python files and packages in its directory.
"""
_OURS = ("json", "progress", "quiet", "verbose", "token-file")  # they mean for this command what they do for a verb
_ADDED = ("server", "priority", "name", "wait", "on-server", "key")


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    usage = "submit [options] COMMAND ..."
    parser = add_command(verbs, usage, "submit a job to the service", _EXAMPLES, _NOTES, about=_ABOUT)
    add_verbs(parser.add_commands())
    _add_options(parser)
    parser.add_argument("--token-file", metavar="FILE", help="file with a service token")
    parser.set_defaults(server=None, token_file=None, priority=0, name="", wait=False, on_server=False, key=None)
    for inner in below(parser).values():
        inner.set_defaults(run=run, verb_parser=inner)
        inner.examples = inner.examples.partition("\n")[0].replace("mrcore", "mrcore submit --wait", 1)
        inner.epilog = str(inner.epilog).replace(INPUT_HELP, _NOTES)
        _add_options(inner)
        for name, action in named_actions(inner):
            if name == "token-file":
                action.default, action.help = argparse.SUPPRESS, "file with a service token"
            elif name == "paths":
                action.help = "input files on the service's machine"
            elif name in NOT_SUBMITTED and name not in (*_OURS, "help"):
                action.help = argparse.SUPPRESS


def _add_options(parser: Parser) -> None:
    """Adds the options that may stand before the verb or behind it. A default here would hide one that was given."""
    add = functools.partial(parser.common.add_argument, default=argparse.SUPPRESS)
    add("--server", metavar="URL", help="service address (default: $MRCORE_SERVER, or your local service)")
    add("--wait", action="store_true", help="wait for the job and exit with its status")
    add("--priority", type=int, metavar="N", help="of your queued jobs, the highest starts first")
    add("--name", metavar="TEXT", help="name shown in the job list")
    add("--on-server", action="store_true", help="JOB.py is in the service's --jobs-dir")
    add("--key", metavar="TEXT", help="idempotency key: a repeated submission returns the first job")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Submits the job. With ``--wait``, the exit status is the job's."""
    from mrcore.cli.jobs.jobs_served import client_of, print_output, watch

    check_open()
    if "-" in arguments.paths and (arguments.action != "run" or len(arguments.paths) > 1):
        raise UsageError("a service cannot read standard input: name files on its machine")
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
    from mrcore.urls import is_url

    options: dict[str, object] = {}
    for name, action in named_actions(arguments.verb_parser):
        value = getattr(arguments, action.dest, action.default)
        if value == action.default or name in (*FIELDS, *_OURS, *_ADDED):
            continue
        if name in NOT_SUBMITTED:
            more = ", and give it to 'mrcore serve'" * (name in ("store", "kafka-config"))
            raise UsageError(f"--{name} cannot be used with a submitted job: remove it{more}")
        is_path = is_local and action.metavar in ("PATH", "DIR", "FILE") and not is_text(name, str(value), str(value))
        options[name] = os.path.abspath(str(value)) if is_path and not is_url(str(value)) else value
    return options


def _json_of(content: object) -> str:
    import msgspec

    return msgspec.json.encode(content).decode()
