"""Plain text: encodings, the order of lines, token counts, and how the text of a result is encoded."""
