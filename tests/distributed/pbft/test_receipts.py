"""Receipts, and the files with keys."""

import gzip
import json
import os

import msgspec
import pytest
from xxhash import xxh3_64_intdigest

from mrcore.distributed.coordinator.server import ServerOptions
from mrcore.distributed.pbft.key_files import DRIVER, OWNER, WORKER, coordinator_file, make_keys
from mrcore.distributed.pbft.membership import decode_membership
from mrcore.distributed.pbft.pbft_coordinator import start_coordinator
from mrcore.distributed.pbft.quorum_link import party_at
from mrcore.distributed.pbft.receipts import Output, SignedStep, check_receipt, statement, write_receipts
from mrcore.errors import CorruptionError, InputError, MrcoreError, UsageError
from mrcore.net.addresses import Address
from mrcore.net.signatures import SigningKey
from mrcore.net.tokens import GROUP, SIGN, TokenSource, make_file
from mrcore.storage.outputs.output_digests import file_digest
from mrcore.wire.greetings import Role

ADDRESSES = tuple([Address("10.0.0.1", number) for number in range(1, 5)])
PARTS = {"part-00000": b"a\t1\n", "part-00001": b"b\t2\n"}


@pytest.fixture
def keys(tmp_path):
    """The folder with the keys of a cluster."""
    make_keys(os.fsencode(tmp_path / "keys"), ADDRESSES)
    return tmp_path / "keys"


def tokens(keys, name):
    return TokenSource(os.fsencode(keys / name))


@pytest.fixture
def output(keys, tmp_path):
    """An output of two parts with its receipt, which coordinators 1, 2 and 4 have signed."""
    return write_output(keys, tmp_path / "out", PARTS)


def write_output(keys, out, texts):
    out.mkdir()
    outputs = []
    checks = []
    for name, text in texts.items():
        (out / name).write_bytes(text)
        outputs.append(Output(len(text), file_digest(os.fsencode(out / name)).hex()))
        checks.append(xxh3_64_intdigest(text))
    parts = [
        {"file": name, "records": 1, "bytes": len(text), "xxh3": f"{check:016x}"}
        for check, (name, text) in zip(checks, texts.items(), strict=True)
    ]
    manifest = {"format": "mrcore-output", "version": 4, "job": {"verb": "wordcount"}, "parts": parts}
    (out / "_manifest.json").write_text(json.dumps(manifest))
    said = statement("j1-p0", outputs)
    sources = {number: tokens(keys, coordinator_file(number + 1)) for number in (0, 1, 3)}
    signatures = {number: SigningKey(one.secret(SIGN)).sign(said) for number, one in sources.items()}
    step = SignedStep("j1-p0", tuple(outputs), tuple(checks), sources[0].secret(GROUP), signatures)
    write_receipts([os.fsencode(out)], [step])
    return out


def check(output):
    return check_receipt(os.fsencode(output / "_receipt.json"), os.fsencode(output))


def test_an_output_is_what_was_signed(output):
    found = check(output)
    assert (found.parts, found.bytes, found.signed) == (2, 8, 3)


def test_the_records_of_a_compressed_part_are_the_lines_of_its_text(keys, tmp_path):
    assert check(write_output(keys, tmp_path / "one", {"part-00000.gz": gzip.compress(b"a\t1\n", mtime=0)})).parts == 1
    with pytest.raises(CorruptionError, match="different record count"):
        check(write_output(keys, tmp_path / "two", {"part-00000.gz": gzip.compress(b"a\t1\nb\t2\n", mtime=0)}))


def test_another_user_can_verify_an_output(output, monkeypatch):
    stranger = os.geteuid() + 1
    for name in ("getuid", "geteuid"):
        monkeypatch.setattr(os, name, lambda: stranger)
    assert check(output).parts == 2


def test_two_tasks_may_have_the_same_output(keys, tmp_path):
    texts = {f"part-{number:05d}": text for number, text in enumerate([b"a\n", b"b\n", b"a\n", b"a\n"])}
    assert check(write_output(keys, tmp_path / "out", texts)).parts == 4


def change(output, edit, name="_receipt.json"):
    receipt = json.loads((output / name).read_text())
    edit(receipt)
    (output / name).write_text(json.dumps(receipt))


@pytest.mark.parametrize(
    ("how", "why"),
    [
        ("another byte", "part-00001 has different contents"),
        ("a missing part", "part-00000 is missing"),
        ("a part left out", "no part file has the output of task 1"),
        ("another digest", "0 coordinators have signed"),
        ("too few signatures", "2 coordinators have signed"),
        ("one signature twice", "2 coordinators have signed"),
        ("a path", "is not a valid part name"),
        ("another list", "not signed by its owner"),
        ("parts that have changed places", "part-00001 is out of order"),
        ("no base64", "invalid list of coordinators"),
        ("a part twice", "part-00002 is out of order"),
        ("a file more", "part-00002 is not in the receipt"),
    ],
)
def test_a_receipt_that_does_not_hold_says_why(output, how, why):
    match how:
        case "another byte":
            (output / "part-00001").write_bytes(b"b\t3\n")
        case "a missing part":
            (output / "part-00000").unlink()
        case "a part left out":
            change(output, lambda receipt: receipt["parts"].pop("part-00001"))
        case "another digest":
            change(output, lambda receipt: receipt["outputs"][0].update(digest="00" * 32))
        case "too few signatures":
            change(output, lambda receipt: receipt["signatures"].pop("4"))
        case "one signature twice":
            change(output, lambda receipt: receipt["signatures"].update({"4": receipt["signatures"]["1"]}))
        case "a path":
            change(output, lambda receipt: receipt["parts"].update({"../x": receipt["parts"].pop("part-00000")}))
        case "parts that have changed places":
            for name, text in zip(PARTS, reversed(PARTS.values()), strict=True):
                (output / name).write_bytes(text)
            change(output, lambda receipt: receipt["parts"].update({"part-00000": 1, "part-00001": 0}))
        case "a part twice":
            (output / "part-00002").write_bytes(PARTS["part-00001"])
            change(output, lambda receipt: receipt["parts"].update({"part-00002": 1}))
        case "a file more":
            (output / "_manifest.json").unlink()
            (output / "part-00002").write_bytes(b"c\t3\n")
        case "no base64":
            change(output, lambda receipt: receipt.update(members="A"))
        case _:
            change(output, lambda receipt: receipt.update(members=receipt["members"][:-8] + "AAAAAAA="))
    with pytest.raises(MrcoreError, match=why) as caught:
        check(output)
    assert isinstance(caught.value, CorruptionError | InputError)


@pytest.mark.parametrize(
    ("edit", "why"),
    [
        (lambda parts: parts.pop(), "does not list the parts"),
        (lambda parts: parts.reverse(), "does not list"),
        (lambda parts: parts[0].clear(), "does not list"),
        (lambda parts: parts[1].update(bytes=9), "different size"),
        (lambda parts: parts[1].update(xxh3="0" * 16), "checksum for part-00001"),
        (lambda parts: parts[1].update(records=2), "record count for part-00001"),
    ],
    ids=["a part less", "another order", "damaged", "bytes", "checksum", "records"],
)
def test_a_manifest_has_to_fit_the_parts(output, edit, why):
    change(output, lambda manifest: edit(manifest["parts"]), "_manifest.json")
    with pytest.raises(CorruptionError, match=why):
        check(output)


@pytest.mark.parametrize("name", ["part-99999", "part-00001.jsonl", "part-000001"])
def test_a_part_cannot_get_another_name(output, name):
    (output / "_manifest.json").unlink()
    (output / "part-00001").rename(output / name)
    change(output, lambda receipt: receipt["parts"].update({name: receipt["parts"].pop("part-00001")}))
    with pytest.raises(CorruptionError, match=f"{name} should be named part-00001"):
        check(output)


@pytest.mark.parametrize("name", ["part-00001", "_receipt.json", "_manifest.json"])
def test_a_fifo_in_an_output_is_refused_without_blocking(output, name):
    (output / name).unlink()
    os.mkfifo(output / name)
    with pytest.raises((CorruptionError, InputError), match=name):
        check(output)


def test_a_too_deeply_nested_receipt_is_invalid(output):
    (output / "_receipt.json").write_text('{"a":' + "[" * 200_000)
    with pytest.raises(InputError, match="invalid receipt"):
        check(output)


def test_each_file_is_for_one_role(keys, tmp_path):
    party_at(ADDRESSES[:1], tokens(keys, WORKER), Role.WORKER, "w")
    with pytest.raises(UsageError, match=r"worker\.keys"):
        party_at(ADDRESSES[:1], tokens(keys, DRIVER), Role.WORKER, "w")
    with pytest.raises(UsageError, match="not a coordinator listed"):
        party_at((Address("10.0.0.9", 1),), tokens(keys, WORKER), Role.WORKER, "w")
    for name in (WORKER, DRIVER, OWNER):
        options = ServerOptions(os.fsencode(tmp_path / "state"), (), tokens(keys, name), print)
        with pytest.raises(UsageError, match="no coordinator keys"):
            start_coordinator(options)
    options = ServerOptions(os.fsencode(tmp_path / "state"), (), tokens(keys, coordinator_file(2)), print)
    with pytest.raises(UsageError, match="is for --id 2"):
        start_coordinator(options, number=1)


def test_new_tokens_do_not_take_the_place_of_keys(keys):
    path = os.fsencode(keys / coordinator_file(1))
    with pytest.raises(UsageError, match="regenerate all files"):
        make_file(path, replace=True)
    assert TokenSource(path).secret(SIGN)


def test_coordinators_notice_that_they_have_other_lists_of_the_same_number(keys):
    """As after 'mrcore coordinator keys --replace' was killed, and run again."""
    members = decode_membership(tokens(keys, OWNER).secret(GROUP), "")
    other = msgspec.structs.replace(members, join=members.submit)
    assert len({members.name, other.name}) == 2 and other.fingerprint == members.fingerprint


def test_keys_are_made_for_a_number_of_coordinators_that_helps(keys, tmp_path):
    for count, why in ((3, "use 4 for 1 fault"), (5, "use 4 for 1 fault")):
        with pytest.raises(UsageError, match=why):
            make_keys(os.fsencode(tmp_path / "more"), [Address("h", number) for number in range(count)])
    with pytest.raises(MrcoreError, match="keys already exist"):
        make_keys(os.fsencode(keys), ADDRESSES)
    with pytest.raises(UsageError, match="no keys to replace"):
        make_keys(os.fsencode(tmp_path / "other"), ADDRESSES, replace=True)
    with pytest.raises(UsageError, match="the cluster has 4"):
        make_keys(os.fsencode(keys), [Address("h", number) for number in range(7)], replace=True)
    assert all(path.stat().st_mode & 0o077 == 0 for path in keys.iterdir())
