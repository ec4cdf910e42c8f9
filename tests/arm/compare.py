"""Compares the output of jobs.py under another Python with that under this one: ``compare.py PYTHON``.

``.ci/arm`` names an emulated Python for aarch64. Each file must have the same bytes, with one worker and with several.
"""

import gzip
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

JOBS = Path(__file__).with_name("jobs.py")
ALPHABETS = [
    "abcdefghijklmnopqrstuvwxyzABCDE'_019",
    "etaoinshr",
    "aeiéèñßüÄÖİǅẞ\u0301",
    "бгджзийлпфцБГДЖ",
    "δεζηθλςΣΩ",
    "中文字日本語かなカナ한국어",
    "कखगािीกขคเ",
    "بتثجחבג",
    "\U00010400\U00010428\U0001f600",
]
SEPARATORS = [*[" "] * 12, ", ", ".\n", "\r\n", "\t", "\u00a0", "。", " — ", ' "', "\\"]
EXTREME_FLOATS = ["nan", "inf", "-inf", "-0.0", "0.0", "5e-324", "1.7e308", "-1e19", "9223372036854775808.0", ""]


def write_inputs(folder):
    """Writes text in many scripts with some invalid UTF-8, documents with exact and near copies, and tables."""
    rng = random.Random(1)
    words = ["".join(rng.choices(rng.choice(ALPHABETS), k=rng.choice([1, 2, 3, 5, 8, 16, 40]))) for _ in range(3000)]
    texts = []
    for _ in range(300):
        chosen = rng.choices(words[: rng.choice([30, 3000])], k=rng.randrange(200))
        texts.append("".join(word + rng.choice(SEPARATORS) for word in chosen))
    texts += texts[::7] + [text + " ann@mail.org" for text in texts[::5]]
    for name in "text", "docs":
        (folder / name).mkdir()
    for number in range(3):
        part = texts[number::3]
        (folder / f"text/{number}.txt").write_bytes("\n".join(part).encode() + rng.randbytes(2000))
        lines = [json.dumps({"text": text}, ensure_ascii=rng.random() < 0.5) + "\n" for text in part]
        (folder / f"docs/{number}.jsonl.gz").write_bytes(gzip.compress("".join(lines).encode()))
    rows = ["key,count,x,y"]
    for _ in range(8000):
        x = rng.gauss() * 10 ** rng.randint(-6, 9)
        rows.append(f"{rng.choice(words[:200])},{rng.randint(-999, 999)},{x},{rng.random():.3f}")
    (folder / "rows.csv").write_text("\n".join(rows) + "\n")
    (folder / "names.csv").write_text("key,name\n" + "".join(f"{key},{key[::-1]}\n" for key in words[100:400]))
    pairs = [f"{number},{x},{y}\n" for number, x in enumerate(EXTREME_FLOATS) for y in EXTREME_FLOATS]
    (folder / "extremes.csv").write_text("key,x,y\n" + "".join(pairs))


def outputs_of(python, workers, folder):
    """Runs the jobs, and returns the bytes of their files. ``_identity`` describes the run, and is left out."""
    output = Path(tempfile.mkdtemp(dir=folder))
    subprocess.run([python, "-P", JOBS.resolve(), output, str(workers)], cwd=folder, check=True)
    files = [path for path in output.rglob("*") if path.is_file() and path.name != "_identity"]
    return {str(path.relative_to(output)): path.read_bytes() for path in files}


def main(python):
    status = 0
    with tempfile.TemporaryDirectory() as folder:
        write_inputs(Path(folder))
        expected = outputs_of(sys.executable, 1, folder)
        for workers in 1, 3:
            actual = outputs_of(python, workers, folder)
            different = [name for name in sorted(expected | actual) if expected.get(name) != actual.get(name)]
            size = sum(map(len, expected.values()))
            print(
                f"{len(different)} of {len(expected)} files ({size:,} bytes) differ", *different, sep="\n  ", flush=True
            )
            if different:
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
