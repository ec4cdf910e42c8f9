"""Gives the columns of a batch the values that the steps have left in them.

A step changes only the batch's decoded texts, and the records are edited only as they are written. ``by``,
``partition_by``, the IDs and the columns of later steps are read from the records, so they need the new values as
overrides. The scan calls this module only if one of them is the changed field, or an object that contains it.
"""

from __future__ import annotations

import json
from typing import Any

from mrcore.corpus.masking import masked
from mrcore.corpus.steps import Mask
from mrcore.corpus.values import value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.corpus.scan import Scan
    from mrcore.corpus.steps import Step


def update_columns(scan: Scan, step: Step, names: Iterable[str]) -> None:
    """Stores the texts that ``step`` has just changed in the batch's columns with these names.

    A removed document keeps the value that it had when it was removed. However, ``mask()`` applies to that value too,
    because it is cheap, and because reports would otherwise show the addresses that it hides.
    """
    changed_field = scan.task.job.changed_field
    texts = scan.batch.strings()
    for name in names:
        values = scan.column(name)
        for index, (raw_json, text) in enumerate(zip(values, texts, strict=True)):
            if not raw_json or (text is None and not isinstance(step, Mask)):
                continue
            record = {name: value_of(raw_json)}
            for parent, key in _members(record, changed_field):
                if text is not None:
                    parent[key] = text
                elif isinstance(step, Mask) and isinstance(parent[key], str):
                    parent[key] = masked(step, parent[key])
            # The error handler writes a lone surrogate as its JSON escape.
            values[index] = json.dumps(record[name], ensure_ascii=False).encode(errors="backslashreplace")
        scan.batch.columns[scan.names.index(name)] = values


def _members(value: Any, field: str) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields the object and the key of each member that a dotted name selects. A key may itself contain dots."""
    for key in value if isinstance(value, dict) else ():
        if key == field:
            yield value, key
        elif field.startswith(f"{key}."):
            yield from _members(value[key], field[len(key) + 1 :])
