"""Event time, windows and sessions, and the state of streams and views."""
