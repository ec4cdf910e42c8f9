"""Corpus jobs: deduplication, filtering, decontamination, statistics, shuffling and tokenization of documents.

Unlike row operators, corpus steps decode only the fields that they need, and copy the rest of each record unchanged. A
chain of steps runs as one stage that makes several passes over its input. :mod:`mrcore.stages.corpus` schedules the
passes, and :mod:`mrcore.kernels.corpus` has their native code. Start with ``steps``, ``job`` and ``scan``.

- Planning: ``steps``, ``sources``, ``planning``, ``checks``, ``job``, ``corpus_files``, ``digests``.
- Running a pass: ``task``, ``scan``, ``filters``, ``fusion``, ``fields``, ``values``, ``added_columns``,
  ``changed_columns``.
- Individual steps: ``quality_rules``, ``blocklist``, ``masking``, ``classifier``, ``scoring``, ``rewriting``,
  ``user_models``, ``model_calls``, ``passages``, ``mixing``, ``stats``.
- File formats: ``lines``, ``repeated_keys``, ``tables``, ``dictionaries``, ``native_batches``, ``warc``.
- Output: ``output``, ``intermediate``, ``names``, ``pieces``, ``joining``, ``partitioning``, ``dataset_config``.
- Reports: ``report``, ``attribution``, ``page``.
- Subpackages: ``extraction`` converts WARC files and whole files to documents; ``tokens`` writes token shards.
"""
