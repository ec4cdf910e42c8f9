"""Writes a corpus as shards of token ids for model training (``write_tokens()``).

In order of use: ``options`` validates the arguments, ``encoding`` is the pass that tokenizes the documents, and
``shards`` has the tasks that sort them and write the shards. ``layouts`` defines the file formats.
"""
