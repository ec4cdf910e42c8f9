"""Validates the options of a benchmark, for the command line and for Python."""

from __future__ import annotations

import re
from collections.abc import Sequence

from mrcore import resources
from mrcore.base.config import parse_size
from mrcore.bench.measure import touchable
from mrcore.bench.report import MEASURES, Options
from mrcore.errors import UsageError, did_you_mean


def checked_options(
    workers: Sequence[int],
    memory: Sequence[int | str],
    fraction: Sequence[float],
    cache: Sequence[str],
    repeat: int,
    *,
    touch: str = "0",
    tolerance: str | None = None,
    require_same_output: bool = False,
) -> Options:
    """Validates and returns the options, with each sweep sorted and defaults for empty ones. Raises UsageError."""
    budgets = sorted({parse_size(str(size)) for size in memory})
    for name, invalid_values, remedy in (
        (
            "workers",
            [count for count in workers if not isinstance(count, int) or count < 1],
            "whole numbers of 1 or more",
        ),
        ("memory", [budget for budget in budgets if not budget], "sizes such as 256MiB"),
        ("fraction", [share for share in fraction if not 0 < share <= 1], "numbers above 0 and up to 1"),
        ("cache", [mode for mode in cache if mode not in ("warm", "cold")], "warm or cold"),
        ("repeat", [repeat] if not isinstance(repeat, int) or repeat < 1 else [], "a whole number of 1 or more"),
    ):
        if invalid_values:
            raise UsageError(f"invalid {name}: {invalid_values[0]!r}: write {remedy}")
    return Options(
        workers=sorted({*workers}) or [resources.cores()],
        memory=[*budgets] or [None],
        fraction=sorted({*fraction}) or [1.0],
        cache=sorted({*cache}) or ["warm"],
        repeat=repeat,
        touch_bytes=touchable(parse_size(touch)),
        tolerance={} if tolerance is None else _parse_tolerance(str(tolerance)),
        require_same_output=bool(require_same_output),
    )


def _parse_tolerance(text: str) -> dict[str, float]:
    """Returns the shares in a list such as ``50%,memory=20%`` by measure. A share without a name is the default."""
    names = [measure.name for measure in MEASURES]
    shares: dict[str, float] = {}
    for item in text.split(","):
        name, _, percentage = (part.strip() for part in item.rpartition("="))
        if name and name not in names:
            remedy = did_you_mean(name, names) or f": choose among {', '.join(names)}"
            raise UsageError(f"invalid tolerance: no measure is called {name!r}{remedy}")
        # Without the percent sign, 0.5 could mean a half or half a percent.
        if not re.fullmatch(r"[0-9]{1,9}(\.[0-9]+)? *%", percentage):
            raise UsageError(f"invalid tolerance: {item!r}: write percentages, as in 40% or wall=40%,memory=20%")
        if name in shares:
            raise UsageError(f"invalid tolerance: {text!r} has two values for {name or 'all measures'}: remove one")
        shares[name] = float(percentage.rstrip("%")) / 100
    return {name: share for name in names if (share := shares.get(name, shares.get(""))) is not None}
