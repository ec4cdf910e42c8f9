"""Compression: recognizes, decompresses and splits compressed input, and compresses output."""
