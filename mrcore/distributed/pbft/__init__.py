"""Coordinators of which some may lie: workers and drivers do what enough of them say."""
