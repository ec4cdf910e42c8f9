"""Makes the program of a stream with several ends: they get the same rows, or those that no window takes."""

from __future__ import annotations

import msgspec

from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import head_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Column, TableForm
from mrcore.plan.nodes import Changes, InSessions, InWindows, LateForSessions, Limit, Node, Write, walk
from mrcore.plan.rewrite import keep_types
from mrcore.plan.rewrite.json_columns import key_json_values
from mrcore.streaming.planner.change_programs import changes_code
from mrcore.streaming.planner.late_streams import late_code
from mrcore.streaming.planner.passing_programs import beside, is_passing, passing_code
from mrcore.streaming.planner.stream_clock import clock_of
from mrcore.streaming.planner.stream_programs import StreamCode, stream_code
from mrcore.streaming.planner.stream_reading import source_of
from mrcore.streaming.program import Output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def code_of_ends(ends: Sequence[Node]) -> StreamCode:
    """Returns what a stream does.

    Args:
        ends: those of single rows are the last ones; see :func:`mrcore.streaming.planner.passing_programs.is_passing`.

    Raises:
        UsageError: the ends do not fit together, or streams do not have a step.
    """
    count = sum(map(is_passing, ends))
    if count in (0, len(ends)):
        code = _code_with_text(ends)
    else:
        code = beside(_code_with_text(ends[:-count]), (ends[0], ends[-1]), _code_with_text(ends[-count:]))
    return code._replace(clock=clock_of(ends[0]))


def _code_with_text(ends: Sequence[Node]) -> StreamCode:
    """Returns the same as :func:`_code_of_same`, with what each end does to the text of its files."""
    code, replace = _code_of_same(ends), msgspec.structs.replace
    texts = [end.text if isinstance(end, Write) else None for end in ends]
    if not any(texts):
        return code
    output = code.program.output
    others = [replace(other, text=text) for other, text in zip(output.others, texts[1:], strict=True)]
    return code._replace(program=replace(code.program, output=replace(output, text=texts[0], others=tuple(others))))


def _code_of_same(ends: Sequence[Node]) -> StreamCode:
    """Returns what a stream does whose ends get the same rows.

    Raises:
        UsageError: the ends get other rows, one of them cannot write them, or streams do not have a step.
    """
    first, forms = ends[0], [one.format for one in ends if isinstance(one, Write) and not one.single]
    tables = [one for one in ends if isinstance(one, Write) and one.format in COLUMNAR]
    if len(ends) == 1 or len(forms) < len(ends):
        first = keep_types(first)
        return _code_of(next((one for one in ends if not isinstance(one, Write) or one.single), first))
    if len({one.inputs[0].digest for one in ends}) > 1:
        raise UsageError("sinks of one stream must get the same rows: run each dataset as a separate stream")
    assert isinstance(first, Write)
    if tables:
        from mrcore.plan.rewrite.output_types import with_output_types

        first = with_output_types(tables[0], is_shared=len(tables) < len(ends))
    if len({*forms}) > 1 and len(tables) < len(ends):  # native code makes all other files of rows of CSV
        if "tsv" in forms or not first.columns:
            raise UsageError(
                f"cannot write unknown columns as {' and as '.join(dict.fromkeys(forms))}: use one format for all sinks"
            )
        first = msgspec.structs.replace(first, format="csv")
    code = _code_of(first)
    output = code.program.output
    made = [_files_of(form, output.columns) if output.form == "csv" else output for form in forms]
    output = msgspec.structs.replace(made[0], others=tuple(made[1:]))
    return code._replace(program=msgspec.structs.replace(code.program, output=output))


def _code_of(end: Node) -> StreamCode:
    if is_passing(end):
        return passing_code(end)
    end = key_json_values(end)
    nodes = walk(end)
    if any(isinstance(node, LateForSessions) for node in nodes):
        return late_code(end)
    if any(isinstance(node, Changes) for node in nodes):
        return changes_code(end)
    if not any(isinstance(node, InWindows | InSessions) for node in nodes):
        source_of(end)  # refuses a join or a union with the message that fits
        if any(isinstance(node, Limit) for node in nodes):
            raise UsageError("head() and limit() are not available in streams: remove follow=True")
        raise UsageError(
            "a stream without a window() never has a final result: add changes() after count(), distinct(), "
            "reduce_by_key() or agg(); or run a batch job, with upto(stream.cut())"
        )
    return stream_code(end)


def _files_of(form: str, columns: tuple[Column, ...]) -> Output:
    """Returns files that are made of lines of CSV."""
    if form == "csv":
        return Output(columns, "csv", head_of(form, columns))
    return Output(columns, "csv", b"", TableForm(form, columns))
