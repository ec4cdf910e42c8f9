"""Counts the documents and tokens that each step removes, by source and language, and keeps examples, for the page.

Nothing here depends on where tasks end. The examples of a rule are those with the smallest hashes. So are the sources
and languages that are told apart, if there are too many: a value that the job keeps was kept by every task.
"""

from __future__ import annotations

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.corpus.steps import Mask, Mix
from mrcore.corpus.values import utf8_of, value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.scan import Scan

KEPT = -1  # in the place of a step's number
EXAMPLES = 3  # of each rule
EXAMPLE_CHARACTERS = 400
VALUES_MAX = 2000  # of sources, and of languages
VALUE_CHARACTERS = 100
UNKNOWN = "(unknown)"
LANGUAGE_COLUMNS = ("language", "lang")
COLUMNS = ("url", "source", *LANGUAGE_COLUMNS)  # that the page reads, where documents have them

Counts = list[int]
"""Documents that are removed or kept, documents that are only changed, and tokens."""


class Example(msgspec.Struct, frozen=True, array_like=True, order=True):
    """A document that a rule has removed or changed. Its reason is in JSON."""

    hash: int
    name: str
    reason: str
    text: str


class Attribution(msgspec.Struct):
    """What a task or a job has counted.

    Attributes:
        rules: by the number of a step and its rule.
        groups: by ``source`` or ``language``, by its value, and by the number of a step.
    """

    rules: dict[int, dict[str, Counts]] = {}
    groups: dict[str, dict[str, dict[int, Counts]]] = {}
    examples: dict[int, dict[str, list[Example]]] = {}

    def add(self, step: int, rule: str, counts: Counts, values: dict[str, str]) -> None:
        """Adds documents, given their source and their language."""
        _add_counts(self.rules.setdefault(step, {}).setdefault(rule, [0, 0, 0]), counts)
        for dimension, value in values.items():
            of_value = self.groups.setdefault(dimension, {}).setdefault(value, {})
            _add_counts(of_value.setdefault(step, [0, 0, 0]), counts)

    def merge(self, other: Attribution) -> None:
        """Adds what a task has counted."""
        for step, rules in other.rules.items():
            for rule, counts in rules.items():
                self.add(step, rule, counts, {})
        for dimension, values in other.groups.items():
            for value, steps in values.items():
                of_value = self.groups.setdefault(dimension, {}).setdefault(value, {})
                for step, counts in steps.items():
                    _add_counts(of_value.setdefault(step, [0, 0, 0]), counts)
        for step, of_rules in other.examples.items():
            for rule, examples in of_rules.items():
                known = self.examples.setdefault(step, {}).setdefault(rule, [])
                known[:] = sorted({*known, *examples})[:EXAMPLES]
        self.trim()

    def trim(self) -> None:
        """Forgets the values beyond the limit. Their documents still count for their rules."""
        for values in self.groups.values():
            if len(values) > VALUES_MAX:
                for value in sorted(values, key=lambda value: xxh3_64_intdigest(value.encode()))[VALUES_MAX:]:
                    del values[value]


def _add_counts(total: Counts, counts: Counts) -> None:
    for index, count in enumerate(counts):
        total[index] += count


def text_field_of(job: CorpusJob) -> str:
    """Returns the field whose tokens the page counts: that of the last step that has one."""
    return next((step.field for step in reversed(job.steps) if hasattr(step, "field")), "text")


class Attributor:
    """Watches the filters of the pass that makes the reports. Without a tokenizer, it counts bytes as tokens."""

    def __init__(self, scan: Scan) -> None:
        self._scan = scan
        self._job = scan.task.job
        self._field = text_field_of(self._job)
        self._masks = [step for step in self._job.filters if isinstance(step, Mask)]
        self._encoder = None
        if self._job.tokenizer:
            from mrcore.corpus.tokens.encoding import BatchEncoder

            self._encoder = BatchEncoder(scan)
        self.attribution = Attribution()
        self._texts: list[str | None] = []  # of the batch, as the steps so far have left them; None: removed
        self._edits: dict[int, int] = {}  # how many edits of each document are counted
        self._events: list[tuple[int, int, bytes, Counts, str]] = []  # document, step, reason, counts, text

    def begin_batch(self) -> None:
        """Takes the texts before any filter. A document without one is left to the steps that need it."""
        self._scan.read_texts(self._field)
        self._texts = self._scan.batch.strings()
        self._scan.batch.forget_texts()
        self._edits = {}
        self._events = []

    def _tokens(self, index: int, text: str) -> int:
        if self._encoder is None:
            return len(text.encode())
        return len(self._encoder.encode(index, text)) // self._encoder.width

    def after_step(self, number: int) -> None:
        """Takes what a step has done to the batch."""
        batch = self._scan.batch
        step = self._job.steps[number]  # the log counts as the end, and only marks what is malformed
        rewritten = batch.strings() if step.rewrites and getattr(step, "field", "") == self._field else self._texts
        for index, (text, reason) in enumerate(zip(self._texts, batch.reasons, strict=True)):
            if text is None:
                continue
            if reason is not None:
                self._texts[index] = None
                if reason:  # else it is malformed
                    self._events.append((index, number, reason, [1, 0, self._tokens_at(number, index, text)], text))
            elif step.rewrites and (edits := batch.edits.get(index, [])[self._edits.get(index, 0) :]):
                self._edits[index] = len(batch.edits[index])
                shorter = rewritten[index] or ""
                self._texts[index] = shorter
                lost = 0 if isinstance(step, Mask) else self._tokens(index, text) - self._tokens(index, shorter)
                self._events += [(index, number, edit, [0, 1, lost], text) for edit in edits]

    def _tokens_at(self, number: int, index: int, text: str) -> int:
        """Counts the tokens of a document, unless it has reached the tokenizer's own pass."""
        if number < len(self._job.filters) or not self._scan.counted:
            return self._tokens(index, text)
        return int.from_bytes((self._scan.counted[index] or b"")[:4], "little")

    def end_batch(self) -> None:
        """Counts the batch, whose languages are known only now."""
        scan = self._scan
        dimensions = {"source": self._sources(), "language": self._languages()}
        last = len(self._job.filters)
        for index, text in enumerate(self._texts):
            if text is not None:
                self._events.append((index, KEPT, b"", [1, 0, self._tokens_at(last, index, text)], text))
        ids = scan.batch.column(0)
        urls = scan.column("url")
        for index, step, reason, counts, text in self._events:
            rule = reason.split(b'"', 4)[3].decode() if reason else ""
            self.attribution.add(step, rule, counts, {name: values[index] for name, values in dimensions.items()})
            if step != KEPT and not isinstance(self._job.steps[step], Mask):
                self._offer_example(step, rule, urls[index] or ids[index], reason, text)
        self.attribution.trim()

    def _offer_example(self, step: int, rule: str, written_name: bytes, reason: bytes, text: str) -> None:
        examples = self.attribution.examples.setdefault(step, {}).setdefault(rule, [])
        key = xxh3_64_intdigest(written_name + text[:EXAMPLE_CHARACTERS].encode())
        if len(examples) == EXAMPLES and key > examples[-1].hash:
            return
        # An address may lie across the end of the excerpt, so a little more is masked before the text is cut.
        shown = [
            utf8_of(value_of(written_name)).decode()[: 2 * EXAMPLE_CHARACTERS],
            reason[1:].decode(errors="replace")[: 2 * EXAMPLE_CHARACTERS],
            text[: 2 * EXAMPLE_CHARACTERS],
        ]
        for mask in self._masks:
            from mrcore.corpus.masking import masked

            shown = [masked(mask, part) for part in shown]
        name, members, excerpt = [
            part[:EXAMPLE_CHARACTERS] + ("…" if len(part) > EXAMPLE_CHARACTERS else "") for part in shown
        ]
        examples[:] = sorted({*examples, Example(key, name, members, excerpt)})[:EXAMPLES]

    def _sources(self) -> list[str]:
        """Returns the column of ``by`` unless that is the language, or else ``source``; or else where the file is."""
        scan = self._scan
        job = self._job
        arguments = scan.task.arguments
        if isinstance(job.shuffle, Mix):
            return [job.shuffle.sources[arguments.source]] * scan.batch.count
        languages = [*LANGUAGE_COLUMNS, *[name for step in job.filters for name, _ in step.new_columns]]
        column = job.end.by if job.end.by and job.end.by not in languages else "source"
        return _names_of(scan.column(column), arguments.origins[scan.span.document])

    def _languages(self) -> list[str]:
        scan = self._scan
        columns = (scan.column(name) for name in LANGUAGE_COLUMNS)
        return _names_of(scan.languages or next(filter(any, columns), [b""] * scan.batch.count), UNKNOWN)


def _names_of(values: Sequence[bytes | None], default: str) -> list[str]:
    distinct = dict.fromkeys(values)
    names = {written: utf8_of(value_of(written or b"")).decode()[:VALUE_CHARACTERS] or default for written in distinct}
    return [names[written] for written in values]
