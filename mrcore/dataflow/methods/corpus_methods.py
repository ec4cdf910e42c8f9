"""The methods of a :class:`mrcore.Dataset` that prepare a corpus. :mod:`mrcore.corpus` is imported on first use."""

from __future__ import annotations

import functools
from typing import Any, cast

from mrcore.dataflow.arguments import Path, explains_methods, paths_of
from mrcore.dataflow.executors import Executor, options_of, with_limits
from mrcore.dataflow.sink import writer_factory_for
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.options import parse_split
from mrcore.plan.properties import element_type, producer_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from typing import Self

    from mrcore.corpus.steps import Verb, Write
    from mrcore.dataflow.dataset import Dataset
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.names import Target

    Field = str | Sequence[str]


@explains_methods
class CorpusMethods:
    """The dataset methods that curate a corpus of documents.

    A document is a row whose text is in the column ``field``, or a line of text.

    The column may hold a chat. ``field`` may also name several columns, whose texts are joined by line feeds.
    """

    __slots__ = ()
    _plan: nodes.Node
    _transform: Any
    _execute: Any

    def dedup(
        self,
        field: Field = "text",
        *,
        of: str = "documents",
        near: float | None = None,
        normalize: bool = False,
        keep: str = "first",
        within: str | None = None,
        against: Dataset[Any] | Path | Sequence[Path] | None = None,
        against_field: str | Sequence[str] | None = None,
        ngram: int | None = None,
        bands: int | None = None,
        rows: int | None = None,
        seed: int | None = None,
        clusters: str | None = None,
        unicode_form: str | None = None,
        min_bytes: int | None = None,
        min_units: int | None = None,
        max_copies: int | None = None,
    ) -> Self:
        """Removes each document that equals or resembles a kept one, and preserves the order of the others.

        Exact duplicates are found by comparing the texts' XXH3-128 hashes. This is not a cryptographic hash.
        Lines from ``read_text()`` without an encoding may hold any bytes, unless ``skip_bad`` is set, which skips those
        that are not UTF-8. ``near``, ``normalize``, ``unicode_form``, sentences, substrings and other steps that read
        the text need UTF-8.

        With ``normalize`` or ``near``, each text is split into words by the ``unicode`` tokenizer, and lowercased.
        Digits and accents are significant, and texts without any words are compared exactly. In scripts without spaces
        (Han, Kana, Thai, Lao, Khmer, Myanmar, the Tai scripts, Javanese, Balinese, Yi and some rarer ones), each
        character is a word.

        With ``near``, documents are compared by their shingles, which are sequences of ``ngram`` words. A shorter text
        is a single shingle. MinHash puts likely duplicates into the same bucket. A document is compared only with the
        first 64 kept documents in each bucket, which limits the work when many pages share a template.

        Unless ``of`` is ``documents``, the step cuts repeated *passages* from the texts. A passage is a run of whole
        units in one document, of at least ``min_bytes`` bytes and ``min_units`` units. A unit is cut if it lies in a
        passage whose bytes equal those of an earlier one, which may be in the same document. Cuts with only white space
        between them merge. A cut inside a line becomes a line feed, or a space in a text file. A document with only
        white space left is removed.

        Args:
            field: the column with the text, such as ``page.body``. For exact duplicates it may also hold integers; an
                integer equals the string of its digits.
            of: the unit to de-duplicate: ``documents``, ``paragraphs``, ``lines``, ``sentences``, or ``substrings`` for
                words. Paragraphs are separated by blank lines, which are kept. A sentence ends as in :meth:`quality`,
                at the end of a line, or after a Chinese or Japanese full stop. A word is a run without white space, or
                one character of a script without spaces, with its combining marks.
            near: also remove near-duplicates: documents whose word n-grams have at least this Jaccard similarity, such
                as 0.8. With None, only equal texts are duplicates.
            normalize: compare words, ignoring case, punctuation and spacing, as ``near`` does.
            keep: which duplicate to keep: ``first``, ``longest``, ``max:COLUMN`` or ``min:COLUMN``. ``longest`` counts
                characters. When a column decides, numbers are preferred to strings, and null and NaN come last. In a
                tie, the earlier document is kept. For passages, ``none`` cuts all copies.
            within: compare only documents with the same value in this column.
            against: reference documents, such as a corpus that you already have. Their duplicates are removed from this
                dataset. The reference documents themselves are not in the result.
            against_field: the text column of the reference documents, by default ``field``. Several columns are used as
                in :meth:`decontaminate`.
            ngram, bands, rows, seed: the MinHash parameters: words per shingle, number of bands, hashes per band, and
                random seed. For ``near=0.8``, the defaults are 5, 14, 8 and 0. For another threshold, mrcore divides
                112 hashes into bands, with the largest ``rows`` that still finds 90% of the pairs at that threshold.
            clusters: how near-duplicates are chosen. ``checked``, the default, removes a document only after checking
                its similarity to a kept one. ``components`` links all documents that share a MinHash band, without
                checking, and keeps one document from each connected group.
            unicode_form: compare texts in ``NFC``, ``NFD``, ``NFKC`` or ``NFKD``. The output texts are unchanged.
                Like ``normalize``, it applies only to whole documents, and to keeping one copy of each single line or
                paragraph.
            min_bytes: the minimum size of a passage in UTF-8, up to 10,000. The default is 1. For substrings it is 200,
                and the minimum is 32.
            min_units: the minimum number of units in a passage, from 1, the default, to 1,000.
            max_copies: cut only the passages that occur more than this many times, by default 1. The copies in
                ``against`` count too.

        Example:
            The document ``p4`` is ``p1`` with one more word.

            >>> crawl = mr.read_jsonl("crawl/")
            >>> crawl.dedup().field("id").collect()
            ['p1', 'p2', 'p3', 'p4', 'p5']
            >>> crawl.dedup(near=0.8, keep="longest").field("id").collect()
            ['p2', 'p3', 'p4', 'p5']
            >>> pages = mr.from_dict({"text": ["Bees dance. Log in.", "Ants march. Log in."]})
            >>> pages.dedup(of="sentences").field("text").collect()
            ['Bees dance. Log in.', 'Ants march. ']
        """
        from mrcore.corpus import steps

        if against is None and against_field is not None:
            raise UsageError("against_field= requires reference documents: pass against=")
        fields = () if against is None else steps.against_fields(against_field, steps.field_of(field))
        minhash = {"ngram": ngram, "bands": bands, "rows": rows, "seed": seed, "clusters": clusters}
        step = steps.dedup_step(
            field, of, near, normalize, keep, within, fields, unicode_form, min_bytes, min_units, max_copies, **minhash
        )
        return self._curate(step, None if against is None else _reference(against, against_field))

    def quality(
        self,
        rules: str | Sequence[str] = "gopher",
        *,
        field: Field = "text",
        stop_words: Iterable[str] | None = None,
        words: str | None = None,
        **limits: Any,
    ) -> Self:
        """Removes the documents that fail a quality rule. The presets are for English prose.

        Args:
            rules: the preset ``gopher``, ``c4`` or ``fineweb``, or several. ``c4`` and ``fineweb`` also remove lines.
            limits: overrides for individual rules, by rule name. Each is a new limit, or ``"off"`` to disable the rule.
            stop_words: the word list for the ``stop_words`` rule, or that rule's limit.
            words: how text is split into words: ``blanks`` splits at white space, and ``punctuation`` also makes each
                punctuation mark a word. The default comes from the preset.

        Example:
            The document ``p5`` has a single word, and ``p3`` has fewer than 61.

            >>> crawl = mr.read_jsonl("crawl/")
            >>> crawl.quality("gopher").field("id").collect()
            ['p1', 'p2', 'p3', 'p4']
            >>> crawl.quality("gopher", min_words=61).field("id").collect()
            ['p1', 'p4']
        """
        from mrcore.corpus.quality_rules import quality_rules
        from mrcore.corpus.steps import Quality, field_of

        for name in sorted({"mark", "by"} & {*limits}):
            raise UsageError(
                f"{name}= is an option of the output, not of quality(): write quality().write_like(path, {name}=...)"
            )
        word_list: Any = stop_words
        if isinstance(word_list, int) or (isinstance(word_list, str) and word_list == "off"):
            limits["stop_words"] = word_list
            word_list = None
        presets = [*filter(None, rules.split(","))] if isinstance(rules, str) else list(rules)
        return self._curate(Quality(quality_rules(presets, limits, word_list, words), field_of(field)))

    def decontaminate(
        self,
        against: Dataset[Any] | Path | Sequence[Path],
        *,
        field: Field = "text",
        against_field: str | Sequence[str] | None = None,
        n: int = 13,
        ignore_common: int | None = None,
    ) -> Self:
        """Removes the documents that share ``n`` consecutive words with a test example, ignoring case and punctuation.

        mrcore builds an index of the test examples, which takes 48 bytes per word. If the index exceeds a quarter of a
        task's memory, the corpus is searched in several passes.

        In scripts without spaces, words are estimated from characters. One word equals 1.6 Han characters, 1.7 Yi
        characters or Tibetan syllables, 3.3 Kana, 6 Myanmar characters, or 5 characters of Thai, Lao, Khmer and others.
        A test example that ends in such a script needs the equivalent of only 6 words to be checked, instead of 8.

        Args:
            against: the test examples. An example with fewer than ``n`` words must match in full, and one with fewer
                than 8 words is not checked.
            against_field: the text column of the examples, by default ``field``, or several columns.
                - With several columns, such as a question and its answer, each column is checked as an example. So is
                  every combination of columns, joined by spaces in the given order. With more than 8 columns, only
                  adjacent ones are combined. Missing columns are left out.
                - A column may also hold numbers, lists or chat messages. The items of a list or chat are joined into
                  one text, and are not checked separately.
            ignore_common: ignore n-grams that occur in more than this many documents. It costs another pass, and is off
                by default, because it would also ignore a test example that has been widely copied.

        Example:
            The document ``p2`` contains a question of the quiz.

            >>> crawl = mr.read_jsonl("crawl/")
            >>> crawl.decontaminate("evals/", against_field="question").field("id").collect()
            ['p1', 'p3', 'p4', 'p5']
        """
        from mrcore.corpus.steps import Decontaminate, against_fields, field_of

        text = field_of(field)
        fields = against_fields(text if against_field is None else against_field, text)
        step = Decontaminate(text, fields, n, ignore_common)
        return self._curate(step, _reference(against, against_field))

    def classify(
        self,
        model: Path,
        *,
        keep: str | Iterable[str] | None = None,
        min: float | None = None,
        label: str | None = None,
        column: str | None = None,
        field: Field = "text",
    ) -> Self:
        """Labels each document with a fastText model, such as one for languages, and removes the unwanted ones.

        The probabilities are within 0.0001 of the fastText library's, so the label can differ only if two labels are
        nearly tied. For a model with the loss ``ns`` or ``ova``, fastText reads them from a table, and rounding can
        select the neighbouring entry, which differs by at most 0.008.

        Line ends count as spaces, and as in fastText, the word ``</s>`` ends a text. A text in which the model
        recognizes nothing has the label None.

        Args:
            model: a ``.bin`` or ``.ftz`` file; or ``OWNER/NAME`` or ``OWNER/NAME/FILE`` on the Hugging Face Hub, where
                ``NAME@REVISION`` pins a revision. It may be any supervised model, with any loss. The workers of a
                machine share one memory-mapped copy, and your program sends the model to a cluster's workers.
            keep: the labels to keep, without ``__label__``.
            min: the minimum probability of the label.
            label: use the probability of this label instead of the most likely label.
            column: add the label under this name, and its probability as ``NAME_score``. If you give no condition for
                removing documents, such as ``keep`` or ``min``, the column is added by default, as ``label``.

        Example:
            This needs fastText's language model ``lid.176.ftz`` in the current directory.

            >>> pages = mr.read_warc("wet/").classify(  # doctest: +SKIP
            ...     "lid.176.ftz",
            ...     keep="en,de",
            ...     min=0.65,
            ...     column="lang",
            ... )
            >>> pages.select("url", "lang", "lang_score").show()  # doctest: +SKIP
        """
        from mrcore.corpus.classifier import classify_step

        return self._curate(classify_step(model, field, keep, min, label, column))

    def score(
        self,
        model: Callable[..., Any],
        args: Sequence[Any] = (),
        *,
        column: str | None = None,
        min: float | None = None,
        max: float | None = None,
        field: Field = "text",
        columns: str | Sequence[str] = (),
        batch_size: int = 32,
        memory: int | str | None = None,
        version: str | int | None = None,
    ) -> Self:
        """Scores documents with any Python model, and removes those outside the limits.

        The model may return its scores in a list, an array or a tensor, and a score may also be a bool. An exception in
        the model fails the job, with an error that names the batch of texts. With ``skip_bad``, the documents on which
        the model raises or crashes are skipped instead, and the rest of their batch is scored without them.

        A model class is instantiated only in the processes that run tasks, so your own process normally does not load
        the model.

        You can write the scored documents with :meth:`write_like`. In Parquet output, numeric scores become floats, and
        dicts become structs. Within a struct, lists of numbers stay lists, and other nested values become JSON text.

        Args:
            model: a function, or a class that each worker instantiates once. It is called with a list of texts, and
                returns a number, a dict or None for each text. It must be deterministic. If it has the return
                annotation ``list[float]``, the new column has that type for later steps.
            args: the arguments of the class, or the function's extra arguments after the texts and the columns. If an
                argument names a file, a change to that file counts as a change to the job when you resume it.
            columns: columns to pass after the texts, each as a list of JSON values, for example to choose a model by
                language. A missing column gives None.
            column: add the score under this name. If you give neither ``min`` nor ``max``, the column is added by
                default, as ``score``.
            min, max: the limits for a numeric score, or for the ``score`` entry of a dict. A score of None is outside
                the limits.
            batch_size: the maximum number of texts per call. A batch also ends after each MiB of input or each row
                group. The batches are the same for any number of workers, so scores that vary slightly with a batch's
                padding are reproducible.
            memory: the memory that the model needs in each worker, which is reserved from the budget.
            version: your own version label for the model. Change it when the model changes but its code and ``args`` do
                not, so that a resumed job does not reuse old scores.

        Example:
            >>> crawl = mr.read_jsonl("crawl/")
            >>> def sentences(texts) -> list[float]:
            ...     return [text.count(".") for text in texts]
            ...
            >>> crawl.score(sentences, column="sentences", min=1).select("id", "sentences").take(2)
            [{'id': 'p1', 'sentences': 4.0}, {'id': 'p2', 'sentences': 3.0}]
        """
        from mrcore.corpus.scoring import score_step

        return self._curate(score_step(model, args, field, column, (min, max), version, batch_size, memory, columns))

    def rewrite(
        self,
        function: Callable[..., Any],
        args: Sequence[Any] = (),
        *,
        field: str = "text",
        columns: str | Sequence[str] = (),
        memory: int | str | None = None,
        version: str | int | None = None,
    ) -> Self:
        """Replaces each text with the result of a Python function, and removes the document if the result is None.

        Unlike :meth:`map`, this method copies the rest of each record, and keeps track of where each document came
        from. Removal reports and token shards can therefore still refer to the input's files and rows. Later corpus
        steps, such as :meth:`dedup`, must use the same ``field``.

        The function is called once for each document that no earlier step has removed. An exception in the function
        fails the job, with an error that names the document. With ``skip_bad``, a document on which the function raises
        or crashes twice is skipped instead.

        Args:
            function: a function that takes one ``str``, such as ``ftfy.fix_text``; or a class that each worker
                instantiates once and then calls. It must be deterministic. For a line of a text file, it must not
                return a line feed.
            args: the arguments of the class, or the function's extra arguments after the text and the columns. If an
                argument names a file, a change to that file counts as a change to the job when you resume it.
            columns: columns whose values are passed after the text, as JSON values. A missing column gives None.
            memory: the memory that the function needs in each worker, which is reserved from the budget.
            version: your own version label for the function. Change it when the function's behaviour changes but its
                code and ``args`` do not, so that a resumed job does not reuse old results.

        Example:
            >>> def sentences(text):
            ...     return " ".join(line for line in text.splitlines() if line.endswith(".")) or None
            ...
            >>> mr.from_dict({"text": ["Menu\\nBees dance.", "Log in"]}).rewrite(sentences).collect()
            [{'text': 'Bees dance.'}]
        """
        from mrcore.corpus.rewriting import rewrite_step

        return self._curate(rewrite_step(function, args, field, columns, version, memory))

    def block(
        self,
        domains: Path | Iterable[Path] | None = None,
        urls: Path | Iterable[Path] | None = None,
        *,
        url_field: str = "url",
    ) -> Self:
        """Removes the documents whose URL, host or parent domain is on a blocklist.

        A listed domain blocks that host and all its subdomains, in any letter case and also when written in Punycode. A
        listed URL must match in full, ignoring scheme, user, port, ``www.``, fragment and trailing slash. A document
        without a URL is kept.

        A blocklist file may be compressed, contain comments, or have the format of a hosts file. The list takes 8 bytes
        of memory per entry, and the workers share it.

        Args:
            domains, urls: the blocklists. Pass the path of a file with one entry per line, or a list. In a list, a
                string is an entry, and a ``Path`` object is a file of entries.

        Example:
            The file ``blocked.txt`` lists ``site4.example``.

            >>> pages = mr.read_warc("wet/").block(domains="blocked.txt", urls=["site0.example/0"])
            >>> pages.field("url").collect()
            ['https://site1.example/1', 'https://site2.example/2', 'https://site3.example/3']
        """
        from mrcore.corpus.blocklist import block_step

        return self._curate(block_step(domains, urls, url_field))

    def mask(
        self, field: str = "text", *, email: str | None = "email@example.com", ip: str | None = "192.0.2.1"
    ) -> Self:
        """Replaces e-mail addresses and public IPv4 addresses in the texts. This does not anonymize the texts.

        Args:
            email, ip: the replacement text, or None to keep that kind of address.

        Example:
            >>> mr.from_dict({"text": ["Write to ann@mail.org."]}).mask(email="<email>").collect()
            [{'text': 'Write to <email>.'}]
        """
        from mrcore.corpus.masking import mask_step

        return self._curate(mask_step(field, email, ip))

    def shuffle(self, seed: int = 0) -> Self:
        """Puts rows or lines in a random order, which depends only on the seed and their positions in the input.

        The order is the same for any number of output files. The output is compressed in the same format as the first
        compressed input file. Lines are not parsed, so they may hold any bytes. Parquet and Arrow files must all have
        the same schema.

        Example:
            >>> crawl = mr.read_jsonl("crawl/")
            >>> crawl.shuffle(seed=1).field("id").collect()
            ['p5', 'p4', 'p1', 'p2', 'p3']
        """
        from mrcore.corpus.steps import Shuffle

        return self._curate(Shuffle(seed))

    def stats(
        self,
        field: Field = "text",
        *,
        by: str | None = None,
        tokens: Path | None = None,
        special_as_text: bool = False,
        executor: Executor | None = None,
    ) -> Dataset[dict[str, Any]]:
        """Runs a job, and returns a row with the size of the corpus, its share of duplicates and its text lengths.

        Args:
            by: return a row for each value of this column.
            tokens: also count tokens, as :meth:`mrcore.Expr.tokens` does.
            special_as_text: if a document contains the spelling of a special token, such as ``<|endoftext|>``, tokenize
                it as ordinary text, as :meth:`write_tokens` does.

        Example:
            >>> crawl = mr.read_jsonl("crawl/")
            >>> crawl.stats().collect()
            [{'documents': 5, 'bytes': 1229, 'characters': 1229, 'words': 244, 'empty': 0, 'duplicate_share': 0.0,
             'length_p10': 5, 'length_p50': 306, 'length_p90': 314, 'length_p99': 314}]
        """
        from mrcore.corpus.planning import ended
        from mrcore.corpus.steps import stats_step
        from mrcore.engine.functions.document_lines import FOR_NUMBERS, measured

        plan = _require_bounded(self._plan, "stats")
        items = producer_of(plan)
        if isinstance(items, nodes.Items) and items.items and isinstance(items.items[0], int | float):
            raise UsageError(f"stats() measures texts, but the elements are numbers: {FOR_NUMBERS}")
        if isinstance(plan, nodes.Apply | nodes.Items) and schema_of(plan) is None and element_type(plan) is None:
            plan = nodes.Apply(plan, "map", measured)
        end = ended(plan, stats_step(field, by, tokens, special_as_text))
        rows = self._execute(end, executor, run=True).elements
        dataset_class = cast("type[Dataset[Any]]", type(self))
        return dataset_class(nodes.Items(tuple(rows)))

    def write_like(
        self,
        path: Path,
        *,
        mark: str | None = None,
        by: str | None = None,
        reducers: int | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
        compression: str = "auto",
        report: Path | None = None,
        partition_by: str | None = None,
        html: bool = False,
        tokenizer: Path | None = None,
    ) -> JobResult:
        """Copies the kept records unchanged. Each input file gives an output file of the same name and compression.

        The report goes to a private directory beside the output, such as ``clean.report/``, because it quotes the
        input. There, ``_removed.jsonl`` lists each removal with its reason, and ``_report.json`` has the totals. The
        result's ``report`` is that directory. A single file has a report only with ``report``, ``by`` or ``html``.

        The input must be JSON lines, text, Parquet or Arrow files, or come from :func:`read_warc` or
        :func:`read_documents`. The only steps allowed before this call are :meth:`where`, :meth:`sample` and corpus
        steps such as :meth:`dedup` and :meth:`quality`. Arguments not listed here are the same as for
        :meth:`write_tsv`.

        JSON lines are copied byte for byte, and fields other than the text are checked only for their structure.
        However, a missing final LF is added, and blank lines and a byte order mark are dropped. UTF-16 files and JSON
        arrays are converted to JSON lines in UTF-8. With ``duplicates="last"``, the earlier values of a field that a
        step changes become spaces.

        Parquet and Arrow files keep their schema and codec, and need the ``arrow`` extra. The exceptions are INT96
        timestamps, which become microsecond timestamps, and INTERVAL values, which become plain bytes. A dictionary or
        categorical column keeps only the values that the output's rows have, unless it is ordered, like an enum, and no
        step changes it.

        An output file is written even if all of its records were removed, unless it is in a Hive partition. If mrcore
        cannot write the input's compression format, it uses zstd.

        Each output file keeps its path relative to the input directory, or to the part of a glob pattern before the
        wildcards. A file that you name directly keeps its base name. It is an error if two outputs would get the same
        name.

        Columns that come from Hive partition directories, such as ``lang=en/``, are lost if you shuffle the records or
        write a single file.

        Args:
            mark: keep all documents, and add a last column with this name that shows which ones would have been
                removed.
            by: report the totals for each value of this column.
            reducers: the number of files after :meth:`shuffle`.
            report: a directory or a URL for the reports, instead of the default place. They are committed together with
                the output, and ``overwrite`` and ``resume`` apply to both places.
            partition_by: write the files into a directory for each value of this column, such as ``lang=en/``. JSON
                lines keep the column; in Parquet and Arrow it appears only in the directory name. It cannot be combined
                with a shuffle or ``mark``.
            html: add ``_report.html``, which shows what each step removed, with examples. The page has no scripts, and
                its examples are masked if the job includes :meth:`mask`.
                - The report groups documents by source. It uses the first of these that exists: the ``by`` column, a
                  column named ``source``, or the top directory or name of the file.
                - The report also groups documents by language, using the label from the first :meth:`classify`, or else
                  a column named ``language`` or ``lang``.
                - The report costs an extra pass, which applies the rules again and tokenizes the removed documents, but
                  runs no model.
            tokenizer: makes the HTML report count tokens instead of bytes; see :meth:`write_tokens`.

        Example:
            >>> import os
            >>> crawl = mr.read_jsonl("crawl/")
            >>> result = crawl.quality("gopher").dedup(near=0.8).write_like("clean/")
            >>> sorted(name for name in os.listdir("clean") if not name.startswith("."))
            ['_SUCCESS', '_identity', '_manifest.json', 'a.jsonl']
            >>> result.counters["documents_removed"], result.report
            (2, 'clean.report')
        """
        from mrcore.corpus.sources import write_step

        executor = with_limits(executor, workers, memory)
        target = _target(path, single, resume, compression, is_partitioned=partition_by is not None)
        step = write_step(
            target,
            compression,
            by,
            mark=mark,
            reducers=reducers,
            partition_by=partition_by,
            has_report_folder=report is not None,
            html=html,
            tokenizer=tokenizer,
        )
        return self._write_corpus(self._plan, step, target, report, executor, split, overwrite=overwrite)

    def write_tokens(
        self,
        path: Path,
        tokenizer: Path | None = None,
        *,
        to: str | None = None,
        field: Field | None = None,
        seed: int | None = None,
        eos: str | int | bool | None = None,
        bos: str | int | bool | None = None,
        dtype: Any = None,
        shard_tokens: int | str | None = None,
        by: str | None = None,
        html: bool = False,
        report: Path | None = None,
        split: int | str | None = None,
        single: bool = False,
        overwrite: bool = False,
        resume: bool = False,
        executor: Executor | None = None,
        workers: int | None = None,
        memory: int | str | None = None,
    ) -> JobResult:
        """Tokenizes the kept documents, and writes shards for a trainer, each with a map back to its documents.

        If a document contains the spelling of a special token, such as ``<|endoftext|>``, it is tokenized as ordinary
        text. The reports and the other arguments are the same as for :meth:`write_like`.

        Args:
            path: a directory; or one file of ids, such as ``train.bin`` for nanoGPT.
            tokenizer: a ``tokenizer.json``, its directory, or a model on the Hugging Face Hub. After
                :func:`mrcore.mix`, the default is the tokenizer that you passed there.
            to: the shard format: ``megatron``, the default for a directory; ``nanotron``; or ``npy`` for OLMo.
            seed: shuffle the documents, as :meth:`shuffle` does. By default they keep their order.
            eos: the token or id to put after each document, or False for none. The default comes from
                ``tokenizer_config.json``.
            bos: the token or id to put before each document, or True to take it from ``tokenizer_config.json``.
            dtype: the integer type of the ids; by default ``uint16`` if the vocabulary allows it. A single file such
                as ``train.bin`` does not record its type, so a larger vocabulary is refused unless you pass ``uint32``.
            shard_tokens: the shard size in tokens, such as ``100M``; by default 2^30. A shard ends with the document
                that reaches this size.

        Example:
            This downloads the tokenizer from the Hugging Face Hub.

            >>> crawl = mr.read_jsonl("crawl/")  # doctest: +SKIP
            >>> result = crawl.write_tokens(  # doctest: +SKIP
            ...     "shards/",
            ...     "openai-community/gpt2",
            ...     eos="<|endoftext|>",
            ...     seed=1,
            ... )
        """
        from mrcore.corpus.sources import write_step
        from mrcore.corpus.tokens.options import names_token_file, tokens_plan
        from mrcore.runtime.sinks.places import output_path

        executor = with_limits(executor, workers, memory)
        target = _target(path, single or names_token_file(output_path(path)), resume, "auto")
        output = write_step(target, "auto", by, has_report_folder=report is not None, html=html)
        plan, step = tokens_plan(
            self._plan, output, tokenizer, field, seed, to, dtype, (bos, eos), shard_tokens, path=target.path
        )
        return self._write_corpus(plan, step, target, report, executor, split, overwrite=overwrite)

    def _write_corpus(
        self,
        plan: nodes.Node,
        step: Write,
        target: Target,
        report: Path | None,
        executor: Executor | None,
        split: int | str | None,
        *,
        overwrite: bool,
    ) -> JobResult:
        """Runs the job that writes a corpus to ``target``, and its reports to ``report`` if that is given."""
        from mrcore.corpus.planning import ended
        from mrcore.corpus.sources import report_sink
        from mrcore.runtime.sinks.places import output_path

        end = ended(_require_bounded(plan, step.name), step)
        place = writer_factory_for(target.path, single=target.single, overwrite=overwrite, resume=target.resume)
        if report is None:
            result: JobResult = self._execute(end, executor, split, place, run=True)
            return result
        from mrcore.dataflow.starting import run_now
        from mrcore.plan.physical.lower import job_graph

        spelling = target.spelling._replace(output="report=")
        reports = report_sink(output_path(report), target, spelling, overwrite=overwrite, resume=target.resume)
        options = options_of(executor, parse_split(split))
        return run_now((job_graph(end, options), options, [place(), reports]))[0]

    def bench(
        self,
        path: str,
        *,
        workers: int | Iterable[int] = (),
        memory: int | str | Iterable[int | str] = (),
        cache: str | Iterable[str] = "warm",
        repeat: int = 5,
        peers: Mapping[str, str] | None = None,
        baseline: str | None = None,
        overwrite: bool = False,
        tolerance: str | None = None,
        require_same_output: bool = False,
    ) -> dict[str, Any]:
        """Times the job that writes this dataset, as ``mrcore bench`` does, and returns the content of ``bench.json``.

        If the dataset has a corpus step such as :meth:`dedup`, the timed job is :meth:`write_like`. Otherwise it is
        :meth:`run`.

        Args:
            path: the directory for ``bench.json`` and ``bench.html``.
            workers, memory, cache: the worker counts, memory budgets and page cache states (``warm`` or ``cold``) to
                measure. Each takes one value or several, and every combination runs ``repeat`` times.
            peers: shell commands to time as well, by name.
            baseline: an earlier ``bench.json`` to compare with. Regressions are listed under the key ``failures``.
            tolerance: how much each measure may grow over the baseline, such as ``"40%"`` or ``"40%,memory=20%"``.
            require_same_output: whether an output that differs from the baseline's is a failure, not just a warning.

        Example:
            This runs the job many times, and its figures depend on the machine.

            >>> counts = mr.read_text("corpus/").words().count()  # doctest: +SKIP
            >>> report = counts.bench("bench/", workers=[1, 2], repeat=3)  # doctest: +SKIP
        """
        from mrcore.bench.function import bench_function
        from mrcore.plan.explain import show_steps

        inputs = [
            input_path
            for node in nodes.walk(_require_bounded(self._plan, "bench"))
            for input_path in getattr(node, "paths", ())
        ]
        return bench_function(
            functools.partial(_write, self),
            inputs,
            path,
            name=show_steps(nodes.Collect(self._plan)),
            workers=workers,
            memory=memory,
            cache=cache,
            repeat=repeat,
            peers=peers,
            baseline=baseline,
            overwrite=overwrite,
            tolerance=tolerance,
            require_same_output=require_same_output,
        )

    def _curate(self, step: Verb, against: nodes.Node | None = None) -> Self:
        """Returns this dataset with a corpus step appended. ``against`` is the plan of its reference documents."""
        from mrcore.corpus.planning import curated

        _require_bounded(self._plan, step.name)
        result: Self = self._transform(curated, step, against)
        return result


def _target(path: Path, single: bool, resume: bool, compression: str, *, is_partitioned: bool = False) -> Target:
    """Resolves the output arguments of a corpus write to a target: a single file or a directory."""
    from mrcore.runtime.sinks.names import target_of
    from mrcore.runtime.sinks.places import output_path
    from mrcore.runtime.sinks.spelling import PYTHON

    return target_of(
        output_path(path), PYTHON, single=single, resume=resume, compression=compression, is_partitioned=is_partitioned
    )


def _require_bounded(plan: nodes.Node, method: str) -> nodes.Node:
    """Returns ``plan``, or raises a ``UsageError`` that names ``method`` if the plan is a stream."""
    if not plan.is_bounded:
        raise UsageError(
            f"{method}() needs all documents, but a stream is unbounded: read the files without follow=True"
        )
    return plan


def _reference(against: Any, field: object) -> nodes.Node:
    """Returns the plan of the reference documents in an ``against=`` argument, which is a dataset or paths."""
    from mrcore.corpus.sources import documents_in

    return (
        _require_bounded(against.plan, "against=")
        if hasattr(against, "plan")
        else documents_in(paths_of(against), None, field)
    )


def _write(dataset: Any, output: str, workers: int, memory: int | None) -> Any:
    """Runs one timed job for ``bench()``: writes the dataset to ``output`` with the given resources."""
    write = dataset.write_like if isinstance(dataset.plan, nodes.Curate) else dataset.run
    return write(output, executor=with_limits(None, workers, memory))
