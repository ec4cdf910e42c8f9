"""Native tasks over rows: filters, projections, grouping and output."""
