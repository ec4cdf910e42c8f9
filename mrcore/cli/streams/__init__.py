"""The commands ``stream`` and ``view``."""
