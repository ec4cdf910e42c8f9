"""Rows sorted, joined and grouped in mrcore."""

from collections.abc import Callable
from typing import Any

import mrcore as mr

Read = Callable[[str], mr.Dataset[Any]]  # takes the name of a table

ROUNDS = 3


def sort(read: Read) -> mr.Dataset[Any]:
    return read("rows").sort_by("k", "v")


def join(read: Read) -> mr.Dataset[Any]:
    groups = read("rows").join(read("names"), on="k").group_by("name")
    return groups.agg(count=mr.count(), n=mr.sum("n"), v=mr.sum("v"))


def group(read: Read) -> mr.Dataset[Any]:
    return read("rows").group_by("k").agg(count=mr.count(), n=mr.sum("n"), v=mr.sum("v"), mean=mr.mean("v"))


def keep(read: Read) -> mr.Dataset[Any]:
    return read("rows").where((mr.col("v") > 150) & (mr.col("k") % 10 == 3))


def million(read: Read) -> mr.Dataset[Any]:
    return read("rows").group_by("n").agg(count=mr.count(), v=mr.sum("v"))


def medians(read: Read) -> mr.Dataset[Any]:
    return read("rows").group_by("k").agg(v=mr.median("v"))


def labels(read: Read) -> mr.Dataset[Any]:
    edges = read("rows").where(mr.col("v") > 100).select("k", "n")

    def once(of_k: mr.Dataset[Any]) -> mr.Dataset[Any]:
        of_n = edges.join(of_k, on="k").group_by("n").agg(label=mr.min("label"))
        return edges.join(of_n, on="n").group_by("k").agg(label=mr.min("label"))

    return edges.group_by("k").agg(label=mr.min("n")).iterate(once, ROUNDS)


SINGLE = ("sort",)  # since part files are sorted each by itself
QUESTIONS = {
    "sort": sort,
    "join": join,
    "group": group,
    "filter": keep,
    "million": million,
    "medians": medians,
    "labels": labels,
}
