"""Corpus jobs: deduplication, quality filters, decontamination, statistics and shuffling of untouched records."""
