"""The questions of db-benchmark in mrcore; q1 to q10 group, and j1 to j5 join."""

from collections.abc import Callable
from typing import Any

import mrcore as mr

Read = Callable[[str], mr.Dataset[Any]]  # takes the name of a table


def q1(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id1").agg(v1=mr.sum("v1"))


def q2(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id1", "id2").agg(v1=mr.sum("v1"))


def q3(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id3").agg(v1=mr.sum("v1"), v3=mr.mean("v3"))


def q4(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id4").agg(v1=mr.mean("v1"), v2=mr.mean("v2"), v3=mr.mean("v3"))


def q5(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id6").agg(v1=mr.sum("v1"), v2=mr.sum("v2"), v3=mr.sum("v3"))


def q6(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id4", "id5").agg(median=mr.median("v3"), deviation=mr.std("v3"))


def q7(read: Read) -> mr.Dataset[Any]:
    extremes = read("groups").group_by("id3").agg(most=mr.max("v1"), least=mr.min("v2"))
    return extremes.select("id3", range=mr.col("most") - mr.col("least"))


def q8(read: Read) -> mr.Dataset[Any]:
    return read("groups").select("id6", "v3").group_by("id6").top(2, "v3")


def q9(read: Read) -> mr.Dataset[Any]:
    groups = read("groups").group_by("id2", "id4").agg(r=mr.corr("v1", "v2"))
    return groups.select("id2", "id4", r2=mr.col("r") * mr.col("r"))


def q10(read: Read) -> mr.Dataset[Any]:
    return read("groups").group_by("id1", "id2", "id3", "id4", "id5", "id6").agg(v3=mr.sum("v3"), n=mr.count())


def j1(read: Read) -> mr.Dataset[Any]:
    return read("x").join(read("small"), on="id1")


def j2(read: Read) -> mr.Dataset[Any]:
    return read("x").join(read("medium"), on="id2")


def j3(read: Read) -> mr.Dataset[Any]:
    return read("x").join(read("medium"), on="id2", how="left")


def j4(read: Read) -> mr.Dataset[Any]:
    return read("x").join(read("medium"), on="id5")


def j5(read: Read) -> mr.Dataset[Any]:
    return read("x").join(read("big"), on="id3")


QUESTIONS = {made.__name__: made for made in (q1, q2, q3, q4, q5, q6, q7, q8, q9, q10, j1, j2, j3, j4, j5)}
