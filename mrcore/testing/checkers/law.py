"""The base class of invariant checkers ("laws"), which observe a simulation and raise on a violation."""

from __future__ import annotations

from typing import NoReturn

from mrcore.testing.stories.story import SimulationObserver


class BrokenLawError(AssertionError):
    """An invariant was violated during a simulation.

    Attributes:
        law: the name of the invariant.
        text: a description of the violation.
    """

    def __init__(self, law: str, text: str) -> None:
        super().__init__(f"{law}: {text}")
        self.law = law
        self.text = text


class Law(SimulationObserver):
    """Checks one invariant during a simulation. The invariant is named after the subclass's module."""

    def report_violation(self, text: str) -> NoReturn:
        """Aborts the simulation by raising BrokenLawError with this invariant's name."""
        raise BrokenLawError(type(self).__module__.rpartition(".")[2], text)
