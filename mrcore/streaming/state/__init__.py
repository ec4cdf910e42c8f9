"""The state of stream operators, in memory and spilled to sorted runs."""
