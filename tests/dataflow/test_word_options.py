"""Stop words and Unicode classes: in files of any encoding, in Python objects, in the command and in stored plans."""

import itertools
import pickle
import random
import re
from collections import Counter

import msgspec
import pytest

import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.plan.digests import digest_of
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.identity import stage_digests

INLINE = mr.Inline()
PATTERNS = {"whitespace": r"[^\t-\r ]+", "ascii": r"(?a)\w+", "unicode": r"[^\W_]+", r"regex:\w+": r"\w+"}
PIECES = ["the", "The", "of", "Über", "über", "naïve", "a_b", "x,", "longer-than-sixteen-bytes", "\n", "\n\n", "\r\n"]
TEXT = " ".join(random.Random(3).choices(PIECES, k=600))


@pytest.fixture
def read(tmp_path):
    def read(text, encoding="utf-8"):
        (tmp_path / "a.txt").write_bytes(text if isinstance(text, bytes) else text.encode(encoding or "utf-8"))
        return mr.read_text(tmp_path / "a.txt", encoding=encoding)

    return read


def lines_of(tokenizer, lower, stop):
    fold = str.lower if tokenizer not in ("whitespace", "ascii") else lambda text: text.encode().lower().decode()
    text, stop = (fold(TEXT), [fold(word) for word in stop]) if lower else (TEXT, stop)
    return [[word for word in re.findall(PATTERNS[tokenizer], line) if word not in stop] for line in text.split("\n")]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-8-sig"])
@pytest.mark.parametrize("lower", [False, True])
@pytest.mark.parametrize("tokenizer", PATTERNS)
def test_stop_words_are_dropped_before_ngrams_are_formed(read, tokenizer, lower, encoding):
    lines = lines_of(tokenizer, lower, ["The", "Über", "of", "longer-than-sixteen-bytes"])
    how = {"tokenizer": tokenizer, "lower": lower, "stop_words": ["The", "Über".encode(), "of\n", "", PIECES[8]]}
    words = [word for line in lines for word in line]
    pairs = [f"{a} {b}" for line in lines for a, b in itertools.pairwise(line)]
    for text in read(TEXT, encoding), mr.from_items([TEXT]):
        assert text.words(**how).collect(INLINE) == words
        assert text.words(**how).count().collect(INLINE) == sorted(Counter(words).items())
        assert text.ngrams(2, **how).count().collect(INLINE) == sorted(Counter(pairs).items())
        assert text.words(**how).ngrams(2) == text.ngrams(2, **how)


@pytest.mark.parametrize("tokenizer", ["whitespace", "unicode"])
def test_stop_words_are_native_in_every_kind_of_job_and_for_any_split(read, tmp_path, tokenizer):
    words = [word.encode() for line in lines_of(tokenizer, True, ["the", "of", "a", "than"]) for word in line]
    kept = read(TEXT, None).words(tokenizer=tokenizer, lower=True, stop_words="english")
    assert "python" not in kept.count().explain()
    assert kept.size(INLINE) == len(words)
    assert [word for word, _ in kept.index().collect(INLINE)] == sorted(set(words))
    across = Counter(map(b" ".join, zip(words, words[1:], words[2:], strict=False)))
    assert dict(kept.ngrams(3, cross_lines=True).count().collect(INLINE)) == across
    assert dict(kept.count().write_tsv(tmp_path / "out", split=997, executor=INLINE).read()) == Counter(words)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("the", "pass a list"),
        ("german", "'english'"),
        (3, "pass a list"),
        ([None], "str or bytes"),
        (["\udc80"], "pass its bytes"),
        (map(str, range(50_001)), "how='anti'"),
    ],
)
def test_other_stop_lists_are_refused(read, given, message):
    with pytest.raises(mr.UsageError, match=message):
        read("a").words(stop_words=given)


def test_ngrams_across_lines_refuse_what_needs_utf8(read):
    with pytest.raises(mr.UsageError, match="convert the files"):
        read("é a\nb", "latin-1").ngrams(2, stop_words=["é"], cross_lines=True)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("pattern", [r"\w+", r"\b\w\w\b", r"\d+", r"\S+", "..", "[äöß]+", r"(?i)É\w", r"\u00df(\w)"])
@pytest.mark.parametrize("lower", [False, True])
def test_patterns_match_str_as_in_python(read, tmp_path, pattern, lower):
    line = "naïve Straße ÉÜ éü ٣٤ a\N{NO-BREAK SPACE}b 日本"
    wanted = re.findall(pattern, line.lower() if lower else line)
    (tmp_path / "a.csv").write_text(f"text,n\n{line},1\n")
    for text in read(line), mr.from_items([line]), mr.read_csv(tmp_path / "a.csv").field("text"):
        words = text.words(tokenizer=f"regex:{pattern}", lower=lower)
        assert words.collect(INLINE) == wanted
        assert dict(words.count().collect(INLINE)) == Counter(wanted)


def test_bytes_keep_their_ascii_classes(read):
    def words(text, pattern):
        return text.words(tokenizer=f"regex:{pattern}").collect(INLINE)

    assert words(read("naïve", None), r"\w+") == words(mr.from_items(["naïve".encode()]), r"\w+") == [b"na", b"ve"]
    assert words(read("naïve"), r"(?a)\w+") == words(mr.from_items(["naïve"]), r"(?a)\w+") == ["na", "ve"]
    assert words(read("да, нет"), r"[a-z\x80-\xff]+") == ["да", "нет"]
    for text in read(b"na\xc3\xafve\xffa", None), mr.from_items([b"na\xc3\xafve\xffa"]):
        assert words(text, r"(?u)\w+") == ["naïve".encode(), b"a"]


def test_keys_without_the_new_options_keep_their_stored_forms():
    keys = KeyExtraction("ascii", True)
    assert repr(keys) == "KeyExtraction(tokenizer='ascii', lower=True, n_min=1, n_max=1, cross_lines=False)"
    assert keys.__reduce__() == (KeyExtraction, ("ascii", True, 1, 1, False))
    assert list(msgspec.msgpack.decode(msgspec.msgpack.encode(keys))) == list(keys.__struct_fields__[:5])
    assert digest_of([keys]) == digest_of([msgspec.defstruct("KeyExtraction", "abcde")("ascii", True, 1, 1, False)])
    for other in KeyExtraction(stop_words=(b"a",)), KeyExtraction(matches_str=True):
        assert pickle.loads(pickle.dumps(other)) == other
        assert msgspec.msgpack.decode(msgspec.msgpack.encode(other), type=KeyExtraction) == other


def test_a_job_with_other_stop_words_reuses_no_stage(read):
    jobs = [read("a").words(stop_words=words).count().collect(run=False) for words in (None, [], ["a"], [b"a"], ["b"])]
    none, empty, text, data, other = [stage_digests(graph_of(job.end)) for job in jobs]
    assert none == empty != text == data != other


def test_the_command_reads_stop_words_from_a_file(shell):
    (shell.folder / "a.txt").write_text("The cat of Ünal\n")
    (shell.folder / "stop.txt").write_bytes("\ufeffthe\r\nOF ünal".encode())
    stop = "--lower", "--tokenizer", "unicode", "--stop-words", "stop.txt", "a.txt"
    assert shell.run("wordcount", *stop).out == b"cat\t1\n"
    assert shell.run("index", *stop).out == b"cat\ta.txt\n"
    pairs = shell.run("ngrams", "-n", "2", "--stop-words", "english", "a.txt")
    assert pairs.out == "The cat\t1\ncat Ünal\t1\n".encode()
    (shell.folder / "wide.txt").write_text("the", "utf-16")
    for name, message in ("missing.txt", b"cannot read: missing.txt"), ("wide.txt", b"in UTF-8"):
        done = shell.run("wordcount", "--stop-words", name, "a.txt")
        assert done.status and message in done.err
