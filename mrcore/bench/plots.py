"""Draws inline SVG plots, and builds the page header, for the reports of benchmarks and corpus jobs.

Labels are HTML outside the SVG, so that they wrap at any length and page width.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from html import escape

from mrcore.bench.report import Spread, number

_COLOURS = ("#2a7fc9", "#e08a1e", "#2a9d75", "#c9568f", "#8468d1", "#d1503c", "#45b5cf", "#9a9a26", "#96674a")
_GREY = "#8b949e"
_LEFT = 48
_RIGHT = 330
_TOP = 26
_BOTTOM = 190
_CHARACTER_WIDTH = 7.5
_STYLE = """\
:root { color-scheme: light dark; --line: #8b949e55 }
body { font: 15px/1.45 system-ui, sans-serif; max-width: 74rem; margin: auto; padding: 1rem; overflow-wrap: anywhere }
h2 { font: bold 1.15rem ui-monospace, monospace; margin-top: 2.5rem }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .2rem 1rem }
dd { margin: 0 }
dt, small, text { opacity: .75 }
.warning, .failure { padding: .5rem .8rem; border-left: 4px solid #e08a1e; background: #e08a1e22 }
.failure { border-color: #d1503c; background: #d1503c22 }
.plots { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(20rem, 100%), 1fr)); gap: 1rem }
figure { margin: 0; padding: .8rem; border: 1px solid var(--line); border-radius: 6px }
small { display: block; margin-bottom: .5rem }
svg { display: block; width: 100%; max-height: 18rem }
text { font-size: 12px; fill: currentColor }
polyline, path { fill: none }
polyline { stroke-width: 2 }
.grid { stroke: var(--line) }
.bar, .legend { display: flex; gap: 0 1rem; margin-top: .5rem; font-size: 13px }
.bar :last-child { margin-left: auto; white-space: nowrap }
.legend { flex-wrap: wrap }
i { display: inline-block; width: .75em; height: .75em; margin-right: .4em }
.plots, .table { margin-top: 1rem; overflow-x: auto }
table { border-collapse: collapse; width: 100%; font-size: 13px; font-variant-numeric: tabular-nums }
th, td { padding: .3rem .5rem; border-bottom: 1px solid var(--line); text-align: right; white-space: nowrap }
tr > :first-child { text-align: left; white-space: normal; min-width: 9rem }
td:last-child { font-family: ui-monospace, monospace }
"""

Points = Sequence[tuple[float, Spread]]


def page_head(title: str, more_style: str = "") -> str:
    """Returns the HTML of a page up to its heading. Its Content-Security-Policy forbids scripts and fetches."""
    return f"""\
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{title}</title>
<style>
{_STYLE}{more_style}</style>
<h1>{title}</h1>"""


def definitions(facts: Mapping[str, str]) -> str:
    """Returns an HTML definition list of the names and their values."""
    items = [f"<dt>{name}</dt><dd>{escape(text)}</dd>" for name, text in facts.items()]
    return "\n".join(["<dl>", *items, "</dl>"])


def colours_of(names: Iterable[str]) -> dict[str, str]:
    """Returns a colour for each distinct name."""
    return {name: _COLOURS[index % len(_COLOURS)] for index, name in enumerate(dict.fromkeys(names))}


def line_plot(
    series: Mapping[str, Points], colours: Mapping[str, str], ticks: Mapping[float, str], x_title: str, y_title: str
) -> str:
    """Plots medians with their ranges over two or more ticks. A series without a colour is a dashed reference line."""
    highest = max(spread.max for points in series.values() for _, spread in points) or 1
    power = 10 ** math.floor(math.log10(highest / 5))
    step = next(factor * power for factor in (1, 2, 5, 10, 20) if factor * power * 5 >= highest)
    steps = math.ceil(highest / step)

    def x_of(value: float) -> float:
        return round(_LEFT + 12 + (value - min(ticks)) / (max(ticks) - min(ticks)) * (_RIGHT - _LEFT - 24), 1)

    def y_of(value: float) -> float:
        return round(_BOTTOM - value / float(steps * step) * (_BOTTOM - _TOP), 1)

    parts = [_text(0, 12, y_title, "start"), _text((_LEFT + _RIGHT) / 2, _BOTTOM + 36, x_title)]
    for value in (index * step for index in range(steps + 1)):
        parts.append(f'<path class="grid" d="M{_LEFT} {y_of(value)}H{_RIGHT}"/>')
        parts.append(_text(_LEFT - 5, y_of(value) + 4, f"{value:g}", "end"))
    label_end = 0.0  # where the previous label ends
    for value, label in sorted(ticks.items()):
        if x_of(value) - (half := (len(label) + 1) * _CHARACTER_WIDTH / 2) >= label_end:
            parts.append(_text(x_of(value), _BOTTOM + 18, label))
            label_end = x_of(value) + half
    for name, points in series.items():
        colour = colours.get(name, _GREY)
        dashes = "none" if name in colours else "5 4"
        line = " ".join(f"{x_of(x)},{y_of(spread.median)}" for x, spread in points)
        parts.append(f'<polyline points="{line}" stroke="{colour}" stroke-dasharray="{dashes}"/>')
        parts += [
            f'<path d="M{x_of(x)} {y_of(spread.min)}h-4h8h-4V{y_of(spread.max)}h-4h8" stroke="{colour}"/>'
            f'<circle cx="{x_of(x)}" cy="{y_of(spread.median)}" r="3.5" fill="{colour}">'
            f"<title>{escape(f'{name}: {spread} {y_title}')}</title></circle>"
            for x, spread in points
            if name in colours
        ]
    svg = f'<svg viewBox="0 0 350 232" role="img" aria-label="{y_title} by {x_title}">{"".join(parts)}</svg>'
    return svg + legend(series, colours)


def bar_plot(bars: Sequence[tuple[str, Mapping[str, float], Spread]], colours: Mapping[str, str]) -> str:
    """Plots stacked bars. Each has a label, the seconds of its segments, and its total."""
    timed = [(label, segments, f"{total} s") for label, segments, total in bars]
    return stacked_bars(timed, colours, lambda seconds: f"{number(seconds)} s")


def stacked_bars(
    bars: Sequence[tuple[str, Mapping[str, float], str]], colours: Mapping[str, str], show: Callable[[float], str]
) -> str:
    """Plots stacked bars from (label, segment sizes, total text) tuples. ``show`` formats a size."""
    longest = max(sum(segments.values()) for _, segments, _ in bars) or 1
    parts = []
    for label, segments, total in bars:
        parts.append(f'<div class="bar"><span>{escape(label)}</span><span>{escape(total)}</span></div>')
        parts.append(f'<svg height="14" role="img" aria-label="{escape(label)}">')
        start = 0.0
        for name, size in segments.items():
            parts.append(
                f'<rect x="{start / longest:.2%}" width="{size / longest:.2%}" height="14" '
                f'fill="{colours.get(name, _GREY)}"><title>{escape(f"{name}: {show(size)}")}</title></rect>'
            )
            start += size
        parts.append("</svg>")
    return "".join(parts)


def legend(names: Iterable[str], colours: Mapping[str, str]) -> str:
    """Returns an HTML legend with a colour swatch for each name."""
    keys = [f'<span><i style="background:{colours.get(name, _GREY)}"></i>{escape(name)}</span>' for name in names]
    return f'<div class="legend">{"".join(keys)}</div>'


def _text(x: float, y: float, text: str, anchor: str = "middle") -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(text)}</text>'
