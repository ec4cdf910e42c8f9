"""Native loops that clean and tokenize text corpora.

Start with ``documents``, the batch of documents that most other modules work on.

- Input and output: ``warc`` (record headers) and ``line_ranges`` (kept lines as byte ranges of the input).
- Filters: ``dedup`` with ``exact_dedup``, ``quality``, ``contamination``, and ``fasttext`` with ``predictions`` for
  classifiers.
- Redaction: ``addresses``.
- Token shards: ``token_ids`` and ``shards``.

The pipeline steps and tasks that call these loops are in :mod:`mrcore.corpus`.
"""
