"""Detects, decompresses and splits compressed input, and compresses output.

Start with ``compressed``, which detects the codec of an input, and ``decompression``, which returns readers of its
text. ``hadoop_blocks`` and ``zstd_dictionary`` handle two special framings. ``compressed_blocks`` finds the split
points of BGZF and multi-frame zstd files. ``compression`` writes output.

This package handles compression of whole files. Compressed Parquet pages are handled in :mod:`mrcore.formats.parquet`.
"""
