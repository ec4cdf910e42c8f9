"""Answers commands and options that people know from other tools with what does the same in mrcore."""
