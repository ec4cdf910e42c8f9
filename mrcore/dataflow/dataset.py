"""Lazy, immutable datasets: they describe what to read and what to do with it, and run when a result is asked for.

A :class:`Dataset` holds one node of :mod:`mrcore.plan.nodes`; each step returns a new dataset over a new node. An *end*
(:mod:`mrcore.dataflow.ends`) runs the plan. Each stage runs as native code if that can do all of it, and with Python
functions otherwise; the elements and their order are the same. ``explain`` says which of the two is used, and why.
"""

from __future__ import annotations

from typing import Any, Literal, TypeVar, overload

import msgspec

from mrcore.dataflow.arguments import function_of, whole_number
from mrcore.dataflow.row_methods import RowMethods
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.key_checks import check_keys, check_words
from mrcore.plan.properties import columns_of, element_type, has_numbers, was_text
from mrcore.plan.rewrite.caches import use_caches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.dataflow.executors import Executor
    from mrcore.engine.aggregates import Count, First, Max, Mean, Min, Sum
    from mrcore.engine.aggregates.function_aggregates import Aggregate
    from mrcore.engine.aggregates.list_aggregates import Collect, TopK
    from mrcore.engine.aggregates.moments import Corr, Var
    from mrcore.engine.aggregates.value_aggregates import Distinct, Quantile
    from mrcore.windowing.times import Timedelta

T_co = TypeVar("T_co", covariant=True)
K = TypeVar("K")
V = TypeVar("V")
N = TypeVar("N", int, float)
TextT = TypeVar("TextT", bound=bytes | str)


class Dataset(RowMethods[T_co]):
    """A lazy, immutable collection of elements of any type; ``mr.read_text()`` and ``mr.from_items()`` make one.

    A step, such as :meth:`map` or :meth:`count`, returns a new dataset and runs nothing. An end, such as
    :meth:`collect` or :meth:`write_tsv`, runs the whole chain as one job.

    :meth:`reduce_by_key`, :meth:`group_by_key`, :meth:`partition_by` and :meth:`write_tsv` need elements that are pairs
    ``(key, value)``. Two datasets are equal if their plans are equal.
    """

    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Dataset) and self._plan == other._plan

    def __hash__(self) -> int:
        return self._plan.__hash__()

    def __repr__(self) -> str:
        from mrcore.dataflow.preview import show_text

        return show_text(self._plan)

    def _repr_html_(self) -> str | None:
        """Shows columns and first rows in a notebook. No job runs for it."""
        from mrcore.dataflow.preview import show_html

        return show_html(self._plan)

    # ---- steps: one element after the other -------------------------------------------------

    def map(self, function: Callable[[T_co], V]) -> Dataset[V]:
        """Replaces each element by ``function(element)``."""
        return self._apply("map", function)

    def filter(self, function: Callable[[T_co], object]) -> Dataset[T_co]:
        """Keeps the elements for which ``function(element)`` is true."""
        return self._apply("filter", function)

    def flat_map(self, function: Callable[[T_co], Iterable[V]]) -> Dataset[V]:
        """Replaces each element by all that ``function(element)`` yields or returns. Generators are fastest."""
        return self._apply("flat_map", function)

    def key_by(self, function: Callable[[T_co], K]) -> Dataset[tuple[K, T_co]]:
        """Replaces each element by the pair ``(function(element), element)``."""
        return self._apply("key_by", function)

    # ---- steps: text --------------------------------------------------------------------------

    def words(self: Dataset[TextT], *, tokenizer: str = "whitespace", lower: bool = False) -> Dataset[TextT]:
        """Splits each element, which must be text, into words. The words of a str are str, those of bytes are bytes.

        Args:
            tokenizer: what a word is:

                - ``whitespace``: a maximal run of bytes outside 0x09-0x0D and 0x20.
                - ``ascii``: a maximal run of ``[A-Za-z0-9_]``.
                - ``unicode``: a maximal run of letters, marks and numbers of Unicode 16.0; bytes that are not UTF-8
                  separate words.
                - ``regex:PATTERN``: what ``re.findall`` finds in a line, as bytes: the match, or what the pattern's one
                  group matches. Empty matches are left out.
            lower: fold ``A-Z`` to ``a-z``; with ``unicode``, fold all letters (simple case folding).

        Raises:
            UsageError: the tokenizer does not exist, its pattern does not parse or has several groups, or the elements
                are pairs.
        """
        check_words(tokenizer)
        return self._tokens("words", KeyExtraction(tokenizer, bool(lower)))

    def ngrams(
        self: Dataset[TextT], n: int, n_max: int | None = None, *, tokenizer: str = "whitespace", lower: bool = False,
        cross_lines: bool = False,
    ) -> Dataset[TextT]:  # fmt: skip
        """Finds n-grams: sequences of ``n`` words of a line, joined by one space.

        Args:
            n: words of an n-gram, 1 to 64.
            n_max: if given, find all n-grams of ``n`` to ``n_max`` words.
            tokenizer, lower: as for :meth:`words`; after ``words()`` they are said there.
            cross_lines: let n-grams continue over the end of a line, but not over the end of a file or an element.

        Raises:
            UsageError: the elements come from ``ngrams()``, they are pairs, ``n`` is out of range, ``tokenizer`` or
                ``lower`` is given after ``words()``, or ``cross_lines`` after ``checkpoint()`` or ``cache()`` of text.
        """
        text, plan, keys = self, self.plan, KeyExtraction(tokenizer, bool(lower))
        if isinstance(plan, nodes.Tokens) and plan.keys.tokenizer != "lines":
            if keys != KeyExtraction():
                raise UsageError("ngrams() of words with a tokenizer of its own: give tokenizer and lower to words()")
            text, keys = Dataset(plan.input), plan.keys
        else:
            check_words(tokenizer)
            if isinstance(plan, nodes.Tokens) and self._is_text() and plan.keys == nodes.LINES:
                text = Dataset(plan.input)
        if cross_lines and was_text(text.plan):
            raise UsageError("n-grams across lines that were kept: call ngrams() before checkpoint() or cache()")
        if keys.ngrams:
            raise UsageError("n-grams of n-grams: call ngrams() once, on words")
        n_max = n if n_max is None else n_max
        keys = msgspec.structs.replace(keys, n_min=n, n_max=n_max, cross_lines=bool(cross_lines))
        return text._tokens("ngrams", keys)

    def lines(self: Dataset[TextT], *, lower: bool = False) -> Dataset[TextT]:
        """Splits each element, which must be text, into its lines without their LF.

        The elements of :func:`mrcore.read_text` are lines already and stay as they are.

        Args:
            lower: fold ``A-Z`` to ``a-z``.
        """
        return self._tokens("lines", KeyExtraction("lines", bool(lower)))

    @overload
    def index(self: Dataset[TextT], *, counts: Literal[False] = False) -> Dataset[tuple[TextT, list[bytes]]]: ...
    @overload
    def index(self: Dataset[TextT], *, counts: Literal[True]) -> Dataset[tuple[TextT, list[tuple[bytes, int]]]]: ...
    def index(self, *, counts: bool = False) -> Dataset[Any]:
        """Lists the files of each distinct word, n-gram or line: pairs ``(token, files)``, sorted by token.

        ``files`` is a list of file names as bytes, in path order.

        Args:
            counts: ``files`` is a list of pairs ``(file, count)`` instead, which say how often the token occurs in each
                file.

        Raises:
            UsageError: there is another step before, so the file of an element is not known.
        """
        if not self._is_text():
            raise UsageError("index() behind another step: call it on read_text(), or its words(), ngrams() or lines()")
        plan, keys = self.plan, nodes.LINES
        if isinstance(plan, nodes.Tokens):
            keys, plan = plan.keys, plan.input
        return Dataset(nodes.Group(nodes.Tokens(plan, keys, document=True), nodes.Postings(bool(counts))))

    # ---- steps: equal elements or keys come together ------------------------------------------

    @overload
    def count(self, *, min_count: int = 1) -> Dataset[tuple[T_co, int]]: ...
    @overload
    def count(self, executor: Executor) -> int: ...
    def count(self, executor: Executor | None = None, *, min_count: int = 1) -> Dataset[tuple[T_co, int]] | int:
        """Counts how often each distinct element occurs: pairs ``(element, count)``, sorted by element.

        :meth:`size` returns the number of all elements. So do ``distinct(approx=True).count()`` and
        ``distinct().count(executor)``, for programs that were written for mrcore 0.1.0.

        Args:
            executor: only after :meth:`distinct`.
            min_count: leave out elements that occur fewer times.
        """
        if isinstance(self._plan, nodes.Distinct) and (self._plan.approx or executor is not None) and min_count == 1:
            return self.size(executor)
        if executor is not None:
            raise TypeError("count() is a step and takes no executor: pass that to an end, such as collect() or size()")
        return self._step(nodes.Group, nodes.Counting(whole_number(min_count, 1, "a min_count of")))

    @overload
    def top(self: Dataset[tuple[K, N]], count: int) -> Dataset[tuple[K, N]]: ...  # type: ignore[overload-overlap]
    @overload
    def top(self, count: int) -> Dataset[tuple[T_co, int]]: ...
    def top(self, count: int) -> Dataset[Any]:
        """Keeps the ``count`` pairs with the largest numbers, largest first; equal numbers are sorted by key.

        After :meth:`count` and :meth:`reduce_by_key`, even with :meth:`filter` in between, the pairs have their numbers
        already. All other elements are counted first: ``words().top(3)`` is ``words().count().top(3)``.
        """
        limit = whole_number(count, 1, "top of")
        numbers = self if has_numbers(self._plan) else self._step(nodes.Group, nodes.Counting(1))
        return numbers._step(nodes.Sort, limit)

    def distinct(
        self, *columns: str, within: str | Timedelta | None = None, approx: bool = False
    ) -> Dataset[T_co]:
        """Keeps each distinct element once, sorted; or, of rows with event times, each event that was sent again.

        >>> events = mr.read_csv("events/").with_time("ts").distinct("id", within="1h")
        >>> events.write_csv("once/")

        Args:
            columns: by which an event is known. Directly behind :meth:`with_time`, a row is left out if its file had
                one with the same values before, and time has not gone on by ``within`` since. So is a row that is
                further behind, because nobody can know it. Rows that lack a value always count.
            within: such as ``"1h"``.
            approx: only estimate how many there are; :meth:`size` then returns that number. The estimate is that of
                HyperLogLog, with a standard error of 0.81 %, and takes 16 KiB per task.
        """
        if columns or within is not None:
            return self._once(columns, within)
        if not approx and (known := columns_of(self._plan)) is not None:
            from mrcore.plan.functions.known_columns import may_have_more
            from mrcore.plan.functions.other_keys import distinct_rows

            groups: Dataset[Any] = self.group_by(*[column.name for column in known]).agg()  # which checks the columns
            is_open = self._plan.is_bounded and may_have_more(self._plan)  # changes() must follow groups directly
            return self._step(distinct_rows, known) if is_open else groups
        return self._step(nodes.Distinct, bool(approx))

    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: Sum | Min | Max | First) -> Dataset[tuple[K, V]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Count | Distinct) -> Dataset[tuple[K, int]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Mean) -> Dataset[tuple[K, float]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Var | Corr) -> Dataset[tuple[K, float | None]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: TopK | Collect) -> Dataset[tuple[K, list[V]]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, Any]], aggregate: Quantile | Aggregate) -> Dataset[tuple[K, Any]]: ...
    @overload
    def reduce_by_key(self: Dataset[tuple[K, V]], aggregate: Callable[[V, V], V]) -> Dataset[tuple[K, V]]: ...
    def reduce_by_key(self, aggregate: Any) -> Dataset[Any]:
        """Aggregates the values of each key: pairs ``(key, result)``, sorted by key.

        Args:
            aggregate: such as ``mr.Sum()``, or an associative function of two values.
        """
        from mrcore.engine.aggregates import check_aggregate
        from mrcore.engine.aggregates.function_aggregates import Reduce

        made = Reduce(aggregate) if callable(aggregate) and not hasattr(aggregate, "fold") else aggregate
        check_aggregate(made)
        return self._pairs("reduce_by_key")._step(nodes.Group, made)

    def group_by_key(self: Dataset[tuple[K, V]]) -> Dataset[tuple[K, Iterable[V]]]:
        """Groups the values of each key: pairs ``(key, values)``, sorted by key.

        ``values`` is an iterator over the values in input order. It can be read once, and a group may be larger than
        memory. In the result of an end, such as :meth:`collect`, ``values`` is a list.
        """
        return self._pairs("group_by_key")._step(nodes.Group)

    def partition_by(
        self: Dataset[tuple[K, V]], partitions: int, function: Callable[[K, int], int] | None = None
    ) -> Dataset[tuple[K, V]]:
        """Distributes the pairs over partitions, each sorted by key. The values of a key stay in input order.

        Args:
            partitions: how many, 1 to 4096.
            function: ``function(key, partitions)`` returns the partition of a key, which is taken modulo their number;
                by default a hash of the key decides.
        """
        if type(partitions) is not int or not 1 <= partitions <= 4096:
            raise UsageError(f"partitions out of range: {partitions!r}: write 1 to 4096")
        by = None if function is None else function_of("partition_by", function)
        return self._pairs("partition_by")._step(nodes.Repartition, partitions, by)

    def union(self, *others: Dataset[T_co]) -> Dataset[T_co]:
        """Appends the elements of the other datasets to those of this one. Duplicates are kept.

        Rows whose columns have the same names become rows of one table: a column of ints in one dataset, and of floats
        in another, is of floats.
        """
        from mrcore.plan.unions import union_of

        for each in (self, *others):
            if not isinstance(each, Dataset):
                raise UsageError(f"union() with what is no dataset: {each!r}")
            each._refuse_estimate()
        return Dataset(union_of([each.plan for each in (self, *others)]))

    def checkpoint(self) -> Dataset[T_co]:
        """Keeps the elements on disk until the job is done, so that a resumed job does not compute them again."""
        return self._step(nodes.Checkpoint)

    def cache(self) -> Dataset[T_co]:
        """Keeps the elements on disk for later jobs of this program. The first job that computes them stores them.

        The files are in the folder for intermediate files. They are removed with the last dataset that was made from
        this one. If an input has changed, the elements are computed again.
        """
        from mrcore.runtime.cache import CacheCell

        return self._step(nodes.Cache, CacheCell())

    def iterate(
        self, body: Callable[[Dataset[T_co]], Dataset[T_co]], rounds: int, *,
        until: Callable[[Dataset[T_co]], object] | None = None,
    ) -> Dataset[T_co]:  # fmt: skip
        """Calls ``body(dataset)`` in a loop, first with this dataset and then with the result of the round before.

        Returns the result of the last round. All rounds are one job: they share its worker processes, and what is the
        same in every round is computed once.

        Args:
            body: takes a dataset and returns the next one.
            rounds: how many; 0 returns this dataset.
            until: called with the result of each round; the loop ends when it returns a true value. It may run ends of
                that dataset. The round is then a job of its own, which runs during this call, and its elements are
                cached for the next round.
        """
        made: Dataset[T_co] = self
        for _ in range(whole_number(rounds, 0, "rounds of")):
            made = body(made)
            if not isinstance(made, Dataset):
                raise UsageError(f"iterate() whose body returned {type(made).__name__}: return a dataset")
            if until is not None:
                made = made.cache()
                is_done = until(made)
                made = Dataset(use_caches(made.plan, of_last_job=True))  # so that it does not keep earlier rounds
                if is_done:
                    break
        return made

    def verify(self) -> Dataset[T_co]:
        """Tests the aggregates of the whole chain while the job runs. The elements stay as they are.

        The job fails if an aggregate or a combiner of yours breaks what it promises, such as being associative. The
        test takes a few values of a key at a time, so finding nothing proves nothing.
        """
        return self._step(nodes.Verify)

    # ---- what the steps share -----------------------------------------------------------------

    def _step(self, kind: Callable[..., nodes.Node], *fields: object) -> Dataset[Any]:
        """Returns a dataset over one more node."""
        self._refuse_estimate()
        return Dataset(kind(self._plan, *fields))

    def _of(self, plan: nodes.Node) -> Dataset[Any]:
        return Dataset(plan)

    def _apply(self, kind: str, function: object) -> Dataset[Any]:
        return self._step(nodes.Apply, kind, function_of(kind, function))

    def _tokens(self, name: str, keys: KeyExtraction) -> Dataset[Any]:
        check_keys(keys)
        if element_type(self._plan) == "pairs":
            raise UsageError(f"{name}() of pairs: it takes text: call map() before it, for one part of each pair")
        return self._step(nodes.Tokens, keys)

    def _is_text(self) -> bool:
        """Whether the elements are lines, words or n-grams as they are in files."""
        plan = self._plan.input if isinstance(self._plan, nodes.Tokens) else self._plan
        return isinstance(plan, nodes.Scan)

    def _pairs(self, name: str) -> Dataset[Any]:
        self._need_pairs(name)
        return self
