"""The site builds without a broken link, loads nothing from another host, and its search answers questions."""

from __future__ import annotations

import contextlib
import functools
import os
import shutil
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from make_site import ROOT, build_site

from tests.service.browser.chromium import PROGRAM, WAIT_MS

pytestmark = pytest.mark.outside

# Without these, Chromium itself asks other hosts.
FLAGS = [
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-gpu",
]
NARROW = 360
LAYOUTS = [  # lists, charts, diagrams, screenshots, wide tables and long signatures
    "index",
    "benchmarks",
    "guides/streams",
    "guides/coming-from",
    "operations/service",
    "internals/states/worker",
    "reference/python/dataset",
    "CHANGELOG",
]
ANSWERS = {
    "What is mrcore for?": "index",
    "How do I join two streams?": "guides/pipelines",
    "How do I join two tables?": "guides/datasets",
    "How do I install mrcore?": "getting-started",
    "How do I read a CSV file?": "guides/csv",
    "How do I read nested JSON?": "guides/json",
    "How can I read files from S3?": "guides/stores",
    "How do I skip malformed rows?": "guides/malformed-rows",
    "How do I convert a dataset to a pandas DataFrame?": "guides/frames",
    "How do I compute a running total?": "guides/window-functions",
    "How do I use my own Python function?": "guides/functions",
    "How do I extract fields with a regex?": "guides/regex",
    "How do I sort a file that is larger than memory?": "guides/sorting",
    "How do I remove duplicate documents from a corpus?": "guides/corpus",
    "How do I detect the language of documents?": "guides/models",
    "Can I run my Hadoop streaming jobs?": "guides/hadoop",
    "How do I consume a Kafka topic?": "guides/kafka",
    "How do I write results to Postgres?": "guides/postgres",
    "How do I tail a log file?": "guides/logs",
    "How do I handle late events?": "guides/windows",
    "How do I write my own sink?": "guides/connectors",
    "Why is my job slow?": "operations/tuning",
    "my job runs out of memory": "operations/tuning",
    "How do I resume a job after a crash?": "operations/fault-tolerance",
    "How do I run a job on several machines?": "operations/cluster",
    "Can I use Ray?": "operations/dask-and-ray",
    "How do I export metrics to Prometheus?": "operations/observability",
    "How do I run on Slurm?": "operations/cluster",
    "How do I contribute?": "CONTRIBUTING",
    "kafk": "guides/kafka",  # unfinished
    "parqet": "guides/parquet",  # misspelled
}
PLACES = {  # the first hits, each with its section
    "count lines": ["guides/cookbook.html#count-lines"],
    "uniq -c": ["guides/cookbook.html#count-how-often-each-line-occurs"],
    "tar.gz": ["guides/cookbook.html#read-a-tar-or-targz-archive"],
    "substring": ["guides/corpus.html#repeated-substrings", "reference/python/expr-str.html#lengths-and-substrings"],
    "mac": ["getting-started.html#on-macos-or-windows"],
}


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *arguments):
        pass


@pytest.fixture(scope="module", autouse=True)
def needs_zensical():
    pytest.importorskip("zensical", reason="no Zensical: install the extra docs")


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """The directory of the site, and what its build found wrong."""
    site = tmp_path_factory.mktemp("manual") / "site"
    return site, build_site(ROOT, site)


@pytest.fixture(scope="module")
def site_url(built):
    """The site is served below a path, as code hosts do, so an absolute link would not work."""
    site, _ = built
    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietHandler, directory=site.parent)) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/site/"
        server.shutdown()
        thread.join()


@pytest.fixture(scope="module")
def browser():
    sync_api = pytest.importorskip("playwright.sync_api", reason="no Playwright: pip install playwright")
    if PROGRAM is None:
        pytest.skip("no Chromium: apt-get install chromium")
    flags = [*FLAGS, "--no-sandbox"] if os.geteuid() == 0 else FLAGS  # the sandbox does not start for root
    with (
        sync_api.sync_playwright() as playwright,
        contextlib.closing(playwright.chromium.launch(executable_path=PROGRAM, args=flags)) as chromium,
    ):
        yield chromium


@pytest.fixture
def page(browser, site_url):
    """A window that must see no error. A request to another host is one, and is stopped before it leaves."""
    errors = []

    def refuse(route):
        errors.append(f"asked for {route.request.url}")
        route.abort()

    def hear(message):
        if message.type == "error":
            errors.append(f"{message.text}: {message.location['url']}")

    with browser.new_context(viewport={"width": 1300, "height": 900}) as context:
        context.set_default_timeout(WAIT_MS)
        context.route(lambda url: not url.startswith((site_url, "file:")), refuse)
        context.on("console", hear)
        context.on("weberror", lambda error: errors.append(error.error.stack))
        yield context.new_page()
    assert errors == []


def ask(page, question):
    """Types into the search box, and returns the URLs of the hits without their anchors."""
    page.locator(".search input").fill(question)
    page.wait_for_function("text => document.querySelector('.search-results').dataset.question === text", arg=question)
    return page.locator(".search-results a:visible").evaluate_all("links => links.map(link => link.href.split('#')[0])")


def test_the_build_finds_nothing_wrong(built):
    _, problems = built
    assert problems == []


def test_the_first_hit_answers_the_question(page, site_url):
    page.goto(f"{site_url}reference/formats/journal.html")
    first_hits = {question: ask(page, question)[:1] for question in ANSWERS}
    assert first_hits == {question: [f"{site_url}{answer}.html"] for question, answer in ANSWERS.items()}


@pytest.mark.parametrize(("question", "places"), PLACES.items(), ids=PLACES)
def test_a_short_search_leads_to_its_section(page, site_url, question, places):
    page.goto(site_url)
    ask(page, question)
    hits = page.locator(".search-results a:visible").evaluate_all("links => links.map(link => link.href)")
    assert hits[: len(places)] == [f"{site_url}{place}" for place in places]


@pytest.mark.parametrize("question", ["how do I?", "zzyzzx", "<zzimg zzsrc=((("])
def test_a_search_without_hits_shows_a_message(page, site_url, question):
    page.goto(site_url)
    assert ask(page, question) == []
    assert page.locator(".search-results").inner_text().strip() == "Nothing was found. Try other words."


def test_the_keyboard_is_enough_to_search_from_the_disk(page, built):
    site, _ = built
    page.goto((site / "index.html").as_uri())
    page.keyboard.press("/")
    page.keyboard.type("how do I join two streams?")
    page.keyboard.press("Enter")
    page.wait_for_url("**/guides/pipelines.html*")
    hits = ask(page, "parquet")
    for key in "ArrowDown", "ArrowDown", "Enter":
        page.keyboard.press(key)
    page.wait_for_url(f"{hits[1]}*")


def test_a_hit_leads_to_the_top_unless_a_heading_fits_better(page, site_url):
    page.goto(site_url)
    for question, place in {
        "How do I group by a column and sum the values?": "guides/aggregations.html",
        "How do I join two files on a key?": "guides/datasets.html#joining-two-tables-or-files-on-a-key",
    }.items():
        ask(page, question)
        assert page.locator(".search-results a").first.evaluate("link => link.href") == f"{site_url}{place}"


def test_a_copied_example_has_no_prompts_and_no_output(page, site_url):
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.goto(f"{site_url}reference/python/mapreduce.html")
    example = page.locator("pre", has_text=">>> class").first
    example.hover()
    example.locator("button").click()
    copied = page.evaluate("navigator.clipboard.readText()")
    assert "(mr.MapReduce):" in copied
    compile(copied, "copied", "exec")


@pytest.mark.parametrize("path", LAYOUTS)
def test_a_page_loads_and_fits_a_narrow_window(page, site_url, path):
    page.set_viewport_size({"width": NARROW, "height": 800})
    page.goto(f"{site_url}{path}.html")
    assert page.evaluate("[...document.images].every(image => image.naturalWidth > 0)")
    assert page.evaluate("document.documentElement.scrollWidth") <= NARROW


def test_the_build_names_what_is_wrong(tmp_path):
    root = tmp_path / "checkout"
    shutil.copytree(ROOT / "docs/site", root / "docs/site")
    icon = Path("mrcore/service/static/icon.svg")
    (root / icon).parent.mkdir(parents=True)
    shutil.copy(ROOT / icon, root / icon)
    configuration = root / "docs/site/zensical.toml"
    before, _, rest = configuration.read_text().partition("\nnav = [\n")
    _, _, after = rest.partition("\n]\n")
    configuration.write_text(f'{before}\nnav = ["index.md", "CHANGELOG.md", "CONTRIBUTING.md"]\n{after}')
    (root / "CHANGELOG.md").write_text("# Changelog\n\n## `mr.a_b`: c & d\n\n[sound](docs/index.md#home)\n")
    (root / "CONTRIBUTING.md").write_text("# Contributing\n\n| a |\n|---|\n| `b \\| c` |\n")
    (root / "docs/unlisted.md").write_text("# Unlisted\n")
    (root / "docs/index.md").write_text(
        "# Home\n\n[sound](../CHANGELOG.md#mra_b-c--d) [a](gone.txt) [b](unlisted.md#gone) [e](gone.md)\n"
        "![c](gone.svg) ![d](https://example.invalid/d.png)\n"
    )
    assert build_site(root, tmp_path / "site") == [
        "unlisted.md: is not in the navigation. Add it to docs/site/zensical.toml.",
        "index.html: loads https://example.invalid/d.png from another host",
        "index.html: gone.txt leads to no file of the site",
        "index.html: unlisted.html#gone leads to no heading",
        "index.html: gone.html leads to no file of the site",
        "index.html: gone.svg leads to no file of the site",
    ]
    assert "<code>b | c</code>" in (tmp_path / "site/CONTRIBUTING.html").read_text()
