"""The steps of a corpus job as plain data, and the checks of their options. Plans and task specs contain them."""

from __future__ import annotations

import itertools
import math
import re
from typing import Any

import msgspec

from mrcore.base.config import MIB
from mrcore.corpus.quality_rules import QualityRules
from mrcore.engine.expr.expressions import Expression, show
from mrcore.engine.operators.row_spec import Sampling
from mrcore.errors import UsageError, did_you_mean
from mrcore.formats.row_form import Column
from mrcore.kernels.strings.normalization import FORMS
from mrcore.plan.options import check_number

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


TOKENIZER_BYTES = 128 * MIB  # for the tokenizer of statistics, and what it needs for an ordinary document
HASHES = 112
HASHES_MAX = 1120
WORDS_MAX = 64
SEED_MAX = (1 << 64) - 1
SELECTED_FIELDS_MAX = 8  # of reference documents; every selection of so many fields is compared, which makes 255
_MULTIPLES = {"": 1, "K": 10**3, "M": 10**6, "B": 10**9, "G": 10**9, "T": 10**12}
_ROWS_LEAST = 4  # without a check, the 16 bits of fewer hashes would link unrelated documents


class Step(msgspec.Struct, frozen=True, tag=str.lower, repr_omit_defaults=True):
    """Base class. The tag is the name of the method."""

    @property
    def name(self) -> str:
        """That of the method."""
        return str(self.__struct_config__.tag)

    @property
    def rewrites(self) -> bool:
        """Whether it may change texts."""
        return False

    @property
    def columns(self) -> tuple[str, ...]:
        """The fields that it reads beside the text."""
        return ()

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        """The name and the type of each column that it adds. The type is ``json`` if only the job can tell it."""
        return ()

    @property
    def reserved_bytes(self) -> int:
        """The memory of its model or tokenizer, which only its own pass holds."""
        return 0

    @property
    def slowdown(self) -> int:
        """About how many times longer than a word count it takes for the same text."""
        return 1

    def _options_without(self, *names: str) -> dict[str, Any]:
        """Returns its fields as plain values, without some that are no options or only repeat others."""
        fields = msgspec.to_builtins(self, enc_hook=repr)
        return {name: value for name, value in fields.items() if name not in ("type", *names)}

    @property
    def options(self) -> dict[str, Any]:
        """What decides its result, for manifests."""
        return self._options_without()

    def __str__(self) -> str:
        return self.name + repr(self).removeprefix(type(self).__name__)

    def describe(self) -> str:
        """Returns its text in ``explain()``."""
        return str(self)


class Where(Step, frozen=True):
    """Keeps the rows for which a condition on some columns is true."""

    condition: Expression
    reads: tuple[Column, ...]

    @property
    def options(self) -> dict[str, Any]:
        """None, because a condition may have a secret."""
        return {}

    def describe(self) -> str:
        return f"filter({show(self.condition)})"


class Sample(Step, frozen=True):
    """Keeps the rows that a scan with this sample keeps."""

    sample: Sampling

    def describe(self) -> str:
        return f"sample {self.sample.fraction}"


class Quality(Step, frozen=True):
    """See :meth:`mrcore.Dataset.quality`."""

    rules: QualityRules
    field: str = "text"

    @property
    def rewrites(self) -> bool:
        """Whether a rule removes lines."""
        return self.rules.rewrites

    def __str__(self) -> str:
        return f"quality({len(self.rules.limits) + len(self.rules.line_rules)} rules)"


class Dedup(Step, frozen=True):
    """See :meth:`mrcore.Dataset.dedup`. ``against_field`` is empty if there are no reference documents."""

    field: str = "text"
    of: str = "documents"
    near: float | None = None
    normalize: bool = False
    keep: str = "first"
    within: str = ""
    against_field: tuple[str, ...] = ()
    ngram: int = 5
    bands: int = 14
    rows: int = 8
    seed: int = 0
    clusters: str = "checked"
    unicode_form: str = ""

    @property
    def options(self) -> dict[str, Any]:
        """Without an unused Unicode form, so that a job of a release that lacked the option is still the same job."""
        return {name: value for name, value in super().options.items() if name != "unicode_form" or value}

    @property
    def rewrites(self) -> bool:
        """Whether it removes lines or paragraphs."""
        return self.of != "documents"

    @property
    def ranked_by(self) -> str:
        """The column of ``keep``, if any."""
        return self.keep.partition(":")[2]

    @property
    def columns(self) -> tuple[str, ...]:
        """Those of ``keep`` and ``within``."""
        return tuple(filter(None, (self.ranked_by, self.within)))

    @property
    def least(self) -> int:
        """How many hashes of near duplicates are equal at least; 0: that is not checked."""
        share = (self.near or 0) if self.clusters == "checked" else 0
        return math.ceil(round(share * self.bands * self.rows, 9))


class Decontaminate(Step, frozen=True):
    """See :meth:`mrcore.Dataset.decontaminate`."""

    field: str = "text"
    against_field: tuple[str, ...] = ("text",)
    n: int = 13
    ignore_common: int | None = None

    def __post_init__(self) -> None:
        check_number("n", self.n, 1, WORDS_MAX)
        if self.ignore_common is not None:
            check_number("ignore_common", self.ignore_common, 1, SEED_MAX)


class Extract(Step, frozen=True):
    """Makes JSON lines of other files, and removes the web pages that have no text.

    Attributes:
        kind: ``warc``, which includes WET; or ``files``, where each file is a document.
        is_verbatim: of files: ``id`` is the whole path, and ``text`` any bytes, both as Latin-1.
        keep_html: the text of a web page is its HTML, and not its main content.
        headers: the names of the HTTP and WARC headers that become columns.
    """

    kind: str
    is_verbatim: bool = False
    keep_html: bool = False
    headers: tuple[str, ...] = ()

    @property
    def options(self) -> dict[str, Any]:
        """Without unused options, so that a job of a release that lacked them is still the same job."""
        return {name: value for name, value in super().options.items() if value}

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        names = ("id", "url", "date", *self.headers, "text") if self.kind == "warc" else ("id", "text")
        return tuple([(name, "string") for name in names])

    def __str__(self) -> str:
        return "extract()"


class Classify(Step, frozen=True):
    """See :meth:`mrcore.Dataset.classify`.

    Attributes:
        model: as the user has named it.
        path: of its file, on the driver's machine.
        digest: of that file.
        memory: the bytes of the tables that a task needs at least.
    """

    model: str
    path: str
    digest: str
    memory: int
    field: str = "text"
    keep: tuple[str, ...] = ()
    min: float | None = None
    label: str = ""
    column: str = ""

    @property
    def options(self) -> dict[str, Any]:
        return self._options_without("path", "memory")

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        return ((self.column, "string"), (f"{self.column}_score", "float")) if self.column else ()

    @property
    def reserved_bytes(self) -> int:
        return self.memory

    @property
    def slowdown(self) -> int:
        return 16

    def __repr__(self) -> str:
        return f"Classify({self.options})"  # the identity of a job has this text

    def __str__(self) -> str:
        return _call("classify", self.model, keep=list(self.keep), min=self.min, label=self.label, column=self.column)


class Score(Step, frozen=True):
    """See :meth:`mrcore.Dataset.score`.

    Attributes:
        model: a :class:`mrcore.corpus.user_models.UserModel`. Tasks get the model with their code instead.
        digests: of the files that the model's arguments name.
        returns_floats: its annotation says so, which gives the column a type before the job.
        members: the names and types of the values in the dicts that the model has returned; None if it has returned
            numbers. The driver sets it after the model's pass.
    """

    model: Any
    field: str = "text"
    column: str = ""
    min: float | None = None
    max: float | None = None
    version: str = ""
    batch_size: int = 32
    memory: int = 0
    digests: tuple[str, ...] = ()
    returns_floats: bool = False
    members: tuple[tuple[str, str], ...] | None = None

    @property
    def options(self) -> dict[str, Any]:
        return self._options_without("memory", "members")

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        return ((self.column, "float" if self.returns_floats else "json"),) if self.column else ()

    @property
    def reserved_bytes(self) -> int:
        return self.memory

    def __repr__(self) -> str:
        return f"Score({self.options})"  # the identity of a job has this text

    def __str__(self) -> str:
        return _call("score", self.model, column=self.column, min=self.min, max=self.max)


class Rewrite(Step, frozen=True):
    """See :meth:`mrcore.Dataset.rewrite`.

    Attributes:
        model, digests: as in :class:`Score`.
        function: the name of the model, for reports.
        passed_columns: whose values the function gets after the text.
    """

    model: Any
    function: str
    field: str = "text"
    passed_columns: tuple[str, ...] = ()
    version: str = ""
    memory: int = 0
    digests: tuple[str, ...] = ()

    @property
    def options(self) -> dict[str, Any]:
        return self._options_without("model", "memory", "passed_columns") | {"columns": self.columns}

    @property
    def rewrites(self) -> bool:
        return True

    @property
    def columns(self) -> tuple[str, ...]:
        return self.passed_columns

    @property
    def reserved_bytes(self) -> int:
        return self.memory

    def __repr__(self) -> str:
        return f"Rewrite({self.options})"  # the identity of a job has this text

    def __str__(self) -> str:
        return _call("rewrite", self.model, columns=list(self.columns))


class Block(Step, frozen=True):
    """See :meth:`mrcore.Dataset.block`.

    Attributes:
        domains, urls: each a :class:`mrcore.corpus.blocklist.EntryList` or None. Tasks get only the hashes.
        digest: of both lists.
    """

    domains: Any
    urls: Any
    digest: str
    url_field: str = "url"

    @property
    def columns(self) -> tuple[str, ...]:
        return (self.url_field,)

    def __str__(self) -> str:
        return _call("block", domains=self.domains, urls=self.urls)


class Mask(Step, frozen=True):
    """See :meth:`mrcore.Dataset.mask`. A replacement of None leaves those addresses alone."""

    field: str = "text"
    email: str | None = "email@example.com"
    ip: str | None = "192.0.2.1"

    @property
    def rewrites(self) -> bool:
        return True


class Shuffle(Step, frozen=True):
    """See :meth:`mrcore.Dataset.shuffle`."""

    seed: int = 0

    def __post_init__(self) -> None:
        check_number("seed", self.seed, 0, SEED_MAX)


class Mix(Shuffle, frozen=True):
    """See :func:`mrcore.mix`. The first sources of its stage are those of the mix.

    Attributes:
        sources: their names in reports.
        tokens: the budget.
        tokenizer, digest, tokenizer_bytes: empty until the planner has taken them from ``write_tokens()``.
    """

    sources: tuple[str, ...] = ()
    weights: tuple[float, ...] = ()
    tokens: int = 0
    max_epochs: float = 4
    field: str = "text"
    tokenizer: str = ""
    digest: str = ""
    tokenizer_bytes: int = 0

    @property
    def options(self) -> dict[str, Any]:
        return self._options_without("tokenizer_bytes")

    @property
    def reserved_bytes(self) -> int:
        return self.tokenizer_bytes

    @property
    def slowdown(self) -> int:
        return 16

    def __str__(self) -> str:
        return _call("mix", weights=list(self.weights), tokens=self.tokens, seed=self.seed)


class Stats(Step, frozen=True):
    """See :meth:`mrcore.Dataset.stats`."""

    field: str = "text"
    by: str = ""
    tokens: str = ""
    special_as_text: bool = False

    @property
    def options(self) -> dict[str, Any]:
        """Without an unused option, so that a job of a release that lacked it is still the same job."""
        return self._options_without(*[] if self.special_as_text else ["special_as_text"])

    @property
    def reserved_bytes(self) -> int:
        return TOKENIZER_BYTES if self.tokens else 0


class Write(Step, frozen=True, tag="write_like"):
    """See :meth:`mrcore.Dataset.write_like`.

    Attributes:
        single: all records go into one file or pipe.
        compression: None: that of each input.
        is_stored: a later stage reads the files, so their names only have to keep order and Hive partitions.
        named_format: what the name of a single file says.
        has_report_folder: the reports go to a sink of their own.
        html: the reports include a page.
        tokenizer: with which that page counts tokens; empty: that of a mix, or none.
        tokenizer_bytes: its memory.
    """

    mark: str = ""
    by: str = ""
    reducers: int | None = None
    single: bool = False
    compression: str | None = None
    is_stored: bool = False
    named_format: str = ""
    has_report_folder: bool = False
    partition_by: str = ""
    html: bool = False
    tokenizer: str = ""
    tokenizer_bytes: int = 0

    @property
    def reserved_bytes(self) -> int:
        return self.tokenizer_bytes

    @property
    def writes_reports(self) -> bool:
        """Whether there is a place for reports."""
        return self.has_report_folder or not (self.single or self.is_stored)


class Tokenize(Write, frozen=True, tag="write_tokens"):
    """See :meth:`mrcore.Dataset.write_tokens`.

    Attributes:
        digest: of the tokenizer.
        to: the layout of the shards.
        bos, eos: a token with its id, or None.
    """

    digest: str = ""
    field: str = "text"
    to: str = "megatron"
    dtype: str = "uint16"
    bos: tuple[str, int] | None = None
    eos: tuple[str, int] | None = None
    shard_tokens: int = 0

    @property
    def options(self) -> dict[str, Any]:
        unrelated = [name for name in Write.__struct_fields__ if name != "tokenizer"]
        return self._options_without(*unrelated)

    @property
    def slowdown(self) -> int:
        return 16

    def __str__(self) -> str:
        return _call("write_tokens", tokenizer=self.tokenizer, to=self.to, dtype=self.dtype)


Filter = Where | Sample | Quality | Dedup | Decontaminate | Extract | Classify | Score | Rewrite | Block | Mask
Verb = Quality | Dedup | Decontaminate | Extract | Classify | Score | Rewrite | Block | Mask | Shuffle


def _call(method: str, *arguments: object, **keywords: object) -> str:
    """Returns the text of a call, without the keywords that have no value."""
    named = [f"{name}={value!r}" for name, value in keywords.items() if value not in (None, "", [])]
    return f"{method}({', '.join([*map(repr, arguments), *named])})"


def name_of(what: str, name: object, *, is_optional: bool = False) -> str:
    """Returns the name of a column, or an empty one for None if that is allowed; else raises ``UsageError``."""
    if name is None and is_optional:
        return ""
    if not isinstance(name, str) or not name or name.encode(errors="ignore").decode() != name:
        raise UsageError(f"{what} must be the name of a column, such as 'text' or 'meta.url', got {name!r}")
    return name


def field_of(field: object) -> str:
    """Returns the name of the text: a column, or several with commas between them; else raises ``UsageError``."""
    if isinstance(field, list | tuple) and field:
        return ",".join([name_of("field", name) for name in field])
    return name_of("field", field)


def limit_of(what: str, limit: object) -> float | None:
    """Returns an optional bound for scores, or raises ``UsageError``."""
    if limit is None:
        return None
    if isinstance(limit, bool) or not isinstance(limit, int | float) or not math.isfinite(limit):
        raise UsageError(f"{what} must be a number, such as 0.5, got {limit!r}")
    return limit


def count_of(what: str, count: object) -> int:
    """Returns a positive number of tokens, which may be written as ``10B`` or ``500M``; else raises ``UsageError``."""
    from decimal import Decimal

    written = re.fullmatch(r"(?i)(\d+(?:\.\d+)?(?:e\d\d?)?) ?([KMBGT]?)", str(count).replace("_", ""))
    number = 0 if written is None else int(Decimal(written[1]) * _MULTIPLES[written[2].upper()])
    if not 0 < number < 1 << 62:
        raise UsageError(f"{what} must be a positive number of tokens, such as 250000, 500M or 10B, got {count!r}")
    return number


def against_fields(names: str | Sequence[str] | None, field: str) -> tuple[str, ...]:
    """Returns the fields of reference documents; by default, that of the corpus."""
    names = names.split(",") if isinstance(names, str) else names
    listed = names if isinstance(names, list | tuple) and names else [field if names is None else names]
    return tuple([name_of("against_field", name) for name in listed])


def field_selections(count: int) -> list[tuple[int, ...]]:
    """Returns the indexes of the fields that are joined into each text of a reference document with so many fields.

    Each text of fewer fields is among them, so a further field never loses a match. Beyond
    :data:`SELECTED_FIELDS_MAX` fields that would be too many texts, and only adjacent fields are joined.
    """
    if count > SELECTED_FIELDS_MAX:
        return [tuple(range(start, stop)) for start, stop in itertools.combinations(range(count + 1), 2)]
    return [selection for size in range(count) for selection in itertools.combinations(range(count), size + 1)]


def stats_step(field: object, by: str | None, tokens: object, special_as_text: bool = False) -> Stats:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.stats`, or raises ``UsageError``."""
    from mrcore.formats.text.token_counts import tokenizer_name

    by = name_of("by", by, is_optional=True)
    if special_as_text and tokens is None:
        raise UsageError("--special-as-text (special_as_text=) applies only to token counts: add --tokens (tokens=)")
    return Stats(field_of(field), by, "" if tokens is None else tokenizer_name(tokens), bool(special_as_text))


def share_found(similarity: float, bands: int, rows: int) -> float:
    """Returns the probability that two documents with this Jaccard similarity share a band."""
    return 1 - (1 - similarity**rows) ** bands


def dedup_step(
    field: object,
    of: str,
    near: float | None,
    normalize: bool,
    keep: str,
    within: str | None,
    against_field: tuple[str, ...],
    unicode_form: str | None = None,
    **minhash: Any,
) -> Dedup:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.dedup`, or raises ``UsageError``."""
    check_choice("of", of, ("documents", "paragraphs", "lines"))
    if not (isinstance(keep, str) and keep[:4] in ("max:", "min:") and keep[4:]):
        check_choice("keep", keep, ("first", "longest", "max:COLUMN", "min:COLUMN"))
    within = name_of("within", within, is_optional=True)
    if unicode_form is not None:
        unicode_form = str(unicode_form).upper()
        check_choice("unicode_form", unicode_form, FORMS)
    step = Dedup(
        field_of(field), of, None, bool(normalize), keep, within, against_field, unicode_form=unicode_form or ""
    )
    given = {name: value for name, value in minhash.items() if value is not None}
    if near is None or near is False:
        if given:
            raise UsageError(f"{next(iter(given))} applies only to near duplicates: add --near (near=0.8), or omit it")
        return step
    near = 0.8 if near is True else near
    if not isinstance(near, int | float) or not 0.1 <= near <= 1:
        raise UsageError(f"near out of range: {near!r}: write a Jaccard similarity from 0.1 to 1, such as 0.8")
    if step.rewrites:
        raise UsageError(f"near duplicates are whole documents, not {of}: deduplicate these in a step of their own")
    for name, least, most in ("ngram", 1, WORDS_MAX), ("bands", 1, HASHES_MAX), ("rows", 1, HASHES_MAX):
        check_number(name, given.get(name, least), least, most)
    check_number("seed", given.get("seed", 0), 0, SEED_MAX)
    check_choice("clusters", given.get("clusters", "checked"), ("checked", "components"))
    counts = range(1, min(HASHES, HASHES_MAX // given.get("bands", 1)) + 1)
    enough = [rows for rows in counts if share_found(near, given.get("bands", HASHES // rows), rows) >= 0.9]
    rows = given.setdefault("rows", max(enough, default=1))
    if (bands := given.setdefault("bands", max(1, HASHES // rows))) * rows > HASHES_MAX:
        raise UsageError(f"{bands} bands of {rows} rows are more than {HASHES_MAX:,} hashes: lower one of them")
    if given.get("clusters") == "components" and rows < _ROWS_LEAST:
        raise UsageError(f"components need bands of {_ROWS_LEAST} rows or more, not {rows}: raise near or rows")
    return msgspec.structs.replace(step, near=float(near), **given)


def check_choice(what: str, value: object, known: Sequence[str]) -> None:
    """Raises ``UsageError`` unless a value is among the known ones."""
    if value not in known:
        raise UsageError(f"{what} cannot be {value!r}{did_you_mean(str(value), known, 'write ' + ', '.join(known))}")
