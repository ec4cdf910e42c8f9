"""The 43 queries derived from ClickBench, in one text for mrcore and Polars; `sql.py` has them in SQL."""

from collections.abc import Callable
from datetime import date
from types import ModuleType
from typing import Any

from queries.tpch.frames import Frame, Read


def questions_in(library: ModuleType) -> dict[str, Callable[[Read], Frame]]:
    """Returns the queries by name, given the module ``mrcore`` or ``polars``."""
    col = library.col
    has_phrase = col("SearchPhrase") != ""
    has_model = col("MobilePhoneModel") != ""
    is_counted = col("DontCountHits") == 0
    url_has_google = col("URL").str.contains("google")
    users = col("UserID").n_unique()
    client_totals = {"n": library.len(), "refreshes": col("IsRefresh").sum(), "width": col("ResolutionWidth").mean()}

    def largest(hits: Frame, *keys: str, offset: int = 0, **totals: Any) -> Frame:
        """Ten groups, in descending order of the total that is called `n`: by default, of their rows."""
        groups = hits.group_by(*keys).agg(**(totals or {"n": library.len()}))
        ordered = groups.sort("n", *keys, descending=[True, *[False] * len(keys)])
        return ordered.slice(offset, 10) if offset else ordered.head(10)

    def site(hits: Frame, first_day: int = 1, last_day: int = 31) -> Frame:
        """The views of one site on some days of July, without refreshes."""
        is_in_days = col("EventDate").is_between(date(2013, 7, first_day), date(2013, 7, last_day))
        return hits.filter((col("CounterID") == 62) & is_in_days & (col("IsRefresh") == 0))

    def q10(hits: Frame) -> Frame:
        width = col("ResolutionWidth").mean()
        return largest(hits, "RegionID", engines=col("AdvEngineID").sum(), n=library.len(), width=width, users=users)

    def q23(hits: Frame) -> Frame:
        is_elsewhere = ~col("URL").str.contains(".google.", literal=True)
        views = hits.filter(col("Title").str.contains("Google") & is_elsewhere & has_phrase)
        totals = {"url": col("URL").min(), "title": col("Title").min(), "n": library.len(), "users": users}
        return largest(views, "SearchPhrase", **totals)

    def q28(hits: Frame) -> Frame:
        length = col("URL").str.len_bytes().mean()
        sites = hits.filter(col("URL") != "").group_by("CounterID").agg(length=length, n=library.len())
        return sites.filter(col("n") > 100_000).sort("length", descending=True).head(25)

    def q29(hits: Frame) -> Frame:
        referer = col("Referer")
        host = referer.str.replace(r"^https?://(?:www\.)?([^/]+)/.*$", "${1}")
        views = hits.filter(referer != "").with_columns(host=host)
        hosts = views.group_by("host").agg(first=referer.min(), length=referer.str.len_bytes().mean(), n=library.len())
        return hosts.filter(col("n") > 100_000).sort("length", descending=True).head(25)

    def q36(hits: Frame) -> Frame:
        address = col("ClientIP").cast(library.Int64)
        addresses = hits.with_columns(**{f"less{number}": address - number for number in (1, 2, 3)})
        return largest(addresses, "ClientIP", "less1", "less2", "less3")

    def q40(hits: Frame) -> Frame:
        is_direct = (col("SearchEngineID") == 0) & (col("AdvEngineID") == 0)
        views = site(hits).with_columns(source=library.when(is_direct).then(col("Referer")).otherwise(library.lit("")))
        return largest(views, "TraficSourceID", "SearchEngineID", "AdvEngineID", "source", "URL", offset=1000)

    def q41(hits: Frame) -> Frame:
        views = site(hits).filter(col("TraficSourceID").is_in([-1, 6]) & (col("RefererHash") == 3594120000172545465))
        return largest(views, "URLHash", "EventDate", offset=100)

    def q42(hits: Frame) -> Frame:
        views = site(hits).filter(is_counted & (col("URLHash") == 2868770270353813622))
        return largest(views, "WindowClientWidth", "WindowClientHeight", offset=10_000)

    def q43(hits: Frame) -> Frame:
        views = site(hits, 14, 15).filter(is_counted).with_columns(minute=col("EventTime").dt.truncate("1m"))
        return views.group_by("minute").agg(n=library.len()).sort("minute").slice(1000, 10)

    queries: dict[str, Callable[[Frame], Frame]] = {
        "q1": lambda hits: hits.select(library.len()),
        "q2": lambda hits: hits.filter(col("AdvEngineID") != 0).select(library.len()),
        "q3": lambda hits: hits.select(col("AdvEngineID").sum(), library.len(), col("ResolutionWidth").mean()),
        "q4": lambda hits: hits.select(col("UserID").mean()),
        "q5": lambda hits: hits.select(users),
        "q6": lambda hits: hits.select(col("SearchPhrase").n_unique()),
        "q7": lambda hits: hits.select(first=col("EventDate").min(), last=col("EventDate").max()),
        "q8": lambda hits: (
            hits.filter(col("AdvEngineID") != 0).group_by("AdvEngineID").agg(n=library.len()).sort("n", descending=True)
        ),
        "q9": lambda hits: largest(hits, "RegionID", n=users),
        "q10": q10,
        "q11": lambda hits: largest(hits.filter(has_model), "MobilePhoneModel", n=users),
        "q12": lambda hits: largest(hits.filter(has_model), "MobilePhone", "MobilePhoneModel", n=users),
        "q13": lambda hits: largest(hits.filter(has_phrase), "SearchPhrase"),
        "q14": lambda hits: largest(hits.filter(has_phrase), "SearchPhrase", n=users),
        "q15": lambda hits: largest(hits.filter(has_phrase), "SearchEngineID", "SearchPhrase"),
        "q16": lambda hits: largest(hits, "UserID"),
        "q17": lambda hits: largest(hits, "UserID", "SearchPhrase"),
        "q18": lambda hits: (
            hits.group_by("UserID", "SearchPhrase").agg(n=library.len()).sort("UserID", "SearchPhrase").head(10)
        ),
        "q19": lambda hits: largest(hits.with_columns(m=col("EventTime").dt.minute()), "UserID", "m", "SearchPhrase"),
        "q20": lambda hits: hits.filter(col("UserID") == 435090932899640449).select("UserID"),
        "q21": lambda hits: hits.filter(url_has_google).select(library.len()),
        "q22": lambda hits: largest(
            hits.filter(url_has_google & has_phrase), "SearchPhrase", url=col("URL").min(), n=library.len()
        ),
        "q23": q23,
        "q24": lambda hits: hits.filter(url_has_google).sort("EventTime", "WatchID").head(10),
        "q25": lambda hits: hits.filter(has_phrase).sort("EventTime", "WatchID").head(10).select("SearchPhrase"),
        "q26": lambda hits: hits.filter(has_phrase).sort("SearchPhrase").head(10).select("SearchPhrase"),
        "q27": lambda hits: hits.filter(has_phrase).sort("EventTime", "SearchPhrase").head(10).select("SearchPhrase"),
        "q28": q28,
        "q29": q29,
        "q30": lambda hits: hits.select(**{f"s{n}": (col("ResolutionWidth") + n).sum() for n in range(90)}),
        "q31": lambda hits: largest(hits.filter(has_phrase), "SearchEngineID", "ClientIP", **client_totals),
        "q32": lambda hits: largest(hits.filter(has_phrase), "WatchID", "ClientIP", **client_totals),
        "q33": lambda hits: largest(hits, "WatchID", "ClientIP", **client_totals),
        "q34": lambda hits: largest(hits, "URL"),
        "q35": lambda hits: largest(hits.with_columns(one=library.lit(1)), "one", "URL"),
        "q36": q36,
        "q37": lambda hits: largest(site(hits).filter(is_counted & (col("URL") != "")), "URL"),
        "q38": lambda hits: largest(site(hits).filter(is_counted & (col("Title") != "")), "Title"),
        "q39": lambda hits: largest(
            site(hits).filter((col("IsLink") != 0) & (col("IsDownload") == 0)), "URL", offset=1000
        ),
        "q40": q40,
        "q41": q41,
        "q42": q42,
        "q43": q43,
    }
    return {name: lambda read, query=query: query(read("hits")) for name, query in queries.items()}
