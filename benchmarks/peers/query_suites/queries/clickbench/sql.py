"""The 43 queries derived from ClickBench in SQL, as DuckDB takes them.

Every order with a limit ends in tie-breakers, and columns of text come before the computed numbers, so that answers can
be compared.
"""

HAS_PHRASE = "SearchPhrase <> ''"
SITE_IN_JULY = "CounterID = 62 and EventDate between '2013-07-01' and '2013-07-31' and IsRefresh = 0"
CLIENT_TOTALS = "count(*) as n, sum(IsRefresh), avg(ResolutionWidth)"
WIDTH_SUMS = ", ".join(f"sum(ResolutionWidth + {number})" for number in range(90))
HOST = r"regexp_replace(Referer, '^https?://(?:www\.)?([^/]+)/.*$', '\1')"


def largest(keys: str, totals: str = "count(*) as n", where: str = "true", offset: int = 0) -> str:
    """Ten groups, in descending order of the total that is called `n`."""
    groups = f"select {keys}, {totals} from hits where {where} group by {keys}"
    return f"{groups} order by n desc, {keys} limit 10 offset {offset}"


USERS = "count(distinct UserID) as n"

QUESTIONS = {
    "q1": "select count(*) from hits",
    "q2": "select count(*) from hits where AdvEngineID <> 0",
    "q3": "select sum(AdvEngineID), count(*), avg(ResolutionWidth) from hits",
    "q4": "select avg(UserID) from hits",
    "q5": "select count(distinct UserID) from hits",
    "q6": "select count(distinct SearchPhrase) from hits",
    "q7": "select min(EventDate), max(EventDate) from hits",
    "q8": "select AdvEngineID, count(*) as n from hits where AdvEngineID <> 0 group by all order by n desc",
    "q9": largest("RegionID", USERS),
    "q10": largest("RegionID", "sum(AdvEngineID), count(*) as n, avg(ResolutionWidth), count(distinct UserID)"),
    "q11": largest("MobilePhoneModel", USERS, "MobilePhoneModel <> ''"),
    "q12": largest("MobilePhone, MobilePhoneModel", USERS, "MobilePhoneModel <> ''"),
    "q13": largest("SearchPhrase", where=HAS_PHRASE),
    "q14": largest("SearchPhrase", USERS, HAS_PHRASE),
    "q15": largest("SearchEngineID, SearchPhrase", where=HAS_PHRASE),
    "q16": largest("UserID"),
    "q17": largest("UserID, SearchPhrase"),
    "q18": "select UserID, SearchPhrase, count(*) from hits group by all order by UserID, SearchPhrase limit 10",
    "q19": """
        select UserID, minute(EventTime) as m, SearchPhrase, count(*) as n from hits
        group by all order by n desc, UserID, m, SearchPhrase limit 10""",
    "q20": "select UserID from hits where UserID = 435090932899640449",
    "q21": "select count(*) from hits where URL like '%google%'",
    "q22": largest("SearchPhrase", "min(URL), count(*) as n", f"URL like '%google%' and {HAS_PHRASE}"),
    "q23": largest(
        "SearchPhrase",
        "min(URL), min(Title), count(*) as n, count(distinct UserID)",
        f"Title like '%Google%' and URL not like '%.google.%' and {HAS_PHRASE}",
    ),
    "q24": "select * from hits where URL like '%google%' order by EventTime, WatchID limit 10",
    "q25": f"select SearchPhrase from hits where {HAS_PHRASE} order by EventTime, WatchID limit 10",
    "q26": f"select SearchPhrase from hits where {HAS_PHRASE} order by SearchPhrase limit 10",
    "q27": f"select SearchPhrase from hits where {HAS_PHRASE} order by EventTime, SearchPhrase limit 10",
    "q28": """
        select CounterID, avg(strlen(URL)) as length, count(*) as n from hits where URL <> ''
        group by all having n > 100000 order by length desc limit 25""",
    "q29": f"""
        select {HOST} as host, min(Referer), avg(strlen(Referer)) as length, count(*) as n from hits
        where Referer <> '' group by all having n > 100000 order by length desc limit 25""",
    "q30": f"select {WIDTH_SUMS} from hits",
    "q31": largest("SearchEngineID, ClientIP", CLIENT_TOTALS, HAS_PHRASE),
    "q32": largest("WatchID, ClientIP", CLIENT_TOTALS, HAS_PHRASE),
    "q33": largest("WatchID, ClientIP", CLIENT_TOTALS),
    "q34": largest("URL"),
    "q35": "select 1 as one, URL, count(*) as n from hits group by one, URL order by n desc, URL limit 10",
    "q36": """
        select ClientIP, ClientIP::bigint - 1, ClientIP::bigint - 2, ClientIP::bigint - 3, count(*) as n from hits
        group by all order by n desc, ClientIP limit 10""",
    "q37": largest("URL", where=f"{SITE_IN_JULY} and DontCountHits = 0 and URL <> ''"),
    "q38": largest("Title", where=f"{SITE_IN_JULY} and DontCountHits = 0 and Title <> ''"),
    "q39": largest("URL", where=f"{SITE_IN_JULY} and IsLink <> 0 and IsDownload = 0", offset=1000),
    "q40": f"""
        select TraficSourceID, SearchEngineID, AdvEngineID,
            case when SearchEngineID = 0 and AdvEngineID = 0 then Referer else '' end as source, URL, count(*) as n
        from hits where {SITE_IN_JULY}
        group by all order by n desc, TraficSourceID, SearchEngineID, AdvEngineID, source, URL limit 10 offset 1000""",
    "q41": largest(
        "URLHash, EventDate",
        where=f"{SITE_IN_JULY} and TraficSourceID in (-1, 6) and RefererHash = 3594120000172545465",
        offset=100,
    ),
    "q42": largest(
        "WindowClientWidth, WindowClientHeight",
        where=f"{SITE_IN_JULY} and DontCountHits = 0 and URLHash = 2868770270353813622",
        offset=10000,
    ),
    "q43": """
        select date_trunc('minute', EventTime) as m, count(*) from hits
        where CounterID = 62 and EventDate between '2013-07-14' and '2013-07-15' and IsRefresh = 0 and DontCountHits = 0
        group by all order by m limit 10 offset 1000""",
}
