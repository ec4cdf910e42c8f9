"""The steps of a corpus job as plain data, and the checks of their options. Plans and task specs contain them.

Some code checks for particular classes of steps, and ignores all others:

- If a step changes texts, add its class to ``_check_mark`` and ``_check_rewrites`` in ``mrcore/corpus/checks.py``, like
  ``Rewrite``.
- If a step reads other ``columns`` in its filter, add its class to ``_columns_of_steps`` in ``mrcore/corpus/scan.py``
  and ``_columns_first_read`` in ``mrcore/stages/corpus/passes.py``, like ``Block``.
- If a step adds ``new_columns``, add its class to ``_columns_of_steps``, ``repeats`` in ``mrcore/corpus/job.py`` and
  ``batch_columns_read_by`` in ``mrcore/corpus/filters.py``, like ``Classify``.
- If a step has ``reserved_bytes`` for its pass, add its class to the constructor of ``Scan`` in
  ``mrcore/corpus/scan.py``, like ``Classify``.
- If a step calls a user function, add its class to every check that names both ``Score`` and ``Rewrite``, in
  ``mrcore/corpus/`` and ``mrcore/stages/corpus/``.
- If a step is a ``DocumentStep`` that a dry run should apply to its sample, add its class to ``_estimate`` in
  ``mrcore/stages/corpus/extraction_estimate.py``, like ``Mask``.
"""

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


TOKENIZER_BYTES = 128 * MIB  # memory for the tokenizer of stats(), including the work on a typical document
HASHES = 112
HASHES_MAX = 1120
WORDS_MAX = 64
SEED_MAX = (1 << 64) - 1
SELECTED_FIELDS_MAX = 8  # up to this many reference fields, all combinations are compared (255 for 8)
SUBSTRING_BYTES = 200  # the default; in C4, this is 44 tokens of GPT-2, and Lee et al. use 50
# The limits of csrc/corpus/mr_passages.h.
SUBSTRING_BYTES_MIN = 32
PASSAGE_BYTES_MAX = 10_000
PASSAGE_UNITS_MAX = 1000
COPIES_MAX = 1_000_000  # a reduce task holds this many copies of a passage
_MULTIPLES = {"": 1, "K": 10**3, "M": 10**6, "B": 10**9, "G": 10**9, "T": 10**12}
_BAND_ROWS_MIN = 4  # unless matches are checked, bands of fewer 16-bit hashes would link unrelated documents


class Step(msgspec.Struct, frozen=True, tag=str.lower, repr_omit_defaults=True):
    """The base class of corpus steps. A step's tag is the name of its API method."""

    @property
    def name(self) -> str:
        """The name of the step's API method."""
        return str(self.__struct_config__.tag)

    @property
    def rewrites(self) -> bool:
        """Whether the step may change texts."""
        return False

    @property
    def columns(self) -> tuple[str, ...]:
        """The fields that the step reads in addition to the text."""
        return ()

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        """The name and type of each column that the step adds. The type is ``json`` if known only at run time."""
        return ()

    @property
    def reserved_bytes(self) -> int:
        """The memory for the step's model or tokenizer, which is needed only during the step's own pass."""
        return 0

    @property
    def slowdown(self) -> int:
        """The step's approximate running time, as a multiple of a word count over the same text."""
        return 1

    def _options_without(self, *names: str) -> dict[str, Any]:
        """Returns the step's fields as plain values, except ``names``, which are redundant or not options."""
        fields = msgspec.to_builtins(self, enc_hook=repr)
        return {name: value for name, value in fields.items() if name not in ("type", *names)}

    @property
    def options(self) -> dict[str, Any]:
        """The options that determine the step's result, for manifests."""
        return self._options_without()

    def __str__(self) -> str:
        return self.name + repr(self).removeprefix(type(self).__name__)

    def describe(self) -> str:
        """Returns the step's text for ``explain()``."""
        return str(self)


class DocumentStep(Step, frozen=True):
    """A filter whose result for a document needs no other part of the corpus, so that it can run in the extraction."""


class Where(DocumentStep, frozen=True):
    """Keeps the rows for which a condition on some columns is true."""

    condition: Expression
    reads: tuple[Column, ...]

    @property
    def options(self) -> dict[str, Any]:
        """Empty, because a condition may contain a secret."""
        return {}

    def describe(self) -> str:
        return f"filter({show(self.condition)})"


class Sample(Step, frozen=True):
    """Samples rows, selecting the same ones as an ordinary scan with this sampling."""

    sample: Sampling

    def describe(self) -> str:
        return f"sample {self.sample.fraction}"


class Quality(DocumentStep, frozen=True):
    """Applies quality rules to each text; see :meth:`mrcore.Dataset.quality`."""

    rules: QualityRules
    field: str = "text"

    @property
    def rewrites(self) -> bool:
        """Whether a rule removes lines."""
        return self.rules.rewrites

    def __str__(self) -> str:
        return f"quality({len(self.rules.limits) + len(self.rules.line_rules)} rules)"


class Dedup(Step, frozen=True):
    """Removes duplicates; see :meth:`mrcore.Dataset.dedup`.

    ``against_field`` is empty if there are no reference documents.
    """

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
    min_bytes: int = 1
    min_units: int = 1
    max_copies: int = 1

    @property
    def options(self) -> dict[str, Any]:
        """The options, omitting unused newer ones so that jobs from older releases keep their identity."""
        unused = [] if self.unicode_form else ["unicode_form"]
        return self._options_without(*unused, *[] if self.finds_passages else ["min_bytes", "min_units", "max_copies"])

    @property
    def finds_passages(self) -> bool:
        """Whether the step does more than keep one copy of each document, line or paragraph."""
        has_limits = (self.min_bytes, self.min_units, self.max_copies) != (1, 1, 1)
        return self.of in ("sentences", "substrings") or self.keep == "none" or has_limits

    @property
    def rewrites(self) -> bool:
        """Whether the step removes parts of texts rather than whole documents."""
        return self.of != "documents"

    @property
    def compares_bytes(self) -> bool:
        """Whether the step needs only the bytes of the texts, and not their characters."""
        return not (self.near or self.normalize or self.unicode_form or self.of in ("sentences", "substrings"))

    @property
    def ranked_by(self) -> str:
        """The column named by ``keep="max:COLUMN"`` or ``keep="min:COLUMN"``; else empty."""
        return self.keep.partition(":")[2]

    @property
    def columns(self) -> tuple[str, ...]:
        """The columns named by ``keep`` and ``within``."""
        return tuple(filter(None, (self.ranked_by, self.within)))

    @property
    def min_equal_hashes(self) -> int:
        """The minimum number of equal MinHash values for near duplicates, or 0 if matches are not checked."""
        share = (self.near or 0) if self.clusters == "checked" else 0
        return math.ceil(round(share * self.bands * self.rows, 9))


class Decontaminate(Step, frozen=True):
    """Removes documents that share n-grams with reference examples; see :meth:`mrcore.Dataset.decontaminate`."""

    field: str = "text"
    against_field: tuple[str, ...] = ("text",)
    n: int = 13
    ignore_common: int | None = None

    def __post_init__(self) -> None:
        check_number("n", self.n, 1, WORDS_MAX)
        if self.ignore_common is not None:
            check_number("ignore_common", self.ignore_common, 1, SEED_MAX)


class Extract(DocumentStep, frozen=True):
    """Converts files to JSON lines, and removes the web pages that have no text.

    Attributes:
        kind: ``warc``, which includes WET; or ``files``, where each file is a document.
        is_verbatim: for ``files``, ``id`` is the full path and ``text`` may be any bytes, both decoded as Latin-1.
        keep_html: a web page's text is its HTML instead of its main content.
        headers: the names of the HTTP and WARC headers that become columns.
    """

    kind: str
    is_verbatim: bool = False
    keep_html: bool = False
    headers: tuple[str, ...] = ()

    @property
    def options(self) -> dict[str, Any]:
        """The options, omitting unset ones so that jobs from older releases keep their identity."""
        return {name: value for name, value in super().options.items() if value}

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        names = ("id", "url", "date", *self.headers, "text") if self.kind == "warc" else ("id", "text")
        return tuple([(name, "string") for name in names])

    def __str__(self) -> str:
        return "extract()"


class Classify(DocumentStep, frozen=True):
    """Labels documents with a fastText model; see :meth:`mrcore.Dataset.classify`.

    Attributes:
        model: the model's file name, or its name on the Hugging Face Hub.
        path: the path of the model file on the driver's machine.
        digest: the digest of the model file.
        memory: the minimum bytes that a task needs for the model's tables.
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
        return f"Classify({self.options})"  # part of the job's identity

    def __str__(self) -> str:
        return _call("classify", self.model, keep=list(self.keep), min=self.min, label=self.label, column=self.column)


class Score(DocumentStep, frozen=True):
    """Scores documents with a user model; see :meth:`mrcore.Dataset.score`.

    Attributes:
        model: a :class:`mrcore.corpus.user_models.UserModel`. Tasks receive the model with their code instead.
        digests: the digests of the files that the model's arguments name.
        returns_floats: the model is annotated to return floats, so the column's type is known before the job runs.
        members: the names and types of the values in the dicts that the model has returned; None if it has returned
            numbers. The driver sets it after the model's pass.
        passed_columns: the columns whose lists of values are passed to the model after the texts.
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
    passed_columns: tuple[str, ...] = ()

    @property
    def options(self) -> dict[str, Any]:
        """The options, omitting unset ``columns`` so that jobs from older releases keep their identity."""
        options = self._options_without("memory", "members", "passed_columns")
        return options | {"columns": self.columns} if self.columns else options

    @property
    def columns(self) -> tuple[str, ...]:
        return self.passed_columns

    @property
    def new_columns(self) -> tuple[tuple[str, str], ...]:
        return ((self.column, "float" if self.returns_floats else "json"),) if self.column else ()

    @property
    def reserved_bytes(self) -> int:
        return self.memory

    def __repr__(self) -> str:
        return f"Score({self.options})"  # part of the job's identity

    def __str__(self) -> str:
        return _call("score", self.model, column=self.column, min=self.min, max=self.max, columns=list(self.columns))


class Rewrite(DocumentStep, frozen=True):
    """Transforms texts with a user function; see :meth:`mrcore.Dataset.rewrite`.

    Attributes:
        model, digests: as in :class:`Score`.
        function: the name of the model, for reports.
        passed_columns: the columns whose values are passed to the function after the text.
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
        return f"Rewrite({self.options})"  # part of the job's identity

    def __str__(self) -> str:
        return _call("rewrite", self.model, columns=list(self.columns))


class Block(DocumentStep, frozen=True):
    """Removes documents whose domain or URL is on a blocklist; see :meth:`mrcore.Dataset.block`.

    Attributes:
        domains, urls: each a :class:`mrcore.corpus.blocklist.EntryList` or None. Tasks get only the hashes.
        digest: the digest of both lists.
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


class Mask(DocumentStep, frozen=True):
    """Replaces e-mail and IP addresses, unless their replacement is None; see :meth:`mrcore.Dataset.mask`."""

    field: str = "text"
    email: str | None = "email@example.com"
    ip: str | None = "192.0.2.1"

    @property
    def rewrites(self) -> bool:
        return True


class Shuffle(Step, frozen=True):
    """Puts the documents in a seeded random order; see :meth:`mrcore.Dataset.shuffle`."""

    seed: int = 0

    def __post_init__(self) -> None:
        check_number("seed", self.seed, 0, SEED_MAX)


class Mix(Shuffle, frozen=True):
    """Fills a token budget from several weighted sources; see :func:`mrcore.mix`.

    Attributes:
        sources: the names of the sources, for reports.
        tokens: the token budget.
        tokenizer, digest, tokenizer_bytes: the tokenizer's name, digest and memory. If ``mix()`` names no tokenizer,
            they are empty until the planner takes them from ``write_tokens()``.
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
    """Computes corpus statistics; see :meth:`mrcore.Dataset.stats`."""

    field: str = "text"
    by: str = ""
    tokens: str = ""
    special_as_text: bool = False

    @property
    def options(self) -> dict[str, Any]:
        """The options, omitting an unset ``special_as_text`` so that jobs from older releases keep their identity."""
        return self._options_without(*[] if self.special_as_text else ["special_as_text"])

    @property
    def reserved_bytes(self) -> int:
        return TOKENIZER_BYTES if self.tokens else 0


class Write(Step, frozen=True, tag="write_like"):
    """Writes the records in their input format; see :meth:`mrcore.Dataset.write_like`.

    Attributes:
        single: all records go into one file or pipe.
        compression: the output codec, or None to use each input's codec.
        is_stored: a later stage reads the files, so their names only have to preserve order and Hive partitions.
        named_format: the format implied by the name of a single output file.
        has_report_folder: the user has named the directory of the reports.
        html: the reports include an HTML page.
        tokenizer: the tokenizer for the HTML page's token counts. If empty, the mix's tokenizer is used, if any.
        tokenizer_bytes: the memory that the tokenizer needs.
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
        """Whether the job writes reports. With a single output it does so only if the user has asked for one."""
        return not self.is_stored and (not self.single or self.has_report_folder or self.html or bool(self.by))


class Tokenize(Write, frozen=True, tag="write_tokens"):
    """Writes token shards; see :meth:`mrcore.Dataset.write_tokens`.

    Attributes:
        digest: the digest of the tokenizer.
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


def name_of(option: str, name: object, *, is_optional: bool = False) -> str:
    """Validates and returns a column name, or raises ``UsageError``. An optional None becomes an empty string."""
    if name is None and is_optional:
        return ""
    if not isinstance(name, str) or not name or name.encode(errors="ignore").decode() != name:
        raise UsageError(f"{option} must be the name of a column, such as 'text' or 'meta.url', got {name!r}")
    return name


def columns_of(columns: object) -> tuple[str, ...]:
    """Returns the names in the option ``columns`` of a user's function, or raises ``UsageError``."""
    names = columns if isinstance(columns, list | tuple) else [columns]
    return tuple([name_of("each of columns", name) for name in names])


def field_of(field: object) -> str:
    """Returns the text field's name, joining several columns with commas, or raises ``UsageError``."""
    if isinstance(field, list | tuple) and field:
        return ",".join([name_of("field", name) for name in field])
    return name_of("field", field)


def limit_of(option: str, limit: object) -> float | None:
    """Returns an optional bound for scores, or raises ``UsageError``."""
    if limit is None:
        return None
    if isinstance(limit, bool) or not isinstance(limit, int | float) or not math.isfinite(limit):
        raise UsageError(f"{option} must be a number, such as 0.5, got {limit!r}")
    return limit


def count_of(option: str, count: object) -> int:
    """Returns a positive number of tokens, which may be written as ``10B`` or ``500M``; else raises ``UsageError``."""
    from decimal import Decimal

    match = re.fullmatch(r"(?i)(\d+(?:\.\d+)?(?:e\d\d?)?) ?([KMBGT]?)", str(count).replace("_", ""))
    number = 0 if match is None else int(Decimal(match[1]) * _MULTIPLES[match[2].upper()])
    if not 0 < number < 1 << 62:
        raise UsageError(f"{option} must be a positive number of tokens, such as 250000, 500M or 10B, got {count!r}")
    return number


def against_fields(names: str | Sequence[str] | None, field: str) -> tuple[str, ...]:
    """Returns the text fields of reference documents, which default to the corpus's ``field``."""
    names = names.split(",") if isinstance(names, str) else names
    field_names = names if isinstance(names, list | tuple) and names else [field if names is None else names]
    return tuple([name_of("against_field", name) for name in field_names])


def field_selections(count: int) -> list[tuple[int, ...]]:
    """Returns the combinations of field indexes that each form one text of a reference document with ``count`` fields.

    All non-empty subsets are included, so adding a field never loses a match. Above :data:`SELECTED_FIELDS_MAX` fields
    there would be too many subsets, so only runs of adjacent fields are used.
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


def band_match_probability(similarity: float, bands: int, rows: int) -> float:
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
    min_bytes: int | None = None,
    min_units: int | None = None,
    max_copies: int | None = None,
    **minhash: Any,
) -> Dedup:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.dedup`, or raises ``UsageError``."""
    check_choice("of", of, ("documents", "paragraphs", "lines", "sentences", "substrings"))
    if not (isinstance(keep, str) and keep[:4] in ("max:", "min:") and keep[4:]):
        check_choice("keep", keep, ("first", "longest", "max:COLUMN", "min:COLUMN", "none"))
    within = name_of("within", within, is_optional=True)
    if unicode_form is not None:
        unicode_form = str(unicode_form).upper()
        check_choice("unicode_form", unicode_form, FORMS)
    step = Dedup(
        field_of(field), of, None, bool(normalize), keep, within, against_field, unicode_form=unicode_form or ""
    )
    limits = {"min_bytes": min_bytes, "min_units": min_units, "max_copies": max_copies}
    step = _with_passage_limits(step, {name: limit for name, limit in limits.items() if limit is not None})
    settings = {name: value for name, value in minhash.items() if value is not None}
    if near is None or near is False:
        if settings:
            raise UsageError(
                f"{next(iter(settings))} applies only to near duplicates: add --near (near=0.8), or omit it"
            )
        return step
    near = 0.8 if near is True else near
    if not isinstance(near, int | float) or not 0.1 <= near <= 1:
        raise UsageError(f"near out of range: {near!r}: write a Jaccard similarity from 0.1 to 1, such as 0.8")
    if step.rewrites:
        raise UsageError(
            f"near-duplicate detection works only on whole documents, not on {of}: deduplicate {of} in a separate step"
        )
    for name, minimum, maximum in ("ngram", 1, WORDS_MAX), ("bands", 1, HASHES_MAX), ("rows", 1, HASHES_MAX):
        check_number(name, settings.get(name, minimum), minimum, maximum)
    check_number("seed", settings.get("seed", 0), 0, SEED_MAX)
    check_choice("clusters", settings.get("clusters", "checked"), ("checked", "components"))
    # By default, use the most rows per band that still find 90% of the pairs at the similarity threshold.
    row_counts = range(1, min(HASHES, HASHES_MAX // settings.get("bands", 1)) + 1)
    sufficient_rows = [
        rows for rows in row_counts if band_match_probability(near, settings.get("bands", HASHES // rows), rows) >= 0.9
    ]
    rows = settings.setdefault("rows", max(sufficient_rows, default=1))
    if (bands := settings.setdefault("bands", max(1, HASHES // rows))) * rows > HASHES_MAX:
        raise UsageError(
            f"{bands} bands of {rows} rows need more than {HASHES_MAX:,} hashes, which is the limit: lower bands or "
            "rows"
        )
    if settings.get("clusters") == "components" and rows < _BAND_ROWS_MIN:
        raise UsageError(
            f"clustering by connected components needs bands of {_BAND_ROWS_MIN} rows or more, got {rows}: raise near "
            "or rows"
        )
    return msgspec.structs.replace(step, near=float(near), **settings)


def _with_passage_limits(step: Dedup, limits: dict[str, int]) -> Dedup:
    """Returns the step with the given options for passages, or raises ``UsageError``."""
    if not step.rewrites and (limits or step.keep == "none"):
        name = next(iter(limits), "")
        option = f"--{name.replace('_', '-')} ({name}=)" if name else "--keep none (keep='none')"
        remedy = "add --of (of=) with substrings, sentences, lines or paragraphs, or omit the option"
        raise UsageError(f"{option} applies to passages, not to whole documents: {remedy}")
    is_words = step.of == "substrings"
    limits = {"min_bytes": SUBSTRING_BYTES if is_words else 1, "min_units": 1, "max_copies": 1} | limits
    check_number("min_bytes", limits["min_bytes"], SUBSTRING_BYTES_MIN if is_words else 1, PASSAGE_BYTES_MAX)
    check_number("min_units", limits["min_units"], 1, PASSAGE_UNITS_MAX)
    check_number("max_copies", limits["max_copies"], 1, COPIES_MAX)
    step = msgspec.structs.replace(step, **limits)
    if step.finds_passages and (step.normalize or step.unicode_form):
        option = "--normalize (normalize=)" if step.normalize else "--unicode-form (unicode_form=)"
        remedy = "omit it, and normalize the texts with rewrite() first if their differences do not matter"
        raise UsageError(f"passages are compared by their bytes, so {option} does not apply: {remedy}")
    if step.max_copies > 1 and len(step.against_field) > 1:
        problem = "every combination of the reference columns would count as a copy for --max-copies (max_copies=)"
        raise UsageError(f"{problem}: name one column in --against-field (against_field=)")
    return step


def check_choice(option: str, value: object, choices: Sequence[str]) -> None:
    """Raises ``UsageError`` unless the value is one of the choices."""
    if value not in choices:
        raise UsageError(
            f"{option} cannot be {value!r}{did_you_mean(str(value), choices, 'write ' + ', '.join(choices))}"
        )
