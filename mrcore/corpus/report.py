"""Sums what a corpus job has kept and removed, for ``_report.json`` (``docs/reference/formats/output.md``)."""

from __future__ import annotations

import collections
import json
from typing import Any

import msgspec

from mrcore.corpus.scan import check_groups
from mrcore.corpus.values import order_of, value_of
from mrcore.errors import shown
from mrcore.notes import note

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.job import CorpusJob

    Totals = dict[tuple[bytes, bool], list[int]]  # documents and bytes, by rule and whether they stay

VERSION = 1
LOSS_MAX, WARNINGS_MAX, COMPONENT_MAX = 0.9, 10, 1000


class Report:
    """The numbers of one job."""

    def __init__(self, job: CorpusJob) -> None:
        self._job = job
        self._all: Totals = {}
        self._groups: dict[bytes, Totals] = {}
        self._more: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)

    def add(self, data: bytes) -> None:
        """Adds the totals of a task."""
        for group, rule, stays, documents, size in msgspec.msgpack.decode(data):
            for totals in [self._all] if group is None else [self._all, self._groups.setdefault(group, {})]:
                before = totals.get((rule, stays), [0, 0])
                totals[rule, stays] = [before[0] + documents, before[1] + size]
        check_groups(len(self._groups), self._job.end.by)

    def add_components(self, count: int, largest: int, *, is_checked: bool) -> None:
        """Adds the connected components of a near dedup."""
        known = self._more["components"]
        known.update(count=count, largest=max(0, largest - known["largest"]))
        if largest > COMPONENT_MAX and not is_checked:
            note(
                f"one component has {largest:,} documents, which need not be similar: --clusters checked compares them"
            )

    def add_examples(self, count: int, found: int, unchecked: int) -> None:
        """Adds the examples of a decontamination."""
        self._more["examples"].update(count=count, found=found, unchecked=unchecked)
        if unchecked:
            where = "--report DIR" if getattr(self._job.end, "has_report_folder", False) else "-o DIR"
            note(f"{unchecked:,} of {count:,} examples are too short to be checked: see _unchecked.jsonl in {where}")

    def counters(self) -> dict[str, int]:
        """Returns the job's counters."""
        summary = _summary(self._all)
        changed = sum(one["documents"] for one in summary["changed"].values())
        return {"documents_removed": summary["removed"]["documents"], "documents_changed": changed}

    def encode(self) -> bytes:
        """Returns the text of the file."""
        made = {"format": "mrcore-corpus-report", "version": VERSION, "job": self._job.manifest()}
        made |= _summary(self._all) | self._more
        if self._job.end.by:
            keys = sorted(self._groups, key=order_of)
            made["groups"] = [{"value": value_of(key)} | _summary(self._groups[key]) for key in keys]
        return json.dumps(made, indent=1).encode() + b"\n"

    def warn(self) -> None:
        """Tells of the largest groups that lose most documents, other than by ``where`` or ``sample``."""
        losses = []
        for key, totals in (self._groups or {b"": self._all}).items():
            lost = {
                rule: n for (rule, stays), (n, _) in totals.items() if not stays and rule not in (b"where", b"sample")
            }
            count = sum(lost.values())
            if count > LOSS_MAX * (total := count + totals.get((b"", True), [0])[0]):
                which = f" with {shown(self._job.end.by)} = {shown(repr(value_of(key)))[:80]}" * bool(key)
                rule = max(sorted(lost), key=lost.__getitem__).decode()
                losses.append(
                    (-total, f"{count:,} of {total:,} documents{which} are rejected, mostly by the rule {rule}")
                )
        for _, text in sorted(losses)[:WARNINGS_MAX]:
            note(text)
        if losses[WARNINGS_MAX:]:
            note(f"{len(losses) - WARNINGS_MAX:,} more groups lose over 90% of their documents: see _report.json")


def _summary(totals: Totals) -> dict[str, Any]:
    def summed(keys: list[tuple[bytes, bool]]) -> dict[str, int]:
        return {name: sum(totals[key][at] for key in keys) for at, name in enumerate(("documents", "bytes"))}

    kept, removed = [key for key in totals if not key[0]], sorted([key for key in totals if not key[1]])
    return {
        "input": summed(kept + removed), "kept": summed(kept), "removed": summed(removed),
        "rules": {key[0].decode(): summed([key]) for key in removed},
        "changed": {key[0].decode(): summed([key]) for key in sorted(totals) if all(key)},
    }  # fmt: skip
