"""JSON and JSON lines: infers columns and nested shapes, and converts documents and values."""
