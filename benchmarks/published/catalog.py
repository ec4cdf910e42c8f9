"""All tables by the names that the pages give them, and the measurements behind them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from published import batch, clusters, headline, streams
from published.rows import Measurement, Row

Tables = Mapping[str, Sequence[Row]]

TABLES: Tables = headline.TABLES | batch.TABLES | streams.TABLES | clusters.TABLES
CHARTS = headline.CHARTS


def measurements_of(tables: Tables) -> dict[str, Measurement]:
    """Returns the measurements by name. Only what a row shows is measured."""
    return {row.measurement.name: row.measurement for rows in tables.values() for row in rows}


def quantities_of(measurement: Measurement, tables: Tables) -> set[str]:
    """Returns the numbers of a run that the results file keeps."""
    rows = [row for rows in tables.values() for row in rows if row.measurement.name == measurement.name]
    return {"seconds", "cpu_s", *[quantity for row in rows for quantity in row.quantities()]}
