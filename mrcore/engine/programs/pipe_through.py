"""Implements ``Dataset.pipe_through``: feeds a partition to an external program as lines, and yields its output."""

from __future__ import annotations

import itertools
import json
import os
import shlex
import stat
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from mrcore.engine.context import context
from mrcore.engine.programs.program import Command, Program, Remedies
from mrcore.engine.programs.program_log import ProgramLog
from mrcore.engine.python.user_code import shown_value
from mrcore.errors import UserCodeError, shown
from mrcore.storage.inputs.attachments import FILES_VARIABLE

_BATCH_BYTES = 64 << 10  # target size of each write to the program
_LINE_SHARE = 16  # one output line may use 1/16 of the task's memory
_REMEDIES = Remedies(
    missing="install it on all workers, or send it with files= of the executor",
    silent="raise timeout=",
    flood="make it write less",
    status="if this status is expected, as for grep without a match, pass check=False",
)


@dataclass(frozen=True, slots=True)
class PipeThrough:
    """The partition function of :meth:`mrcore.Dataset.pipe_through`.

    Attributes:
        file_states: the size and modification time of each file named in the command, so that a resumed job detects an
            edited script.
    """

    words: tuple[str, ...]
    env: Mapping[str, str]
    timeout_s: float
    check: bool
    file_states: tuple[tuple[int, int], ...] = ()

    calls_users: ClassVar[bool] = True
    step: ClassVar[str] = "pipe_through"

    def __repr__(self) -> str:
        return f"pipe_through({shlex.join(self.words)!r})"

    def __call__(self, elements: Iterator[Any]) -> Iterator[bytes | str]:
        firsts = list(itertools.islice(elements, 1))
        if not firsts:
            return
        (first,) = firsts
        is_bytes = isinstance(first[0] if isinstance(first, tuple) and first else first, bytes)
        ctx = context()
        env = ctx.env
        assert env is not None and ctx.spec is not None
        command = Command(
            "the command of pipe_through()",
            _with_data_files(self.words),
            _REMEDIES,
            ctx.spec.memory // _LINE_SHARE,
            variables={os.fsencode(name): os.fsencode(value) for name, value in self.env.items()},
            timeout_s=self.timeout_s,
            checks_status=self.check,
        )
        with Program(command, ProgramLog(ctx), f"{ctx.phase} task {ctx.task}", lambda: env.progress(0)) as program:
            for text in _encode_line_batches(itertools.chain(firsts, elements)):
                for lines in program.feed(text):
                    yield from self._split(bytes(lines), is_bytes=is_bytes)
            for lines in program.finish():
                yield from self._split(bytes(lines), is_bytes=is_bytes)

    def _split(self, text: bytes, *, is_bytes: bool) -> Iterable[bytes | str]:
        """Splits newline-terminated output into lines, decoded as UTF-8 unless ``is_bytes``."""
        if is_bytes:
            return text[:-1].split(b"\n")
        try:
            return text[:-1].decode().split("\n")
        except UnicodeDecodeError as error:
            line = text[text.rfind(b"\n", 0, error.start) + 1 :].partition(b"\n")[0]
            problem = f"{self!r} wrote a line that is not UTF-8: {shown(line[:100])}"
            raise UserCodeError(f"{problem}: to get bytes, pass it bytes, for example with map(str.encode)") from None


def _with_data_files(words: tuple[str, ...]) -> list[bytes]:
    """Replaces the names of the files that were sent with the job by their paths on this machine."""
    attached_files: dict[str, str] = json.loads(os.environ.get(FILES_VARIABLE, "{}"))
    paths = [attached_files.get(word.removeprefix("./"), word) for word in words]
    if os.path.basename(paths[0]) != os.path.basename(words[0]):  # the copy has lost the original's execute permission
        os.chmod(paths[0], stat.S_IRUSR | stat.S_IXUSR)
    return list(map(os.fsencode, paths))


def _encode_line_batches(elements: Iterator[Any]) -> Iterator[bytes]:
    """Yields the elements as blocks of lines, adapting the elements per block to reach about ``_BATCH_BYTES``."""
    count = 1
    while batch := list(itertools.islice(elements, count)):
        try:
            text = b"\n".join(batch) if isinstance(batch[0], bytes) else "\n".join(batch).encode()
        except TypeError:
            text = b"\n".join(map(_line_of, batch))
        if text.count(b"\n") >= len(batch):
            element = next(element for element in batch if b"\n" in _line_of(element))
            problem = f"an element for pipe_through() has more than one line: {shown_value(element)}"
            raise UserCodeError(f"{problem}: call lines() or map(json.dumps) before it")
        yield text + b"\n"
        count = max(1, min(2 * count, count * _BATCH_BYTES // (len(text) + 1)))


def _line_of(element: object) -> bytes:
    """Encodes an element as one line, without a line end. A tuple becomes tab-separated fields."""
    return b"\t".join(map(_field_of, element)) if isinstance(element, tuple) else _field_of(element)


def _field_of(value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, str | int | float):
        return str(value).encode()
    problem = (
        f"pipe_through() takes text, numbers and tuples of these, got {type(value).__name__}: {shown_value(value)}"
    )
    raise UserCodeError(f"{problem}: convert each element to text first, for example with map(json.dumps)")
