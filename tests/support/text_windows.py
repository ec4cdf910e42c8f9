"""Reads a text in pieces, as engine code does with a file."""

from __future__ import annotations

from typing import Any

from mrcore.kernels.values.columns import Columns, TextReader


def read_all(reader: TextReader, columns: Columns, text: bytes, window: int) -> tuple[list[tuple[Any, ...]], str]:
    """All rows before the first faulty one, and what is wrong with it. Without a window, the text is one piece."""
    rows: list[tuple[Any, ...]] = []
    at = 0
    size = window or len(text)
    while True:
        stop = min(at + size, len(text))
        reader.begin(text[:stop], at)
        while reader.read(stop, stop, stop == len(text)):
            rows += zip(*(columns.values(index) for index in range(columns.count)), strict=True)
        if reader.fault or stop == len(text):
            return rows, reader.fault
        size = window if reader.next > at else 2 * size
        at = reader.next
