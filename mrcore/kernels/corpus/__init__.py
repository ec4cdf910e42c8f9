"""Deduplication, quality rules and decontamination of documents."""
