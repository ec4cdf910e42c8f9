"""The states of aggregates, which are exact in any order, and the sketch that counts distinct values."""
