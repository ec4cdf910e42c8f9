"""PageRank in SQL, as DuckDB takes it: a table for each round. The last statement is the answer."""

ROUNDS = 10

PREPARE = [
    "create temp table links as from edges",
    "create temp table nodes as select source as node, count(*) as degree from links group by source",
    "create temp table ranks0 as select node, 1 / (select count(*) from nodes) as rank from nodes",
]
ROUND = """
    create temp table ranks{after} as
    select node, 0.15 / (select count(*) from nodes) + 0.85 * coalesce(sum, 0) as rank
    from nodes left join (
        select target as node, sum(share) as sum
        from links join (select node as source, rank / degree as share from ranks{before} join nodes using (node))
            using (source)
        group by target) using (node)"""

QUESTIONS = {
    "pagerank": [
        *PREPARE,
        *[ROUND.format(before=number, after=number + 1) for number in range(ROUNDS)],
        f"select node, rank from ranks{ROUNDS}",
    ]
}
