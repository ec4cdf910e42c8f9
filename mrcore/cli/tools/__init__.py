"""The commands ``doctor``, ``inspect``, ``simulate``, ``completion`` and ``help``."""
