"""CSV: detects dialects, headers and column types, and writes headers and escaped formulas."""
