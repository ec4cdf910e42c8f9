"""Wherever all letters are folded, the capital I with a dot becomes i."""

import pytest

import mrcore as mr
from mrcore.cli.main import main

HERE = mr.Inline()
TEXT = "İzmir izmir İle ile"


@pytest.mark.parametrize("tokenizer", ["unicode", r"regex:\w+"])
def test_files_elements_columns_and_stop_words_fold_alike(tokenizer, tmp_path):
    (tmp_path / "a").write_text(TEXT)
    how = {"tokenizer": tokenizer, "lower": True, "stop_words": ["İLE"]}
    for text in mr.read_text(tmp_path / "a", encoding="utf-8"), mr.from_items([TEXT]):
        assert text.words(**how).count().collect(HERE) == [("izmir", 2)]
        assert text.ngrams(2, **how).collect(HERE) == ["izmir izmir"]
    rows = mr.from_dict({"id": [1], "text": [TEXT]}).words("text", by="id", **how)
    assert rows.collect(HERE) == [{"id": 1, "word": "izmir"}] * 2


def test_only_cherokee_keeps_capitals_as_unicode_prescribes():
    capitals = [letter for letter in map(chr, range(0x1F000)) if letter.isalpha() and letter.lower() != letter]
    words = mr.from_items([" ".join(capitals)]).words(tokenizer="unicode", lower=True).collect(HERE)
    assert len(words) == len(capitals)
    assert [word for word in words if word.lower() != word] == list(map(chr, range(0x13A0, 0x13F6)))


def test_an_option_keeps_the_dotted_capital(tmp_path, capfd):
    words = mr.from_items([TEXT]).words(tokenizer="unicode", lower="keep-dotted-i")
    assert words.collect(HERE) == TEXT.split()
    (tmp_path / "a").write_text("İZ iz")
    assert main(["wordcount", "-j0", "--lower", "--keep-dotted-i", "--tokenizer", "unicode", str(tmp_path / "a")]) == 0
    assert capfd.readouterr().out == "iz\t1\nİz\t1\n"
