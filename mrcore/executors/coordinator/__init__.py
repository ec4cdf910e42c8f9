"""Decides what runs where, without sockets, threads or a clock."""
