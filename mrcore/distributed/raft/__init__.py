"""Coordinators of one cluster that agree on a log, so that the next one goes on by itself when one dies."""
