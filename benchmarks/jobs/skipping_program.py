"""The jobs of ``bench_skipping.py``: skipping_program.py MAPPER INPUT. They add up a field of a log for each user."""

import sys

import mrcore as mr


def parse(line):
    user, _, seconds = line.partition(" ")
    return user, int(seconds[:4])


class Translated(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, line, ctx):
        fields = line.split()
        yield fields[0], int(fields[1])


if __name__ == "__main__":
    mapper, path = sys.argv[1:]
    lines = mr.read_text(path, encoding="utf-8")
    if mapper == "translated":
        totals = lines.map_reduce(Translated)
    else:
        totals = lines.map(lambda line: parse(line)).reduce_by_key(mr.Sum())
    totals.write_text("out", executor=mr.Local(skip_bad=10_000))
