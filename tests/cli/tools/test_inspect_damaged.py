"""``mrcore inspect`` of damaged files: always told what is damaged and where, never a defect of ours.

Manifests get values of every type in every place; journals records and snapshots with such values under right
checksums; all of them, and run files, bytes that are changed or missing.
"""

import json
import random
from argparse import Namespace
from collections.abc import Iterator

import msgspec
import pytest

from mrcore.cli.tools import inspect
from mrcore.errors import CorruptionError, InputError, MrcoreError
from mrcore.scheduler.actions import AppendJournal
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.events import JobSubmitted, WorkerRegistered
from mrcore.scheduler.ledger import Ledger, encode_ledger
from mrcore.scheduler.records import encode_record
from mrcore.scheduler.scheduler import Scheduler
from mrcore.scheduler.spec import StageSpec
from mrcore.storage.intermediate.runfile import RunWriter
from mrcore.storage.journals.journal_file import encode_batch, encode_head, first_position

ODD = [
    None,
    True,
    -1,
    0,
    2**63,
    10**30,
    10**400,
    1.5,
    float("nan"),
    "",
    "x" * 300,
    "a/b",
    "\ud800",
    "\0",
    [],
    [[1]],
    {},
]


def variants(value: object, odd: list[object]) -> Iterator[object]:
    """The value with each part of it, once, replaced by each odd one, or left out."""
    yield from odd
    if isinstance(value, dict):
        for key, inner in value.items():
            yield {name: one for name, one in value.items() if name != key}
            yield from ({**value, key: one} for one in variants(inner, odd))
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield [*value[:index], *value[index + 1 :]]
            yield from ([*value[:index], one, *value[index + 1 :]] for one in variants(inner, odd))


def packed_variants(data: bytes, odd: list[object]) -> Iterator[bytes]:
    """The same of MessagePack."""
    return map(msgspec.msgpack.encode, variants(msgspec.msgpack.decode(data), odd))


def flips(data: bytes, count: int = 300) -> Iterator[bytes]:
    """The bytes with one of them changed, or cut there."""
    rng = random.Random(3)
    for _ in range(count):
        at = rng.randrange(len(data))
        yield data[:at] + bytes([data[at] ^ (1 << rng.randrange(8))]) + data[at + 1 :]
        yield data[:at]


def ask(path, records: int | None = -1) -> MrcoreError | None:
    """How an inspection ends: well, or with an error that names the file; whatever else it raises is a defect."""
    try:
        assert inspect.run(Namespace(file=str(path), records=records, blocks=True), set()) == 0
    except (CorruptionError, InputError) as error:
        assert str(path.name) in str(error) or str(path.parent.name) in str(error)
        assert "\n" not in str(error)
        return error
    return None


@pytest.fixture
def output(tmp_path):
    """An output folder of two parts."""
    from xxhash import xxh3_64_hexdigest

    folder = tmp_path / "out"
    folder.mkdir()
    parts = []
    for index, content in enumerate((b"a\t1\n", b"b\t2\nc\t3\n")):
        (folder / f"part-{index:05d}").write_bytes(content)
        check = xxh3_64_hexdigest(content)
        parts.append({"file": f"part-{index:05d}", "records": index + 1, "bytes": len(content), "xxh3": check})
    manifest = {"format": "mrcore-output", "version": 1, "job": {"verb": "x"}, "parts": parts}
    (folder / "_manifest.json").write_text(json.dumps(manifest))
    (folder / "_SUCCESS").touch()
    assert ask(folder) is None
    return folder


def test_inspect_survives_manifest_values_of_any_type(output, capsys):
    path = output / "_manifest.json"
    sound = json.loads(path.read_text())
    for variant in variants(sound, ODD):
        path.write_text(json.dumps(variant))
        error = ask(output)
        if not isinstance(variant, dict) or {"format", "parts", "version"} - variant.keys():
            assert "corrupt manifest" in str(error), variant
    for place in ({"file": {"a": 1}}, {"file": 7}, {"records": True}, {"records": "1"}, {"bytes": -1}, {"xxh3": None}):
        path.write_text(json.dumps(sound | {"parts": [sound["parts"][0], sound["parts"][1] | place]}))
        assert f"part 1: the field {next(iter(place))!r} is not" in str(ask(output))


def test_inspect_survives_corrupt_manifest_bytes(output, capsys):
    path = output / "_manifest.json"
    sound = path.read_bytes()
    for damaged in (*flips(sound), b"\xff", b"[" * 100_000, b'{"a":' * 5000, b'{"format": 1' + b"0" * 5000 + b"}"):
        path.write_bytes(damaged)
        ask(output)
        ask(path)


def journal(snapshot: bytes | None, records: list[bytes]) -> bytes:
    """A journal whose checksums are right, whatever it holds."""
    data, head = encode_head(1, 7)
    first, position = encode_batch(first_position(head, 0), len(data), [] if snapshot is None else [snapshot])
    position = position._replace(sequence=0)
    return b"".join([data, *first, *encode_batch(position, position.offset, records)[0]])


@pytest.fixture
def scheduled():
    """A scheduler's snapshot and records."""
    scheduler, actions = Scheduler.recover(SchedulerConfig(), Ledger(), 0)
    for event in (WorkerRegistered("w1", 1, 0, 1000), JobSubmitted("counts", (StageSpec(2),))):
        actions = [*actions, *scheduler.handle(event, 0)]
    records = [encode_record(action.record) for action in actions if isinstance(action, AppendJournal)]
    return encode_ledger(scheduler.ledger), records


@pytest.mark.slow
def test_inspect_survives_arbitrary_journal_records_with_valid_checksums(tmp_path, capsys, scheduled):
    path = tmp_path / "journal"
    snapshot, records = scheduled
    odd = [None, True, -1, 2**63, 1.5, "", b"", b"\1" * 9, [], {}, [[b"x"]]]
    for damaged in [
        *flips(snapshot, 150),
        *map(msgspec.msgpack.encode, variants(msgspec.msgpack.decode(snapshot), odd)),
    ]:
        path.write_bytes(journal(damaged, records))
        assert ask(path) is None  # what is in it is shown, as far as it is known
    for record in records:
        for damaged in [
            *flips(record, 50),
            *map(msgspec.msgpack.encode, variants(msgspec.msgpack.decode(record), odd)),
        ]:
            path.write_bytes(journal(None, [damaged]))
            assert ask(path) is None


def test_inspect_survives_corrupt_journal_bytes(tmp_path, capsys, scheduled):
    path = tmp_path / "journal"
    sound = journal(*scheduled)
    for damaged in flips(sound):
        path.write_bytes(damaged)
        ask(path)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", ["sum", "posting", "values"])
def test_inspect_survives_corrupt_run_file_bytes(tmp_path, capsys, kind):
    path = tmp_path / "run"
    values = {"sum": b"\x01a\x02\x01b\x03", "posting": b"\x01a\x02\x00\x01", "values": b"\x01a\x01\x00"}
    with RunWriter(str(path).encode(), 2, kind=kind, sync=False) as file:
        file.begin()
        file.block(values[kind])
        file.end(1, 2 if kind == "sum" else 1)
    sound = path.read_bytes()
    for damaged in flips(sound):
        path.write_bytes(damaged)
        error = ask(path)
        assert error is None or ": " in str(error)
    path.write_bytes(sound[:-1] + bytes([sound[-1] ^ 1]))
    assert "corrupt run file" in str(ask(path)) and "byte" in str(ask(path))
