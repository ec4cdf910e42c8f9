"""Renders ``_report.html``, which shows what each step removed. The page has no scripts or external resources."""

from __future__ import annotations

from html import escape

from mrcore.bench.plots import colours_of, definitions, legend, page_head, stacked_bars
from mrcore.corpus.attribution import KEPT, UNKNOWN, Attribution
from mrcore.corpus.steps import Mix, Tokenize

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence
    from typing import Any

    from mrcore.corpus.attribution import Counts
    from mrcore.corpus.job import CorpusJob

GROUPS_SHOWN = 12
_OTHERS = "(others)"
_STYLE = """\
h2, h3 { font-family: inherit }
td:last-child { font-family: inherit }
details { margin: .4rem 0 }
summary { cursor: pointer }
blockquote { margin: .6rem 0 .6rem 1rem; padding-left: .8rem; border-left: 3px solid var(--line) }
blockquote p { margin: 0; white-space: pre-wrap; font-size: 13px; max-height: 12rem; overflow-y: auto }
blockquote small { margin: 0 }
/* A narrow window would cut the counts off, so each row becomes a block of labelled cells. */
@media (max-width: 50rem) {
  .bar { flex-wrap: wrap }
  .bar :last-child { white-space: normal }
  table, tbody { display: block }
  tr { display: flex; flex-wrap: wrap; gap: .2rem 1.2rem; padding: .4rem 0; border-bottom: 1px solid var(--line) }
  th, td { padding: 0; border: 0; text-align: left; white-space: normal }
  th + th { display: none }
  td { min-width: 6rem }
  td:empty { visibility: hidden }
  tr > :first-child { width: 100%; font-weight: bold }
  td + td::before { content: attr(data-label); display: block; opacity: .75 }
}
"""
_DOCUMENTS = 0
_CHANGED = 1
_TOKENS = 2


def page_of(job: CorpusJob, attribution: Attribution, sections: Mapping[str, Any]) -> str:
    """Returns the HTML of the report.

    Args:
        sections: the additional top-level entries of ``_report.json``.
    """
    return _Page(job, attribution).html(sections)


def _total(counts: Iterable[Counts]) -> Counts:
    return [sum(column) for column in zip([0, 0, 0], *counts, strict=True)]


def _share(part: int, whole: int) -> str:
    return f"{part / whole:.1%}" if whole else ""


def _table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    def cell(name: str, value: object) -> str:
        text = f"{value:,}" if isinstance(value, int) else str(value)
        return f'<td data-label="{escape(name)}">{escape(text)}</td>'

    lines = ["<tr>" + "".join([f"<th>{escape(name)}</th>" for name in header]) + "</tr>"]
    lines += ["<tr>" + "".join(map(cell, header, row)) + "</tr>" for row in rows]
    return '<div class="table"><table>\n' + "\n".join(lines) + "\n</table></div>"


class _Page:
    def __init__(self, job: CorpusJob, attribution: Attribution) -> None:
        self._job = job
        self._attribution = attribution
        self._unit = "tokens" if job.tokenizer else "bytes"
        count = len(job.filters) + (isinstance(job.shuffle, Mix) or isinstance(job.end, Tokenize))
        self._names = {number: f"{number + 1}. {self._name_of(number)}" for number in range(count)}
        self._by_step = {step: _total(rules.values()) for step, rules in attribution.rules.items()}
        self._input = _total(self._by_step.values())
        self._names[KEPT] = "kept"
        self._colours = colours_of(["kept", *self._names.values()])

    def _name_of(self, number: int) -> str:
        """Returns a step's display name.

        The tokenizer's removals are attributed to the first step after the filters.
        """
        name = self._job.steps[number].name
        return "tokenize" if name in ("shuffle", "write_tokens") else name

    def html(self, sections: Mapping[str, Any]) -> str:
        kept = self._by_step.get(KEPT, [0, 0, 0])
        facts = {
            "Steps": " ▸ ".join([step.describe() if step.name != "where" else "where" for step in self._job.steps]),
            "Input": f"{self._input[_DOCUMENTS]:,} documents, {self._input[_TOKENS]:,} {self._unit}",
            "Kept": f"{kept[_DOCUMENTS]:,} documents, {kept[_TOKENS]:,} {self._unit}",
        }
        if self._job.tokenizer:
            facts["Tokens"] = f"of the texts alone, by {self._job.tokenizer}"
        else:
            facts["Bytes"] = "of the texts; with --tokenizer (tokenizer=) this page counts tokens"
        if shards := sections.get("tokens"):
            facts["Shards"] = (
                f"{shards['shards']:,} for {shards['format']}, with {shards['tokens']:,} tokens as {shards['dtype']}, "
                "end tokens included"
            )
        parts = [page_head("mrcore corpus report", _STYLE), definitions(facts)]
        parts += ["<h2>By step</h2>", self._plots({"all": self._by_step}), self._steps_table()]
        for dimension in "source", "language":
            parts += self._groups(dimension)
        if mix := sections.get("mix"):
            columns = ("source", "weight", "share", "epochs", "documents", "tokens")
            parts += ["<h2>Mix</h2>", _table(columns, [[source[name] for name in columns] for source in mix])]
        parts += self._examples()
        return "\n".join([*parts, "</html>\n"])

    def _plots(self, groups: Mapping[str, Mapping[int, Counts]]) -> str:
        """Returns two stacked bar charts, of documents and of tokens or bytes, with one bar per group."""
        figures = []
        order = [KEPT, *[step for step in self._names if step != KEPT]]
        for column, unit in (_DOCUMENTS, "documents"), (_TOKENS, self._unit):
            bars = []
            for name, steps in groups.items():
                segments = {self._names[step]: max(0, steps[step][column]) for step in order if step in steps}
                total = sum(segments.values())
                bars.append((name, segments, f"{segments.get('kept', 0):,} of {total:,} kept"))
            plot = stacked_bars(bars, self._colours, lambda count: f"{count:,}")
            key = legend([self._names[step] for step in order], self._colours)
            figures.append(f"<figure><b>{unit.title()}</b>{plot}{key}</figure>")
        return f'<div class="plots">{"".join(figures)}</div>'

    def _steps_table(self) -> str:
        rows: list[list[object]] = []
        for step, name in self._names.items():
            rules = self._attribution.rules.get(step) or {"": [0, 0, 0]}
            for rule, counts in sorted(rules.items(), key=lambda item: (-item[1][_DOCUMENTS], item[0])):
                rows.append(
                    [
                        name,
                        rule,
                        counts[_DOCUMENTS],
                        _share(counts[_DOCUMENTS], self._input[_DOCUMENTS]),
                        counts[_CHANGED],
                        counts[_TOKENS],
                        _share(counts[_TOKENS], self._input[_TOKENS]),
                    ]
                )
        return _table(("step", "rule", "documents", "of input", "only changed", self._unit, "of input"), rows)

    def _groups(self, dimension: str) -> Iterator[str]:
        """Yields the HTML section that breaks the removals down by source or language, if any values are known."""
        values = self._attribution.groups.get(dimension, {})
        if not values.keys() - {UNKNOWN}:
            return
        largest = sorted(values, key=lambda value: (-_total(values[value].values())[_DOCUMENTS], value))
        groups = {value: values[value] for value in largest[:GROUPS_SHOWN]}
        others = {}
        for step, counts in self._by_step.items():
            in_groups = _total([steps[step] for steps in groups.values() if step in steps])
            others[step] = [count - shown for count, shown in zip(counts, in_groups, strict=True)]
        if any(map(any, others.values())):
            groups[_OTHERS] = others
        yield f"<h2>By {dimension}</h2>"
        yield self._plots(groups)
        for column, unit in (_DOCUMENTS, "documents"), (_TOKENS, self._unit):
            rows = [
                [value, _total(steps.values())[column], *[steps.get(step, [0, 0, 0])[column] for step in self._names]]
                for value, steps in groups.items()
            ]
            yield _table((f"{unit} by {dimension}", "input", *self._names.values()), rows)

    def _examples(self) -> Iterator[str]:
        """Yields the HTML section with example documents for each step and rule."""
        if self._attribution.examples:
            yield "<h2>Examples</h2>"
        for step, rules in sorted(self._attribution.examples.items()):
            for rule, examples in sorted(rules.items()):
                yield f"<details open><summary>{escape(self._names[step])}: <b>{escape(rule)}</b></summary>"
                for example in examples:
                    about = f"<small>{escape(example.name)}</small><small>{escape(example.reason)}</small>"
                    yield f'<blockquote>{about}<p dir="auto">{escape(example.text)}</p></blockquote>'
                yield "</details>"
