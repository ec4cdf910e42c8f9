#!/usr/bin/env python3
"""Writes the Python reference from the public docstrings, and the command-line reference from the argument parsers."""

from pathlib import Path

from reference_pages import write_pages

if __name__ == "__main__":
    write_pages(Path(__file__).parent / "reference")
