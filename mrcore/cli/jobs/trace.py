"""``mrcore trace``: exports a job's timeline, spans or log from its record."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_pieces
from mrcore.cli.printing.stamp_text import stamp_text
from mrcore.errors import OutputExistsError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

FORMATS = ("chrome", "perfetto", "otlp", "log")
_FORMATS = """\
formats:
  chrome    JSON for https://ui.perfetto.dev (no upload) or chrome://tracing
  perfetto  the same timeline in Perfetto's smaller binary format
  otlp      OpenTelemetry spans as JSON, as sent to a collector
  log       timestamped lines that can be merged with the cluster's logs
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore trace``."""
    examples = "mrcore trace last -o trace.json\nmrcore trace last --format log"
    parser = add_command(verbs, "trace [options] JOB", "export a job's timeline, spans or log", examples, _FORMATS)
    parser.set_defaults(run=run)
    parser.add_argument("job", metavar="JOB", help="a job ID from 'mrcore jobs list', a prefix of one, or 'last'")
    parser.add_argument("--format", choices=FORMATS, help="output format; see below (default: chrome)")
    parser.add_argument("-o", "--output", metavar="PATH", help="output file or URL (default: standard output)")
    parser.add_argument("--otlp", metavar="FILE", help="short for --format otlp -o FILE")
    parser.add_argument("--overwrite", action="store_true", help="replace an existing file")
    add_store(parser)
    add_verbose(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes a job's trace to standard output, a file or a URL, and returns the exit status."""
    from mrcore.base.urls import is_url
    from mrcore.storage.job_history.history_reader import find_job
    from mrcore.telemetry.trace_files import trace_file

    form = arguments.format or FORMATS[0]
    output = arguments.output
    if arguments.otlp is not None:
        if output is not None or arguments.format not in (None, "otlp"):
            raise UsageError("--otlp sets both the format and the file: remove --format and -o")
        form = "otlp"
        output = arguments.otlp
    if output is not None:
        if not is_url(output):
            _check_target(os.fsencode(output), overwrite=arguments.overwrite)
    elif form == "perfetto" and os.isatty(1):
        raise UsageError("a Perfetto trace is binary, and standard output is a terminal: name a file with -o")
    else:
        check_open()
    pieces = trace_file(find_job(arguments.job), form, stamp_text)
    if output is None:
        write_pieces(pieces)
    else:
        _write(os.fsencode(output), pieces, arguments.overwrite)
    return 0


def _check_target(path: bytes, *, overwrite: bool) -> None:
    """Raises an error unless ``path`` is new, or is a regular file that may be overwritten."""
    from mrcore.storage.outputs.output_guard import check_output

    if not path:
        raise UsageError("empty output path: name a file with -o")
    check_output(path)
    if not os.path.lexists(path):
        return
    if not overwrite:
        raise OutputExistsError(f"output exists: {shown(path)}: name another file, or replace it with --overwrite")
    if not os.path.isfile(path):  # a rename would replace a device
        raise OutputExistsError(
            f"output is not a regular file: {shown(path)}: redirect standard output to it with > instead"
        )


def _write(path: bytes, pieces: Iterable[bytes], overwrite: bool) -> None:
    """Writes a trace to a file or an object, compressed if the name's suffix implies it."""
    from mrcore.formats.codecs.compression import compressed
    from mrcore.runtime.sinks.names import compression_of, single_sink
    from mrcore.runtime.sinks.spelling import COMMAND

    sink = single_sink(path, overwrite=overwrite, spelling=COMMAND)
    try:
        sink.create()
        sink.write(compressed(pieces, compression_of(path)), 0)
        sink.commit({})
        sink.settle()
    finally:
        sink.abandon()
