"""``mrcore submit COMMAND ...``: runs ``mrcore COMMAND ...`` on the job service instead of locally."""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import os
import re

from mrcore.base.notes import note
from mrcore.base.shell import quote_option
from mrcore.cli.arguments.options import INPUT_HELP
from mrcore.cli.parser import WIDTH, Commands, Parser, add_command, subcommand_parsers
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.service.submitted_verbs import NOT_SUBMITTED, PATH_METAVARS, add_verbs, field_of, named_actions
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.client.handle import ServedHandle

_ABOUT = "Submit a job to 'mrcore serve' and print its ID. Commands take the same options as when run locally."
_EXAMPLES = """\
mrcore submit wordcount --lower -o counts/ corpus/
mrcore submit run count.py corpus/ --wait --server https://example.org:7463
mrcore submit --wait sort -t, -k3,3nr -o sorted.csv sales.csv
mrcore submit streaming -files m.py -mapper m.py -input logs/ -output out/
"""
_NOTES = """\
Paths refer to the service's machine. A relative path starts at the service's first --allow directory, or at your
current directory if you run the service on this machine. The service accesses URLs with its own settings and
credentials.

'submit run' uploads JOB.py together with the Python files and packages in its directory. 'submit streaming' uploads the
files named by options such as -files. Models and tokenizers are not uploaded, and must be files on the service's
machine.

With 'submit sort', give sort keys with -k, because --key is the submission's idempotency key. A job that checks the
order (-c) fails if the input is unsorted.

'submit grep' searches on the service's machine and prints absolute paths. If nothing matches, the job succeeds, but
with --wait the command exits with status 1.

With 'submit streaming', pass secrets with -cmdenv, which is hidden from people who view the job. A -D property whose
name suggests a secret is rejected. With --wait, the command prints the job's counters.
"""
# Handled by submit itself, not sent to the service.
_CLIENT_OPTIONS = ("json", "progress", "quiet", "verbose", "token-file")
_REMEDIES = {
    "store": ", and give it to 'mrcore serve'", "kafka-config": ", and give it to 'mrcore serve'",
    "buffer-size": ", and write --memory SIZE", "files0-from": ", and name the files",
}  # fmt: skip
_SORT_KEY = r"\d{1,3}(\.\d+)?[bdfghiMnrV]*(,\d+(\.\d+)?[bdfghiMnrV]*)?"


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore submit``, with a subcommand for each command that can be submitted."""
    usage = "submit [options] COMMAND ..."
    parser = add_command(verbs, usage, "submit a job to the service", _EXAMPLES, _NOTES, about=_ABOUT)
    add_verbs(parser.add_commands())
    _add_options(parser)
    parser.add_argument("--token-file", metavar="FILE", help="file with a service token")
    parser.set_defaults(server=None, token_file=None, priority=0, name="", wait=False, on_server=False)
    parser.set_defaults(submission_key=None)
    for subparser in subcommand_parsers(parser).values():
        # Record the option names first, because submit then takes over --key from sort, which keeps only -k.
        subparser.set_defaults(run=run, verb_parser=subparser, verb_arguments=list(named_actions(subparser)))
        if (sort_key := subparser._option_string_actions.pop("--key", None)) is not None:
            sort_key.option_strings = ["-k"]
        subparser.examples = _example_of(subparser)
        subparser.featured = ()  # leave space on the help page for the options of submit
        subparser.epilog = str(subparser.epilog).replace(INPUT_HELP, _NOTES)
        _add_options(subparser)
        if "--token-file" not in subparser._option_string_actions:
            subparser.common.add_argument("--token-file", metavar="FILE")
        for name, action in named_actions(subparser):
            if name == "token-file":
                action.default = argparse.SUPPRESS
                action.help = "file with a service token"
            elif name == "paths":
                action.help = "input files on the service's machine"
            elif name in NOT_SUBMITTED and name not in (*_CLIENT_OPTIONS, "help", "help-all"):
                action.help = argparse.SUPPRESS


def _example_of(verb: Parser) -> str:
    """Returns a command's first example rewritten for ``mrcore submit``, split into two lines if it is too wide."""
    example = verb.examples.partition("\n")[0].replace("mrcore", "mrcore submit --wait", 1)
    if len(example) <= WIDTH - 2:
        return example
    break_index = example.rindex(" -", 0, WIDTH - 4)
    return f"{example[:break_index]} \\\n {example[break_index:]}"


def _add_options(parser: Parser) -> None:
    """Adds the options of ``submit``, which may appear before or after the submitted command.

    They have no defaults here, because a subparser's default would overwrite a value given before the command.
    """
    add = functools.partial(parser.common.add_argument, default=argparse.SUPPRESS)
    add("--server", metavar="URL", help="service address (default: $MRCORE_SERVER, or your local service)")
    add("--wait", action="store_true", help="wait for the job and exit with its status")
    add("--priority", type=int, metavar="N", help="priority among your queued jobs; highest first")
    add("--name", metavar="TEXT", help="name shown in the job list")
    add(
        "--on-server",
        action="store_true",
        help="upload nothing: use JOB.py from the service's --jobs-dir, and other files from its machine",
    )
    add("--key", dest="submission_key", metavar="TEXT", help="idempotency key: reusing it returns the original job")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Submits the job. With ``--wait``, the exit status is the job's."""
    from mrcore.cli.jobs.jobs_served import print_output, watch

    check_open()
    handle = _submit(arguments)
    as_json = getattr(arguments, "json", False)
    if not arguments.wait:
        write_out(_json_of(handle.detail()) if as_json else handle.id)
        return 0
    is_quiet = getattr(arguments, "quiet", False)
    progress = getattr(arguments, "progress", "auto")
    if not is_quiet:
        write_note(f"mrcore: job {handle.id}: {handle.url}")
    try:
        watch(handle, shows=not is_quiet and progress != "off", always=progress == "on")
    except MrcoreError:
        _repeat_warnings(handle, arguments)
        raise
    _repeat_warnings(handle, arguments)
    if arguments.action == "streaming" and not is_quiet:
        from mrcore.cli.jobs.streaming_run import show_counters

        write_note(show_counters(handle.counters))
    if as_json:
        write_out(_json_of(handle.detail()))
    elif arguments.output in (None, "-"):
        print_output(handle)
    # Grep without a match: the job succeeds, but the exit status must show it.
    if "no_match_status" in arguments and not handle.counters.get("matched"):
        return int(arguments.no_match_status)
    return 0


def _submit(arguments: argparse.Namespace) -> ServedHandle:
    """Converts the parsed command line to a submission, sends it to the service and returns the job's handle."""
    from mrcore.cli.jobs.jobs_served import client_of

    verb = arguments.action
    paths = [path for path in arguments.paths if path != "-"]
    if (verb != "run" and not paths) or ("-" in arguments.paths and len(arguments.paths) > 1):
        raise UsageError("a service cannot read standard input: name files on its machine")
    if verb == "sort" and re.fullmatch(_SORT_KEY, arguments.submission_key or ""):
        option = quote_option("-k", arguments.submission_key)
        note(f"--key is the idempotency key of the submission: to sort by a key, write {option}")
    client = client_of(arguments)
    options = _options_of(arguments, is_local=client.is_local)
    env = getattr(arguments, "env", None)
    files = arguments.file if verb == "run" else None
    reducers = getattr(arguments, "reducers", None)
    if verb == "streaming":
        env = _variables_of(arguments)
        files = _uploaded(arguments, options, is_local=client.is_local)
        reducers = None
        if arguments.conf and not arguments.on_server:  # read here, because it may include other files
            from mrcore.stages.hadoop.conf_files import assignments_in

            del options["conf"]
            options["D"] = [*assignments_in(arguments.conf), *arguments.properties]
        if arguments.numReduceTasks is not None:
            # The `reducers` field cannot be 0, so send a property. It goes last, to override -D as the option does.
            options["jobconf"] = [*arguments.jobconf, f"mapreduce.job.reduces={arguments.numReduceTasks}"]
    return client.submit(
        getattr(arguments, "job", verb),
        paths,
        None if arguments.output == "-" else arguments.output,
        options=options,
        arguments=getattr(arguments, "job_arguments", ()),
        reducers=reducers,
        combiner=verb != "run" or arguments.combiner == "on",
        priority=arguments.priority,
        workers=arguments.workers,
        memory=arguments.memory,
        name=arguments.name,
        on_server=arguments.on_server,
        key=arguments.submission_key,
        env=env,
        files=files,
        verb=verb,
    )


def _repeat_warnings(handle: ServedHandle, arguments: argparse.Namespace) -> None:
    """Prints the warnings that the service recorded for a Python job."""
    if "job" in arguments:
        with contextlib.suppress(MrcoreError):  # must not mask the job's own outcome
            for line in handle.warnings():
                write_note(line)


def _options_of(arguments: argparse.Namespace, *, is_local: bool) -> dict[str, object]:
    """Returns the options to send to the service, by name. For a local service, paths are made absolute."""
    options: dict[str, object] = {}
    for name, action in arguments.verb_arguments:
        is_client_option = name in _CLIENT_OPTIONS and (arguments.action, name) != ("grep", "quiet")
        value = (
            None
            if is_client_option or field_of(arguments.action, action)
            else _submitted_value(arguments, name, action)
        )
        if value is None:
            continue
        if name in NOT_SUBMITTED and name not in _CLIENT_OPTIONS:
            raise UsageError(f"--{name} cannot be used with a submitted job: remove it{_REMEDIES.get(name, '')}")
        if is_local and action.metavar in PATH_METAVARS:
            value = (
                [_absolute(name, path) for path in value] if isinstance(value, list) else _absolute(name, str(value))
            )
        options[name] = value
    return options | _name_rules(getattr(arguments, "name_rules", ()))


def _name_rules(rules: Sequence[tuple[str, bool]]) -> dict[str, list[str]]:
    """Returns grep's ``--include`` and ``--exclude`` patterns as submission options.

    Their order matters, but a submission has only one list of each, so alternating them raises UsageError.
    """
    options: dict[str, list[str]] = {}
    for includes, run_of_rules in itertools.groupby(rules, key=lambda rule: rule[1]):
        name = "include" if includes else "exclude"
        if name in options:
            raise UsageError("--include and --exclude cannot alternate in a submitted job: group each kind together")
        options[name] = [pattern for pattern, _ in run_of_rules]
    return options


def _submitted_value(arguments: argparse.Namespace, name: str, action: argparse.Action) -> object:
    """Returns the value to submit for an option, or None if the user did not pass it.

    Several options may share one ``dest``, so the stored value alone does not show which was passed.
    """
    value = getattr(arguments, action.dest, None)
    if isinstance(action, argparse.BooleanOptionalAction):
        return True if value is (not name.startswith("no-")) else None
    if action.dest == "check":  # sort's parser has merged -c, -C and --check into one value
        return [value] if value and name == "check" else None
    if isinstance(action, argparse._AppendConstAction):
        return True if action.const in (value or ()) else None
    if action.nargs == 0:
        is_set = isinstance(action, argparse._StoreConstAction) and value == action.const
        return True if is_set and value != arguments.verb_parser.get_default(action.dest) else None
    # False comes from a switch with the same dest, such as --no-eos.
    return None if value is False or value == action.default else value


def _absolute(name: str, path: str) -> str:
    """Returns the value of the option ``name`` as an absolute path, unless it is a URL or literal text."""
    from mrcore.base.urls import is_url
    from mrcore.service.settings import is_text

    return path if is_url(path) or is_text(name, path, path) else os.path.abspath(path)


def _variables_of(arguments: argparse.Namespace) -> dict[str, str]:
    """Returns ``--env`` and ``-cmdenv`` of a streaming job. As variables, their values are hidden from viewers."""
    from mrcore.storage.inputs.attachments import variables_of

    variables = variables_of(arguments.env)
    for assignment in arguments.cmdenv:
        name, equals, value = assignment.partition("=")
        if not equals:
            raise UsageError(f"-cmdenv needs a name and a value: {name}: write -cmdenv NAME=VALUE")
        variables[name] = value
    return variables


def _uploaded(arguments: argparse.Namespace, options: dict[str, object], *, is_local: bool) -> list[str]:
    """Returns the files of a Hadoop Streaming job to upload.

    Updates ``options`` to list only the files that are not uploaded, plus ``#NAME`` for each uploaded archive.
    """
    from mrcore.base.urls import is_url
    from mrcore.stages.hadoop.shipped_files import listed_paths, path_and_name
    from mrcore.stages.hadoop.syntax import path_of

    for name in ("file", "files", "cacheFile", "archives", "cacheArchive"):
        options.pop(name, None)
    shipped = {"files": [*arguments.file, *listed_paths(arguments.files)], "archives": listed_paths(arguments.archives)}
    uploaded = []
    for option, paths in shipped.items():
        values = []
        for path in map(path_of, paths):
            if arguments.on_server or is_url(path):
                values.append(_absolute(option, path) if is_local else path)
                continue
            uploaded.append(path)
            if option == "archives":
                values.append(f"#{path_and_name(path)[1]}")
        if values:
            options[option] = values
    return uploaded


def _json_of(content: object) -> str:
    import msgspec

    return msgspec.json.encode(content).decode()
