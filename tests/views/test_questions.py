"""Keys, prefixes and tops; questions as text; and what readers do about files that are not as they were written."""

import collections
import datetime
import decimal
import json
import random
import subprocess
import sys

import msgspec
import pytest
from view_stories import INLINE, append, cut_all, running, sales, sell, words
from xxhash import xxh3_64_hexdigest

import mrcore as mr
from mrcore.connectors.files.cut import Cut
from mrcore.engine.scan.csv_rows import WINDOW
from mrcore.views import moment, sorting
from mrcore.views.queries import ViewQuestion, answer
from mrcore.views.values import as_json, pack, unpack


@pytest.fixture
def cities(tmp_path):
    rows = "DE,Bonn,3\nDE,Berlin,9\nDE,Kiel,\nDEU,Ulm,7\nDE\0,Hof,1\nFR,Nice,9\n,Atlantis,2\n"
    (tmp_path / "in.csv").write_text("land,city,n\n" + rows)
    groups = mr.read_csv(tmp_path / "in.csv", types={"land": str, "city": str, "n": int}).group_by("land", "city")
    groups.agg(n=mr.sum("n")).write_view(tmp_path / "cities", executor=INLINE)
    return mr.serve(tmp_path / "cities")


def named(rows):
    return [row["city"] for row in rows]


def test_a_view_of_rows_answers_key_range_prefix_and_top_queries(cities):
    assert cities["DE", "Bonn"] == {"land": "DE", "city": "Bonn", "n": 3} and cities[None, "Atlantis"]["n"] == 2
    assert ("DE", "Bon") not in cities and cities.get(("DE", "Ulm"), 0) == 0
    assert named(cities.scan(("DE", "Bonn"), "FR")) == ["Bonn", "Kiel", "Hof", "Ulm"]
    assert named(cities.prefix("DE")) == ["Berlin", "Bonn", "Kiel", "Hof", "Ulm"]
    assert named(cities.prefix(("DE", "B"), limit=1)) == ["Berlin"]
    assert named(cities.top(9)) == ["Berlin", "Nice", "Ulm", "Bonn", "Atlantis", "Hof"]
    assert named(cities.top(2, "n", prefix=("DE", ""))) == ["Berlin", "Bonn"]


@pytest.mark.parametrize(
    ("ask", "said"),
    [
        (lambda view: view["DE"], "incomplete key"),
        (lambda view: view["DE", 3], "use a value of type string for city"),
        (lambda view: view["a", "b", "c"], "columns are land, city"),
        (lambda view: view.scan(limit=0), "from 1 to"),
        (lambda view: view.top(1001), "from 1 to 1,000"),
        (lambda view: view.top(1, "cty"), "did you mean 'city'"),
        (lambda view: answer(view.now(), ViewQuestion(after="zz")), "not a valid page cursor"),
        (lambda view: answer(view.now(), ViewQuestion([b"\xff"])), "invalid string"),
        (lambda view: answer(view.now(), ViewQuestion([b"a", b"b"], b"")), "key has 3 values"),
    ],
)
def test_an_invalid_query_is_refused(cities, ask, said):
    with pytest.raises(mr.UsageError, match=said):
        ask(cities)


def test_pages_of_an_answer_have_each_row_once(cities):
    first = answer(cities.now(), ViewQuestion([b"DE"], limit=2))
    second = answer(cities.now(), ViewQuestion([b"DE"], limit=2, after=first.next))
    assert (named(first.rows), named(second.rows), second.next) == (["Berlin", "Bonn"], ["Kiel"], None)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", ["counts", "groups", "rows"])
def test_a_top_is_exact_whether_or_not_the_ranking_of_the_batch_part_is_enough(tmp_path, monkeypatch, kind):
    monkeypatch.setattr(moment, "RANKED", 6)
    path = tmp_path / "in.csv"
    draw = random.Random(1)
    totals = collections.Counter()

    def add(pairs):
        for key, value in pairs:
            totals[key] += value
            append(path, f"{key}\n" * value if kind == "counts" else f"{key},{value}\n")

    path.write_text("" if kind == "counts" else "k,v\n")
    add([(f"k{number}", draw.randrange(1, 60)) for number in range(400)])
    if kind == "counts":
        program = words(path, follow=True)
    else:
        more = {"one": mr.first("v")} if kind == "rows" else {}
        rows = mr.read_csv(path, types={"k": str, "v": int}, follow=True)
        program = rows.group_by("k").agg(value=mr.sum("v"), **more).changes(every="1ms")
    with running(program, mr.View("t", at=tmp_path / "v"), tmp_path / "state") as stream:
        program.upto(cut_all(stream, path)).write_view(tmp_path / "v", executor=INLINE)
        view = stream.view
        for _ in range(4):
            add([(f"k{draw.randrange(420)}", 30), *[(key, -9) for key, _ in totals.most_common(2) if kind != "counts"]])
            cut_all(stream, path)
            wanted = sorted(totals.items(), key=lambda pair: (-pair[1], pair[0]))
            for count in (1, 5, 20):
                top = view.top(count, "value")
                found = [(one[0].decode(), one[1]) if kind == "counts" else (one["k"], one["value"]) for one in top]
                assert found == wanted[:count]
        assert len(view.now().version.rankings["value"]) == 6


def test_rows_that_are_no_groups_are_sorted_on_disk_and_may_not_have_a_key_twice(tmp_path, monkeypatch):
    monkeypatch.setattr(sorting, "SORT_BUFFER_BYTES", 1000)
    monkeypatch.setattr(sorting, "RUNS_MAX", 3)
    types = {"day": "date", "sum": "decimal(2)"}
    (tmp_path / "in.csv").write_text("day,sum\n" + "".join(f"{2100 - at}-01-31,{at // 2}.50\n" for at in range(60)))
    rows = mr.read_csv(tmp_path / "in.csv", types=types)
    assert rows.write_view(tmp_path / "v", key=["sum", "day"], executor=INLINE)[1:4] == ("v", 1, 60)
    view = mr.serve(tmp_path / "v")
    row = {"day": datetime.date(2098, 1, 31), "sum": decimal.Decimal("1.50")}
    with decimal.localcontext(prec=1):
        assert view[decimal.Decimal("1.5"), row["day"]] == row
    assert answer(view.now(), ViewQuestion([b"1.5", b"2098-01-31"])).rows == [{"day": "2098-01-31", "sum": "1.50"}]
    with pytest.raises(mr.UsageError, match="60 elements but only 30 distinct keys"):
        rows.write_view(tmp_path / "v", key="sum", executor=INLINE)
    assert view.as_of.version == 1 and not (tmp_path / "v" / "_building").exists()


def test_a_stream_of_single_rows_keeps_the_newest_one_of_a_key(tmp_path):
    sell(tmp_path / "in.csv", 0, 100)
    view = mr.View("last", key="item", at=tmp_path / "v")
    sales(tmp_path / "in.csv", follow=True).submit(view, state=tmp_path / "state").drain()
    newest = {row["item"]: row for row in sales(tmp_path / "in.csv").collect(INLINE)}
    assert mr.serve(view.at).scan() == [newest[item] for item in sorted(newest)]


def test_a_window_without_rows_is_not_the_end_of_the_input(tmp_path):
    (tmp_path / "in.csv").write_text("k,v\na,1\n" + "\n" * (20 * WINDOW) + "b,2\n")
    rows = mr.read_csv(tmp_path / "in.csv", types={"k": str, "v": int}, follow=True)
    rows.submit(mr.View("last", key="k", at=tmp_path / "v"), state=tmp_path / "state", sync="none").drain()
    assert mr.serve(tmp_path / "v").scan() == [{"k": "a", "v": 1}, {"k": "b", "v": 2}]


def test_pairs_keep_their_types_but_no_object_of_the_users_is_loaded(tmp_path):
    pairs = mr.from_items([((1, "a"), {"x": (1, 2**70)}), ((2, "b"), range(3))]).reduce_by_key(mr.First())
    pairs.write_view(tmp_path / "v", executor=INLINE)
    view = mr.serve(tmp_path / "v")
    assert view[1, "a"] == {"x": (1, 2**70)}
    assert answer(view.now(), ViewQuestion([b"1", b"a"])).rows == [{"key": [1, "a"], "value": {"x": [1, 2**70]}}]
    with pytest.raises(mr.SerializationError, match="cannot store type range, because its readers run no user code"):
        view[2, "b"]


def test_an_int_and_a_float_that_are_equal_are_one_key_of_pairs(tmp_path):
    pairs = [(("a\0", -300, 1.0), 7), (("a\0", -300, 2.5), 8)]
    mr.from_items(pairs).reduce_by_key(mr.Sum()).write_view(tmp_path / "v", executor=INLINE)
    view = mr.serve(tmp_path / "v")
    assert view["a\0", -300.0, 1] == 7 and view.scan(("a\0", -300, 2), ("a\0", -300, 3)) == pairs[1:]
    with pytest.raises(mr.UsageError, match=r"use a value of type int for 0\.5"):
        view.scan(("a", 0.5))


def test_plain_data_comes_back_and_is_strict_json():
    value = [{(1,): {2.5, -(2**64)}}, frozenset([None]), b"\xff", datetime.datetime(2026, 1, 2), float("inf"), True]
    assert repr(unpack(pack(value))[1:]) == repr(value[1:]) and unpack(pack(value)) == value
    shown = [[None], {"base64": "/w=="}, "2026-01-02T00:00:00", "inf", True]
    assert json.loads(json.dumps(as_json(value), allow_nan=False))[1:] == shown


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda path: words(path, follow=True).write_view(path.with_name("v")), "needs a bounded"),
        (lambda path: mr.read_text(path).write_view(path.with_name("v")), "needs keys"),
        (lambda path: sales(path).write_view(path.with_name("v")), "give the key columns with key="),
        (lambda path: sales(path).write_view(path.with_name("v"), key="shp"), "did you mean 'shop'"),
        (lambda path: words(path.parent).write_view(path.with_name("v")), "the view is inside the input"),
        (lambda path: mr.serve(path.parent), "no view: .*: write one there"),
        (lambda path: mr.View("v", "shop", "1d", path.parent).end_of(sales(path, follow=True).plan), "at= and keep="),
    ],
)
def test_invalid_views_are_refused_and_write_nothing(tmp_path, make, said):
    sell(tmp_path / "in.csv", 0, 3)
    with pytest.raises(mr.MrcoreError, match=said):
        make(tmp_path / "in.csv")
    assert not (tmp_path / "v").exists()


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda content: content.update(version=2), "version 2, but this release reads version 1"),
        (lambda content: content["batch"].update(name="../in.keys"), "corrupt view file"),
        (lambda content: content["batch"].update(name="other.keys"), "a view file is missing"),
        (lambda content: content["batch"].update(records=1), "does not match the view's manifest"),
        (lambda content: content["form"]["results"][2].__setitem__(1, 99), "invalid aggregates"),
        (lambda content: content["form"]["states"][2].__setitem__(1, "string"), "invalid aggregates"),
        (
            lambda content: content.update(stream={"id": "a", "folder": "b", "state": "c"}),
            "that its stream writes is missing",
        ),
    ],
)
def test_a_forged_document_is_refused(cities, tmp_path, change, said):
    path = tmp_path / "cities" / "CURRENT"
    content = json.loads(path.read_text())
    del content["check"]
    change(content)
    rest = json.dumps(content)[1:]
    path.write_text(f'{{"check": "{xxh3_64_hexdigest(rest.encode())}", {rest}')
    with pytest.raises(mr.CorruptionError, match=said):
        mr.serve(path.parent)


def test_a_damaged_document_is_refused(cities, tmp_path):
    path = tmp_path / "cities" / "CURRENT"
    path.write_text(path.read_text().replace('"number": 1', '"number": 3'))
    with pytest.raises(mr.CorruptionError, match="fails its checksum: remove the file, and write the view again"):
        mr.serve(path.parent)


def test_a_cut_of_the_last_release_is_read():
    assert Cut.decode(msgspec.msgpack.encode([7, []])) == Cut(7, ())


def test_a_reader_loads_nothing_that_runs_jobs_or_pickles(cities, tmp_path):
    code = (
        "import sys; from mrcore.views import queries, reader; "
        "print(queries.answer(reader.ServedView(sys.argv[1].encode()).now(), queries.ViewQuestion(top=1)).rows); "
        "print(*sys.modules)"
    )
    command = [sys.executable, "-P", "-c", code, tmp_path / "cities"]
    rows, modules = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    packages = {name.split(".")[1] for name in modules.split() if name.startswith("mrcore.")}
    assert "Berlin" in rows and "pickle" not in modules
    assert not packages & {"engine", "scheduler", "plan", "runtime", "dataflow", "streaming", "formats"}
