"""Sources for corpus steps other than files of records: WARC files, whole files, and mixes of several sources."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from mrcore.dataflow.arguments import Path, paths_of
from mrcore.dataflow.dataset import Dataset
from mrcore.errors import UsageError, short_tracebacks
from mrcore.plan import nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


@short_tracebacks
def read_warc(
    paths: Path | Iterable[Path], *, html: bool = False, headers: str | Sequence[str] = (), all_files: bool = False
) -> Dataset[dict[str, Any]]:
    """Reads the documents of WET and WARC files as rows of ``id``, ``url``, ``date`` and ``text``.

    The ``text`` of a web page is its main content. Extracting it from WARC files needs the ``html`` extra.

    Unusable pages, such as error pages and PDFs, are removed, and :meth:`Dataset.write_like` lists each with the
    reason. A page that the crawler truncated is kept. A record that was split into segments is reassembled if the
    segments are in the same file.

    A page's charset is taken from its byte order mark, its HTTP header or its ``meta`` tag. A page without any of these
    is read as UTF-8, or its charset is guessed. Invalid bytes become U+FFFD.

    A record counts as malformed only if its WARC header or its length is wrong. If the executor's ``skip_bad`` allows
    skipping it, reading continues at the next record.

    Each file is read by a single worker. A job that chains corpus steps, such as ``quality()`` and ``dedup()``, stores
    the uncompressed documents in temporary files. :meth:`Dataset.write_like` writes ``NAME.warc.gz`` as
    ``NAME.jsonl.gz``.

    Args:
        html: put each page's decoded HTML in ``text``, so that you can run your own extractor with
            :meth:`Dataset.rewrite`. The records of WET files have no HTML, and are removed.
        headers: the headers to add as columns of the same names, with None where a header is absent. Names that begin
            with ``WARC-`` refer to the WARC record, and other names to the HTTP response. Case is ignored, and repeated
            headers are joined by commas.
        all_files: also read bookkeeping files such as ``.git`` and ``*.crc``; see :func:`read_text`.

    Example:
        >>> mr.read_warc("wet/").select("url", mr.col("text").str.head(20)).head(2).show()
        url                      text
        string                   string
        https://site0.example/0  Good bread needs onl
        https://site1.example/1  Der Zug fährt am Mor
    """
    from mrcore.corpus.sources import extracted

    return Dataset(extracted(paths_of(paths), "warc", all_files=all_files, keep_html=html, headers=headers))


@short_tracebacks
def read_documents(paths: Path | Iterable[Path], *, all_files: bool = False) -> Dataset[dict[str, Any]]:
    """Reads each file as one row of ``id`` and ``text``. The id is its path relative to the given directory.

    A file that is not UTF-8, or is larger than 128 MiB, fails the job, unless the executor's ``skip_bad`` allows
    skipping it.

    All files in a directory are read, except hidden ones. :meth:`Dataset.write_like` writes the documents as JSON
    lines, in files of about 32 MiB.

    Args:
        all_files: also read bookkeeping files such as ``.git`` and ``*.crc``; see :func:`read_text`.

    Example:
        >>> mr.read_documents("corpus/").select("id", mr.col("text").str.head(15)).show()
        id         text
        string     string
        bees.txt   A bee that has
        bread.txt  Good bread need
        tides.txt  The moon pulls
    """
    from mrcore.corpus.sources import extracted

    return Dataset(extracted(paths_of(paths), "files", all_files=all_files))


@short_tracebacks
def mix(
    sources: Mapping[Any, float] | Sequence[Any],
    weights: Sequence[float] | None = None,
    *,
    tokens: int | str,
    tokenizer: Path | None = None,
    max_epochs: float = 4,
    seed: int = 0,
    field: str | Sequence[str] = "text",
) -> Dataset[Any]:
    """Mixes documents from several sources by weight, up to a total number of tokens, and shuffles them.

    Each source gets a share of the token budget. The whole source is repeated as many times as fits in its share, and a
    seeded random sample fills the rest, to within one document. When you write token shards, each document's start and
    end tokens count toward the budget.

    Args:
        sources: paths or datasets, all in one format; or a dict that maps them to their weights.
        weights: one weight for each source. Only their ratios matter.
        tokens: the token budget, such as ``500M`` or ``10B``.
        tokenizer: the tokenizer that counts the tokens. You may pass it to :meth:`Dataset.write_tokens` instead.
        max_epochs: the maximum number of passes over a source. A source that would need more is an error.

    Example:
        This downloads the tokenizer from the Hugging Face Hub.

        >>> mixed = mr.mix({"crawl/": 1.0}, tokens=500)  # doctest: +SKIP
        >>> result = mixed.write_tokens("shards/", "openai-community/gpt2", eos="<|endoftext|>")  # doctest: +SKIP
    """
    from mrcore.corpus.mixing import mix_step
    from mrcore.corpus.planning import curated
    from mrcore.corpus.sources import source_name

    if isinstance(sources, Mapping) and weights is None:
        weights = list(sources.values())
    elif not isinstance(sources, list | tuple) or not isinstance(weights, list | tuple):
        raise UsageError("mix() needs sources with weights: write mix({'a/': 0.7, 'b/': 0.3}) or mix([a, b], [7, 3])")
    plans = [source.plan if isinstance(source, Dataset) else _plan_of_files(source) for source in sources]
    if not all(plan.is_bounded for plan in plans):
        raise UsageError(
            "mix() needs all documents in advance, so it cannot run on a stream: read the files without follow=True"
        )
    step = mix_step(list(map(source_name, plans)), weights, tokens, tokenizer, max_epochs, seed, field)
    return Dataset(curated(nodes.Mixture(tuple(plans)), step, None))


def _plan_of_files(paths: Path | Iterable[Path]) -> nodes.Node:
    """Returns the plan that reads files in their detected format, with inferred columns for later steps to use."""
    import mrcore
    from mrcore.corpus.sources import documents_in
    from mrcore.formats.row_form import file_format

    path_list = paths_of(paths)
    files = documents_in(path_list, None, None)
    if not isinstance(files, nodes.Table):
        return files
    plan: nodes.Node = getattr(mrcore, f"read_{file_format(files.form).method}")(path_list).plan
    return plan
