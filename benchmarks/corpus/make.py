"""Makes corpora with natural duplicates from the documentation in Debian 12, without installing it.

    python benchmarks/corpus/make.py DIR

DIR/long has a document for each file, DIR/short one for each paragraph of ten words or more, cut to 1,000 characters,
and DIR/evals.jsonl 10,000 examples of 30 words, of which a tenth are passages of the corpus.
It needs apt-get and dpkg-deb.
"""

import gzip
import hashlib
import itertools
import json
import random
import subprocess
import sys
import tarfile
from pathlib import Path, PurePath

LANGUAGES = dict.fromkeys(["linux-doc-6.1", "linux-doc-6.12", "python3.11-doc", "manpages-dev"], "en")
LANGUAGES |= {f"manpages-{language}": language for language in ("de", "ru", "ja", "zh")}


def rows_in(archive):
    package = archive.name.partition("_")[0]
    folder, suffix = ("/share/man/", ".gz") if package.startswith("manpages") else ("/html/_sources/", ".txt")
    command = ["dpkg-deb", "--fsys-tarfile", archive]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as unpack, tarfile.open(None, "r|", unpack.stdout) as files:
        for file in files:
            if file.isfile() and folder in file.name and file.name.endswith(suffix):
                content = files.extractfile(file).read()
                path = PurePath(package, file.name)
                text = str(gzip.decompress(content) if suffix == ".gz" else content, errors="replace")
                about = {"package": package, "tags": path.parent.parts[-2:]}
                yield {"id": str(path), "text": text, "lang": LANGUAGES[package], "meta": about}


def write(path, rows):
    path.parent.mkdir(exist_ok=True)
    with path.open("w") as file:
        file.writelines(json.dumps(row, ensure_ascii=False) + "\n" for row in rows)


def main(folder):
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["apt-get", "download", *LANGUAGES], cwd=folder, check=True)
    found = itertools.chain.from_iterable(map(rows_in, folder.glob("*.deb")))
    long = sorted(found, key=lambda row: hashlib.sha256(row["id"].encode()).hexdigest())
    paragraphs = (text for row in long for text in row["text"].split("\n\n") if len(text.split()) >= 10)
    short = [{"id": number, "text": text[:1000]} for number, text in enumerate(paragraphs)]
    for name, rows in ("long", long), ("short", short):
        for shard, (start, stop) in enumerate(itertools.pairwise(len(rows) * end // 8 for end in range(9))):
            write(folder / name / f"part-{shard}.jsonl", rows[start:stop])
    chance = random.Random(1)
    examples = []
    english = [row["text"] for row in long if row["lang"] == "en" and len(row["text"].split()) > 200]
    for number, words in enumerate(map(str.split, chance.choices(english, k=10_000))):
        some = chance.sample(words, 30) if number % 10 else words[chance.randrange(len(words) - 30) :][:30]
        examples.append({"id": number, "text": " ".join(some)})
    write(folder / "evals.jsonl", examples)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
