"""Decides from the programs that each build gets right whether this build may be released."""

from typing import NamedTuple


class KnownDifference(NamedTuple):
    """Programs that only the older release gets right, and the words of the compatibility page that say why."""

    programs: tuple[str, ...]
    citation: str


def objections(right_on_older, right_on_last, right_on_this, known_differences, page):
    """Yields each reason against this build.

    Args:
        right_on_older: the names of the programs that are right on the release before the last.
        page: the text of the compatibility page.
    """
    for name in sorted(right_on_last - right_on_this):
        yield f"{name} is right on the last release, but not on this build"
    lost = right_on_older - right_on_this
    listed = {name for difference in known_differences for name in difference.programs}
    for name in sorted(lost - right_on_last - listed):
        yield f"{name} is right on the older release, but not on this build, and is not a known difference"
    for name in sorted(listed - lost):
        yield f"{name} is a known difference that does not occur: remove it from known_differences.py"
    for difference in known_differences:
        citation = on_one_line(difference.citation)
        if not citation or citation not in on_one_line(page):
            yield f"the compatibility page does not say {citation!r}, which {', '.join(difference.programs)} cites"


def on_one_line(text):
    return " ".join(text.split())
