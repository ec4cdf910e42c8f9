"""The programs that ``bench_log.py`` times: log_programs.py ENGINE QUERY LOG CORES. Each imports only its engine."""

import sys

FORMAT = "%d/%b/%Y:%H:%M:%S %z"
COMBINED = (
    r'^(?P<client>\S+) \S+ (?P<user>\S+) \[(?P<time>[^\]]+)\] "(?P<method>[A-Z]+) (?P<path>\S+) [^"]*" '
    r'(?P<status>\d{3}) (?P<size>\d+) "(?P<referer>[^"]*)" "(?P<agent>[^"]*)"'
)
QUERIES = {  # the pattern, and the groups by which lines are counted besides the minute
    "whole line, by status": (COMBINED, ("method", "status")),
    "time only": (r"\[(?P<time>[^\]]+)\]", ()),
}


def by_mrcore(path: str, pattern: str, by: tuple[str, ...], cores: int) -> list[tuple[object, ...]]:
    import mrcore as mr

    minute = mr.col("time").str.to_datetime(FORMAT).dt.truncate("1m")
    groups = mr.read_text(path).extract(pattern).group_by(*by, minute=minute).agg(n=mr.count())
    return [tuple(row.values()) for row in groups.collect(mr.Local(cores))]


def by_duckdb(path: str, pattern: str, by: tuple[str, ...], cores: int) -> list[tuple[object, ...]]:
    """DuckDB gets a pattern that captures only the wanted groups, and no struct for a single one: both are faster."""
    import re

    import duckdb

    names = [name for name in re.compile(pattern).groupindex if name in ("time", *by)]
    pattern = re.sub(r"\(\?P<(\w+)>", lambda found: "(" if found[1] in names else "(?:", pattern)
    keys = "".join([f"part.{name}, " for name in by])
    stamp = f"make_timestamp(epoch_us(try_strptime({'part.time' if by else 'part'}, '{FORMAT}')))"
    return (
        duckdb.connect(config={"threads": cores})
        .execute(
            f"""
        SELECT * FROM (
            SELECT {keys} date_trunc('minute', {stamp}) AS m, count(*)
            FROM (
                SELECT regexp_extract(line, '{pattern}', {names if by else 1}) AS part
                FROM read_csv(?, columns={{'line': 'VARCHAR'}}, delim='\x01', quote='', header=false, auto_detect=false)
            ) GROUP BY ALL
        ) WHERE m IS NOT NULL""",
            [path],
        )
        .fetchall()
    )


ENGINES = {"mrcore": by_mrcore, "DuckDB": by_duckdb}

if __name__ == "__main__":
    engine, query, path, cores = sys.argv[1:]
    print(sorted(ENGINES[engine](path, *QUERIES[query], int(cores))))
