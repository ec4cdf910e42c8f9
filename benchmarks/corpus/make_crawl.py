"""Packs the web pages of Debian 12's documentation as a crawl would, with warcio. Nothing is installed.

    pip install warcio resiliparse
    python benchmarks/corpus/make_crawl.py DIR

DIR/warc has the pages as HTTP responses, and DIR/wet all their visible text, as in Common Crawl's WET files. Each has
eight files, with a gzip member for each record. The pages are in about 30 languages, and in a seeded order.
It needs apt-get and dpkg-deb.
"""

import hashlib
import io
import subprocess
import sys
import tarfile
import uuid
from pathlib import Path

from resiliparse.extract.html2text import extract_plain_text
from resiliparse.parse.encoding import bytes_to_str
from warcio.statusandheaders import StatusAndHeaders
from warcio.warcwriter import WARCWriter

PACKAGES = [
    "apache2-doc",
    "debian-faq",
    "debian-handbook",
    "installation-guide-amd64",
    "linux-doc-6.1",
    "maint-guide",
    "postgresql-doc-15",
    "python3.11-doc",
    *[f"debian-reference-{language}" for language in ("de", "en", "es", "fr", "it", "ja", "pt", "zh-cn")],
    *[f"gimp-help-{language}" for language in ("de", "en", "ja")],
    *[f"libreoffice-help-{language}" for language in ("de", "en-us", "fr", "ru")],
]
FILES = 8
DATE = "2023-06-10T00:00:00Z"


def pages_in(archive):
    """Yields the URL and the HTML of each page of a package."""
    host = archive.name.partition("_")[0] + ".example"
    command = ["dpkg-deb", "--fsys-tarfile", archive]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as unpack, tarfile.open(None, "r|", unpack.stdout) as files:
        for file in files:
            if file.isfile() and file.name.endswith(".html"):
                yield f"https://{host}{file.name.removeprefix('./usr/share')}", files.extractfile(file).read()


def write_record(writer, url, kind, content, **options):
    headers = {"WARC-Date": DATE, "WARC-Record-ID": f"<{uuid.uuid5(uuid.NAMESPACE_URL, url).urn}>"}
    record = writer.create_warc_record(url, kind, io.BytesIO(content), warc_headers_dict=headers, **options)
    writer.write_record(record)


def write_files(folder, number, pages):
    warc_path = folder / "warc" / f"crawl-{number:05d}.warc.gz"
    wet_path = folder / "wet" / f"crawl-{number:05d}.warc.wet.gz"
    with warc_path.open("wb") as warc_file, wet_path.open("wb") as wet_file:
        warc = WARCWriter(warc_file)
        wet = WARCWriter(wet_file)
        for writer, path in (warc, warc_path), (wet, wet_path):
            writer.write_record(writer.create_warcinfo_record(path.name, {"description": "Debian's documentation"}))
        for url, html in pages:
            response = StatusAndHeaders("200 OK", [("Content-Type", "text/html")], protocol="HTTP/1.1")
            write_record(warc, url, "response", html, http_headers=response)
            text = extract_plain_text(bytes_to_str(html), list_bullets=False)
            write_record(wet, url, "conversion", text.encode(), warc_content_type="text/plain")


def main(folder):
    for name in "warc", "wet":
        (folder / name).mkdir(parents=True, exist_ok=True)
    subprocess.run(["apt-get", "download", *PACKAGES], cwd=folder, check=True)
    pages = [page for archive in folder.glob("*.deb") for page in pages_in(archive)]
    pages.sort(key=lambda page: hashlib.sha256(page[0].encode()).digest())
    for number in range(FILES):
        write_files(folder, number, pages[number::FILES])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
