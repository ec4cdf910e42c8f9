"""Secondary sort: reduce gets values that are also sorted within their group.

    mrcore run secondary_sort.py -o pauses/ visits.log

A line of the input is a visit: ``visitor second page``, separated by white space. Lines may be in any order. The output
has all visits by visitor and time, each with the seconds since the visitor's previous visit::

    ('ann', 1000)   (0, '/home')
    ('ann', 1060)   (60, '/about')
    ('bob', 990)    (0, '/home')

The key consists of visitor and second, so the engine sorts by both. ``grouping_fields`` makes the visitor alone the
group, so one call of ``reduce`` gets all visits of a visitor, one after the other, and the job holds no group in
memory.
"""

import mrcore as mr


class Pauses(mr.MapReduce):
    """Add ``descending_fields = [1]`` to get the latest visit first."""

    encoding = "utf-8"
    grouping_fields = 1

    def map(self, record, ctx):
        """All keys of a job have one type, here a tuple of str and int."""
        fields = record.split()
        if len(fields) == 3:
            visitor, second, page = fields
            yield (visitor, int(second)), page

    def reduce(self, visitor, visits, ctx):
        """Yields the pause before each visit. Visits come by time, and those of the same second in input order."""
        previous = None
        for (_, second), page in visits.items():
            yield (visitor, second), (0 if previous is None else second - previous, page)
            previous = second
