"""k-means: groups points around k centres.

    python kmeans.py 3 points.txt                                 # from the first 3 points on, to the end
    mrcore run kmeans.py:step points.txt -- '0 0' '5 5' '9 1'     # one step from these centres

A line of the input is a point: its coordinates, separated by white space. The script prints one centre in each line. A
step gives lines ``(centre, axis) TAB coordinate`` with the mean of the points of each centre::

    (0, 0)  0.25
    (0, 1)  -0.125
    (1, 0)  5.5

A sum of floats differs in its last digits when the order differs. ``mr.Mean()`` is exact, so the new centres are the
same bits for any split and any number of workers. An ``mr.Aggregate`` that adds vectors of floats could not promise
that.

(Lloyd, "Least squares quantization in PCM", IEEE Transactions on Information Theory 28, 1982.)
"""

import math
import sys

import mrcore as mr

STEPS_MAX = 100


def parse(text):
    """Returns the coordinates of a point."""
    return tuple(float(number) for number in text.split())


def means(inputs, centres):
    """Returns pairs ((centre, axis), mean coordinate) of the points that are nearest to each centre."""

    def coordinates(line):
        point = parse(line)
        distances = [math.dist(point, centre) for centre in centres]
        nearest = distances.index(min(distances))
        for axis, coordinate in enumerate(point):
            yield (nearest, axis), coordinate

    lines = mr.read_text(inputs).filter(bytes.strip)  # leaves out empty lines
    return lines.flat_map(coordinates).reduce_by_key(mr.Mean())


def step(inputs, *centres):
    """Returns the result of one step. This is for the command, whose arguments are text."""
    return means(inputs, [parse(centre) for centre in centres])


def kmeans(inputs, centres, executor=None):
    """Makes steps until no centre moves. Each step is a job, whose small result gives the centres of the next one."""
    for _ in range(STEPS_MAX):
        found = dict(means(inputs, centres).collect(executor))
        moved = [
            tuple(found.get((number, axis), coordinate) for axis, coordinate in enumerate(centre))
            for number, centre in enumerate(centres)  # a centre without points stays where it is
        ]
        if moved == centres:
            break
        centres = moved
    return centres


if __name__ == "__main__":
    count = int(sys.argv[1])
    points = sys.argv[2:]
    first = mr.read_text(points).filter(bytes.strip).map(parse).take(count)
    for centre in kmeans(points, first):
        print(*centre)
