"""``mrcore stream``: runs streams, and shows, stops and drains those that run.

:mod:`mrcore.cli.stream_run` runs one. The other actions take the folder of a stream's state, and work from any process
of the same user.
"""

from __future__ import annotations

import argparse
import os

from mrcore.cli.output import check_open, write_note, write_out
from mrcore.cli.stream_run import add_run
from mrcore.errors import MrcoreError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.runner.control import Ended

_EPILOG = """\
STATE is the folder that --state named when the stream was started. A stream that was stopped or
killed goes on when it is started again with the same state, and gives each row once.
"""
_LIST = """\
The stream that began or ended last is the last one.

states: running; stopped: it can go on; drained: it has ended for good; failed, interrupted or
crashed: it can go on, too, as soon as its error is mended.
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    about = "Runs datasets that follow files and never end, and shows, stops and drains them."
    parser = _parser(verbs, "stream", "run, show and stop streams, which never end", "", about)
    actions = parser.add_subparsers(dest="action", metavar="ACTION")
    add_run(actions)
    lists = _parser(actions, "list", "a line for each stream", _LIST)
    lists.set_defaults(run=run_list)
    show = _parser(actions, "show", "how far a stream is", _EPILOG)
    show.set_defaults(run=run_show)
    stop = _parser(actions, "stop", "end a stream so that it can go on later", _EPILOG)
    stop.set_defaults(run=run_stop)
    drain = _parser(actions, "drain", "end a stream for good, when all its rows are out", _EPILOG)
    drain.set_defaults(run=run_drain)
    inspect = _parser(actions, "inspect", "what the state of a stream holds", _EPILOG)
    inspect.set_defaults(run=run_inspect)
    replay = _parser(actions, "replay", "make the rows of an epoch again, and compare them", _EPILOG)
    replay.set_defaults(run=run_replay)
    for action in (show, stop, drain, inspect, replay):
        action.add_argument("state", metavar="STATE", help="folder of the stream's state")
    replay.add_argument("epoch", metavar="N", type=int, help="an epoch behind the last snapshot: 'inspect' lists them")
    for action in (lists, show, inspect):
        action.add_argument("--json", action="store_true", help="print one line of JSON")
    for action in (lists, show, stop, drain, inspect, replay):
        action.add_argument("-v", "--verbose", action="store_true", help="tracebacks of mrcore's own")


def _parser(
    under: argparse._SubParsersAction[argparse.ArgumentParser], name: str, short: str, epilog: str, about: str = ""
) -> argparse.ArgumentParser:
    return under.add_parser(
        name, help=short, description=about or f"{short[0].upper()}{short[1:]}.", epilog=epilog,
        formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
    )  # fmt: skip


def run_list(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the list of streams."""
    from mrcore.cli.tables import table
    from mrcore.storage.files import reading
    from mrcore.storage.stream_records import RUNNING, list_records

    check_open()
    with reading(b"the history of streams"):
        records = list_records()
    found = [(record, record.status) for record in records]
    if arguments.json:
        import msgspec

        from mrcore.cli.json_output import write_json

        write_json([msgspec.to_builtins(record) | {"status": status} for record, status in found])
    elif found:
        rows = [
            (status, one.started[:19], str(one.pid) if status == RUNNING else "-", shown(one.state), shown(one.output))
            for one, status in found
        ]
        write_out(*table(("STATUS", "STARTED", "PROCESS", "STATE", "OUTPUT"), rows))
    else:
        write_note("mrcore: no stream was started here yet, or their states are gone")
    return 0


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints how far a stream is."""
    from mrcore.cli.stream_lines import status_lines
    from mrcore.streaming.runner.control import ask_status
    from mrcore.streaming.runner.status import status_of_stored
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    stored = StoredStream(os.fsencode(arguments.state))
    status = ask_status(stored.path) or status_of_stored(stored)
    if arguments.json:
        import msgspec

        from mrcore.cli.json_output import write_json

        write_json(msgspec.to_builtins(status))
    else:
        write_out(*status_lines(stored, status))
    return 0


def run_stop(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Stops a stream, and returns when it has ended."""
    return _end(arguments, drains=False)


def run_drain(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Drains a stream, and returns when it has ended."""
    return _end(arguments, drains=True)


def _end(arguments: argparse.Namespace, *, drains: bool) -> int:
    from mrcore.streaming.runner.control import ask_to_end
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    state = StoredStream(os.fsencode(arguments.state)).path
    ended = ask_to_end(state, drains=drains)
    if ended is not None:
        write_out(f"{shown(state)}: {_checked(ended, state, drains=drains)}")
    elif StoredStream(state).is_drained:
        write_out(f"{shown(state)}: it was drained before: nothing to do")
    elif not drains:
        write_out(f"{shown(state)}: it does not run: nothing to do")
    else:
        raise UsageError(
            f"the stream does not run, and only its program can drain it: {shown(state)}: start it again as it was "
            "started, with --drain"
        )
    return 0


def _checked(ended: Ended, state: bytes, *, drains: bool) -> str:
    if ended.outcome == "drained" or (ended.outcome == "stopped" and not drains):
        return ended.outcome
    wanted, why = "drained" if drains else "stopped", f": {ended.error}" if ended.error else ""
    raise MrcoreError(f"the stream ended before it was {wanted}: {shown(state)}: {ended.outcome}{why}")


def run_inspect(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints what the state of a stream holds."""
    from mrcore.cli.json_output import write_json
    from mrcore.cli.stream_lines import describe, state_lines
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    about = describe(StoredStream(os.fsencode(arguments.state)))
    if arguments.json:
        write_json(about)
    else:
        write_out(*state_lines(about))
    return 0


def run_replay(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the rows of an epoch, if they are the same as those that were published."""
    import tempfile

    from mrcore.cli.stream_lines import counted
    from mrcore.dataflow.streams import MEMORY
    from mrcore.runtime.sinks.single import print_file
    from mrcore.streaming.program import ADDED
    from mrcore.streaming.runner.replay import replay_epoch
    from mrcore.streaming.runner.stored import StoredStream

    check_open()
    stored = StoredStream(os.fsencode(arguments.state))
    with tempfile.TemporaryDirectory(prefix="mrcore-replay-") as folder:
        made = replay_epoch(stored, arguments.epoch, os.fsencode(folder), MEMORY)
        outputs = [output for output in made if not output.end]  # the other ends have the same rows
        for output in [one for one in outputs if not one.name.endswith(ADDED)]:  # which are no text
            print_file(os.path.join(os.fsencode(folder), b"0", output.name.encode()), 1)
    rows = counted(sum([output.rows for output in outputs]), "row")
    write_note(f"mrcore: epoch {arguments.epoch}: {rows}, the same as were published")
    return 0
