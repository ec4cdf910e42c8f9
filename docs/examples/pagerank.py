"""PageRank: rates each page by the pages that link to it.

    mrcore run pagerank.py:pagerank links.txt -- 20

A line of the input is a link: ``page target``, separated by white space. The number after ``--`` is the number of
iterations, by default 10. The output has lines ``page TAB rank``, sorted by page::

    about   0.3211
    home    1.8724

All ranks begin as 1. In each iteration, a page divides its rank equally among its targets, and its new rank is 0.15 +
0.85 * (the sum of what it got). A page without links passes nothing on. (Brin and Page, "The anatomy of a large-scale
hypertextual web search engine", 1998, section 2.1.)
"""

import math

import mrcore as mr

DAMPING = 0.85


def pagerank(inputs, iterations="10"):
    """Returns pairs (page, rank). Each iteration is a stage of one job, which runs when its result is asked for."""
    nodes = mr.read_text(inputs).flat_map(read_link).group_by_key().map(make_node)
    return nodes.iterate(one_iteration, int(iterations)).map(page_and_rank)


def one_iteration(nodes):
    """Returns the nodes with their new ranks, computed from what the other nodes have sent."""
    return nodes.flat_map(send).group_by_key().map(receive)


def read_link(line):
    """Returns the pair (page, target) of a line, or nothing if the line is no link."""
    words = line.split()
    return [(words[0], words[1])] if len(words) == 2 else []


def make_node(group):
    """Returns the node (page, (rank, targets)). ``group_by_key`` gives the values as an iterator."""
    page, targets = group
    return page, (1.0, tuple(targets))


def send(node):
    """Yields a share of the rank for each target, and the links for the page itself, which needs them next time."""
    page, (rank, targets) = node
    yield page, targets
    for target in targets:
        yield target, rank / len(targets)


def receive(group):
    """Returns the new node of a page, computed from what it was sent.

    ``math.fsum`` is exact, so the last digits do not depend on the order in which shares arrive.
    """
    page, told = group
    targets = ()
    shares = []
    for value in told:
        if isinstance(value, tuple):
            targets = value
        else:
            shares.append(value)
    return page, (1 - DAMPING + DAMPING * math.fsum(shares), targets)


def page_and_rank(node):
    """Returns the pair of a node that is written."""
    page, (rank, _) = node
    return page, rank
