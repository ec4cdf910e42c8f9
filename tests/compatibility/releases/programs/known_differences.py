"""The programs that are right on 0.12.0, and on purpose not since 0.13.0."""

from tests.compatibility.releases.programs.verdict import KnownDifference

KNOWN_DIFFERENCES: list[KnownDifference] = []
