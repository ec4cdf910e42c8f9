"""Real text in many scripts: the translated manuals that Debian packages, with one document for each HTML page.

make.py calls this. A translation keeps the English text of every paragraph that has not been translated yet. These
paragraphs are left out, or else much of the corpus would be copies of the English manuals. Headings and notes that
recur within a manual stay. White space is a space or a newline, so that all peers split the text alike.
"""

import gzip
import html
import json
import re
import string
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path

from linux import PackageError

OFFICE_LANGUAGES = (
    "en-us ca cs da de dz el es et eu fi fr gl hi hu id it ja km ko nl om pl pt ru sk sl sv tr vi zh-cn zh-tw"
)
PACKAGES = (
    *(f"libreoffice-help-{language}" for language in OFFICE_LANGUAGES.split()),
    "debian-handbook",
    "installation-guide-amd64",
)
FILE_COUNT = 8

ENGLISH_PATH = re.compile(r"/en(-US)?/")
NO_CONTENT = re.compile(r"<(head|script|style|header|aside|footer)\b.*?</\1>", re.DOTALL)
BLOCK_TAG = re.compile(r"</?(?:p|div|h\d|li|dt|dd|td|th|br|pre)\b[^>]*>")
TAG = re.compile(r"<[^>]*>")


def download(folder: Path) -> list[Path]:
    done = subprocess.run(["apt-get", "download", *PACKAGES], cwd=folder, capture_output=True, text=True)
    if done.returncode:
        raise PackageError(f"apt-get download failed (is apt-get update due?): {done.stderr.strip()}")
    return [next(folder.glob(f"{package}_*.deb")) for package in PACKAGES]


def write_formats(packages: list[Path], target: Path, copies: int = 1) -> None:
    """Writes the same documents to the folders ``txt``, ``jsonl``, ``gz``, ``zst`` and ``parquet`` of ``target``.

    The files in ``gz`` have escapes for all but ASCII, as ``json.dumps`` writes by default. The others have UTF-8.

    Each further copy of the documents has its ASCII letters shifted through the alphabet. It therefore adds new words
    and lines in Latin scripts, and repeats most of those in the others.
    """
    import pyarrow
    import pyarrow.parquet

    for name in ("txt", "jsonl", "gz", "zst", "parquet"):
        (target / name).mkdir(parents=True)
    all_documents = documents(packages)
    for index in range(copies * FILE_COUNT):
        copy, start = divmod(index, FILE_COUNT)
        rows = shifted(all_documents[start::FILE_COUNT], copy)
        escaped = "".join(json.dumps(row) + "\n" for row in rows).encode()
        unescaped = "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in rows).encode()
        (target / f"txt/{index}.txt").write_bytes("".join(row["text"] + "\n" for row in rows).encode())
        (target / f"jsonl/{index}.jsonl").write_bytes(unescaped)
        (target / f"gz/{index}.jsonl.gz").write_bytes(gzip.compress(escaped, compresslevel=6, mtime=0))
        (target / f"zst/{index}.jsonl.zst").write_bytes(pyarrow.Codec("zstd", 3).compress(unescaped, asbytes=True))
        pyarrow.parquet.write_table(pyarrow.Table.from_pylist(rows), target / f"parquet/{index}.parquet")


def shifted(rows: list[dict[str, str]], shift: int) -> list[dict[str, str]]:
    """Returns the rows with each ASCII letter replaced by the one that follows ``shift`` places later."""
    lower = string.ascii_lowercase[shift:] + string.ascii_lowercase[:shift]
    table = bytes.maketrans(string.ascii_letters.encode(), (lower + lower.upper()).encode())
    return [{name: value.encode().translate(table).decode() for name, value in row.items()} for row in rows]


def documents(packages: list[Path]) -> list[dict[str, str]]:
    pages = [(path, paragraphs(page)) for package in packages for path, page in html_pages(package)]
    english = {line for path, lines in pages if ENGLISH_PATH.search(path) for line in lines}
    rows = []
    for path, lines in pages:
        if not ENGLISH_PATH.search(path):
            lines = [line for line in lines if line not in english]
        if lines:
            rows.append({"id": path.removeprefix("./usr/share/"), "text": "\n".join(lines)})
    return rows


def html_pages(package: Path) -> Iterator[tuple[str, str]]:
    with (
        subprocess.Popen(["dpkg-deb", "--fsys-tarfile", package], stdout=subprocess.PIPE) as process,
        tarfile.open(fileobj=process.stdout, mode="r|") as members,
    ):
        for member in members:
            if member.isreg() and member.name.endswith(".html"):
                content = members.extractfile(member)
                assert content is not None
                yield member.name, content.read().decode(errors="replace")


def paragraphs(page: str) -> list[str]:
    blocks = BLOCK_TAG.split(NO_CONTENT.sub("", page))
    lines = [" ".join(html.unescape(TAG.sub("", block)).split()) for block in blocks if not block.isspace()]
    return [line for line in lines if line]
