"""Word counts, distinct keys, inverted indexes and sorts of lines: one kernel runs from the text to the result."""
