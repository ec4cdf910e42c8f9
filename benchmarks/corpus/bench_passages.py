"""Times the removal of repeated passages from JSON lines, beside a suffix array and beside the removal of lines.

    pip install pydivsufsort
    python benchmarks/corpora/make.py manuals --into DIR
    python benchmarks/corpus/bench_passages.py DIR/manuals/jsonl [--before PYTHON]

The peer only reads the texts, builds their suffix array and its LCP array, and counts the suffixes that share 200 bytes
with a neighbour. It cuts and writes nothing. mrcore runs with one worker, and `tmp_share` is the peak of its temporary
files over the bytes of the texts.
"""

import functools
import json
import sys
from pathlib import Path

from mrcore.bench.measure import files_in

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import SameOutput, absolute, benchmark, in_turns, option_parser, timed

SUFFIX_ARRAY = """
import os, sys, msgspec, numpy
os.environ["OMP_NUM_THREADS"] = "1"  # waiting threads would add processor time
from pydivsufsort import divsufsort, kasai

text = bytearray()
for path in sys.argv[1:]:
    with open(path, "rb") as file:
        for line in file:
            text += msgspec.json.decode(line)["text"].encode() + b"\\xff"
text = numpy.frombuffer(text, numpy.uint8)
print(numpy.count_nonzero(kasai(text, divsufsort(text)) >= 200))
"""


def dedup(python, unit, corpus, scratch, same_output):
    """Returns the figures of one run of ``mrcore dedup``."""
    shares = []

    def check(folder):
        report = json.loads((folder / "out.report/_report.json").read_bytes())
        job = json.loads((folder / "stdout").read_bytes())
        shares.append(job["tmp"]["peak"] / text_bytes(corpus))
        if not job["counters"]["documents_changed"]:
            return f"nothing is cut: {report}"
        return same_output(folder)

    command = [python, "-P", "-m", "mrcore", "dedup", "--of", unit, "-j", "1", "--json", "-o", "out/", corpus]
    return timed(command, scratch, check, inputs=[corpus], samples_memory=True) | {"tmp_share": shares[0]}


def suffix_array(corpus, scratch):
    def check(folder):
        return None if int((folder / "stdout").read_bytes()) else "no passage is repeated"

    command = [sys.executable, "-P", "-c", SUFFIX_ARRAY, *files_in(corpus)]
    return timed(command, scratch, check, inputs=[corpus], samples_memory=True)


@functools.cache
def text_bytes(corpus):
    lines = (line for path in files_in(corpus) for line in path.read_bytes().splitlines())
    return sum(len(json.loads(line)["text"].encode()) for line in lines)


def main():
    parser = option_parser(__doc__, ["substrings", "sentences"])
    parser.add_argument("corpus", type=absolute)
    parser.add_argument("--before", type=absolute, metavar="PYTHON", help="of the release that removes the lines")
    options = parser.parse_args()
    corpus = options.corpus
    with benchmark(options) as (scratch, report):
        for unit in options.cases:
            before = options.before or sys.executable
            programs = {
                "mrcore": functools.partial(dedup, sys.executable, unit, corpus, scratch, SameOutput("*.jsonl")),
                "dedup of lines": functools.partial(dedup, before, "lines", corpus, scratch, SameOutput("*.jsonl")),
            }
            if unit == "substrings":
                programs["pydivsufsort"] = functools.partial(suffix_array, corpus, scratch)
            runs = in_turns(programs, options.rounds)
            report.add_peers(unit, runs)
            report.add(f"{unit}/alone", runs["mrcore"])


if __name__ == "__main__":
    main()
