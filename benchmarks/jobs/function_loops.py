"""Jobs of ``function_programs.py`` as plain loops in one process: function_loops.py JOB.

They keep everything in dicts, and write the lines that mrcore writes, sorted by key as those are.
"""

from __future__ import annotations

import os
import sys
from collections import defaultdict
from collections.abc import Iterator


def wordcount() -> Iterator[str]:
    counts: dict[str, int] = {}
    for name in os.listdir("../text"):
        with open(f"../text/{name}", encoding="utf-8") as file:
            for line in file:
                for word in line.split():
                    counts[word] = counts.get(word, 0) + 1
    return sum_lines(counts)


def cleaned_words() -> Iterator[str]:
    counts: dict[str, int] = {}
    for name in os.listdir("../text"):
        with open(f"../text/{name}", encoding="utf-8") as file:
            for line in file:
                for word in line.lower().split():
                    cleaned = word.strip(".,")
                    counts[cleaned] = counts.get(cleaned, 0) + 1
    return sum_lines(counts)


def bytes_by_path() -> Iterator[str]:
    sizes: dict[str, int] = {}
    with open("../access.log", encoding="utf-8") as file:
        for line in file:
            fields = line.split()
            if len(fields) == 10 and fields[8] == "200":
                sizes[fields[6]] = sizes.get(fields[6], 0) + int(fields[9])
    return sum_lines(sizes)


def sum_lines(counts: dict[str, int]) -> Iterator[str]:
    for word in sorted(counts):
        escaped = word.replace("\\", "\\\\")
        yield f"{escaped}\t{counts[word]}\n"


def join() -> Iterator[str]:
    names = defaultdict(list)
    amounts = defaultdict(list)
    with open("../users.txt") as file:
        for line in file:
            user, name = line.split()
            names[user].append(name)
    with open("../orders.txt") as file:
        for line in file:
            fields = line.split()
            amounts[fields[1]].append(int(fields[2]))
    for user in sorted(amounts):
        for name in names[user]:
            for amount in amounts[user]:
                yield f"{user}\t{(amount, name)}\n"


def pagerank() -> Iterator[str]:
    links_of = {}
    totals: dict[str, float] = defaultdict(float)
    with open("../graph.txt") as file:
        for line in file:
            page, rank, *links = line.split()
            links_of[page] = links
            share = float(rank) / len(links)
            for link in links:
                totals[link] += share
    for page in sorted(links_of):
        yield f"{page}\t{(0.15 + 0.85 * totals[page], links_of[page])}\n"


LOOPS = {
    "cleaned-words": cleaned_words,
    "fields": bytes_by_path,
    "fields-lambdas": bytes_by_path,
    "wordcount": wordcount,
    "wordcount-combiner": wordcount,
    "join": join,
    "pair-join": join,
    "pagerank": pagerank,
}

if __name__ == "__main__":
    os.mkdir("out")
    with open("out/part-00000", "w", encoding="utf-8") as output:
        output.writelines(LOOPS[sys.argv[1]]())
