"""Stories of windows as text, many from the suites of other engines; see ``tests/support/window_stories.py``."""

from pathlib import Path

import pytest
from window_stories import play

STORIES = Path(__file__).parent / "transcripts"


@pytest.mark.parametrize("name", sorted(path.name for path in STORIES.glob("*.txt")))
def test_each_transcript_replays_as_written(name):
    text = (STORIES / name).read_text()
    assert play(text) == text
