"""Plays the story of a seed, in any world that has one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeVar

from mrcore.testing.checkers.law import BrokenLawError


class Playable(Protocol):
    def play(self) -> None: ...


W = TypeVar("W", bound=Playable)


def play_seed(make: Callable[[int], W], seed: int) -> W:
    """Plays a story under all laws, and under one more: nothing raises.

    Raises:
        BrokenLawError: one did not hold.
    """
    try:
        world = make(seed)
        world.play()
    except BrokenLawError:
        raise
    except Exception as error:  # any exception is a defect, and its seed has to be named
        raise BrokenLawError("never_raises", f"{type(error).__name__}: {error}") from error
    return world
