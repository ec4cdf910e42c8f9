"""JSON of words and paths: what strict readers take, and from which every byte can be had again."""

import base64
import json
import os

import pytest

from mrcore.cli.main import main
from mrcore.cli.printing.json_output import json_of_paths, write_json

WORDS = [b"\xff", rb"\xff", b"\xed\xb3\xbf", b"\\udcff", "é".encode(), b"\0", b'"', b'{"base64":"/w=="}']


def bytes_of(found):
    """What a reader makes of a word."""
    return base64.b64decode(found["base64"]) if isinstance(found, dict) else found.encode()


def printed(capsys):
    """What was printed, as a strict reader reads it: its text holds no lone surrogates."""
    text = capsys.readouterr().out
    found = json.loads(text)
    json.dumps(found, ensure_ascii=False).encode()
    return found


@pytest.mark.parametrize("verb", [["top", "99"], ["wordcount", "--top", "99"], ["ngrams", "-n", "1", "--top", "99"]])
def test_every_word_round_trips_through_json_output(tmp_path, capsys, verb):
    (tmp_path / "in").write_bytes(b"\n".join(WORDS))
    assert main([*verb, "--json", str(tmp_path / "in")]) == 0
    found = printed(capsys)["result"]
    assert sorted(bytes_of(word) for word, _ in found) == sorted(WORDS)
    assert len({json.dumps(word) for word, _ in found}) == len(WORDS)


@pytest.mark.parametrize("verb", ["wordcount", "index", "run"])
def test_json_output_preserves_paths_that_are_not_utf8(tmp_path, capsys, verb):
    (tmp_path / "in").write_text("a\n")
    job = tmp_path / "job.py"
    job.write_text("import mrcore as mr\nclass J(mr.MapReduce):\n    def map(self, r, ctx): yield r, 1\n")
    out = os.path.join(os.fsencode(tmp_path), b"out\xff\\xff")
    arguments = [verb, *([str(job), "-j", "0"] if verb == "run" else []), "--json", "-o", os.fsdecode(out)]
    assert main([*arguments, str(tmp_path / "in")]) == 0
    found = printed(capsys)
    assert found["outputs"] == [out.decode("utf-8", "backslashreplace") + "/part-00000"]
    assert [base64.b64decode(path) for path in found["outputs_base64"]] == [out + b"/part-00000"]


def test_paths_that_are_utf8_need_no_second_form():
    assert json_of_paths(["é", r"\xff"]) == {"outputs": ["é", r"\xff"]}


def test_lone_surrogates_anywhere_are_escaped(capsys):
    write_json({"\udcff": ["a\ud800", (b"\xfe", 1, None, 2.5, True)]})
    assert printed(capsys) == {"\\udcff": ["a\\ud800", [{"base64": "/g=="}, 1, None, 2.5, True]]}
