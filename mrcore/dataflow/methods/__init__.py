"""The implementations of the dataset methods that are too large for :mod:`mrcore.dataflow.dataset`.

- Grouping: start at ``grouped``, then ``aggregation``. ``windowed`` has event-time windows, and ``window_columns`` has
  SQL-style window functions.
- Rows: ``row_methods`` (with helpers that the others share), ``slicing``, ``reshaping``, ``documents``, ``statistics``
  and ``summary``.
- Joins and keyed state: ``asof_join``, ``null_safe_join`` and ``keyed_methods``.
- Python elements: ``element_methods``, ``task_methods`` and ``piping``.
- Base classes of ``Dataset``: ``corpus_methods``, ``kafka_methods`` and ``postgres_methods``.
- Support: ``column_checks``, ``key_selectors``, ``operand_columns``, ``time_averages`` and ``arrow_stream``.

These modules work on whole datasets. The methods of column expressions are in :mod:`mrcore.dataflow.expr`.
"""
