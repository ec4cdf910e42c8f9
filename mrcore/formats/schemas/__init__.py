"""The columns of files in any format: stated and inferred schemas, value ranges, and the formats of times."""
