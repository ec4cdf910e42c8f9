"""Join: combines the lines of two files that begin with the same key.

    mrcore run join.py -o joined/ customers.tsv orders.tsv -- customers.tsv

A line is ``key TAB row``. The argument after ``--`` is the left file, by any of its names (``./customers.tsv`` is the
same file). All other inputs are the right side. The output has one line for each pair of a left and a right row of a
key::

    c17     (b'Ada, London', b'2 lamps')
    c17     (b'Ada, London', b'1 chair')

This is an inner join: it leaves out keys that only one side has. The class shows how a reduce-side join works, and
``joined`` gives the same pairs with the built-in one.
"""

import os

import mrcore as mr


class Join(mr.MapReduce):
    """``map`` marks each row with its side, and a secondary sort gives ``reduce`` the right rows of a key first."""

    grouping_fields = 1

    def __init__(self, left):
        self.left = left

    def setup(self, ctx):
        """Makes ``is_left``, which remembers for each file name whether it means the left file."""
        self.is_left = {"-": False}
        if not os.path.exists(self.left):
            raise FileNotFoundError(f"the left file of the join: {self.left}")

    def is_left_file(self, file):
        """A file may have many names, so ``samefile`` compares the files themselves."""
        if file not in self.is_left:
            self.is_left[file] = os.path.samefile(file, self.left)
        return self.is_left[file]

    def map(self, record, ctx):
        """Yields the row under its key and its side. False sorts before True."""
        for key, row in parse(record):
            yield (key, self.is_left_file(ctx.input.file)), row

    def reduce(self, key, rows, ctx):
        """``rows`` can be read only once, so this keeps the right ones. Those of one key must fit into memory."""
        right_rows: list = []
        for (_, is_left), row in rows.items():
            if is_left:
                for right_row in right_rows:
                    yield key, (row, right_row)
            else:
                right_rows.append(row)


def parse(line):
    """Yields the key and the row of a line, if it has a key."""
    key, _, row = line.rstrip(b"\r").partition(b"\t")
    if key:
        yield key, row


def joined(left, right):
    """Returns the join of two inputs as a dataset. A key may have any number of rows."""
    return mr.read_text(left).flat_map(parse).join(mr.read_text(right).flat_map(parse))
