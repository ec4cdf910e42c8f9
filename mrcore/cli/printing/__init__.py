"""What commands print: results and notes, tables, JSON, colours and timestamps."""
