"""Finds common mistakes in users' programs, and says what to write instead."""
