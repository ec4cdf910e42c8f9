"""``rewrite``: calls a user function on each text, in a separate pass.

The pass sends each changed text, keyed by the document's position, to the task with the same number in later passes,
which substitute it for the input text. The function therefore runs once per document, and reports and token shards
still refer to the document's original file and row.

A full new copy of the corpus would lose these positions.
"""

from __future__ import annotations

import array
import functools
from typing import Any

import msgspec

from mrcore.corpus.model_calls import BadResult, Document, Failure, ModelCalls
from mrcore.corpus.steps import Rewrite, columns_of, field_of
from mrcore.corpus.task import OWN
from mrcore.corpus.user_models import UserModel, argument_digests, reserved_bytes
from mrcore.corpus.values import utf8_of, value_of
from mrcore.engine.python.user_code import shown_value
from mrcore.errors import UsageError, shown
from mrcore.formats.row_form import TextLines
from mrcore.kernels.corpus.documents import SKIPPED, Arena, send

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.corpus.scan import Scan

_REMOVED = b"\xff"  # sent instead of a text; this byte never occurs in UTF-8
_NO_PIECE = (1 << 64, b"")  # end sentinel, with a position that no document can have
_PROGRESS_DOCUMENTS = 32  # a slow function may take minutes for a whole batch


def rewrite_step(
    function: object,
    arguments: Sequence[Any],
    field: object,
    columns: object,
    version: object,
    memory: int | str | None,
) -> Rewrite:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.rewrite`, or raises ``UsageError``."""
    if not callable(function):
        remedy = "write rewrite(function, field='text'), or use with_columns() for an expression"
        raise UsageError(f"rewrite() needs a function or a class, got {type(function).__name__}: {remedy}")
    if isinstance(function, type) and "__call__" not in dir(function):
        remedy = "give it a method __call__(self, text) that returns the new text"
        raise UsageError(f"instances of {function.__name__} cannot be called: {remedy}")
    model = UserModel("rewrite", function, arguments)
    return Rewrite(
        model=model,
        function=repr(model),
        field=field_of(field),
        passed_columns=columns_of(columns),
        version="" if version is None else str(version),
        memory=reserved_bytes(memory),
        digests=argument_digests(arguments),
    )


def rewrite_documents(scan: Scan) -> None:
    """Runs a task of the pass that calls the user's ``rewrite()`` function, and sends its results to later passes."""
    step: Rewrite = scan.task.step
    model = _model_of(scan, scan.task.arguments.step, step)
    deliver = functools.partial(send, scan.task.writer, OWN)
    for _ in scan.batches():
        _rewrite_batch(scan, step, model, deliver)


def rewriting(scan: Scan, number: int, step: Rewrite) -> Callable[[], None]:
    """Returns a filter that calls the user's function on the current batch, and replaces the texts at once."""
    model = _model_of(scan, number, step)
    new_texts = NewTexts(scan, step)
    results = Arena(scan.task.allocate)
    spans: list[tuple[int, int, int]] = []  # for each result, the document's position and its range in `results`

    def deliver(position: int, result: bytes) -> None:
        start = spans[-1][2] if spans else 0
        results.reserve(start + len(result), start)
        results.view[start : start + len(result)] = result
        spans.append((position, start, start + len(result)))

    def apply() -> None:
        scan.decode(step.field)
        spans.clear()
        _rewrite_batch(scan, step, model, deliver)
        new_texts.receive((position, results.view[start:stop]) for position, start, stop in spans)
        new_texts.apply()

    return apply


def _model_of(scan: Scan, number: int, step: Rewrite) -> ModelCalls[str | None]:
    is_line = isinstance(scan.source.form, TextLines)

    def new_text_of(function: Callable[..., Any], arguments: tuple[Any, ...]) -> str | None:
        return _checked(step, function(*arguments), is_line=is_line)

    return ModelCalls(scan, number, new_text_of)


def _rewrite_batch(
    scan: Scan, step: Rewrite, model: ModelCalls[str | None], deliver: Callable[[int, bytes], None]
) -> None:
    """Calls the user function on each kept text of the batch, and delivers each change or removal with its position."""
    positions = scan.batch.positions
    places = scan.batch.places
    texts = scan.batch.strings()
    columns = list(map(scan.column, step.passed_columns))
    ids = scan.column("id") if scan.task.job.extracted else None
    is_line = isinstance(scan.source.form, TextLines)
    needs_records = ids is not None or bool(model.crashed)
    cell = model.page.cell
    index = 0

    def document_at(index: int, text: str) -> Document:
        return Document(positions[index], places[index], b"" if ids is None else ids[index], text)

    def arguments_at(index: int, text: str) -> tuple[Any, ...]:
        return (text, *[value_of(column[index]) for column in columns])

    def skip(index: int, text: str, failure: Failure) -> None:
        model.skip(document_at(index, text), failure)
        scan.batch.reasons[index] = SKIPPED  # later passes get this from the log of removals

    with model.guard(lambda: _place(scan, index)):
        model.page.open(scan.span.path)
        for start in range(0, len(texts), _PROGRESS_DOCUMENTS):
            scan.task.env.progress(0)
            for index, text in enumerate(texts[start : start + _PROGRESS_DOCUMENTS], start):
                if text is None:  # an earlier step has removed the document
                    continue
                if not needs_records:
                    cell[0] = places[index]
                elif not model.begin(document_at(index, text)):
                    skip(index, text, Failure())
                    continue
                # This is model.call() inlined, since that call would slow a cheap function on short texts.
                try:
                    new_text = model.function(*arguments_at(index, text)) if columns else model.function(text)
                    if type(new_text) is not str or (is_line and "\n" in new_text):
                        _checked(step, new_text, is_line=is_line)
                except BaseException as error:
                    failure = model.failure_of(error)
                else:
                    if model.good_argument is None:
                        model.good_argument = arguments_at(index, text)
                    if new_text != text:
                        deliver(positions[index], _encoded(new_text))
                    continue
                new_text = model.call_again(arguments_at(index, text), failure)
                if isinstance(new_text, Failure):
                    skip(index, text, new_text)
                elif new_text != text:
                    deliver(positions[index], _encoded(new_text))


def _encoded(new_text: str | None) -> bytes:
    """Returns what later passes receive for a result of the user's function."""
    if new_text is None:
        return _REMOVED
    try:
        return new_text.encode()
    except UnicodeEncodeError:  # a lone surrogate
        return utf8_of(new_text)


def _checked(step: Rewrite, new_text: object, *, is_line: bool) -> str | None:
    """Returns a result of the user's function, or raises ``BadResult``."""
    if new_text is None:
        return None
    if not isinstance(new_text, str):
        remedy = "return the new text as a str, or None to remove the document"
    elif is_line and "\n" in new_text:
        remedy = "each line of a text file is a document, so replace the line feeds, or use read_documents()"
    else:
        return new_text
    raise BadResult(f"{step.function} returned {shown_value(new_text)[:80]}", remedy)


def _place(scan: Scan, index: int) -> str:
    """Identifies a document for an error message.

    Extracted documents are named by id, since their file is temporary.
    """
    if not scan.task.job.extracted:
        return str(scan.reader.place(index))
    return f"the document {shown(value_of(scan.column('id')[index]))}"


def new_texts_filter(scan: Scan, number: int, step: Rewrite) -> Callable[[], None]:
    """Returns the filter with which later passes receive the results of the pass of ``rewrite()``."""
    new_texts = NewTexts(scan, step)
    new_texts.receive((int.from_bytes(key), piece) for key, piece in scan.task.records(f"texts {number}"))
    return new_texts.apply


class NewTexts:
    """Replaces a batch's texts with the results of the ``rewrite()`` function."""

    def __init__(self, scan: Scan, step: Rewrite) -> None:
        self._scan = scan
        self._field = step.field
        self._reason = b',"rule":"rewrite","value":' + msgspec.json.encode(step.function)
        # New texts may be far longer than the old ones, so they are gathered piece by piece within the memory budget.
        self._texts = Arena(scan.task.allocate)
        self._pieces: Iterator[tuple[int, bytes | memoryview]] = iter(())
        self._next: tuple[int, bytes | memoryview] = _NO_PIECE

    def receive(self, pieces: Iterator[tuple[int, bytes | memoryview]]) -> None:
        """Takes the pieces of the results for this and later batches, each with its document's position."""
        self._pieces = pieces
        self._next = next(pieces, _NO_PIECE)

    def apply(self) -> None:
        """Replaces texts, and removes the documents for which the function has returned None."""
        self._scan.decode(self._field)
        batch = self._scan.batch
        positions = batch.positions
        next_position, piece = self._next
        if not positions or next_position > positions[-1]:
            return
        old_texts = batch.texts.view
        old_offsets = batch.offsets
        offsets = array.array("q", [0])
        size = 0
        edits = batch.edits
        for index, position in enumerate(positions):
            if next_position != position:
                size = self._append(size, old_texts[old_offsets[index] : old_offsets[index + 1]])
            elif piece == _REMOVED:
                batch.reasons[index] = self._reason
            else:
                edits.setdefault(index, []).append(self._reason)
            while next_position == position:
                size = self._append(size, piece)
                next_position, piece = next(self._pieces, _NO_PIECE)
            offsets.append(size)
        self._next = next_position, piece
        batch.set_texts(batch.field, self._texts.view, offsets)  # ignores the texts of removed documents

    def _append(self, start: int, piece: bytes | memoryview) -> int:
        stop = start + len(piece)
        self._texts.reserve(stop, start)
        self._texts.view[start:stop] = piece
        return stop
