"""Digests of outputs, and proofs that a slice is a part of one."""

import pytest

from mrcore.errors import CorruptionError, InputError
from mrcore.storage.intermediate.run_slices import slice_of
from mrcore.storage.intermediate.runfile import RunReader, RunWriter
from mrcore.storage.outputs.output_digests import check_slice, leaves_of, output_digest, proof_of


def write(path, partitions, word=b"word"):
    """A run file in which every third partition is empty."""
    with RunWriter(bytes(path), partitions, sync=False) as run:
        for partition in range(partitions):
            if partition % 3 != 1:
                run.segment(partition, [bytes([len(word)]) + word + b"\x01"], lambda: 1)
    return bytes(path)


def cut(path, partition, target):
    """A slice as a reader gets it."""
    data = path_bytes(path)
    with RunReader(path) as reader:
        found = slice_of(reader, partition)
    target.write_bytes(found.head + b"".join(data[at : at + size] for at, size in found.ranges) + found.tail)
    return bytes(target)


def path_bytes(path):
    with open(path, "rb") as file:
        return file.read()


@pytest.mark.parametrize("partitions", [1, 2, 3, 4, 5, 7, 8, 13])
def test_each_slice_is_proved_and_no_other(tmp_path, partitions):
    path = write(tmp_path / "run", partitions)
    digest = output_digest(path)
    leaves = leaves_of(path)
    for partition in range(partitions):
        found = cut(path, partition, tmp_path / f"slice-{partition}")
        proof = proof_of(leaves, partition)
        check_slice(found, partition, proof, digest)
        wrong = [(partition + 1, proof), (partition, proof + bytes(32)), (partition, proof[:-32] or bytes(32))]
        for place, said in wrong:
            with pytest.raises(CorruptionError, match="agreed on"):
                check_slice(found, place, said, digest)


def test_other_bytes_with_sound_checksums_are_found(tmp_path):
    path = write(tmp_path / "run", 4)
    other = write(tmp_path / "other", 4, b"lies")
    assert output_digest(path) != output_digest(other)
    slice_path = cut(other, 2, tmp_path / "slice")
    with pytest.raises(CorruptionError):
        check_slice(slice_path, 2, proof_of(leaves_of(other), 2), output_digest(path))


def test_equal_bytes_have_equal_digests_and_any_other_byte_counts(tmp_path):
    digests = set()
    for number, text in enumerate([b"", b"a\t1\n", b"a\t2\n", b"mrcrun", b"mrcrun" + bytes(60)]):
        for copy in "ab":
            (tmp_path / f"{number}{copy}").write_bytes(text)
        first, second = (output_digest(bytes(tmp_path / f"{number}{copy}")) for copy in "ab")
        assert first == second
        digests.add(first)
    assert len(digests) == 5
    assert all(len(digest) == 32 for digest in digests)


def test_a_file_that_is_gone_is_an_input_error(tmp_path):
    with pytest.raises(InputError):
        output_digest(bytes(tmp_path / "nothing"))


def test_a_run_file_that_is_damaged_has_another_digest(tmp_path):
    path = write(tmp_path / "run", 4)
    digest = output_digest(path)
    data = bytearray(path_bytes(path))
    data[40] ^= 1
    (tmp_path / "run").write_bytes(data)
    assert output_digest(path) != digest
