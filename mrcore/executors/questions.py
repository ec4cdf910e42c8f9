"""What a worker process does without a job: it makes clones of itself, and looks at files that pyarrow reads.

The parent sends a :class:`Question` instead of an :class:`mrcore.executors.attach.Attach`, and gets back the process
ids of the clones that the worker has made, and then the answer, if something was asked. A clone need not load the
engine, or pyarrow (docs/internals/design/scheduling.md).
"""

from __future__ import annotations

import functools

import msgspec

from mrcore import errors
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.row_form import Column, ColumnarForm, Parquet, open_columnar
from mrcore.storage.inputs.mapped import FileState

MARK = b"?"  # with which the frame of a question begins, and that of its clones
CLONES_MAX = 64
"""Clones that a question may ask for, because the system passes on at most 253 descriptors at once."""


class Question(msgspec.Struct, frozen=True):
    """Which columns some files have, or which of their keys divide the others evenly.

    Attributes:
        form: of the files whose columns are wanted; None: they are not.
        files: path, size and state of each.
        keys: an encoded :class:`mrcore.engine.rows.row_sampling.RowKeys`; empty: none are wanted.
        modules: to load before the clones are made; see :mod:`mrcore.executors.job_modules`.
        clones: for each clone that the worker should make, the mark in its environment. Two descriptors for each come
            with the message: the clone's end of a socket pair, and the page for the record at work.
        stated: the columns of the user's schema, if there is one.
        main_module: to which the worker hands itself over; see :mod:`mrcore.executors.local.dedicated_workers`.
    """

    form: ColumnarForm | None = None
    files: tuple[tuple[bytes, int | None, FileState | None], ...] = ()
    keys: bytes = b""
    modules: tuple[str, ...] = ()
    clones: tuple[str, ...] = ()
    stated: tuple[Column, ...] = ()
    main_module: str = ""

    @property
    def is_asked(self) -> bool:
        """Whether something is asked, for which pyarrow is needed."""
        return self.form is not None or bool(self.keys)

    @property
    def starts_threads(self) -> bool:
        """Whether pyarrow may start threads for the answer. For the schema of Parquet it does not."""
        return not isinstance(self.form, Parquet)


class Answer(msgspec.Struct, frozen=True):
    """The columns, the keys, or an error: the name of its class, and its text."""

    columns: tuple[Column, ...] = ()
    keys: tuple[bytes, ...] = ()
    error: tuple[str, str] | None = None


def encode_question(question: Question, clones: tuple[str, ...] = ()) -> bytes:
    """Returns the payload of a frame, with the marks of clones."""
    return MARK + msgspec.msgpack.encode(msgspec.structs.replace(question, clones=clones))


def decode_question(payload: bytes) -> Question:
    """Returns what :func:`encode_question` was given."""
    return msgspec.msgpack.decode(payload[len(MARK) :], type=Question)


def answer(question: Question) -> bytes:
    """Answers a question, in a worker; returns the payload of a frame."""
    try:
        found = Answer(keys=_find_keys(question.keys)) if question.keys else Answer(_find_columns(question))
    except errors.MrcoreError as error:
        found = Answer(error=(errors.class_name(error), str(error)))
    return msgspec.msgpack.encode(found)


def _find_columns(question: Question) -> tuple[Column, ...]:
    from mrcore.formats.schemas.table_columns import find_table_columns

    assert question.form is not None
    inputs = [Input(path, size, state=state) for path, size, state in question.files]
    return find_table_columns(inputs, functools.partial(open_columnar, question.form), question.stated)


def _find_keys(wanted: bytes) -> tuple[bytes, ...]:
    from mrcore.engine.rows.row_sampling import RowKeys, plan_row_splitters

    return plan_row_splitters(msgspec.msgpack.decode(wanted, type=RowKeys))


def decode_answer(payload: bytes) -> Answer:
    """Returns the answer in a frame.

    Raises:
        MrcoreError: the answer is an error.
    """
    found = msgspec.msgpack.decode(payload, type=Answer)
    if found.error is not None:
        name, text = found.error
        raise getattr(errors, name)(text)
    return found


def names_clones(payload: bytes) -> bool:
    """Whether a frame from a worker names its clones; otherwise it is an answer."""
    return payload.startswith(MARK)


def encode_clones(pids: list[int]) -> bytes:
    """Returns the payload of a frame that names clones; without any, it says that there will be no more."""
    return MARK + msgspec.msgpack.encode(pids)


def decode_clones(payload: bytes) -> list[int]:
    """Returns what :func:`encode_clones` was given."""
    return msgspec.msgpack.decode(payload[len(MARK) :], type=list[int])
