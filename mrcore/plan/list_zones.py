"""Gives the lists that an aggregation collects the time zone of their timestamps, for Parquet and Arrow output."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.plan.schemas import Lineage, Origin

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.schemas import Field


def with_zone_in_lists(field: Field) -> Field:
    """Returns a field of lists of timestamps with its zone in the Arrow type. Other fields are unchanged."""
    origin = field.lineage.first
    if not field.logical.zone or origin.column.type != "timestamp" or not origin.list_depth:
        return field
    if field.logical.is_zone_ignored and origin.source is not None:  # the file's own type has the zone
        return field
    from mrcore.formats.parquet.parquet_schema import zoned_name

    elements = replace(origin.column, arrow=zoned_name("us", field.logical.zone.encode()))
    return field._replace(lineage=Lineage(Origin(elements, list_depth=origin.list_depth)))
