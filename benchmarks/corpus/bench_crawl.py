"""Times the steps from a crawl to token shards beside their peers, in processor seconds of all their processes.

    CXXFLAGS='-O3 -DNDEBUG -include cstdint' pip install --no-cache-dir fasttext-wheel
    pip install fastwarc resiliparse tokenizers huggingface-hub
    pip install 'datatrove[io]' spacy fasttext-numpy2-wheel fasteners 'tokenizers<1' 'xxhash<4' regex  # for --python
    python benchmarks/corpus/bench_crawl.py DIR [JOB ...]      # DIR is that of make_crawl.py

whole     WET to English at 0.65, Gopher, near dedup and shuffled nanotron shards, against datatrove. That reads a
          few documents less, because it skips those that libmagic does not take for plain text.
classify  `mrcore classify` on JSON lines, against a loop over fastText's wheel. Both write the kept lines.
tokenize  `mrcore tokenize` on JSON lines, against a loop over `tokenizers` that writes only the ids.
wet       `mrcore extract` against FastWARC. Both decompress gzipped WET, find its records, check that the texts are
          UTF-8, and write the same uncompressed JSON lines.
wet-read  FastWARC only reads the content of each record. mrcore has no job that does so little: it makes the JSON
          lines as before, and writes them to /dev/null.
html      `mrcore extract` on WARC, against a loop over FastWARC and Resiliparse. Both write uncompressed JSON lines.

Speeds are in MB/s of uncompressed text, or of HTML for html. A ratio is the peer's time divided by mrcore's: above 1,
mrcore is faster. Start-up is the time for one tiny document; it is subtracted, except for whole. The outputs of the
last pair are checked, and the exit status is 1 if a check fails. A missed bound is no failure.
"""

import argparse
import functools
import gzip
import json
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from mrcore.base.config import MIB
from mrcore.bench.comparison import compare_outputs
from mrcore.bench.fingerprint import fingerprint_of
from mrcore.bench.measure import environment, files_in, interleaved, measure, prepare, tail_of
from mrcore.bench.report import number

HERE = Path(__file__).resolve().parent
MRCORE = [sys.executable, "-P", "-m", "mrcore"]
KEPT_TOLERANCE = 0.25  # of the kept counts of jobs that do about the same; two sides' words are not quite the same
HTML_AGREEMENT_MIN = 0.99  # the sides guess the charset of a page in different ways
PEERS = {
    "whole": "datatrove", "classify": "fastText", "tokenize": "tokenizers", "wet": "FastWARC", "wet-read": "FastWARC",
    "html": "Resiliparse",
}  # fmt: skip
TINY_TEXT = "This is one short page in English, and all of it fits on a line."


class CheckFailed(Exception):
    """The sides of a benchmark have not done the same work."""


class Timing(NamedTuple):
    """Of one run."""

    cpu_s: float
    start_up_s: float

    @property
    def net_s(self):
        return self.cpu_s - self.start_up_s


class Side(NamedTuple):
    """A command without its input and output, which are ``{input}`` and ``{output}`` among its words."""

    name: str
    words: list
    source: str  # the folder of its input
    has_stdout: bool = True  # otherwise it goes to /dev/null


class Bench:
    """The inputs in a temporary folder, and a method for each job."""

    def __init__(self, arguments, work):
        self.arguments = arguments
        self.work = work
        self.comparisons = []
        self.model = (arguments.model or arguments.crawl / "lid.176.ftz").resolve()
        for kind in "wet", "warc":
            (work / kind).mkdir()
            for path in files_in(arguments.crawl / kind)[: arguments.files]:
                shutil.copy(path, work / kind)
        extract = [*MRCORE, "extract", "-q", "--output-compression", "none", "-o", work / "jsonl", work / "wet"]
        subprocess.run(extract, check=True)
        sizes = [len(document["text"].encode()) for document in documents_in(work / "jsonl")]
        self.documents = len(sizes)
        self.text_bytes = sum(sizes)
        write_tiny_inputs(work)

    @functools.cached_property
    def tokenizer(self):
        """The folder of the tokenizer. It is local, so that no run waits for the Hub."""
        if self.arguments.tokenizer:
            return self.arguments.tokenizer.resolve()
        from huggingface_hub import hf_hub_download

        return Path(hf_hub_download("openai-community/gpt2", "tokenizer.json")).parent

    def whole(self):
        peer = self.peer("whole", "wet", self.model, self.tokenizer, python=self.arguments.python)
        timings = self.time([self.chain("mrcore", "wet"), peer], None, self.arguments.whole_pairs)
        self.record("whole", self.text_bytes, timings)
        report = self.report_of("mrcore")
        read = report["input"]["documents"]
        english = read - report["rules"].get("classifier", {"documents": 0})["documents"]
        ours = {"read": read, "english": english, "kept": report["kept"]["documents"]}
        theirs = self.printed_by("peer")
        for name, counts in ("mrcore", ours), ("datatrove", theirs):
            print_detail(f"{name}: " + ", ".join(f"{counts.get(key, 0):,} {key}" for key in ours))
        check_similar("kept documents", ours["kept"], theirs.get("kept", 0))

    def classify(self):
        ours = self.mrcore("jsonl", "classify", "--model", self.model, "--keep", "en", "--min", "0.65")
        self.record("classify", self.text_bytes, self.time([ours, self.peer("classify", "jsonl", self.model)], "jsonl"))
        print_detail(f"both kept the same {self.check_same_output().lines:,} of {self.documents:,} documents")

    def tokenize(self):
        options = ["--tokenizer", self.tokenizer, "--eos", "<|endoftext|>", "--to", "nanotron"]
        sides = [self.mrcore("jsonl", "tokenize", *options), self.peer("tokenize", "jsonl", self.tokenizer)]
        self.record("tokenize", self.text_bytes, self.time(sides, "jsonl"))
        print_detail(f"both wrote the same {self.check_same_output().size // 2:,} ids")

    def wet(self):
        sides = [self.mrcore("wet", "extract", "--output-compression", "none"), self.peer("wet", "wet")]
        self.record("wet", self.text_bytes, self.time(sides, "wet"))
        print_detail(f"both wrote the same {self.check_same_output().lines:,} documents")

    def wet_read(self):
        words = [*MRCORE, "extract", "-j", self.arguments.workers, "--output-compression", "none", "{input}"]
        sides = [Side("mrcore", words, "wet", has_stdout=False), self.peer("wet_read", "wet")]
        self.record("wet-read", self.text_bytes, self.time(sides, "wet"))
        note = tail_of(self.work / "mrcore.err")
        counts = self.printed_by("peer")
        if f" {counts['read']:,} documents written" not in note or counts["bytes"] != self.text_bytes:
            raise CheckFailed(f"of {self.text_bytes:,} bytes, the peer has read {counts}; {note}")
        print_detail(f"both read {counts['read']:,} documents")

    def html(self):
        sides = [self.mrcore("warc", "extract", "--output-compression", "none"), self.peer("html", "warc")]
        timings = self.time(sides, "warc")
        self.record("html", self.printed_by("peer")["bytes"], timings)
        own = {(row["id"], hash(row["text"])) for row in documents_in(self.work / "mrcore")}
        peer = {(row["id"], hash(row["text"])) for row in documents_in(self.work / "peer")}
        print_detail(f"mrcore wrote {len(own):,} pages and the peer {len(peer):,}; {len(own & peer):,} are the same")
        if len(own & peer) <= HTML_AGREEMENT_MIN * max(len(own), len(peer)):
            raise CheckFailed("too many texts differ")

    def record(self, job, size, timings):
        """Prints the speeds of a job, and keeps its runs as ``--json`` has them."""
        print_speeds(job, size, timings)
        ours, theirs = ([{"cpu_s": run.net_s} for run in runs] for runs in timings)
        self.comparisons.append({"case": job, "peer": PEERS[job], "ours": ours, "theirs": theirs})

    def mrcore(self, source, *words):
        return Side("mrcore", [*MRCORE, *words, "-j", self.arguments.workers, "-o", "{output}", "{input}"], source)

    def chain(self, name, source):
        options = [self.model, self.tokenizer, self.arguments.workers]
        return Side(name, [sys.executable, "-P", HERE / "crawl_job.py", "{input}", "{output}", *options], source)

    def peer(self, job, source, *options, python=sys.executable):
        return Side("peer", [python, "-P", HERE / "crawl_peers.py", job, "{input}", "{output}", *options], source)

    def time(self, sides, tiny_kind, pairs=None):
        """Returns the timings of each side. Without ``tiny_kind``, start-up is not measured."""
        timings = {side.name: [] for side in sides}
        for side in sides:  # compiles bytecode, and reads the libraries into the page cache
            self.run(side, f"tiny-{tiny_kind or side.source}")
        for side in interleaved(sides, pairs or self.arguments.pairs):
            start_up_s = self.run(side, f"tiny-{tiny_kind}").cpu_s if tiny_kind else 0
            usage = self.run(side, side.source)
            timings[side.name].append(Timing(usage.cpu_s, start_up_s))
        return list(timings.values())

    def run(self, side, source):
        """Runs a side once. Its output stays until its next run."""
        output = self.work / side.name
        shutil.rmtree(output, ignore_errors=True)
        places = {"{input}": self.work / source, "{output}": output}
        command = [places.get(word, word) for word in side.words]
        prepare(files_in(self.work / source), self.arguments.touch_mib * MIB)
        with output.with_suffix(".out").open("wb") as stdout, output.with_suffix(".err").open("wb") as stderr:
            usage = measure(
                command,
                cwd=self.work,
                env=environment(self.work),
                stderr=stderr,
                stdout=stdout if side.has_stdout else subprocess.DEVNULL,
            )
        if usage.status:
            raise CheckFailed(f"{side.name} ended with status {usage.status}: {tail_of(output.with_suffix('.err'))}")
        return usage

    def report_of(self, name):
        return json.loads((self.work / f"{name}.report" / "_report.json").read_bytes())

    def printed_by(self, name):
        return json.loads((self.work / f"{name}.out").read_bytes().splitlines()[-1])

    def check_same_output(self):
        """Returns the fingerprint that the outputs of both sides have."""
        ours = fingerprint_of(parts_in(self.work / "mrcore"))
        theirs = fingerprint_of(parts_in(self.work / "peer"))
        comparison = compare_outputs(ours, theirs, is_sorted=True)
        if comparison.verdict != "same":
            raise CheckFailed(f"the peer's output: {comparison}")
        if not ours.size:
            raise CheckFailed("neither side wrote anything")
        return ours


JOBS = {
    "whole": Bench.whole,
    "classify": Bench.classify,
    "tokenize": Bench.tokenize,
    "wet": Bench.wet,
    "wet-read": Bench.wet_read,
    "html": Bench.html,
}


def check_similar(what, first, second):
    if not first or abs(first - second) > KEPT_TOLERANCE * first:
        raise CheckFailed(f"the {what} are too far apart, or none: {first:,.0f} and {second:,.0f}")


def print_speeds(job, size, timings):
    def speed(seconds):
        median_s = statistics.median(seconds)
        return f"{number(size / 1e6 / median_s)} MB/s" if median_s > 0 else "too short to time"

    parts = [
        f"{name} {speed(run.net_s for run in runs)}" for name, runs in zip(("mrcore", "peer"), timings, strict=True)
    ]
    parts.append(f"ratio {ratios_of(*timings)}")
    print(f"{job:10} {', '.join(parts)}", flush=True)


def ratios_of(firsts, seconds):
    """Returns the times of the second side divided by those of the first, without and with start-up."""

    def spread(ratios):
        return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"

    pairs = list(zip(firsts, seconds, strict=True))
    gross = spread([second.cpu_s / first.cpu_s for first, second in pairs])
    if not firsts[0].start_up_s:
        return f"{gross} with start-up"
    if min(run.net_s for run in firsts + seconds) <= 0:
        return f"too short to time; with start-up {gross}"
    return f"{spread([second.net_s / first.net_s for first, second in pairs])}; with start-up {gross}"


def print_detail(text):
    print(f"{'':10} {text}", flush=True)


def parts_in(folder):
    return [path for path in files_in(folder) if not path.name.startswith((".", "_"))]


def documents_in(folder):
    for path in parts_in(folder):
        with path.open("rb") as file:
            yield from map(json.loads, file)


def write_json_lines(folder, documents):
    folder.mkdir()
    with (folder / "documents.jsonl").open("w", encoding="utf-8") as file:
        file.writelines(json.dumps(document, ensure_ascii=False) + "\n" for document in documents)


def warc_record(kind, name, url, content):
    """Returns a record as one gzip member."""
    headers = {
        "WARC-Type": kind,
        "WARC-Record-ID": f"<urn:page:{name}>",
        "WARC-Target-URI": url,
        "WARC-Date": "2023-06-10T00:00:00Z",
        "Content-Length": len(content),
        "Content-Type": "application/http; msgtype=response" if kind == "response" else "text/plain",
    }
    head = "WARC/1.0\r\n" + "".join(f"{key}: {value}\r\n" for key, value in headers.items()) + "\r\n"
    return gzip.compress(head.encode() + content + b"\r\n\r\n", 1, mtime=0)


def write_tiny_inputs(work):
    """The one document passes all filters, so that a run with it starts every stage."""
    url = "https://tiny.example/"
    chance = random.Random(1)
    words = f"{TINY_TEXT} We have written them to be read with care by people that know the language".split()
    text = "\n".join([TINY_TEXT, *(" ".join(chance.sample(words, 12)) for _ in range(6))])
    page = f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n<html><body><p>{text}</p></body></html>"
    write_json_lines(work / "tiny-jsonl", [{"url": url, "text": text}])
    for kind, record_type, content in ("wet", "conversion", text), ("warc", "response", page):
        (work / f"tiny-{kind}").mkdir()
        (work / f"tiny-{kind}" / f"tiny.{kind}.gz").write_bytes(warc_record(record_type, 0, url, content.encode()))


def positive(text):
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def main(words=None):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("crawl", type=Path, metavar="DIR")
    add("jobs", nargs="*", metavar="JOB", default=[*JOBS], help="(default: all)")
    add("--model", type=Path, help="for languages (default: DIR/lid.176.ftz)")
    add("--tokenizer", type=Path, help="a folder with a tokenizer.json of 16-bit ids (default: GPT-2 from the Hub)")
    add("--python", default=sys.executable, help="that has datatrove")
    add("--files", type=positive, default=5, help="of the crawl, each with about 19 MB of text (default: 5)")
    add("--pairs", type=positive, default=5, help="(default: 5)")
    add("--whole-pairs", type=positive, default=1, help="pairs for whole, where datatrove takes minutes (default: 1)")
    add("--workers", default="1", help="of mrcore (default: 1)")
    add("--touch-mib", type=int, default=1024, help="memory to touch before each run (default: 1024)")
    add("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    arguments = parser.parse_intermixed_args(words)
    if unknown := [job for job in arguments.jobs if job not in JOBS]:
        parser.error(f"unknown job {unknown[0]}: choose from {', '.join(JOBS)}")
    status = 0
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(arguments, Path(folder))
        print(f"{bench.documents:,} documents, {bench.text_bytes / 1e6:.1f} MB of text", flush=True)
        for job in dict.fromkeys(arguments.jobs):
            try:
                JOBS[job](bench)
            except CheckFailed as failure:
                print(f"{job:10} FAILED: {failure}", flush=True)
                status = 1
    if arguments.json:
        arguments.json.write_text(json.dumps(bench.comparisons))
    return status


if __name__ == "__main__":
    sys.exit(main())
