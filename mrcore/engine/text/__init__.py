"""Cuts text into keys (``keys``, the tokenizer), and counts them (``combiner``)."""
