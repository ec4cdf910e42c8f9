#!/usr/bin/env python3
"""Writes a table of web page views as Parquet, by a Python that has NumPy and PyArrow: hits.py ROWS OUTPUT.

The table has the 105 columns and the types of ClickBench's `hits`, but its rows are generated. It imitates what decides
the speed of the queries:

- Rows are sorted by site (CounterID) and date. Sites have Zipf sizes; site 62 has about 7 % of the rows.
- A visit is a run of rows of one user, whose address, region and screen stay the same.
- About one row in six has a new user, and one in five a new URL. Every row has its own WatchID.
- 13 % of the rows have a search phrase, and 6 % a phone model. Other rows have empty strings; nothing is null.
- URLs have about 90 bytes. Titles and phrases are mostly Cyrillic.

Every value follows from the number of its row through a hash function, so the rows depend on ROWS alone. The bytes of
the file also depend on the version of PyArrow.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import parquet

GROUP_ROWS = 450_000  # as in the original file
SITES = 2_000
# the site that queries 37 to 43 read is the second largest
BUSY_SITE = 62
BUSY_RANK = 1
# July 2013
FIRST_DAY = 15_887
DAYS = 31
VOCABULARY = 20_000

# The constants of queries 20, 41 and 42.
WANTED_USER = 435090932899640449
WANTED_REFERER_HASH = 3594120000172545465
WANTED_URL_HASH = 2868770270353813622

# The names of all columns in their order. Those without a suffix are 16-bit ints.
COLUMNS = """
    WatchID:int64 JavaEnable Title:text GoodEvent EventTime:time EventDate:date CounterID:int32 ClientIP:int32
    RegionID:int32 UserID:int64 CounterClass OS UserAgent URL:text Referer:text IsRefresh RefererCategoryID
    RefererRegionID:int32 URLCategoryID URLRegionID:int32 ResolutionWidth ResolutionHeight ResolutionDepth FlashMajor
    FlashMinor FlashMinor2:text NetMajor NetMinor UserAgentMajor UserAgentMinor:text CookieEnable JavascriptEnable
    IsMobile MobilePhone MobilePhoneModel:text Params:text IPNetworkID:int32 TraficSourceID SearchEngineID
    SearchPhrase:text AdvEngineID IsArtifical WindowClientWidth WindowClientHeight ClientTimeZone ClientEventTime:time
    SilverlightVersion1 SilverlightVersion2 SilverlightVersion3:int32 SilverlightVersion4 PageCharset:text
    CodeVersion:int32 IsLink IsDownload IsNotBounce FUniqID:int64 OriginalURL:text HID:int32 IsOldCounter IsEvent
    IsParameter DontCountHits WithHash HitColor:text LocalEventTime:time Age Sex Income Interests Robotness
    RemoteIP:int32 WindowName:int32 OpenerName:int32 HistoryLength BrowserLanguage:text BrowserCountry:text
    SocialNetwork:text SocialAction:text HTTPError SendTiming:int32 DNSTiming:int32 ConnectTiming:int32
    ResponseStartTiming:int32 ResponseEndTiming:int32 FetchTiming:int32 SocialSourceNetworkID SocialSourcePage:text
    ParamPrice:int64 ParamOrderID:text ParamCurrency:text ParamCurrencyID OpenstatServiceName:text
    OpenstatCampaignID:text OpenstatAdID:text OpenstatSourceID:text UTMSource:text UTMMedium:text UTMCampaign:text
    UTMContent:text UTMTerm:text FromTag:text HasGCLID RefererHash:int64 URLHash:int64 CLID:int32
"""
TYPES = {
    "": pa.int16(),
    "int32": pa.int32(),
    "int64": pa.int64(),
    "text": pa.string(),
    "date": pa.date32(),
    "time": pa.timestamp("us"),
}
SCHEMA = pa.schema(
    [pa.field(name, TYPES[kind], nullable=False) for name, _, kind in (word.partition(":") for word in COLUMNS.split())]
)


def main(rows: int, output: Path) -> None:
    """Writes the file, unless it is there."""
    if output.exists():
        return
    partial = output.with_suffix(".partial")
    latin = vocabulary("bcdfgklmnprstvz", "aeiou")
    cyrillic = vocabulary("бвгдзклмнпрст", "аеиоуя")
    with parquet.ParquetWriter(partial, SCHEMA, compression="snappy") as writer:
        for start in range(0, rows, GROUP_ROWS):
            numbers = np.arange(start, min(rows, start + GROUP_ROWS), dtype=np.uint64)
            writer.write_table(row_group(numbers, rows, latin, cyrillic))
    partial.rename(output)


def row_group(row: np.ndarray, rows: int, latin: pa.Array, cyrillic: pa.Array) -> pa.Table:
    """Returns the rows with these numbers, of a table with so many rows."""
    site, site_rows, day = sites_and_days(row, rows)
    visit = run_starts(row, 0.27, 1)
    # Most visitors come once. The others return, and a few of them very often.
    user = np.where(chance(visit, 0.55, 2), hashed(visit, 3), hashed(zipf(visit, rows // 8, 4), 5))
    seconds = (FIRST_DAY + day) * 86_400 + np.minimum(86_399, below(visit, 86_400, 6) + (row - visit) * 23)
    microseconds = seconds.astype(np.int64) * 1_000_000

    view = np.maximum(visit, run_starts(row, 0.7, 7))  # the other rows show the page of the row before
    page_rank = np.where(chance(view, 0.2, 8), rows + view, zipf(view, site_rows // 4, 9))
    page = page_rank * SITES + site
    title = np.where(page_rank < rows, page_rank, zipf(view, site_rows, 10)) * SITES + site
    is_searched = chance(visit, 0.13, 11)
    phrase = np.where(chance(visit, 0.6, 12), rows + visit, zipf(visit, rows // 10, 13))
    is_external = is_searched | chance(view, 0.25, 14)
    referer_site = np.where(is_external, zipf(view, SITES, 15), site)
    referer_rank = np.where(chance(view, 0.25, 16), rows + view, zipf(view, site_rows // 8, 17))
    referer = referer_rank * SITES + referer_site
    has_referer = chance(view, 0.81, 18)
    is_mobile = chance(user, 0.06, 19)
    urls = urls_of(page, latin)

    columns = {
        "WatchID": (hashed(row, 20) >> 2 | 1 << 62),
        "EventTime": microseconds,
        "ClientEventTime": microseconds + below(user, 7_200, 21).astype(np.int64) * 1_000_000,
        "LocalEventTime": microseconds + below(user, 12, 22).astype(np.int64) * 3_600_000_000,
        "EventDate": FIRST_DAY + day,
        "CounterID": counter_ids()[site],
        "UserID": np.where(user == hashed(np.array([40], np.uint64), 5), WANTED_USER, user >> 1),
        "FUniqID": hashed(user, 23) >> 1,
        "ClientIP": hashed(np.where(chance(user, 0.5, 24), user, zipf(user, rows // 20, 25)), 26),
        "RemoteIP": hashed(user, 27),
        "HID": hashed(view, 28) >> 34,
        "IPNetworkID": hashed(zipf(user, 50_000, 29), 30) >> 42,
        "RegionID": zipf(user, 9_000, 31) + 1,
        "URL": urls,
        "URLHash": np.where(page == BUSY_RANK, WANTED_URL_HASH, hashed(page, 32)),
        "OriginalURL": only_where(chance(page, 0.15, 33), urls),
        "Title": only_where(chance(title, 0.85, 34), titles_of(title, cyrillic)),
        "Referer": only_where(has_referer, urls_of(referer, latin)),
        "RefererHash": np.where(has_referer, hashed(referer, 32), WANTED_REFERER_HASH),
        "SearchPhrase": only_where(is_searched, phrases_of(np.where(is_searched, phrase, 0), cyrillic)),
        "SearchEngineID": np.where(is_searched, zipf(visit, 90, 35) + 2, 0),
        "AdvEngineID": np.where(chance(visit, 0.0063, 36), zipf(visit, 18, 37) + 2, 0),
        "TraficSourceID": np.where(is_searched, 3, zipf(view, 10, 38).astype(np.int64) - 1),
        "IsMobile": is_mobile,
        "MobilePhone": np.where(is_mobile, zipf(user, 40, 39) + 1, 0),
        "MobilePhoneModel": only_where(is_mobile, latin.take(zipf(user, 165, 40))),
        "ResolutionWidth": np.array([1368, 1638, 1917, 1087, 1996, 1750, 1250, 582])[below(user, 8, 41)]
        + np.where(chance(user, 0.1, 42), below(user, 600, 43), 0),
        "WindowClientWidth": 1000 + 3 * zipf(visit, 400, 44),
        "WindowClientHeight": 500 + zipf(visit, 600, 45),
        "IsRefresh": chance(row, 0.07, 46),
        "IsLink": chance(row, 0.07, 47),
        "IsDownload": chance(row, 0.005, 48),
        "DontCountHits": chance(row, 0.09, 49),
    }
    arrays = []
    for index, field in enumerate(SCHEMA):
        values = columns[field.name] if field.name in columns else filler(field, index, row, visit, latin)
        arrays.append(values if isinstance(values, pa.Array) else as_array(values, field.type))
    return pa.Table.from_arrays(arrays, schema=SCHEMA)


def filler(field: pa.Field, index: int, row: np.ndarray, visit: np.ndarray, latin: pa.Array) -> np.ndarray | pa.Array:
    """Returns a column that only `select *` reads: a timing of each row, or one of a few values for each visit."""
    if field.name.endswith("Timing"):
        return zipf(row, 5_000, 100 + index)
    starts, places = np.unique(visit, return_inverse=True)
    if field.type != pa.string():
        return zipf(starts, (2, 3, 8, 60)[index % 4], 100 + index)[places]
    is_filled = chance(starts, 1.0 if index % 3 == 0 else 0.02, 100 + index)
    return only_where(is_filled, latin.take(zipf(starts, 30, 300 + index))).take(places)


def as_array(values: np.ndarray, kind: pa.DataType) -> pa.Array:
    """Keeps the low bits of each value."""
    return pa.array(values.astype(f"int{kind.bit_width}")).view(kind)


# ---- sites and visits ----


def counter_ids() -> np.ndarray:
    """Returns the CounterID of each site, by the rank of its size."""
    ids = hashed(np.arange(SITES, dtype=np.uint64), 50) % 130 * SITES + np.arange(SITES, dtype=np.uint64) + 100
    ids[BUSY_RANK] = BUSY_SITE
    return ids


def sites_and_days(row: np.ndarray, rows: int) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Returns for each row the rank of its site, the rows of that site, and the day of the month from 0."""
    ranks = np.argsort(counter_ids())
    sizes = 1 / (ranks + 1)
    sizes *= rows / sizes.sum()
    ends = np.cumsum(sizes)
    place = np.minimum(np.searchsorted(ends, row, side="right"), SITES - 1)
    day = np.clip((1 - (ends[place] - row) / sizes[place]) * DAYS, 0, DAYS - 1)
    return ranks[place].astype(np.uint64), sizes[place].astype(np.uint64), day.astype(np.uint64)


def run_starts(row: np.ndarray, probability: float, salt: int) -> np.ndarray:
    """Divides rows into runs, of which each row begins one with a probability. Returns the first row of each's run."""
    return np.maximum.accumulate(np.where(chance(row, probability, salt), row, row[0]))


# ---- text ----


def vocabulary(consonants: str, vowels: str) -> pa.Array:
    """Returns words of two to four syllables."""
    syllables = pa.array([consonant + vowel for consonant in consonants for vowel in vowels])
    word = np.arange(VOCABULARY, dtype=np.uint64)
    parts = [syllables.take(below(word, len(syllables), 60 + place)) for place in range(4)]
    return joined([*parts[:2], *[only_where(chance(word, 0.6, 64 + place), parts[place]) for place in (2, 3)]])


def urls_of(page: np.ndarray, latin: pa.Array) -> pa.Array:
    """Returns the URL of each page, which is its rank within its site times SITES, plus its site."""
    pages, places = np.unique(page, return_inverse=True)
    site = pages % SITES
    scheme = pa.array(["http://", "http://www.", "https://"]).take(zipf(site, 3, 70))
    parts = [scheme, latin.take(site), ".ru/", words_of(pages, latin, "/", 7, 71), "/", digits_of(pages, 72)]
    query = joined(["?", words_of(pages, latin, "=1&", 12, 73), "=", digits_of(pages, 74)])
    parts.append(only_where(chance(pages, 0.4, 75), query))
    parts.append(only_where(chance(pages, 0.0004, 76), pa.scalar("&from=google")))
    parts.append(only_where(chance(pages, 0.00005, 77), pa.scalar("&via=www.google.com")))
    return joined(parts).take(places)


def titles_of(title: np.ndarray, cyrillic: pa.Array) -> pa.Array:
    titles, places = np.unique(title, return_inverse=True)
    brand = only_where(chance(titles, 0.001, 78), pa.scalar(" - Google"))
    return joined([words_of(titles, cyrillic, " ", 12, 79), brand]).take(places)


def phrases_of(phrase: np.ndarray, cyrillic: pa.Array) -> pa.Array:
    phrases, places = np.unique(phrase, return_inverse=True)
    return joined([words_of(phrases, cyrillic, " ", 6, 80), " ", cyrillic.take(below(phrases, VOCABULARY, 81))]).take(
        places
    )


def words_of(key: np.ndarray, words: pa.Array, separator: str, most: int, salt: int) -> pa.Array:
    """Returns for each key a text of one to `most` words with Zipf frequencies."""
    counts = (below(key, most, salt) + 1).astype(np.int64)
    offsets = np.concatenate([[0], np.cumsum(counts)])
    places = (np.arange(offsets[-1]) - np.repeat(offsets[:-1], counts)).astype(np.uint64)
    chosen = words.take(zipf(np.repeat(hashed(key, salt), counts) + places, len(words), salt))
    return pc.binary_join(pa.ListArray.from_arrays(offsets.astype(np.int32), chosen), separator)


def digits_of(key: np.ndarray, salt: int) -> pa.Array:
    return pa.array(below(key, 100_000_000, salt)).cast(pa.string())


def joined(parts: Sequence[pa.Array | str]) -> pa.Array:
    return pc.binary_join_element_wise(*parts, "")


def only_where(condition: np.ndarray, text: pa.Array | pa.Scalar) -> pa.Array:
    """Returns the empty string in the other rows."""
    return pc.if_else(pa.array(condition), text, "")


# ---- random numbers, as functions of a key ----


def hashed(key: np.ndarray, salt: int) -> np.ndarray:
    """Returns 64 random bits for each key, with the finalizer of SplitMix64."""
    bits = key + np.uint64((salt + 1) * 0x9E3779B97F4A7C15 % 2**64)
    bits = (bits ^ bits >> 30) * 0xBF58476D1CE4E5B9
    bits = (bits ^ bits >> 27) * 0x94D049BB133111EB
    return bits ^ bits >> 31


def below(key: np.ndarray, count: int, salt: int) -> np.ndarray:
    return hashed(key, salt) % count


def chance(key: np.ndarray, probability: float, salt: int) -> np.ndarray:
    return hashed(key, salt) >> 11 < int(probability * 2**53)


def zipf(key: np.ndarray, count: int | np.ndarray, salt: int) -> np.ndarray:
    """Returns ranks from 0 to below `count`, whose frequencies fall about as 1 / (rank + 1)."""
    uniform = (hashed(key, salt) >> 11) / 2**53
    return np.exp(uniform * np.log(np.maximum(count, 1) + 1.0)).astype(np.uint64) - 1


if __name__ == "__main__":
    main(int(sys.argv[1]), Path(sys.argv[2]))
