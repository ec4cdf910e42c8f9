"""``score``: calls a user model on batches of texts, in a separate pass.

Padding can change a neural model's results, so batches must not depend on task boundaries. A batch ends when it is full
and at each frame boundary of the input; tasks start only at frame boundaries. The pass sends each score, as JSON, to
the task with the same number in later passes.
"""

from __future__ import annotations

import math
import re
import types
from collections.abc import Mapping
from typing import Any

import msgspec

from mrcore.corpus.added_columns import add_column, check_new
from mrcore.corpus.steps import Score, field_of, limit_of, name_of
from mrcore.corpus.task import OWN
from mrcore.corpus.user_models import UserModel, argument_digests, load_model, reserved_bytes
from mrcore.engine.python.user_code import UserCode, shown_value
from mrcore.errors import UsageError, UserCodeError, shown
from mrcore.kernels.corpus.documents import send
from mrcore.plan.options import check_number

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.corpus.scan import Scan

DEFAULT_COLUMN = "score"
LIMITED_KEY = "score"  # the key in a result dict to which min and max apply
BATCH_MAX = 1 << 20
MEMBERS_MAX = 4096  # distinct keys in a model's dicts; in tables, they become the fields of a struct
_NUMBER = ""  # the pseudo-key that records that the model returned a plain number
_FLOATS = re.compile(r"[\w.]*([Ll]ist|Sequence|Iterable|Iterator)\[(float( \| None)?|[\w.]*Optional\[float\])\]")
_TYPES = {bool: "bool", int: "float", float: "float", str: "string"}


def score_step(
    model: object,
    arguments: Sequence[Any],
    field: object,
    column: str | None,
    limits: tuple[object, object],
    version: object,
    batch_size: int,
    memory: int | str | None,
) -> Score:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.score`, or raises ``UsageError``."""
    if not callable(model):
        raise UsageError(
            f"score() needs a class or a function, got {type(model).__name__}: use classify() for a fastText model"
        )
    if isinstance(model, type) and "__call__" not in dir(model):
        remedy = "give it a method __call__(self, texts) that returns a score for each text"
        raise UsageError(f"instances of {model.__name__} cannot be called: {remedy}")
    user_model = UserModel("score", model, arguments)
    minimum = limit_of("min", limits[0])
    maximum = limit_of("max", limits[1])
    if minimum is not None and maximum is not None and minimum > maximum:
        raise UsageError(f"min is above max, so nothing would be kept: {minimum} and {maximum}: swap them")
    column = name_of("column", column, is_optional=True)
    if not column and minimum is None and maximum is None:  # else the step would have no effect
        column = DEFAULT_COLUMN
    check_number("batch_size", batch_size, 1, BATCH_MAX)
    return Score(
        user_model,
        field_of(field),
        column,
        minimum,
        maximum,
        "" if version is None else str(version),
        batch_size,
        reserved_bytes(memory),
        argument_digests(arguments),
        _returns_floats(model),
    )


def _returns_floats(model: Callable[..., Any]) -> bool:
    """Returns whether the model's return annotation declares a sequence of floats."""
    function = model if isinstance(model, types.FunctionType | types.MethodType) else model.__call__  # type: ignore[operator]
    annotation = getattr(function, "__annotations__", {}).get("return")  # a string, if it is postponed
    return _FLOATS.fullmatch(str(annotation)) is not None


def with_members(step: Score, members_by_task: Iterable[Iterable[tuple[str, str]]]) -> Score:
    """Returns the step with the keys and value types of the dicts that the model returned in any task.

    Raises:
        UserCodeError: the model has returned both numbers and dicts, or too many different keys.
    """
    kinds: dict[str, str] = {}
    for members in members_by_task:
        for name, kind in members:
            kinds[name] = kind if kinds.get(name, kind) == kind else "json"
    _check_members(step, kinds)
    has_dicts = bool(kinds) and _NUMBER not in kinds
    return msgspec.structs.replace(step, members=tuple(sorted(kinds.items())) if has_dicts else None)


def _check_members(step: Score, kinds: Mapping[str, str]) -> None:
    if _NUMBER in kinds and len(kinds) > 1:
        raise UserCodeError("the model of score() has returned both numbers and dicts: return one kind, or None")
    if len(kinds) > MEMBERS_MAX:
        remedy = "return the same keys for all texts"
        raise UserCodeError(
            f"the model of score() has returned dicts with over {MEMBERS_MAX:,} different keys: {remedy}"
        )


def score_documents(scan: Scan) -> None:
    """Runs a task of the pass that calls the user's ``score()`` model."""
    _Scorer(scan, scan.task.step).run()


class _Scorer:
    """Collects a scan's texts into batches, calls the model, and sends the scores to later passes."""

    def __init__(self, scan: Scan, step: Score) -> None:
        self._scan = scan
        self._step = step
        self._texts: list[str] = []  # the pending batch for the model
        self._positions: list[int] = []
        self._first_place = ""
        self._types: dict[str, str] = {}
        self._name, self._call = load_model(scan.task, step.memory)

    def run(self) -> None:
        """Scores all documents that earlier steps have kept."""
        scan = self._scan
        for batches in scan.spans():
            frame = -1
            for _ in batches:
                check_new(scan, self._step)
                if scan.reader.frame != frame:
                    frame = scan.reader.frame
                    self._flush()
                self._add_batch()
            self._flush()
        scan.task.summary.members = sorted(self._types.items())

    def _add_batch(self) -> None:
        """Queues the kept texts of the scan's batch, and calls the model whenever ``batch_size`` texts are queued."""
        scan = self._scan
        unit = "byte" if scan.reader.unit == "line" else "row"
        for position, place, text in zip(scan.batch.positions, scan.batch.places, scan.batch.strings(), strict=True):
            if text is None:
                continue
            if not self._texts:
                self._first_place = f"{shown(scan.span.path)}, {unit} {place + (unit == 'row')}"
            self._texts.append(text)
            self._positions.append(position)
            if len(self._texts) == self._step.batch_size:
                self._flush()

    def _describe_batch(self) -> str:
        return f"the batch of {len(self._positions):,} texts from {self._first_place}"

    def _flush(self) -> None:
        """Calls the model on the pending texts, validates the result, and sends the scores."""
        if not self._texts:
            return
        with UserCode(self._describe_batch):
            returned = _plain(self._call(self._texts))
            is_sequence = hasattr(returned, "__iter__") and not isinstance(returned, str | bytes | Mapping)
            scores = list(map(_plain, returned)) if is_sequence else None
        remedy = "the model must take a list of texts, and return a list with a number or a dict for each text"
        if scores is None:
            raise UserCodeError(
                f"{self._name} returned {shown_value(returned)[:60]}: {self._describe_batch()}: {remedy}"
            )
        if len(scores) != len(self._positions):
            raise UserCodeError(f"{self._name} returned {len(scores):,} scores: {self._describe_batch()}: {remedy}")
        task = self._scan.task
        for position, score in zip(self._positions, scores, strict=True):
            send(task.writer, OWN, position, self._encoded(score))
        self._texts = []  # not cleared, because the model may keep the list
        self._positions = []
        _check_members(self._step, self._types)
        task.env.progress(0)

    def _encoded(self, score: Any) -> bytes:
        """Validates a score, records its type, and returns it as JSON."""
        if isinstance(score, int | float):
            if isinstance(score, float) and not math.isfinite(score):
                raise self._bad_score_error(score, "return a finite number, or None for a text without a score")
            self._types[_NUMBER] = "float"
            return msgspec.json.encode(float(score) if self._step.returns_floats else score)
        if score is None:
            return b"null"
        if self._step.returns_floats:
            raise self._bad_score_error(
                score, "return numbers, as the model's return annotation says, or remove the annotation"
            )
        if not isinstance(score, Mapping):
            raise self._bad_score_error(score, "return a number or a dict for each text")
        members = {key: _plain(value) for key, value in score.items()}
        is_limited = self._step.min is not None or self._step.max is not None
        if is_limited and not isinstance(members.get(LIMITED_KEY, ""), int | float | None):
            raise self._bad_score_error(
                score, f"min and max apply to a number under the key {LIMITED_KEY!r}: add that key"
            )
        for key, value in members.items():
            if not isinstance(key, str) or not key:
                raise self._bad_score_error(score, "its keys must be non-empty strings")
            if value is not None:
                kind = _type_of(value)
                self._types[key] = kind if self._types.get(key, kind) == kind else "json"
        try:
            return msgspec.json.encode(members, enc_hook=_to_list)
        except (TypeError, ValueError, RecursionError):
            raise self._bad_score_error(score, "return only values that JSON can hold") from None

    def _bad_score_error(self, score: object, remedy: str) -> UserCodeError:
        return UserCodeError(
            f"{self._name} returned the score {shown_value(score)[:80]}: {self._describe_batch()}: {remedy}"
        )


def _type_of(value: Any) -> str:
    if isinstance(value, list | tuple) and all(type(_plain(element)) in (int, float) for element in value):
        return "floats"
    return _TYPES.get(type(value), "json")


def _plain(value: Any) -> Any:
    """Converts an array, a tensor or a NumPy scalar to built-in Python values."""
    return value.tolist() if hasattr(value, "tolist") else value


def _to_list(value: Any) -> Any:
    if not hasattr(value, "tolist"):
        raise TypeError(type(value).__name__)
    return value.tolist()


def by_scores(scan: Scan, number: int, step: Score) -> Callable[[], None]:
    """Returns the filter with which later passes receive the scores, apply min and max, and add the score column."""
    batch = scan.batch
    records = scan.task.records(f"scores {number}")

    def apply() -> None:
        scores = batch.receive(records)
        if step.min is not None or step.max is not None:
            _remove_outside(scores, batch.reasons, step)
        if step.column:
            add_column(scan, step.column, scores)

    return apply


def _remove_outside(scores: Sequence[bytes | None], reasons: list[bytes | None], step: Score) -> None:
    """Sets a removal reason for each kept document whose score is null or outside the step's min and max."""
    for index, raw_score in enumerate(scores):
        if raw_score is None or reasons[index] is not None:
            continue
        score = msgspec.json.decode(raw_score)
        if isinstance(score, dict):
            score = score[LIMITED_KEY]
        if step.min is not None and (score is None or score < step.min):
            limit = step.min
        elif step.max is not None and (score is None or score > step.max):
            limit = step.max
        else:
            continue
        value = b"null" if score is None else b"%r" % +score  # a bool becomes a number
        reasons[index] = b',"rule":"score","value":%b,"limit":%r' % (value, limit)
