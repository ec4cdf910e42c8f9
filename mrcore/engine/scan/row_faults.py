"""What the readers of rows and their callers agree on: how long a row may be, and when a fault is only a doubt."""

ROW_SHARE = 8  # a row may take an eighth of the memory


class Doubt(Exception):
    """A row is faulty or too long, unless the first row of the span was guessed wrong."""
