"""Views over HTTP."""

import contextlib
import shutil

import pytest
from view_stories import INLINE, append, cut_all, running, sales, words

import mrcore as mr
from tests.service.running_service import RunningService


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("views")
    options = ["--views", folder / "many", "--views", folder / "one"]
    with contextlib.closing(RunningService(folder, *options)) as service:  # none of these folders is there yet
        (folder / "text").write_bytes(b"the cat the cow \xff\n")
        words(folder / "text").write_view(folder / "many" / "words", executor=INLINE)
        yield service


def keys_of(answer):
    return [row["key"] for row in answer["rows"]]


def test_a_served_view_answers_key_prefix_top_and_page_queries(served):
    as_of = {"version": 1, "cut": None, "epoch": None, "watermark": None}
    rows = [{"key": "the", "value": 2}]
    assert served.get("views/words?key=the") == {"name": "words", "as_of": as_of, "rows": rows, "next": None}
    assert served.get("views/words?key=dog") == {"name": "words", "as_of": as_of, "rows": [], "next": None}
    assert keys_of(served.get("views/words?key=%FF")) == [{"base64": "/w=="}]
    assert keys_of(served.get("views/words?top=2")) == ["the", "cat"]
    first = served.get("views/words?prefix=c&limit=1")
    assert keys_of(first) + keys_of(served.get(f"views/words?prefix=c&after={first['next']}")) == ["cat", "cow"]


def test_an_answer_says_the_cut_and_the_watermark_and_comes_also_without_the_stream(served):
    path = served.folder / "sales.csv"
    folder = served.folder / "one"
    path.write_text("ts,shop,item,price\n1,a,1,2\n12,a,1,3\n")
    timed = sales(path, follow=True).with_time("ts", unit="s", disorder="0s")
    program = timed.window(mr.Tumbling("10s")).group_by("shop").agg(total=mr.sum("price"))
    with running(program, mr.View("by/shop", keep="1d"), served.folder / "stream") as stream:
        cut = cut_all(stream, path)
        program.upto(cut).write_view(folder, executor=INLINE)
        append(path, "13,a,1,4\n25,a,1,5\n")
        epoch = cut_all(stream, path).epoch
        facts = served.get("views")["views"][0]
        assert (facts["name"], facts["stream"], facts["key"]) == ("by/shop", "running", ["window_start", "shop"])
    found = served.get("views/by/shop")
    assert [row["total"] for row in found["rows"]] == [2.0, 7.0]
    assert found["as_of"] == {"version": 1, "cut": cut.epoch, "epoch": epoch, "watermark": "1970-01-01T00:00:24.999999"}
    assert served.get("views/by%2Fshop?key=1970-01-01T00:00:10&key=a")["rows"] == found["rows"][1:]
    assert served.ask("GET", "views/by/shop?key=noon").is_problem(400, "usage", "invalid timestamp: noon")


def test_the_service_handles_switched_damaged_duplicate_and_removed_views(served):
    counts = words(served.folder / "text")
    many = served.folder / "many"
    for version in (1, 2):
        counts.write_view(many / "changing", executor=INLINE)
        assert served.get("views/changing?key=the")["as_of"]["version"] == version
    next((many / "changing").glob("batch-*")).write_bytes(b"")
    assert served.ask("GET", "views/changing?key=the").is_problem(503, "bad_view", "corrupt key file", "write the view")
    counts.write_view(many / "twin", name="changing", executor=INLINE)
    assert "duplicate view name" in served.get("views")["problems"]["changing"]
    assert served.ask("GET", "views/changing").is_problem(409, "several_views")
    shutil.rmtree(many / "changing")
    assert keys_of(served.get("views/changing?key=the")) == ["the"]


@pytest.mark.parametrize(
    ("path", "status", "code", "said"),
    [
        ("views/word", 404, "no_view", "did you mean 'words'"),
        ("views/../many/words", 404, "no_view", "no view"),
        ("views/words?key=a&key=b", 400, "usage", "key has 2 values"),
        ("views/words?top=1001", 400, "usage", "1000"),
        ("views/words?by=value", 400, "usage", "requires top"),
        ("views/words?top=1&by=n", 400, "usage", "top by 'n'"),
    ],
)
def test_an_invalid_view_query_gets_an_error_response(served, path, status, code, said):
    assert served.ask("GET", path).is_problem(status, code, said)


def test_a_viewer_may_query_views_and_an_unauthenticated_client_may_not(served):
    assert keys_of(served.get("views/words?key=cat", token=served.new_token("ann", "viewer"))) == ["cat"]
    assert served.ask("GET", "views/words?key=cat", token=None).is_problem(401, "no_token")
