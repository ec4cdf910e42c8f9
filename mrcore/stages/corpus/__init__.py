"""Runs a chain of corpus steps, such as filters and deduplication, as several passes over the same input.

Start with ``driver``, which sequences the passes and shuffles. It uses ``mix_shares`` for mixing sources, and
``token_shards`` for tokenized output. ``plan`` splits the input, and ``tasks`` dispatches each task to its function.

The steps themselves are implemented in :mod:`mrcore.corpus`.
"""
