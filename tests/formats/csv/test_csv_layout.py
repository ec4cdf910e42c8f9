"""Headers of ints, comments that have as many fields as the table, and titles that a spreadsheet has padded."""

import io

import pytest
from msgspec.structs import replace

import mrcore as mr
from mrcore.streaming.planner.kept_schema import KeptSchema, with_kept_schema

INLINE = mr.Inline()
STATUSES = "page,200,404,500\n/home,10,1,0\n/help,7,0,2\n"
TRIPS = "Team,Port,Purpose,Cost\nNorth,,,\nEast,Kiel,Cranes,EUR 584\nEast,Riga,Piers,EUR 239\n"
TITLES = "Harbour Office,,,\nInspection trips,,,\n"

# The lines above the header, and the table.
WITH_HEADER = [
    ("", STATUSES),
    ("", "page,200,404\n/home,10,1\n"),
    ("", "page,200,404\n/a,55,1\n/b,NA,0\n/c,3,\n/d,40,9\n/e,8,2\n"),
    ("", "age,18,35,65\nnorth,1200,9000,4000\nsouth,8000,2500,7000\n"),
    ("", "size,128,256\nsort,0.25,0.5\nscan,1e-3,0.125\n"),
    ("", "100,200,400\n1,2,3\n5,4,0\n"),
    ("", "page,200,404,500\n/a,50,3,1\n/b,20,2,0\n/c,5,1,0\n/d,4,0,0\n"),  # sorted, like a ranking
    ("", "page,200,301,404\n/a,20,31,42\n/b,11,14,25\n/c,3,5,7\n/d,1,2,3\n"),
    ("", "sort,100,1000,10000\nbubble,5,90,800\nquick,1,8,60\n"),
    ("", "month,201901,201902,201904\nA,120,118,125\nB,90,95,93\nC,60,58,66\n"),
    ("", "size,128,256\nsort,12,25\nscan,3,6\n"),
    ("", "gene,101,205\na,0.5,0.9\nb,0.2,0.4\nc,0,0.1\n"),
    ("", "host,22,80,443\na,3,2,1\nb,2,1,1\nc,1,0,0\n"),
    ("# requests\n", STATUSES),
    ("# Requests by page, status, day, and host\n", STATUSES),
    ("Requests,,,\nof May,,,\n", STATUSES),
    ("# Exported on Monday, do not edit\n", "name,age\nAnn,31\nBob,45\n"),
    ("# Exported on Monday, do not edit\n", "name,city\nAnn,Rome\nBob,Oslo\n"),
    ("#Exported on Monday, do not edit\n", "name,city\nAnn,Rome\n"),
    ("# Exported on Monday,by Ann\n", "name,age\nAnn,31\n"),
    ("# Exported on Monday, do not edit\n", ",age\nAnn,31\n"),
    ("# Sales, March\n", "name,age\nAnn,31\n"),
    ("# Exported on Monday, do not edit\n# Ask Ann, who made it\n", "name,city\nAnn,Rome\n"),
    ("# Exported on Monday, do not edit\n", "#chrom,pos\nx,31\ny,45\n"),
    ("# Exported on Monday, do not edit\n", "colour,n\n#fff,31\nred,45\n"),
    ("# Exported on Monday,\n", "name,city\nAnn,Rome\n"),
    ("", "# of times you came,comment\nnever,none\nonce,fine\n"),
    ("", "# name of the host,owner\nalpha,ann\nbeta,bob\n"),
    ("", "# gene symbol, name of the gene\nTP53,tumor protein\nEGFR,receptor\n"),
    ("", "# country code, name of the country\nDE,Germany\nFR,France\n"),
    ("", "# Country code, Name of the country\nDE,Germany\nFR,France\n"),
    ("# generated today, do not edit\n", "name,city\nAnn,Rome\n"),
    ("# Generated today, do not edit\n", "Name,City\nAnn,Rome\n"),
    ("", "# first name, last name\nAda,Lovelace\nBob,Smith\n"),
    ("", "# wavelength in the air, flux\n400,1.5\n500,2.5\n"),
    ("", "# days left in stock, name\n,ann\n4,bob\n"),
    ("", "# time,wind speed at top\ns,m/s\n1,5\n2,7\n"),
    ("", "#, what did you do today\nfirst,swim\nsecond,run\n"),
    (TITLES, TRIPS),
    (TITLES + "Period:,first quarter,,\n", TRIPS),
    (TITLES + "Period:,first quarter,,\n,,,\n", TRIPS),
    (",Harbour Office,,\n,Inspection trips,,\n", TRIPS),
    ("Harbour Office,\nInspection trips,\n", "team,port\nEast,Kiel\nWest,Riga\n"),
    ("", "full name,\nAda,\nBob,away\nCy,ill\nDov,\n"),
    ("Report,May,,\nby Ann,,,\n", "k,a,b,c\nx,1,2,3\ny,4,5,6\n"),
    ("", "name,,\nAda,,\nBob,x,y\nCy,,\nDov,,\nEli,z,w\nFay,,\n"),
    ("", "name,city,,\nAda,Rome,,\nBob,Oslo,x,y\nCy,Bern,z,w\n"),
]


@pytest.mark.parametrize(("above", "table"), WITH_HEADER)
@pytest.mark.parametrize(("delimiter", "line_end"), [(",", "\n"), (";", "\r\n")])
def test_the_header_is_found(above, table, delimiter, line_end):
    text = (above + table).replace(",", delimiter).replace("\n", line_end)
    rows = mr.read_csv(io.BytesIO(text.encode()))
    assert rows.columns[0] == table.partition(",")[0]
    assert rows.size(INLINE) == table.count("\n") - 1


@pytest.mark.parametrize(
    "text",
    [
        "a,500,200\nb,1,2\nc,3,4\n",  # they descend
        "a,200,500\nb,1,450\nc,3,520\n",  # only one is far
        "a,200.5,500\nb,1,2\nc,3,4\n",
        "a,500\nb,1\nc,3\n",
        "a,5,10\nb,20,40\n",
        "0,50\n60,450\n120,900\n",  # a series
        "1,3\n10,30\n100,300\n",
        'a,500,900\nb,"1,234","2,000"\n',
        "BOEING,1630,285556\nAIRBUS,400,74961\nBOMBARDIER,368,27235\nEMBRAER,299,13645\n",  # rankings
        "a,1630,285556\nb,40,7496\nc,36,2723\n",
        "a,163,9017\nb,7,912\nc,21,455\nd,NA,455\ne,9,31\n",
        "a,1631,1702\nb,400,390\nc,368,301\nd,120,140\n",
        "a,1000,50000\nb,200,9000\nc,150,4000\nd,90,3500\n",
        "a,163,917\nb,31,120.5\nc,n.a.,88\nd,17,61\ne,9,45\n",
        "917,20411\n88,1903\n61,1500\n13,207\n",
        "2026-01-01,200,500\n2026-01-02,1,2\n2026-01-03,3,4\n",
    ],
)
def test_other_first_lines_with_ints_are_rows(text):
    rows = mr.read_csv(io.StringIO(text))
    assert rows.columns[0] == "c1"
    assert rows.size(INLINE) == text.count("\n")


def test_outliers_are_a_row_if_the_user_or_another_file_says_so(tmp_path):
    (tmp_path / "1.csv").write_text(STATUSES)
    assert mr.read_csv(tmp_path, header=False).size(INLINE) == 3
    assert mr.read_csv(tmp_path, types={"c2": float}).size(INLINE) == 3
    (tmp_path / "2.csv").write_text("/about,3,0,0\n/news,4,1,0\n")
    assert mr.read_csv(tmp_path).size(INLINE) == 5


def test_a_stream_that_took_a_title_for_the_header_gains_no_columns(tmp_path):
    (path := tmp_path / "a.csv").write_text(TITLES + TRIPS.replace("Cost", ""))
    begun = mr.read_csv(path, skip_lines=0).plan
    form = replace(begun.form, header=tuple(column.name for column in begun.columns))
    kept = KeptSchema(form, begun.columns, arguments="same")
    table = with_kept_schema(mr.read_csv(path).plan, kept, {}, "same")
    assert (table.form, table.columns) == (kept.form, kept.columns)


def test_a_repeated_header_of_ints_is_skipped():
    assert mr.read_csv(io.StringIO(STATUSES * 2)).agg(n=mr.sum("200")).collect(INLINE) == [{"n": 34}]


@pytest.mark.parametrize(
    ("above", "table"),
    [("", STATUSES), (TITLES, TRIPS), ("# Exported on Monday, do not edit\n", "name,city\nAnn,Rome\n")],
)
@pytest.mark.parametrize("plain_name", ["0.csv", "2.csv"])
def test_several_files_and_followed_files_are_read_alike(tmp_path, above, table, plain_name):
    folder = tmp_path / "in"
    folder.mkdir()
    (folder / "1.csv").write_text(above + table)
    (folder / plain_name).write_text(table)
    expected = mr.read_csv(io.StringIO(table), header=True).collect(INLINE) * 2
    assert mr.read_csv(folder).collect(INLINE) == expected
    followed = mr.read_csv(folder, follow=True)
    mr.submit([followed.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    assert sorted(mr.read_jsonl(tmp_path / "out").collect(INLINE), key=str) == sorted(expected, key=str)
