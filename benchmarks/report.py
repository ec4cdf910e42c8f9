#!/usr/bin/env python3
"""Generates the tables and charts of the README and the manual from results.json.

A chart is drawn only if it is missing or its figures have changed. That needs Matplotlib.
"""

import sys

from published.catalog import CHARTS, TABLES
from published.pages import PAGES, filled
from published.results import RESULTS_FILE, MissingResultError, load
from published.workspace import ROOT

IMAGES = ROOT / "docs/images"


def main() -> None:
    results = load(RESULTS_FILE)
    try:
        texts = {page: filled(page.read_text(), TABLES, results) for page in PAGES}
    except MissingResultError as error:
        sys.exit(f"report.py: {error}")
    for name, chart in CHARTS.items():
        image = IMAGES / f"{name}.svg"
        if not image.exists() or chart.digest(results) not in image.read_text():
            chart.draw(results, image)
    for page, text in texts.items():
        page.write_text(text)


if __name__ == "__main__":
    main()
