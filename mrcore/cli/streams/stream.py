"""``mrcore stream``: runs, inspects, stops and drains streams.

``stream run`` is in :mod:`mrcore.cli.streams.stream_run`. The other subcommands identify a stream by its state
directory, and work from any process of the same user.
"""

from __future__ import annotations

import argparse
import os

from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.streams.stream_run import add_run
from mrcore.errors import MrcoreError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.runner.control import Ended

_NOTES = "To resume a stopped or killed stream, start it with the same --state. Each row is still written exactly once."
_LIST = """\
The stream that started or ended most recently is listed last. Each stream's status is running, drained (ended
permanently), stopped, failed, interrupted or crashed. You can resume a stream in any of the last four states, once you
have fixed any error.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore stream`` and its subcommands."""
    actions = add_command(verbs, "stream COMMAND ...", "run, inspect and stop streams", notes=_NOTES).add_commands()
    add_run(actions)
    list_parser = add_command(actions, "list [options]", "list streams", "mrcore stream list", _LIST)
    list_parser.set_defaults(run=run_list)
    for name, summary, run in (
        ("show", "show a stream's progress, watermark and lag", run_show),
        ("stop", "stop a stream so that it can be resumed", run_stop),
        ("drain", "emit all pending rows and end a stream permanently", run_drain),
        ("inspect", "show a stream's checkpoint and micro-batches (epochs)", run_inspect),
        ("replay", "rerun a micro-batch and compare it with the output", run_replay),
    ):
        usage = f"{name} [options] STATE"
        example = f"mrcore stream {name} clicks.state"
        parser = add_command(
            actions, usage + (" N" if name == "replay" else ""), summary, example + (" 1" if name == "replay" else "")
        )
        parser.set_defaults(run=run)
        takes_url = name in ("show", "stop", "drain")
        parser.add_argument(
            "state", metavar="STATE", help="the stream's --state directory" + (" or URL" if takes_url else "")
        )
        if takes_url:
            add_store(parser)
        add_verbose(parser)
    parser.add_argument(
        "epoch",
        metavar="N",
        type=int,
        help="number of an epoch (micro-batch) since the last checkpoint, as listed by 'mrcore stream inspect'",
    )
    for name in ("list", "show", "inspect"):
        actions.choices[name].add_argument("--json", action="store_true", help="print JSON")
    add_verbose(list_parser)


def run_list(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the list of streams."""
    import msgspec

    from mrcore.cli.printing.tables import table
    from mrcore.cli.streams.stream_lag import lag_of
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.job_history.stream_caches import url_of_cache
    from mrcore.storage.job_history.stream_records import RUNNING, list_records

    check_open()
    with reading(b"the history of streams"):
        records = list_records()
    streams = [
        (msgspec.structs.replace(record, state=url_of_cache(os.fsencode(record.state)) or record.state), record.status)
        for record in records
    ]
    lags = [lag_of(record) for record in records]
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        write_json(
            [
                msgspec.to_builtins(record) | {"status": status} | msgspec.to_builtins(lag)
                for (record, status), lag in zip(streams, lags, strict=True)
            ]
        )
    elif streams:
        rows = [
            (
                status,
                record.started[:19],
                str(record.pid) if status == RUNNING else "-",
                shown(record.state),
                shown(record.output),
            )
            for record, status in streams
        ]
        headers = ("STATUS", "STARTED", "PROCESS", "STATE", "OUTPUT")
        if any(lag.text for lag in lags):
            write_out(*table((*headers, "LAG"), [(*row, lag.text or "-") for row, lag in zip(rows, lags, strict=True)]))
        else:
            write_out(*table(headers, rows))
    else:
        write_note("mrcore: no streams: none was started here, or their state directories were deleted")
    return 0


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints a stream's status, queried from the running stream or else read from its stored state."""
    from mrcore.cli.streams.stream_lines import status_lines
    from mrcore.streaming.runner.control import ask_status
    from mrcore.streaming.runner.status import status_of_stored
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    if is_url(arguments.state):
        from mrcore.cli.streams.stream_in_store import StreamInStore

        StreamInStore(arguments.state).show(as_json=arguments.json)
        return 0
    stored = StoredStream(os.fsencode(arguments.state))
    status = ask_status(stored.path) or status_of_stored(stored)
    if arguments.json:
        import msgspec

        from mrcore.cli.printing.json_output import write_json

        write_json(msgspec.to_builtins(status))
    else:
        write_out(*status_lines(stored, status))
    return 0


def run_stop(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Stops a stream, and returns when it has ended."""
    return _stop_or_drain(arguments, drains=False)


def run_drain(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Drains a stream, and returns when it has ended."""
    return _stop_or_drain(arguments, drains=True)


def _stop_or_drain(arguments: argparse.Namespace, *, drains: bool) -> int:
    """Asks a stream to stop or drain, waits for it to end, and prints the outcome."""
    from mrcore.streaming.runner.control import ask_to_end
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    if is_url(arguments.state):
        from mrcore.cli.streams.stream_in_store import StreamInStore

        in_store = StreamInStore(arguments.state)
        in_store.check_reachable()
        state = in_store.url.encode()
        ended = None if in_store.cache is None else ask_to_end(in_store.cache, drains=drains)
        is_drained = in_store.is_drained
    else:
        state = StoredStream(os.fsencode(arguments.state)).path
        ended = ask_to_end(state, drains=drains)
        is_drained = ended is None and StoredStream(state).is_drained
    if ended is not None:
        write_out(f"{shown(state)}: {_checked(ended, state, drains=drains)}")
    elif is_drained:
        write_out(f"{shown(state)}: already drained: nothing to do")
    elif not drains:
        write_out(f"{shown(state)}: not running: nothing to do")
    else:
        raise UsageError(
            f"cannot drain a stream that is not running: {shown(state)}: repeat the command that "
            "started it, with --drain"
        )
    return 0


def _checked(ended: Ended, state: bytes, *, drains: bool) -> str:
    """Returns the stream's outcome, or raises MrcoreError if it did not stop or drain as requested."""
    if ended.outcome == "drained" or (ended.outcome == "stopped" and not drains):
        return ended.outcome
    requested = "drained" if drains else "stopped"
    cause = f": {ended.error}" if ended.error else ""
    raise MrcoreError(f"the stream ended before it was {requested}: {shown(state)}: {ended.outcome}{cause}")


def run_inspect(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the checkpoint and the epochs in a stream's state."""
    from mrcore.cli.printing.json_output import write_json
    from mrcore.cli.streams.stream_lines import describe, state_lines
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    details = describe(StoredStream(os.fsencode(arguments.state)))
    if arguments.json:
        write_json(details)
    else:
        write_out(*state_lines(details))
    return 0


def run_replay(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Recomputes an epoch, checks that its rows match the published output, and prints them.

    Outputs that receive the same rows share a sink, whose rows are printed once.
    """
    import tempfile

    from mrcore.cli.streams.stream_lines import counted
    from mrcore.dataflow.streams import DEFAULT_STREAM_MEMORY
    from mrcore.runtime.sinks.single import print_file
    from mrcore.streaming.program import ADDED
    from mrcore.streaming.runner.replay import replay_epoch
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    stored = StoredStream(os.fsencode(arguments.state))
    with tempfile.TemporaryDirectory(prefix="mrcore-replay-") as directory:
        replayed = replay_epoch(stored, arguments.epoch, os.fsencode(directory), DEFAULT_STREAM_MEMORY)
        sinks = stored.identity.program.sinks
        end_index = 0
        total = 0
        for sink in sinks:
            outputs = [output for output in replayed if output.end == end_index]
            rows = sum([output.rows for output in outputs])
            if len(sinks) > 1:
                write_note(f"mrcore: {sink.name} ({shown(stored.identity.ends[end_index])}): {counted(rows, 'row')}")
            for output in [file for file in outputs if not file.name.endswith(ADDED)]:  # those files are not text
                print_file(os.path.join(os.fsencode(directory), b"%d" % end_index, output.name.encode()), 1)
            end_index += len(sink.output.ends)
            total += rows
    # The journal has the size and checksum of each published file.
    published = next(record.outputs for record in stored.epochs if record.epoch == arguments.epoch)
    if replayed == published:
        comparison = "identical to the published output"
    else:
        comparison = "different from the published output: check whether the input was edited after it was read"
    write_note(f"mrcore: epoch {arguments.epoch}: {counted(total, 'row')}, {comparison}")
    return 0
