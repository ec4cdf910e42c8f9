"""Long strings are copied in blocks up to the next byte that needs an escape, wherever in a block that is."""

import json
import random

import mrcore as mr


def test_json_and_csv_have_the_escapes_of_plain_python(tmp_path):
    draw = random.Random(3)
    specials = '"\\\n\0\x1f \x7fé語'
    texts = [
        "," * before + special + "," * after
        for special in specials
        for before in range(35)
        for after in (1, 15, 16, 17, 63, 64)
    ]
    texts += ["," + "".join(draw.choices(specials + "x" * 40, k=size)) for size in range(300)]
    (tmp_path / "in.jsonl").write_text("".join(json.dumps({"text": text}) + "\n" for text in texts))
    rows = mr.read_jsonl(tmp_path / "in.jsonl").select(copy=mr.col("text"))

    rows.write_jsonl(tmp_path / "out.jsonl")
    expected = [json.dumps({"copy": text}, ensure_ascii=False, separators=(",", ":")).encode() for text in texts]
    assert (tmp_path / "out.jsonl").read_bytes().splitlines() == expected

    rows.write_csv(tmp_path / "out.csv")
    quoted = ['"' + text.replace('"', '""') + '"\n' for text in texts]
    assert (tmp_path / "out.csv").read_bytes().decode() == "".join(["copy\n", *quoted])
