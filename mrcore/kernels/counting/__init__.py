"""Kernels with which the threads of one process count the keys of a text, without intermediate files.

Start with ``shared_table``, which gives each distinct key an id. ``sorted_keys`` sorts these keys, and ``sorted_pairs``
sorts bigrams and postings as pairs of their ranks. Both write their lines into a ``line_buffer``.

:mod:`mrcore.stages.text.threads` drives them.
"""
