"""Stream operators: windows, sessions, running aggregates and de-duplication, native and in Python."""
