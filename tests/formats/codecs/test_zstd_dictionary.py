"""zstd data that brings its dictionary in a skippable frame is read by every reader."""

import io
import struct

import pytest
import zstandard

import mrcore as mr
from mrcore.formats.codecs import compressed_blocks
from mrcore.formats.codecs.decompression import Decompressor
from mrcore.formats.codecs.zstd_dictionary import DICTIONARY_MAX
from mrcore.formats.discovery.inputs import find_inputs


def skippable(content):
    return struct.pack("<II", 0x184D2A5D, len(content)) + content


def trained(word):
    """Returns lines, a dictionary for them, and their frames."""
    lines = [f"Page {number} tells of the {word} number {number * 7919}.\n".encode() for number in range(300)]
    dictionary = zstandard.train_dictionary(1024, lines)
    frames = map(zstandard.ZstdCompressor(dict_data=dictionary).compress, lines)
    return b"".join(lines), dictionary.as_bytes(), b"".join(frames)


def text_of(data, read_bytes=1 << 20):
    source = io.BytesIO(data)
    reader = Decompressor(lambda view: source.readinto(view[:read_bytes]), "zstd", b"a.zst")
    view = memoryview(bytearray(1000))
    text = b""
    while count := reader.readinto(view):
        text += view[:count]
    return text


@pytest.mark.parametrize("read_bytes", [3, 1 << 20])
def test_each_of_several_joined_files_has_its_own_dictionary_plain_or_compressed(read_bytes):
    mills, plain, mill_frames = trained("mill")
    rivers, other, river_frames = trained("river")
    data = skippable(plain) + mill_frames + skippable(zstandard.compress(other)) + river_frames
    assert text_of(data, read_bytes) == mills + rivers


@pytest.mark.parametrize("content", [b"", b"notes", zstandard.compress(b"notes")])
def test_other_content_is_skipped(content):
    assert text_of(skippable(content) + zstandard.compress(b"text")) == b"text"


def test_faults_are_named():
    text, dictionary, frames = trained("mill")
    assert text_of(skippable(dictionary) + frames) == text  # without the extra, this error skips the test
    with pytest.raises(mr.InputError, match=r"needs a dictionary from another file: a\.zst.*zstd -d -D"):
        text_of(frames)
    with pytest.raises(mr.InputError, match="truncated zstd data"):
        text_of(skippable(dictionary)[:-1])
    with pytest.raises(mr.InputError, match="damaged zstd data"):
        text_of(skippable(dictionary[:20]) + frames)
    with pytest.raises(mr.InputError, match="a dictionary of more than 8 MiB"):
        text_of(skippable(zstandard.compress(dictionary + bytes(DICTIONARY_MAX))) + frames)


def test_no_task_begins_after_the_dictionary(tmp_path):
    text, dictionary, frames = trained("mill")
    path = tmp_path / "a.txt.zst"
    path.write_bytes(skippable(dictionary) + frames)
    assert compressed_blocks.find_entries(find_inputs([bytes(path)])[0]) == []
    assert mr.read_text(path).collect(mr.Inline()) == text.splitlines()
