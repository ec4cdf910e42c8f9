"""Writes the corpus of journals beside this script: ``python tests/fuzz/generate_journal_corpus.py``.

Sound files, torn ones and damaged ones, each with what opening it says, in ``expected.txt``. It is a second
writer of the format of ``mrcore/storage/journals/journal_file.py``, independent of the one there, and it can write any
number wrong under right checksums.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass, field
from pathlib import Path

import xxhash

CORPUS = Path(__file__).parent / "corpus" / "journal"
U64 = (1 << 64) - 1


def u64(*numbers: int) -> bytes:
    return struct.pack(f"<{len(numbers)}Q", *(number & U64 for number in numbers))


def record(data: bytes) -> bytes:
    return struct.pack("<I", len(data)) + data


@dataclass(frozen=True)
class Batch:
    """Records that were appended together; ``wrong`` are numbers that take the place of the right ones."""

    records: tuple[bytes, ...] = ()
    wrong: dict[str, int] = field(default_factory=dict)
    body: bytes | None = None  # in place of the records

    def encode(self, version: int, seed: int, previous: int, offset: int, sequence: int) -> tuple[bytes, int]:
        """Its bytes, and the check that the next one follows."""
        body = b"".join(map(record, self.records)) if self.body is None else self.body
        right = {"offset": offset, "sequence": sequence, "records": len(self.records), "size": len(body)}
        right["body"] = xxhash.xxh3_64_intdigest(body, previous if version > 1 else seed)
        if version > 1:
            right["durable"] = offset
        numbers = b"mrcbatch" + u64(*(right | self.wrong).values())
        check = xxhash.xxh3_64_intdigest(numbers, seed)
        return numbers + u64(check) + body, check


@dataclass(frozen=True)
class Journal:
    """A journal file."""

    batches: tuple[Batch, ...]
    generation: int = 1
    salt: int = 0x0123456789ABCDEF
    version: int = 2
    sequence: int = 0

    def pieces(self) -> list[bytes]:
        """The head, then each of the batches."""
        head = b"mrcjnl" + struct.pack("<HQQ", self.version, self.generation, self.salt)
        seed = xxhash.xxh3_64_intdigest(head)
        pieces = [head + u64(seed)]
        sequence = self.sequence
        check = seed
        for batch in self.batches:
            piece, check = batch.encode(self.version, seed, check, sum(map(len, pieces)), sequence)
            if len(pieces) > 1 or self.version == 1:  # in version 1, a snapshot had a number, too
                sequence += len(batch.records)
            pieces.append(piece)
        return pieces

    def encode(self) -> bytes:
        return b"".join(self.pieces())


NONE = Batch()
CLOSED = Batch()
ONE = Batch((b"one",))
THREE = Batch((b"", b"\0" * 9, b"three" * 20))
SNAPSHOT = Batch((b"snapshot of all that was",))
LONG = Journal((SNAPSHOT, ONE, THREE, ONE), 2, sequence=700)
OLD = Journal((SNAPSHOT, ONE, THREE, ONE, THREE, ONE), 1, sequence=700)
VERSION_1 = Journal((*LONG.batches, CLOSED), 2, version=1, sequence=700)


def said(snapshot: bool, records: int, dropped: int) -> str:
    return f"{'a' if snapshot else 'no'} snapshot, {records} records, {dropped} bytes dropped"


def sound() -> dict[str, tuple[bytes, str]]:
    many = Journal((NONE, *(Batch((b"%d" % index,)) for index in range(50))))
    return {
        "new": (Journal((NONE,)).encode(), said(False, 0, 0)),
        "one-record": (Journal((NONE, ONE)).encode(), said(False, 1, 0)),
        "closed": (Journal((NONE, ONE, THREE, CLOSED)).encode(), said(False, 4, 0)),
        "closed-twice": (Journal((NONE, ONE, CLOSED, THREE, CLOSED)).encode(), said(False, 4, 0)),
        "many-batches": (many.encode(), said(False, 50, 0)),
        "snapshot": (Journal((SNAPSHOT,), U64).encode(), said(True, 0, 0)),
        "empty-snapshot": (Journal((Batch((b"",)), ONE), 3).encode(), said(True, 1, 0)),
        "snapshot-and-records": (LONG.encode(), said(True, 5, 0)),
        "version-1": (VERSION_1.encode(), said(True, 5, 0)),
    }


def torn() -> dict[str, tuple[bytes, str]]:
    pieces = LONG.pieces()
    kept = b"".join(pieces[:-1])
    last = pieces[-1]
    three = b"".join(pieces[:3])
    tails = {
        "one-byte": last[:1],
        "head": last[:64],
        "no-last-byte": last[:-1],
        "zeros": bytes(4096),
        "zeros-in-front": bytes(40) + last[40:],
        "garbage": bytes(range(256)) * 9,
        "marks": b"mrcbatch" * 100,
        "older-generation": OLD.encode()[len(kept) :],
        "other-journal": Journal(OLD.batches, 2, 99, sequence=700).encode()[len(kept) :],
    }
    found = {name: (kept + tail, said(True, 4, len(tail))) for name, tail in tails.items()}
    hole = pieces[3][:100] + bytes(40) + pieces[3][140:]
    old = VERSION_1.encode()
    unsynced = Journal((NONE, ONE, *(Batch((b"%d" % index,), {"durable": 167}) for index in range(9)))).pieces()
    unsynced[4] = bytes(len(unsynced[4]))
    return found | {
        "hole-in-many-records": (three + hole, said(True, 1, len(hole))),
        "hole-before-sound-batches": (b"".join(unsynced), said(False, 2, sum(map(len, unsynced[4:])))),
        "version-1": (old[:-60], said(True, 4, 59)),
    }


def damaged() -> dict[str, tuple[bytes, str]]:
    data = LONG.encode()
    pieces = LONG.pieces()
    starts = [sum(map(len, pieces[:index])) for index in range(len(pieces))]

    def flip(at: int) -> bytes:
        return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]

    def zeros(start: int, end: int) -> bytes:
        return data[:start] + bytes(end - start) + data[end:]

    def lie(batch: Batch) -> bytes:
        return Journal((NONE, ONE, batch, ONE)).encode()

    return {
        "nothing": (b"", "byte 0: not a journal"),
        "zeros": (bytes(200), "byte 0: not a journal"),
        "version-3": (Journal((NONE,), version=3).encode(), "byte 6: unknown version 3: open it with"),
        "head-cut": (data[:31], "byte 31: the file ends inside its header"),
        "head-only": (data[:32], "byte 32: no valid batch starts here"),
        "snapshot-cut": (data[: starts[2] - 1], "byte 32: the file ends inside a batch"),
        "flipped-generation": (flip(8), "byte 0: its header fails its checksum"),
        "flipped-snapshot": (flip(starts[2] - 1), "byte 32: a batch fails its checksum"),
        "flipped-mark": (flip(starts[2]), f"byte {starts[2]}: no valid batch starts here, and a later batch"),
        "flipped-record": (flip(starts[4] - 1), f"byte {starts[3]}: a batch fails its checksum, and a later batch"),
        "hole": (zeros(starts[2], starts[3]), f"byte {starts[2]}: no valid batch starts here, and a later batch"),
        "hole-over-two": (zeros(starts[2] + 9, starts[4]), f"and a later batch begins at byte {starts[4]}"),
        "batch-twice": (
            data[: starts[3]] + pieces[2] + data[starts[3] :],
            f"a later batch begins at byte {starts[4] + 71}",
        ),
        "wrong-sequence": (lie(Batch((b"a",), {"sequence": 7})), "starts with record 7, expected 1"),
        "wrong-offset": (lie(Batch((b"a",), {"offset": 7})), "no valid batch starts here, and a later batch"),
        "too-few-records": (lie(Batch((b"a",), {"records": 0})), "the records of a batch do not match"),
        "too-many-records": (lie(Batch((b"a",), {"records": U64})), "the records of a batch do not match"),
        "record-beyond-batch": (lie(Batch((b"a",), body=b"\2\0\0\0a")), "the records of a batch do not match"),
        "record-beyond-all": (lie(Batch((b"a",), body=b"\xff\xff\xff\xffa")), "the records of a batch do not match"),
        "length-cut": (lie(Batch((b"a",), body=record(b"a") + b"\0\0")), "the records of a batch do not match"),
        "size-beyond-all": (lie(Batch((b"a",), {"size": U64})), "the file ends inside a batch, and a later batch"),
        "two-snapshots": (Journal((THREE,)).encode(), "only the snapshot"),
    }


def corpus() -> dict[str, tuple[bytes, str]]:
    """Name of each file -> its bytes, and what opening it says."""
    kinds = {"sound": sound(), "torn": torn(), "damaged": damaged()}
    return {f"{kind}-{name}": file for kind, files in sorted(kinds.items()) for name, file in sorted(files.items())}


def main() -> None:
    CORPUS.mkdir(parents=True, exist_ok=True)
    for path in CORPUS.iterdir():
        path.unlink()
    files = corpus()
    for name, (data, _) in files.items():
        (CORPUS / name).write_bytes(data)
    (CORPUS / "expected.txt").write_text("".join(f"{name}: {said}\n" for name, (_, said) in files.items()))


if __name__ == "__main__":
    main()
