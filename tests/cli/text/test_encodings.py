"""The commands for text read the encoding of ``--encoding``, and print what they print for the same text in UTF-8."""

import gzip
import os
import random
import subprocess
import sys

import pytest

from mrcore.cli.main import main

WORDS = {
    "cp1252": ["café", "Thé", "œuvre", "5€", "à"],
    "shift_jis": ["表示", "ソ", "能力", "abc", "ｶﾅ"],  # the second byte of some is a backslash
    "iso2022_jp": ["表示", "ソ", "能力", "abc"],
    "utf-16": ["река", "Река", "\u0a0a上", "😀"],  # two have the byte 0A
    "utf-16-be": ["река", "Река", "\u0a0a上", "😀"],
    "utf-16-le": ["plain", "ASCII", "abc"],  # which is refused without the option
    "utf-8-sig": ["река", "Река"],
}
COMMANDS = [
    "wordcount --lower --tokenizer unicode --split 300 -j0", "ngrams -n 2 -j0", "index --counts -j0",
    "distinct --values --of lines -j0", "sort", "sort -s -k2,2 --split 300 -j0", "sort -m", "grep -nv abc",
]  # fmt: skip


@pytest.fixture
def command(tmp_path, monkeypatch, capfdbinary):
    monkeypatch.chdir(tmp_path)

    def run(line, name, data):
        (tmp_path / name).write_bytes(gzip.compress(data) if name.endswith(".gz") else data)
        status = main([*line.split(), name])
        output, errors = capfdbinary.readouterr()
        return status, output, errors.decode()

    return run


def text_in(encoding, lines=100):
    draw = random.Random(encoding)
    return "".join(" ".join(draw.choices(WORDS[encoding], k=3)) + "\n" for _ in range(lines))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("encoding", WORDS)
def test_each_command_prints_what_it_prints_for_utf8(encoding, command):
    text = text_in(encoding)
    for line in COMMANDS:
        for name in "in", "in.gz":
            expected = command(line, name, text.encode())
            assert expected[0] == 0
            assert command(f"{line} --encoding {encoding}", name, text.encode(encoding)) == expected, (line, name)


@pytest.mark.parametrize("line", ["wordcount -j0", "index -j0", "sort", "sort --split 4 -j0", "grep a"])
def test_unknown_encodings_and_undecodable_bytes_are_errors(line, command):
    status, _, errors = command(f"{line} --encoding klingon", "in", b"a\n")
    assert status == 2 and "not a text encoding: 'klingon'" in errors
    status, _, errors = command(f"{line} --encoding cp1252", "in", b"a\xe9\nb\na\x81\n")
    assert status and "not cp1252: in, byte 6: give another encoding, or add --errors replace" in errors
    status, output, _ = command(f"{line} --encoding cp1252 --errors replace", "in", b"a\xe9\nb\na\x81\n")
    assert status == 0 and "a\ufffd" in output.decode()


def test_a_followed_file_is_decoded_line_by_line(command):
    follow = "wordcount --follow --drain --encoding"
    assert command(f"{follow} cp1252", "in", b"th\xe9 th\xe9\n")[:2] == (0, "thé\t2\n".encode())
    assert command(f"{follow} utf-16", "in", "thé thé\n".encode("utf-16"))[:2] == (0, "thé\t2\n".encode())
    status, _, errors = command(f"{follow} cp1252", "in", b"a\nb\x81\n")
    assert status and "in, byte 3: give another encoding" in errors
    status, _, errors = command(f"{follow} utf-16-le", "in", b"a\0\n\0")
    assert status == 2 and "--follow cannot decode utf-16-le line by line" in errors


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["shift_jis", "utf-16-be"])
@pytest.mark.parametrize("line", ["wordcount -j2", "sort -j2", "grep -c 上\\|表"])
def test_large_files_and_pipes_are_decoded(line, encoding, tmp_path):
    def output_of(*words, data=None):
        words = [sys.executable, "-P", "-m", "mrcore", *line.split(), *words]
        environment = os.environ | {"LC_ALL": "C"}
        return subprocess.run(words, input=data, env=environment, capture_output=True, check=True).stdout

    text = text_in(encoding, 1000) * 600
    (tmp_path / "in").write_bytes(text.encode(encoding))
    expected = output_of(data=text.encode())
    assert output_of("--encoding", encoding, tmp_path / "in") == expected
    assert output_of("--encoding", encoding, data=text.encode(encoding)) == expected


@pytest.mark.parametrize("encoding", ["cp1251", "utf-16"])
def test_a_pattern_matches_the_characters_of_another_encoding(command, encoding):
    line = f"wordcount -j0 --lower --tokenizer regex:\\w+ --encoding {encoding}"
    assert command(line, "a.txt", "Река, река\n".encode(encoding)) == (0, "река\t2\n".encode(), "")
