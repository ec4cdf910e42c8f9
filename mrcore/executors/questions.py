"""Requests that a worker process serves outside any job: cloning itself, and inspecting files with pyarrow.

The parent sends a :class:`Question` instead of an :class:`mrcore.executors.attach.Attach`. The worker replies with the
process ids of the clones that it created, followed by an :class:`Answer` if a schema or splitters were requested. A
clone inherits the imported engine and pyarrow (docs/internals/design/scheduling.md).

Jobs without user code import pyarrow with NumPy hidden, because NumPy is slow to import and starts threads. Doing that
inside a user's Python program would break the program's own use of pyarrow with NumPy. When mrcore is used as a
library, it therefore reads the input's schema in the template.
"""

from __future__ import annotations

import functools

import msgspec

from mrcore import errors
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.row_form import Column, ColumnarForm, Parquet, open_columnar
from mrcore.storage.inputs.mapped import FileState

MARK = b"?"  # prefix of question frames, and of the reply frames that list clones
CLONES_MAX = 64
"""The maximum number of clones per question. Each needs two descriptors, and one message can pass at most 253."""


class Question(msgspec.Struct, frozen=True):
    """A request to an idle worker: infer a schema, sample splitters, preload modules or create clones.

    Attributes:
        form: the format of the files whose schema is requested, or None if no schema is requested.
        files: the path, size and state of each of those files.
        keys: an encoded :class:`mrcore.engine.rows.row_sampling.RowKeys` to sample splitters for, or empty.
        modules: the modules to import before cloning; see :mod:`mrcore.executors.job_modules`.
        clones: for each clone to create, the marker to set in its environment. The message carries two descriptors per
            clone: its end of a socket pair, and its shared record page.
        stated: the columns of the user's schema, if there is one.
        main_module: a module that takes over the worker process; see :mod:`mrcore.executors.local.dedicated_workers`.
    """

    form: ColumnarForm | None = None
    files: tuple[tuple[bytes, int | None, FileState | None], ...] = ()
    keys: bytes = b""
    modules: tuple[str, ...] = ()
    clones: tuple[str, ...] = ()
    stated: tuple[Column, ...] = ()
    main_module: str = ""

    @property
    def expects_answer(self) -> bool:
        """Whether a schema or splitters are requested, either of which needs pyarrow."""
        return self.form is not None or bool(self.keys)

    @property
    def starts_threads(self) -> bool:
        """Whether pyarrow may start threads to answer. Reading a Parquet schema starts none."""
        return not isinstance(self.form, Parquet)


class Answer(msgspec.Struct, frozen=True):
    """A worker's reply: the columns, the splitter keys, or an error as (class name, message)."""

    columns: tuple[Column, ...] = ()
    keys: tuple[bytes, ...] = ()
    error: tuple[str, str] | None = None


def encode_question(question: Question, clones: tuple[str, ...] = ()) -> bytes:
    """Encodes a request to an idle worker as a frame payload.

    The worker is to fork one copy of itself per entry of ``clones``, and set that entry as a marker in the copy's
    environment.
    """
    return MARK + msgspec.msgpack.encode(msgspec.structs.replace(question, clones=clones))


def decode_question(payload: bytes) -> Question:
    """Decodes a payload written by :func:`encode_question`."""
    return msgspec.msgpack.decode(payload[len(MARK) :], type=Question)


def answer(question: Question) -> bytes:
    """Computes the requested schema or splitters in a worker, and returns the encoded :class:`Answer`."""
    try:
        reply = Answer(keys=_find_keys(question.keys)) if question.keys else Answer(_find_columns(question))
    except errors.MrcoreError as error:
        reply = Answer(error=(errors.class_name(error), str(error)))
    return msgspec.msgpack.encode(reply)


def _find_columns(question: Question) -> tuple[Column, ...]:
    """Returns the columns of the files listed in a question."""
    from mrcore.formats.schemas.table_columns import find_table_columns

    assert question.form is not None
    inputs = [Input(path, size, state=state) for path, size, state in question.files]
    return find_table_columns(inputs, functools.partial(open_columnar, question.form), question.stated)


def _find_keys(encoded_request: bytes) -> tuple[bytes, ...]:
    """Samples the files of an encoded ``RowKeys`` request, and returns the splitter keys."""
    from mrcore.engine.rows.row_sampling import RowKeys, plan_row_splitters

    return plan_row_splitters(msgspec.msgpack.decode(encoded_request, type=RowKeys))


def decode_answer(payload: bytes) -> Answer:
    """Decodes a worker's answer.

    Raises:
        MrcoreError: the error that the worker reported.
    """
    reply = msgspec.msgpack.decode(payload, type=Answer)
    if reply.error is not None:
        name, text = reply.error
        raise getattr(errors, name)(text)
    return reply


def is_clone_list(payload: bytes) -> bool:
    """Whether a frame from a worker lists the pids of workers that it has forked, instead of an ``Answer``."""
    return payload.startswith(MARK)


def encode_clones(pids: list[int]) -> bytes:
    """Encodes the pids of newly forked workers as a frame payload. An empty list signals that no more follow."""
    return MARK + msgspec.msgpack.encode(pids)


def decode_clones(payload: bytes) -> list[int]:
    """Returns the pids in a payload written by :func:`encode_clones`."""
    return msgspec.msgpack.decode(payload[len(MARK) :], type=list[int])
