"""Reads and writes sizes as users spell them, and computes the default sizes of splits and numbers of part files."""

from __future__ import annotations

from mrcore.errors import UsageError

KIB = 1 << 10
MIB = 1 << 20
GIB = 1 << 30

_UNITS = {
    "": 1,
    "B": 1,
    "K": KIB,
    "KIB": KIB,
    "KB": 10**3,
    "M": MIB,
    "MIB": MIB,
    "MB": 10**6,
    "G": GIB,
    "GIB": GIB,
    "GB": 10**9,
    "T": 1 << 40,
    "TIB": 1 << 40,
    "TB": 10**12,
}

SPLIT_MIN = 64 * MIB
SPLIT_MAX = 512 * MIB
SPLITS_AIM = 8
EQUAL_SPLIT_MIN = 4 * MIB  # a smaller split combines little, and takes about as long as it takes to schedule
SECOND_WAVE = 8  # a slot gets two splits only if each is this many times the smallest: every task repeats the keys
TAPER = 3  # the last of several waves of splits is smaller by this factor, so that the slots end together
BYTES_A_REDUCER = 256 * MIB
REDUCERS_MAX = 256
PARTITIONS_LIMIT = 4096  # the largest number that -R takes

SMALL_INPUT = 32 * MIB
"""Up to this many input bytes, native jobs run in this process by default, because it costs as much to start a worker
as to read them."""


def parse_size(text: str) -> int:
    """Returns the bytes of ``"64MiB"``, ``"64M"`` (powers of 1024), ``"64MB"`` (powers of 1000) or ``"67108864"``.

    Raises:
        UsageError: the text is no size, or the size is out of range.
    """
    number = text.rstrip("BKMGTibkmgt ").strip()
    unit = text.strip()[len(number) :].strip().upper()
    try:
        size = float(number) * _UNITS[unit]
    except (ValueError, KeyError):
        raise UsageError(f"invalid size: {text!r}: write a number and a unit, such as 64MiB") from None
    if not 0 <= size < float(1 << 63):
        raise UsageError(f"size out of range: {text!r}: use 0 to 8388607TiB")
    return int(size)


def split_size(input_bytes: int) -> int:
    """Returns the bytes of a split that must not depend on the workers: an eighth of the input, from 64 to 512 MiB."""
    return min(SPLIT_MAX, max(SPLIT_MIN, -(-input_bytes // SPLITS_AIM)))


def split_count(
    input_bytes: int, slots: int, least: int = EQUAL_SPLIT_MIN, most: int = SPLIT_MAX, *, is_grouped: bool = False
) -> int:
    """Returns into how many splits an input is divided: two for each slot, if the sizes allow it.

    The number is a multiple of the slots, unless there is less than a smallest split for each.

    Args:
        slots: how many tasks run at a time.
        least, most: bytes of a split.
        is_grouped: the tasks aggregate rows. Each of them may write every group, so a slot gets one split if it can.
    """
    if input_bytes < slots * (most if is_grouped else 2 * SECOND_WAVE * least):
        return max(1, min(slots, input_bytes // least))
    return slots * max(2, 1 - (slots * most - TAPER * input_bytes) // (TAPER * slots * most))


def reducers(input_bytes: int) -> int:
    """Returns the default number of part files, which depends on the input bytes alone and so is the same anywhere.

    It is a power of two, like most numbers of cores, so that all workers have the same number of them.
    """
    least = min(REDUCERS_MAX, max(1, -(-input_bytes // BYTES_A_REDUCER)))
    return 1 << (least - 1).bit_length()


def show_size(size: int) -> str:
    """Returns a size as a user may write it, rounded up to a whole unit: ``"64MiB"``."""
    for unit, name in ((GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")):
        if size >= 10 * unit or (size >= unit and size % unit == 0):
            return f"{-(-size // unit)}{name}"
    return f"{-(-size // KIB)}KiB" if size >= KIB else f"{size}B"
