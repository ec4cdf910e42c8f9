"""The 43 queries derived from ClickBench in mrcore; `clickbench_sql.py` has them in SQL."""

from collections.abc import Callable
from datetime import date
from typing import Any

import mrcore as mr
from mrcore import col

Rows = mr.Dataset[Any]

HAS_PHRASE = col("SearchPhrase") != ""
HAS_MODEL = col("MobilePhoneModel") != ""
IS_COUNTED = col("DontCountHits") == 0
URL_HAS_GOOGLE = col("URL").str.contains("google")
USERS = col("UserID").n_unique()
CLIENT_TOTALS = {"n": mr.len(), "refreshes": col("IsRefresh").sum(), "width": col("ResolutionWidth").mean()}


def largest(hits: Rows, *keys: str, offset: int = 0, **totals: Any) -> Rows:
    """Ten groups, in descending order of the total that is called `n`: by default, of their rows."""
    groups = hits.group_by(*keys).agg(**(totals or {"n": mr.len()}))
    ordered = groups.sort("n", *keys, descending=[True, *[False] * len(keys)])
    return ordered.slice(offset, 10) if offset else ordered.head(10)


def site(hits: Rows, first_day: int = 1, last_day: int = 31) -> Rows:
    """The views of one site on some days of July, without refreshes."""
    is_in_days = col("EventDate").is_between(date(2013, 7, first_day), date(2013, 7, last_day))
    return hits.filter((col("CounterID") == 62) & is_in_days & (col("IsRefresh") == 0))


def q10(hits: Rows) -> Rows:
    width = col("ResolutionWidth").mean()
    return largest(hits, "RegionID", engines=col("AdvEngineID").sum(), n=mr.len(), width=width, users=USERS)


def q23(hits: Rows) -> Rows:
    is_elsewhere = ~col("URL").str.contains(".google.", literal=True)
    views = hits.filter(col("Title").str.contains("Google") & is_elsewhere & HAS_PHRASE)
    return largest(views, "SearchPhrase", url=col("URL").min(), title=col("Title").min(), n=mr.len(), users=USERS)


def q28(hits: Rows) -> Rows:
    length = col("URL").str.len_bytes().mean()
    sites = hits.filter(col("URL") != "").group_by("CounterID").agg(length=length, n=mr.len())
    return sites.filter(col("n") > 100_000).sort("length", descending=True).head(25)


def q29(hits: Rows) -> Rows:
    referer = col("Referer")
    host = referer.str.replace(r"^https?://(?:www\.)?([^/]+)/.*$", "${1}")
    views = hits.filter(referer != "").with_columns(host=host)
    hosts = views.group_by("host").agg(first=referer.min(), length=referer.str.len_bytes().mean(), n=mr.len())
    return hosts.filter(col("n") > 100_000).sort("length", descending=True).head(25)


def q36(hits: Rows) -> Rows:
    addresses = hits.with_columns(**{f"less{number}": col("ClientIP") - number for number in (1, 2, 3)})
    return largest(addresses, "ClientIP", "less1", "less2", "less3")


def q40(hits: Rows) -> Rows:
    is_direct = (col("SearchEngineID") == 0) & (col("AdvEngineID") == 0)
    views = site(hits).with_columns(source=mr.when(is_direct).then(col("Referer")).otherwise(mr.lit("")))
    return largest(views, "TraficSourceID", "SearchEngineID", "AdvEngineID", "source", "URL", offset=1000)


def q41(hits: Rows) -> Rows:
    views = site(hits).filter(col("TraficSourceID").is_in([-1, 6]) & (col("RefererHash") == 3594120000172545465))
    return largest(views, "URLHash", "EventDate", offset=100)


def q42(hits: Rows) -> Rows:
    views = site(hits).filter(IS_COUNTED & (col("URLHash") == 2868770270353813622))
    return largest(views, "WindowClientWidth", "WindowClientHeight", offset=10_000)


def q43(hits: Rows) -> Rows:
    views = site(hits, 14, 15).filter(IS_COUNTED).with_columns(minute=col("EventTime").dt.truncate("1m"))
    return views.group_by("minute").agg(n=mr.len()).sort("minute").slice(1000, 10)


QUERIES: dict[str, Callable[[Rows], Rows]] = {
    "q1": lambda hits: hits.select(mr.len()),
    "q2": lambda hits: hits.filter(col("AdvEngineID") != 0).select(mr.len()),
    "q3": lambda hits: hits.select(col("AdvEngineID").sum(), mr.len(), col("ResolutionWidth").mean()),
    "q4": lambda hits: hits.select(col("UserID").mean()),
    "q5": lambda hits: hits.select(USERS),
    "q6": lambda hits: hits.select(col("SearchPhrase").n_unique()),
    "q7": lambda hits: hits.select(first=col("EventDate").min(), last=col("EventDate").max()),
    "q8": lambda hits: (
        hits.filter(col("AdvEngineID") != 0).group_by("AdvEngineID").agg(n=mr.len()).sort("n", descending=True)
    ),
    "q9": lambda hits: largest(hits, "RegionID", n=USERS),
    "q10": q10,
    "q11": lambda hits: largest(hits.filter(HAS_MODEL), "MobilePhoneModel", n=USERS),
    "q12": lambda hits: largest(hits.filter(HAS_MODEL), "MobilePhone", "MobilePhoneModel", n=USERS),
    "q13": lambda hits: largest(hits.filter(HAS_PHRASE), "SearchPhrase"),
    "q14": lambda hits: largest(hits.filter(HAS_PHRASE), "SearchPhrase", n=USERS),
    "q15": lambda hits: largest(hits.filter(HAS_PHRASE), "SearchEngineID", "SearchPhrase"),
    "q16": lambda hits: largest(hits, "UserID"),
    "q17": lambda hits: largest(hits, "UserID", "SearchPhrase"),
    "q18": lambda hits: (
        hits.group_by("UserID", "SearchPhrase").agg(n=mr.len()).sort("UserID", "SearchPhrase").head(10)
    ),
    "q19": lambda hits: largest(hits.with_columns(m=col("EventTime").dt.minute()), "UserID", "m", "SearchPhrase"),
    "q20": lambda hits: hits.filter(col("UserID") == 435090932899640449).select("UserID"),
    "q21": lambda hits: hits.filter(URL_HAS_GOOGLE).select(mr.len()),
    "q22": lambda hits: largest(
        hits.filter(URL_HAS_GOOGLE & HAS_PHRASE), "SearchPhrase", url=col("URL").min(), n=mr.len()
    ),
    "q23": q23,
    "q24": lambda hits: hits.filter(URL_HAS_GOOGLE).sort("EventTime", "WatchID").head(10),
    "q25": lambda hits: hits.filter(HAS_PHRASE).sort("EventTime", "WatchID").head(10).select("SearchPhrase"),
    "q26": lambda hits: hits.filter(HAS_PHRASE).sort("SearchPhrase").head(10).select("SearchPhrase"),
    "q27": lambda hits: hits.filter(HAS_PHRASE).sort("EventTime", "SearchPhrase").head(10).select("SearchPhrase"),
    "q28": q28,
    "q29": q29,
    "q30": lambda hits: hits.select(**{f"s{number}": (col("ResolutionWidth") + number).sum() for number in range(90)}),
    "q31": lambda hits: largest(hits.filter(HAS_PHRASE), "SearchEngineID", "ClientIP", **CLIENT_TOTALS),
    "q32": lambda hits: largest(hits.filter(HAS_PHRASE), "WatchID", "ClientIP", **CLIENT_TOTALS),
    "q33": lambda hits: largest(hits, "WatchID", "ClientIP", **CLIENT_TOTALS),
    "q34": lambda hits: largest(hits, "URL"),
    "q35": lambda hits: largest(hits.with_columns(one=mr.lit(1)), "one", "URL"),
    "q36": q36,
    "q37": lambda hits: largest(site(hits).filter(IS_COUNTED & (col("URL") != "")), "URL"),
    "q38": lambda hits: largest(site(hits).filter(IS_COUNTED & (col("Title") != "")), "Title"),
    "q39": lambda hits: largest(site(hits).filter((col("IsLink") != 0) & (col("IsDownload") == 0)), "URL", offset=1000),
    "q40": q40,
    "q41": q41,
    "q42": q42,
    "q43": q43,
}
QUESTIONS = {name: lambda read, query=query: query(read("hits")) for name, query in QUERIES.items()}
