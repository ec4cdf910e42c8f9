"""``mrcore submit VERB ...``: has a service run what ``mrcore VERB ...`` would run here."""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import os
import re

from mrcore.base.notes import note
from mrcore.cli.arguments.options import INPUT_HELP
from mrcore.cli.parser import WIDTH, Commands, Parser, add_command, below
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
Paths refer to the service's machine. Relative paths start at its first allowed directory, or at the current one if you
run the service on this machine. The service reaches URLs with its own settings and credentials. JOB.py is uploaded with
the Python files and packages in its directory, and so are the shipped files of a streaming job. Models and tokenizers
must be files on the service's machine. --key is the idempotency key, so the keys of sort are written -k.

Disorder under sort -c fails the job. grep runs on the service's machine and prints absolute paths; without a match the
job succeeds, but --wait exits with 1. For streaming, -cmdenv is hidden from viewers, a -D whose name looks secret is
refused, and --wait prints the counters.
"""
_OURS = ("json", "progress", "quiet", "verbose", "token-file")  # they mean for this command what they do for a verb
_INSTEAD = {
    "store": ", and give it to 'mrcore serve'", "kafka-config": ", and give it to 'mrcore serve'",
    "buffer-size": ", and write --memory SIZE", "files0-from": ", and name the files",
}  # fmt: skip
_SORT_KEY = r"\d{1,3}(\.\d+)?[bdfghiMnrV]*(,\d+(\.\d+)?[bdfghiMnrV]*)?"


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    usage = "submit [options] COMMAND ..."
    parser = add_command(verbs, usage, "submit a job to the service", _EXAMPLES, _NOTES, about=_ABOUT)
    add_verbs(parser.add_commands())
    _add_options(parser)
    parser.add_argument("--token-file", metavar="FILE", help="file with a service token")
    parser.set_defaults(server=None, token_file=None, priority=0, name="", wait=False, on_server=False)
    parser.set_defaults(submission_key=None)
    for inner in below(parser).values():
        # The names come first, because submit takes --key from sort, which keeps -k.
        inner.set_defaults(run=run, verb_parser=inner, verb_arguments=list(named_actions(inner)))
        if (sort_key := inner._option_string_actions.pop("--key", None)) is not None:
            sort_key.option_strings = ["-k"]
        inner.examples = _example_of(inner)
        inner.featured = ()  # the options of submit take their room
        inner.epilog = str(inner.epilog).replace(INPUT_HELP, _NOTES)
        _add_options(inner)
        if "--token-file" not in inner._option_string_actions:
            inner.common.add_argument("--token-file", metavar="FILE")
        for name, action in named_actions(inner):
            if name == "token-file":
                action.default = argparse.SUPPRESS
                action.help = "file with a service token"
            elif name == "paths":
                action.help = "input files on the service's machine"
            elif name in NOT_SUBMITTED and name not in (*_OURS, "help", "help-all"):
                action.help = argparse.SUPPRESS


def _example_of(verb: Parser) -> str:
    """Returns the first example of a verb as one of submit, in two lines if one would be too wide."""
    example = verb.examples.partition("\n")[0].replace("mrcore", "mrcore submit --wait", 1)
    if len(example) <= WIDTH - 2:
        return example
    cut = example.rindex(" -", 0, WIDTH - 4)
    return f"{example[:cut]} \\\n {example[cut:]}"


def _add_options(parser: Parser) -> None:
    """Adds the options that may stand before the verb or behind it. A default here would hide one that was given."""
    add = functools.partial(parser.common.add_argument, default=argparse.SUPPRESS)
    add("--server", metavar="URL", help="service address (default: $MRCORE_SERVER, or your local service)")
    add("--wait", action="store_true", help="wait for the job and exit with its status")
    add("--priority", type=int, metavar="N", help="of your queued jobs, the highest starts first")
    add("--name", metavar="TEXT", help="name shown in the job list")
    add("--on-server", action="store_true", help="JOB.py is in the service's --jobs-dir; upload no shipped files")
    add("--key", dest="submission_key", metavar="TEXT", help="idempotency key: a repetition returns the first job")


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
    if "no_match_status" in arguments and not handle.counters.get("matched"):  # although the job has succeeded
        return int(arguments.no_match_status)
    return 0


def _submit(arguments: argparse.Namespace) -> ServedHandle:
    from mrcore.cli.jobs.jobs_served import client_of

    verb = arguments.action
    paths = [path for path in arguments.paths if path != "-"]
    if (verb != "run" and not paths) or ("-" in arguments.paths and len(arguments.paths) > 1):
        raise UsageError("a service cannot read standard input: name files on its machine")
    if verb == "sort" and re.fullmatch(_SORT_KEY, arguments.submission_key or ""):
        note(f"--key is the idempotency key of the submission: to sort by a key, write -k {arguments.submission_key}")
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
        if (
            arguments.numReduceTasks is not None
        ):  # the field has no 0. As the last property, this wins as the option does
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
    if "job" in arguments:
        with contextlib.suppress(MrcoreError):  # the job's own result counts
            for line in handle.warnings():
                write_note(line)


def _options_of(arguments: argparse.Namespace, *, is_local: bool) -> dict[str, object]:
    """Returns the options that the user has given to the verb."""
    options: dict[str, object] = {}
    for name, action in arguments.verb_arguments:
        is_ours = name in _OURS and (arguments.action, name) != ("grep", "quiet")
        value = None if is_ours or field_of(arguments.action, action) else _given(arguments, name, action)
        if value is None:
            continue
        if name in NOT_SUBMITTED and name not in _OURS:
            raise UsageError(f"--{name} cannot be used with a submitted job: remove it{_INSTEAD.get(name, '')}")
        if is_local and action.metavar in PATH_METAVARS:
            value = [_absolute(name, one) for one in value] if isinstance(value, list) else _absolute(name, str(value))
        options[name] = value
    return options | _name_rules(getattr(arguments, "name_rules", ()))


def _name_rules(rules: Sequence[tuple[str, bool]]) -> dict[str, list[str]]:
    """Returns ``--include`` and ``--exclude`` of grep. Their order counts, and a submission has one list of each."""
    options: dict[str, list[str]] = {}
    for includes, run_of_rules in itertools.groupby(rules, key=lambda rule: rule[1]):
        name = "include" if includes else "exclude"
        if name in options:
            raise UsageError(
                "--include and --exclude cannot alternate in a submitted job: write those of a kind together"
            )
        options[name] = [pattern for pattern, _ in run_of_rules]
    return options


def _given(arguments: argparse.Namespace, name: str, action: argparse.Action) -> object:
    """Returns the value of an option in a submission; None if it was not given. Options may share a ``dest``."""
    value = getattr(arguments, action.dest, None)
    if isinstance(action, argparse.BooleanOptionalAction):
        return True if value is (not name.startswith("no-")) else None
    if action.dest == "check":  # sort has reduced -c, -C and --check to one word
        return [value] if value and name == "check" else None
    if isinstance(action, argparse._AppendConstAction):
        return True if action.const in (value or ()) else None
    if action.nargs == 0:
        is_set = isinstance(action, argparse._StoreConstAction) and value == action.const
        return True if is_set and value != arguments.verb_parser.get_default(action.dest) else None
    return None if value is False or value == action.default else value  # False is that of a switch, such as --no-eos


def _absolute(name: str, path: str) -> str:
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
    """Returns the shipped files of a streaming job that are uploaded, and leaves only the others in its options."""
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
