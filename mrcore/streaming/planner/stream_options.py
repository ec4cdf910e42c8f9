"""The options of streams, defined once for Python, the command line and the service.

An option is a field of :class:`StreamSettings` and an entry of :data:`OPTIONS`. For type checkers and the reference, it
is also a key of :class:`mrcore.dataflow.streams.StreamOptions`. The write methods and ``submit`` then accept it as an
argument, and the command line as a flag, through which it reaches the service. An executor field of the same name also
sets it.

Messages spell an option as in Python, such as ``on_gap='skip'``; :func:`as_flags` rewrites them for the command line.
"""

from __future__ import annotations

import contextlib
import os
import re
from typing import Any, NamedTuple

from mrcore.base.config import parse_size
from mrcore.base.skip_limit import SkipLimit, number_or_text, parse_skip_bad
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

COMPACT_MIN = 1 << 20


class StreamSettings(NamedTuple):
    """The parsed options of a stream; see :class:`mrcore.dataflow.streams.StreamOptions`.

    Attributes:
        epoch, snapshot: intervals in microseconds. ``epoch`` is None if the user has not set it.
        compact: the target size of merged files in bytes, or 0 for no merging.
        skipped: the absolute path of the dead-letter file, or None to keep it in the state.
        olddir: the absolute path of the directory into which logs are rotated.
    """

    sync: str = "interval"
    epoch: int | None = None
    snapshot: int = 10_000_000
    compact: int = 0
    on_gap: str = "fail"
    upgrade: bool = False
    skip_bad: SkipLimit = SkipLimit()
    skipped: bytes | None = None
    olddir: bytes | None = None
    drop_state: tuple[str, ...] = ()
    standby: bool = False
    on_partial: str = "fail"


class Option(NamedTuple):
    """An option of streams.

    Attributes:
        help: the help text of the option's flag.
        metavar: the placeholder for the flag's value. Without it and without ``choices``, the option is a switch.
        parse: converts the user's value, which is a string on the command line, or raises ``UsageError``.
    """

    help: str
    metavar: str = ""
    parse: Callable[[Any], object] | None = None
    choices: tuple[str, ...] = ()


def _duration(name: str, least: int = 0) -> Callable[[Any], int]:
    """Returns a parser that converts the duration option ``name`` to microseconds."""

    def parse(value: Any) -> int:
        from mrcore.windowing.times import parse_duration

        return parse_duration(value, name, least=least)

    return parse


def _compact(value: object) -> int:
    size = parse_size(value) if isinstance(value, str) else value
    if not isinstance(size, int) or size < COMPACT_MIN:
        raise UsageError(f"compact={value!r}: write a target file size of at least 1MiB, such as '256MiB'")
    return size


def _skip_bad(value: object) -> SkipLimit:
    return parse_skip_bad(number_or_text(value) if isinstance(value, str) else value)


def _path(name: str, kind: str) -> Callable[[Any], bytes]:
    """Returns a parser that converts the path option ``name`` to an absolute path."""

    def parse(value: object) -> bytes:
        if not isinstance(value, str | bytes | os.PathLike) or not os.fspath(value):
            raise UsageError(f"{name}={value!r}: write the path of a {kind}")
        return os.path.abspath(os.fsencode(value))

    return parse


def _names(value: object) -> tuple[str, ...]:
    names = [name.strip() for name in value.split(",")] if isinstance(value, str) else value
    if not isinstance(names, list | tuple) or not all(name and isinstance(name, str) for name in names):
        raise UsageError(f"drop_state={value!r}: write the names of operators, as 'mrcore stream show' lists them")
    return tuple(sorted(set(names)))


OPTIONS = {
    "sync": Option(
        "how much output a power failure can lose: nothing (epoch), about a second (interval, the default), or more "
        "(none)",
        choices=("epoch", "interval", "none"),
    ),
    "epoch": Option(
        "minimum time between a stream's micro-batches (default: 100ms, or less when a window closes). The default is "
        "250ms when writing to Kafka or PostgreSQL, and 1s when --state is in an object store",
        "TIME",
        _duration("epoch"),
    ),
    "snapshot": Option("checkpoint interval (default: 10s)", "TIME", _duration("snapshot", least=1)),
    "compact": Option("merge a stream's older output files into files of up to this size", "SIZE", _compact),
    "on_gap": Option("what to do when input was deleted before it was read (default: fail)", choices=("fail", "skip")),
    "on_partial": Option(
        "what to do if a crash left a micro-batch partly written, and recomputing it gives different rows (default: "
        "fail)",
        choices=("fail", "resend", "resume"),
    ),
    "upgrade": Option("resume a stream even though its transformations have changed or it has fewer inputs"),
    "drop_state": Option(
        "like --upgrade, but also discard the saved state of these stream operators (comma-separated names)",
        "NAMES",
        _names,
    ),
    "skip_bad": Option("skip up to N malformed or failing rows; a total or a percentage", "N", _skip_bad),
    "skipped": Option(
        "file that lists the skipped rows (default: skipped.jsonl in the --state directory)",
        "FILE",
        _path("skipped", "file"),
    ),
    "olddir": Option("directory into which logs are rotated", "DIR", _path("olddir", "directory")),
    "standby": Option("wait while another process runs the stream, then take over"),
}


def flag_of(name: str) -> str:
    """Returns the command's flag for an option."""
    return f"--{name.replace('_', '-')}"


def parse_settings(sources: Iterable[tuple[str, Mapping[str, object]]]) -> StreamSettings:
    """Merges the options that a stream was given in several places.

    Args:
        sources: (description for messages, options) pairs. An option whose value is None is unset.

    Raises:
        UsageError: a value is invalid, or two places give an option different values.
    """
    parsed: dict[str, Any] = {}
    first_descriptions: dict[str, str] = {}
    for place, options in sources:
        for name, value in options.items():
            if name in OPTIONS and value is not None:
                parsed_value = _parse(name, value)
                description = f"{value!r} {place}"
                if parsed.setdefault(name, parsed_value) != parsed_value:
                    raise UsageError(
                        f"got two values for {name}: {first_descriptions[name]}, and {description}: remove one of them"
                    )
                first_descriptions.setdefault(name, description)
    settings = StreamSettings(**parsed)
    return settings._replace(upgrade=True) if settings.drop_state else settings


def _parse(name: str, value: object) -> object:
    option = OPTIONS[name]
    if option.parse is not None:
        return option.parse(value)
    allowed = option.choices or (True, False)
    if value not in allowed:
        raise UsageError(f"{name}={value!r}: write {', '.join(map(repr, allowed[:-1]))} or {allowed[-1]!r}")
    return value


def as_flags(text: str) -> str:
    """Returns a message with flags in place of Python's arguments: ``on_gap='skip'`` becomes ``--on-gap skip``."""

    def flag(match: re.Match[str]) -> str:
        value = match[2].strip("'\"")
        return flag_of(match[1]) + ("" if value in ("", "True") else f" {value}")

    # The value must end a word, so that a directory such as "epoch=5/" in a path is left unchanged.
    return re.sub(rf"""(?<!\S)({"|".join(OPTIONS)})=('[^']*'|"[^"]*"|[\w.]*?)(?=[.,:;]?(?:\s|$))""", flag, text)


@contextlib.contextmanager
def option_names_in_errors(*, is_command: bool) -> Iterator[None]:
    """Rewrites errors raised in the block to name options as the user types them: as flags or as arguments."""
    from mrcore.plan.reader_flags import naming_arguments

    try:
        with naming_arguments():
            yield
    except MrcoreError as error:
        if is_command and error.args and isinstance(error.args[0], str):
            error.args = (as_flags(error.args[0]), *error.args[1:])
        raise
