"""Totals the documents that a job kept and removed, for ``_report.json`` (``docs/reference/formats/output.md``)."""

from __future__ import annotations

import collections
import functools
import json
from typing import Any

import msgspec

from mrcore.base.notes import note
from mrcore.corpus.values import order_of, value_of
from mrcore.errors import UsageError, shown
from mrcore.kernels.corpus.documents import REMAINING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.attribution import Attribution
    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.task import Summary

    Totals = dict[tuple[bytes, bool], list[int]]  # [documents, bytes] by (rule, whether the documents are kept)

VERSION = 1
LOSS_MAX = 0.9
WARNINGS_MAX = 10
COMPONENT_MAX = 1000
GROUPS_MAX = 10_000
# Explicit selections, which never trigger a warning about heavy losses.
_SELECTION_RULES = (b"where", b"sample", b"mix")


def check_groups(count: int, column: str) -> None:
    """Raises ``UsageError`` if a report would have too many groups."""
    if count > GROUPS_MAX:
        raise UsageError(f"more than {GROUPS_MAX:,} different values of {column!r}: group by a column that has fewer")


class Report:
    """Accumulates the totals of one corpus job and renders its reports."""

    def __init__(self, job: CorpusJob) -> None:
        self._job = job
        self._all: Totals = {}
        self._groups: dict[bytes, Totals] = {}
        self._extra_counts: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
        self._sections: dict[str, Any] = {}
        self._attribution: Attribution | None = None
        if job.html:
            from mrcore.corpus import attribution

            self._attribution = attribution.Attribution()

    def add(self, summary: Summary) -> None:
        """Adds the counts from a task's summary."""
        if self._attribution is not None and summary.attribution:
            self._attribution.merge(msgspec.msgpack.decode(summary.attribution, type=type(self._attribution)))
        if summary.counts:
            self._extra_counts["masked"].update(summary.counts)
        for group, rule, is_kept, documents, size in summary.totals:
            for totals in [self._all] if group is None else [self._all, self._groups.setdefault(group, {})]:
                before = totals.get((rule, is_kept), [0, 0])
                totals[rule, is_kept] = [before[0] + documents, before[1] + size]
        check_groups(len(self._groups), self._job.end.by)

    def add_section(self, name: str, content: Any) -> None:
        """Adds a top-level entry to the report, such as the description of the token shards."""
        self._sections[name] = content

    def add_components(self, count: int, largest: int, *, is_checked: bool) -> None:
        """Records the number of connected components of a near-duplicate search, and the size of the largest."""
        components = self._extra_counts["components"]
        components.update(count=count, largest=max(0, largest - components["largest"]))
        if largest > COMPONENT_MAX and not is_checked:
            note(
                f"one cluster of near-duplicates has {largest:,} documents, which need not all be similar to each "
                "other: use --clusters checked to compare them"
            )

    def add_examples(self, count: int, found: int, unchecked: int) -> None:
        """Records how many examples a decontamination step had, found in the corpus, and could not check."""
        self._extra_counts["examples"].update(count=count, found=found, unchecked=unchecked)
        if unchecked:
            has_report = getattr(self._job.end, "writes_reports", False)
            remedy = "see _unchecked.jsonl in the job's report" if has_report else "--report DIR (report=) lists them"
            note(f"{unchecked:,} of {count:,} examples are too short to be checked: {remedy}")

    def counters(self) -> dict[str, int]:
        """Returns the job's counters."""
        summary = _summary(self._all)
        changed = sum(rule_totals["documents"] for rule_totals in summary["changed"].values())
        counters = {"documents_removed": summary["removed"]["documents"], "documents_changed": changed}
        if "masked" in self._extra_counts:
            counters["addresses_masked"] = self._extra_counts["masked"].total()
        if "tokens" in self._sections:
            counters["tokens_out"] = self._sections["tokens"]["tokens"]
        elif "mix" in self._sections:
            counters["tokens_out"] = sum(source["tokens"] for source in self._sections["mix"])
        return counters

    def page(self) -> bytes:
        """Returns the text of ``_report.html``."""
        from mrcore.corpus.page import page_of

        assert self._attribution is not None
        return page_of(self._job, self._attribution, self._sections).encode(errors="replace")

    def encode(self) -> bytes:
        """Returns the contents of ``_report.json``."""
        report = {"format": "mrcore-corpus-report", "version": VERSION, "job": self._job.manifest()}
        summary_of = functools.partial(_summary, changes_texts=any(step.rewrites for step in self._job.filters))
        report |= summary_of(self._all) | self._extra_counts | self._sections
        if self._job.end.by:
            keys = sorted(self._groups, key=order_of)
            report["groups"] = [{"value": value_of(key)} | summary_of(self._groups[key]) for key in keys]
        return json.dumps(report, indent=1).encode() + b"\n"

    def warn(self) -> None:
        """Warns about the largest groups that lose over 90% of their documents.

        Removals by ``where``, ``sample`` and ``mix`` are intended, so they do not count.
        """
        losses = []
        for key, totals in (self._groups or {b"": self._all}).items():
            if key and (b"classifier", False) in totals and (b"", True) not in totals:  # the user excluded this label
                continue
            removed_by_rule = {
                rule: n for (rule, is_kept), (n, _) in totals.items() if not is_kept and rule not in _SELECTION_RULES
            }
            count = sum(removed_by_rule.values())
            if count > LOSS_MAX * (total := count + totals.get((b"", True), [0])[0]):
                group_text = f" with {shown(self._job.end.by)} = {shown(repr(value_of(key)))[:80]}" if key else ""
                rule = max(sorted(removed_by_rule), key=removed_by_rule.__getitem__).decode()
                losses.append(
                    (-total, f"{count:,} of {total:,} documents{group_text} are rejected, mostly by the rule {rule}")
                )
        for _, text in sorted(losses)[:WARNINGS_MAX]:
            note(text)
        if losses[WARNINGS_MAX:]:
            note(f"{len(losses) - WARNINGS_MAX:,} more groups lose over 90% of their documents: see _report.json")


def _summary(totals: Totals, *, changes_texts: bool = False) -> dict[str, Any]:
    """Returns the report's document and byte counts: input, kept, removed, and removed or changed by each rule."""

    def summed(keys: list[tuple[bytes, bool]]) -> dict[str, int]:
        return {name: sum(totals[key][index] for key in keys) for index, name in enumerate(("documents", "bytes"))}

    kept_keys = [key for key in totals if not key[0]]
    removed_keys = sorted([key for key in totals if not key[1]])
    summary = {
        "input": summed(kept_keys + removed_keys),
        "kept": summed(kept_keys),
        "removed": summed(removed_keys),
        "rules": {key[0].decode(): summed([key]) for key in removed_keys},
        "changed": {key[0].decode(): summed([key]) for key in sorted(totals) if all(key) and key[0] != REMAINING},
    }
    # The counts differ if the job has resumed tasks of mrcore 0.12.0 or older, which did not measure their texts.
    remaining = summed([key for key in totals if key[0] == REMAINING])
    if changes_texts and remaining["documents"] == summed(kept_keys)["documents"]:
        summary["remaining_text"] = remaining
    return summary
