"""The command-line flags of streams, generated from :mod:`mrcore.streaming.planner.stream_options`."""

from __future__ import annotations

import argparse

from mrcore.streaming.planner.stream_options import OPTIONS, flag_of


def add_stream_options(parser: argparse._ActionsContainer) -> None:
    """Adds a flag for each stream option, unless the command already has that flag for batch jobs."""
    for name, option in OPTIONS.items():
        if (flag := flag_of(name)) in parser._option_string_actions:
            continue
        if option.metavar or option.choices:
            parser.add_argument(flag, metavar=option.metavar or None, choices=option.choices or None, help=option.help)
        else:
            parser.add_argument(flag, action="store_true", help=option.help)


def stream_options_of(arguments: argparse.Namespace) -> dict[str, object]:
    """Returns the stream options set on the command line, keyed by their Python names."""
    return {name: value for name in OPTIONS if (value := getattr(arguments, name, None))}
