"""Encodings: lines are what decoding the whole file and cutting it at line ends gives, or the encoding is refused."""

import codecs
import encodings
import pkgutil
import random

import pytest
from each import thinned

import mrcore as mr
from mrcore.formats.text.encodings import check_encoding, is_utf8_sig

FILLER = 0x3164  # EUC-KR spells syllables behind it
LETTERS = [chr(code) for code in range(0x10000) if not 0xD800 <= code < 0xE000 and code not in (10, FILLER)]
REFUSED = {
    "utf_16", "utf_16_le", "utf_16_be", "utf_32", "utf_32_le", "utf_32_be", "utf_7", "cp037", "cp273", "cp424", "cp500",
    "cp875", "cp1026", "cp1140", "punycode", "unicode_escape", "raw_unicode_escape", "hz", "iso2022_jp",
    "iso2022_jp_1", "iso2022_jp_2", "iso2022_jp_2004", "iso2022_jp_3", "iso2022_jp_ext", "iso2022_kr",
}  # fmt: skip
NO_TEXT = {"base64_codec", "bz2_codec", "hex_codec", "quopri_codec", "idna", "rot_13", "uu_codec", "zlib_codec"}
NO_TEXT |= {"undefined"}
ELSEWHERE = {"mbcs", "oem", "aliases", "_win_cp_codecs"}
NAMES = sorted({module.name for module in pkgutil.iter_modules(encodings.__path__)} - ELSEWHERE)


@pytest.mark.slow
def test_every_encoding_of_python_is_either_read_rightly_or_refused():
    rng = random.Random(4)
    for name in NAMES:
        try:
            check_encoding(name)
        except mr.UsageError as error:
            assert name in REFUSED | NO_TEXT, name
            assert ("the byte 0A" in str(error)) == (name in REFUSED), error
            continue
        assert name not in REFUSED | NO_TEXT
        if is_utf8_sig(name):
            continue
        data = "".join(LETTERS).encode(name, "ignore")
        assert b"\n" not in data, f"{name}: the byte 0A is in a letter"
        known = [letter for letter in data.decode(name) if len(letter.encode(name)) < 5]  # EUC-KR spells syllables
        text = "".join(rng.choice(known) if rng.random() < 0.9 else "\n" for _ in range(2000))
        data = text.encode(name)
        assert [line.decode(name) for line in data.split(b"\n")] == data.decode(name).split("\n"), name


@pytest.mark.parametrize("name", ["UTF-16", "u16", "UTF-16LE", "EBCDIC-CP-BE", "IBM037", "ISO-2022-JP", "U7"])
def test_aliases_of_unsupported_encodings_are_refused_everywhere(tmp_path, name):
    class Job(mr.MapReduce):
        encoding = name

        def map(self, record, ctx):
            yield record, 1

    with pytest.raises(mr.UsageError, match=r"lines do not all end in the byte 0A.*Convert the text to UTF-8"):
        mr.read_text(tmp_path, encoding=name)
    with pytest.raises(mr.UsageError, match="0A"):
        mr.run(Job, tmp_path, executor=mr.Inline())


def test_a_codec_that_a_program_registers_is_tried_too():
    def turned(data, errors="strict"):
        return bytes(data).decode("latin-1")[::-1], len(data)

    def find(name):
        encode = codecs.lookup("latin-1").encode
        return codecs.CodecInfo(encode, turned, name=name) if name == "turned_around" else None

    codecs.register(find)
    try:
        with pytest.raises(mr.UsageError, match="0A"):
            check_encoding("turned_around")
    finally:
        codecs.unregister(find)


@pytest.mark.parametrize(
    ("text", "split"),
    thinned(
        ["\ufeffa\n\ufeffb\n", "\ufeff\n\ufeff\ufeffx", "a\n\ufeffb", "\ufeff\ufeff"], [None, "1", "5"], rest="slow"
    ),
)
def test_a_byte_order_mark_is_recognized_only_at_the_start_of_a_file(tmp_path, text, split):
    for name in ("one", "two"):
        (tmp_path / name).write_text(text, encoding="utf-8")
    wanted = text.encode().decode("utf-8-sig").removesuffix("\n").split("\n") * 2

    class Job(mr.MapReduce):
        encoding = "UTF-8-SIG"

        def map(self, record, ctx):
            yield (ctx.input.file, ctx.input.offset), record

    found = mr.run(Job, tmp_path, split=split, executor=mr.Inline()).read()
    assert [record for _, record in found] == wanted
    assert mr.read_text(tmp_path, encoding="utf-8-sig").map(lambda line: line).collect(mr.Inline()) == wanted
    plain = mr.read_text(tmp_path, encoding="utf-8").map(lambda line: line).collect(mr.Inline())
    assert plain == text.removesuffix("\n").split("\n") * 2
