"""Checks dedup and decontaminate on a corpus against plain Python, and near dedup by exact Jaccard similarity.

    python benchmarks/corpus/check_corpus.py DIR/long      # DIR is that of make.py; it needs scipy and 3 GB of memory

The exit status is 1 if an answer differs, if more than 0.2% of the removals lack a kept document at 0.7, or if two kept
documents reach 0.9.
"""

import json
import sys
import tempfile
from pathlib import Path

import numpy as np
from scipy.sparse import csr_array

import mrcore as mr

sys.path.insert(0, str(Path(__file__).parents[2] / "tests/support"))
import corpus_reference as reference


def closest_kept(texts, kept):
    """Returns the highest similarity of each text to another one that is kept."""
    numbers = {}
    columns = []
    ends = [0]
    for text in texts:
        found = reference.words(text)
        columns += [
            numbers.setdefault(hash(one), len(numbers)) for one in reference.grams(found, 5) or [tuple(found) or text]
        ]
        ends.append(len(columns))
    sets = csr_array((np.ones(len(columns), np.int32), columns, ends))
    sizes = np.diff(ends)
    shared = (sets @ sets[kept].T).tocoo()
    others = np.array(kept)[shared.col]
    best = np.zeros(len(texts))
    similarities = shared.data / (sizes[shared.row] + sizes[others] - shared.data)
    np.maximum.at(best, shared.row, np.where(shared.row != others, similarities, 0.0))
    return best


def main(folder):
    rows = [json.loads(line) for path in sorted(folder.iterdir()) for line in path.read_bytes().splitlines()]
    texts = [row["text"] for row in rows]
    docs = mr.read_jsonl(folder)
    first = {}
    near = reference.near_duplicates(reference.signatures(texts))
    examples = [row["text"] for row in reference.listed(folder.parent, "evals.jsonl")]
    hits = reference.contaminated(texts, examples)
    answers = {
        docs.dedup(): [text if first.setdefault(text, at) == at else None for at, text in enumerate(texts)],
        docs.dedup(of="lines"): reference.without_repeats(texts, "lines"),
        docs.dedup(of="paragraphs"): reference.without_repeats(texts, "paragraphs"),
        docs.dedup(near=0.8): [None if at in near else text for at, text in enumerate(texts)],
        docs.decontaminate(folder.parent / "evals.jsonl"): [
            None if hits[at] else text for at, text in enumerate(texts)
        ],
    }
    failed = False
    for job, answer in answers.items():
        wanted = [row | {"text": text} for row, text in zip(rows, answer, strict=True) if text is not None]
        with tempfile.TemporaryDirectory() as out:
            is_equal = list(job.write_like(out).read()) == wanted
        print(f"{job.plan.step}: {len(wanted):,} of {len(rows):,} kept: {'equal' if is_equal else 'DIFFERENT'}")
        failed |= not is_equal
    best = closest_kept(texts, kept := [at for at in range(len(rows)) if at not in near])
    far = (best[[*near]] < 0.7).sum()
    lowest = best[[*near]].min()
    highest = best[kept].max()
    print(f"{far} of {len(near):,} removals lack a kept document at 0.7, lowest {lowest:.3f}")
    print(f"the closest kept pair is at {highest:.3f}")
    return int(failed or far > 0.002 * len(near) or highest >= 0.9)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
