"""The questions of db-benchmark in SQL, as DuckDB takes them; q1 to q10 group, and j1 to j5 join."""

OF_SMALL = "small.id4 as small_id4, v2"
OF_MEDIUM = "medium.id1 as medium_id1, medium.id4 as medium_id4, medium.id5 as medium_id5, v2"
OF_BIG = "big.id1 as big_id1, big.id2 as big_id2, big.id4 as big_id4, big.id5 as big_id5, big.id6 as big_id6, v2"

QUESTIONS = {
    "q1": "select id1, sum(v1) as v1 from groups group by id1",
    "q2": "select id1, id2, sum(v1) as v1 from groups group by id1, id2",
    "q3": "select id3, sum(v1) as v1, avg(v3) as v3 from groups group by id3",
    "q4": "select id4, avg(v1) as v1, avg(v2) as v2, avg(v3) as v3 from groups group by id4",
    "q5": "select id6, sum(v1) as v1, sum(v2) as v2, sum(v3) as v3 from groups group by id6",
    "q6": "select id4, id5, median(v3) as median, stddev_samp(v3) as deviation from groups group by id4, id5",
    "q7": "select id3, max(v1) - min(v2) as range from groups group by id3",
    "q8": "select id6, unnest(max(v3, 2)) as v3 from groups group by id6",
    "q9": "select id2, id4, corr(v1, v2) ** 2 as r2 from groups group by id2, id4",
    "q10": "select id1, id2, id3, id4, id5, id6, sum(v3) as v3, count(*) as n from groups group by all",
    "j1": f"select x.*, {OF_SMALL} from x join small using (id1)",
    "j2": f"select x.*, {OF_MEDIUM} from x join medium using (id2)",
    "j3": f"select x.*, {OF_MEDIUM} from x left join medium using (id2)",
    "j4": "select x.*, medium.id1 as medium_id1, medium.id2 as medium_id2, medium.id4 as medium_id4, v2"
    " from x join medium using (id5)",
    "j5": f"select x.*, {OF_BIG} from x join big using (id3)",
}
