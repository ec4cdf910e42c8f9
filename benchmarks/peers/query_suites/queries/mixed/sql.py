"""Rows sorted, joined and grouped in SQL, as DuckDB takes it."""

ROUNDS = 3

ROUND = """
    create temp table labels{after} as
    select k, min(label) as label
    from edges join (select n, min(label) as label from edges join labels{before} using (k) group by n) using (n)
    group by k"""

QUESTIONS = {
    "sort": "from rows order by k, v",
    "join": "select name, count(*) as count, sum(n) as n, sum(v) as v from rows join names using (k) group by name",
    "group": "select k, count(*) as count, sum(n) as n, sum(v) as v, avg(v) as mean from rows group by k",
    "filter": "from rows where v > 150 and k % 10 = 3",
    "million": "select n, count(*) as count, sum(v) as v from rows group by n",
    "medians": "select k, median(v) as v from rows group by k",
    "labels": [
        "create temp table edges as select k, n from rows where v > 100",
        "create temp table labels0 as select k, min(n) as label from edges group by k",
        *[ROUND.format(before=number, after=number + 1) for number in range(ROUNDS)],
        f"from labels{ROUNDS}",
    ],
}
