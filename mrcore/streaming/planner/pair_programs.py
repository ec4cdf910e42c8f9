"""Makes the program of a stream of pairs that Python functions make: the only stage of a batch job, again and again."""

from __future__ import annotations

from mrcore.engine.udf.fingerprint import fingerprint_of
from mrcore.plan.nodes import Changes, Distinct, Write
from mrcore.streaming.operators.running_pairs import PairFunctions
from mrcore.streaming.planner.stream_programs import StreamCode, output_of
from mrcore.streaming.planner.stream_reading import as_lines, listener_of, reading_of, source_of
from mrcore.streaming.program import OF_OBJECTS, TYPED, Output, PairProgram

FORMS = ("tsv", "text", "jsonl", *OF_OBJECTS)


def pairs_code(end: Write, changes: Changes) -> StreamCode:
    """Returns what a stream does whose changes are those of elements or pairs, by Python functions.

    Raises:
        UsageError: it has a step that such streams do not have.
    """
    source, reading = source_of(end), reading_of(as_lines(end), has_keys=True)
    program = reading.program
    digest = fingerprint_of((program.steps, program.batches, program.shuffle, program.after, program.encoding))
    output = Output((), end.format, b"") if end.format in FORMS else output_of(end)
    functions = PairFunctions(
        reading, isinstance(changes.input, Distinct), TYPED if end.format in OF_OBJECTS else ()
    )  # fmt: skip
    return StreamCode(
        source.paths, PairProgram(reading.source, output, digest, source.raw), None, changes.every, functions,
        listener_of(source),
    )  # fmt: skip
