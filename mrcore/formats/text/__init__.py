"""Options and helpers for plain text, which has lines but no columns, unlike CSV and JSON.

* Input: start with ``key_extraction``, which describes how text is split into keys, and ``encodings``.
* Sorting lines as GNU sort does: ``line_order`` and ``sort_options``.
* Language model tokens: ``token_counts`` and ``token_ids``.
* Escaping and compressing output: ``text_options`` and ``text_encoder``.

The code that scans text in tasks is in :mod:`mrcore.engine.text`.
"""
