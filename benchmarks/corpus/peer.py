"""The peers of bench_corpus.py: python peer.py JOB INPUT OUTPUT EXAMPLES. Each writes the lines that it keeps."""

import os
import string
import sys

import orjson

os.environ |= {"DO_NOT_TRACK": "1", "DAFT_ANALYTICS_ENABLED": "0", "DAFT_PROGRESS_BAR": "0", "RAYON_NUM_THREADS": "1"}


def documents(lines):
    from xxhash import xxh3_128_digest

    known = set()
    for line in lines:
        digest = xxh3_128_digest(orjson.loads(line)["text"].encode())
        if digest not in known:
            known.add(digest)
            yield line


def lines(lines):
    known = set()
    for line in lines:
        row = orjson.loads(line)
        parts = row["text"].split("\n")
        row["text"] = "\n".join([part for part in parts if not part or (part not in known and not known.add(part))])
        yield orjson.dumps(row, option=orjson.OPT_APPEND_NEWLINE)


def near(lines):
    """Daft signs the raw text, without normalizing it; a document goes if any earlier one shares a band."""
    import daft

    hashes = daft.functions.minhash(daft.col("text"), num_hashes=112, ngram_size=5, hash_function="xxhash")
    values = daft.read_json(lines.name).select(hashes).to_arrow().column(0).combine_chunks().flatten().to_numpy()
    known = set()
    for line, signature in zip(lines, values.view("V32").reshape(-1, 14), strict=True):
        if known.isdisjoint(bands := signature.tolist()):
            yield line
        known.update(bands)


def gopher(lines):
    from datatrove.data import Document
    from datatrove.pipeline import filters
    from datatrove.utils.word_tokenizers import WordTokenizer

    methods = {"word_tokenize": staticmethod(str.split), "sent_tokenize": None, "span_tokenize": None}
    words = type("WhiteSpace", (WordTokenizer,), methods)()
    rules = filters.GopherRepetitionFilter(language=words), filters.GopherQualityFilter(language=words)
    for line in lines:
        document = Document(orjson.loads(line)["text"], "")
        if all(rule.filter(document) is True for rule in rules):
            yield line


def ngrams(lines):
    spaces = dict.fromkeys(map(ord, string.punctuation), " ")

    def of(line):
        words = orjson.loads(line)["text"].lower().translate(spaces).split()
        return zip(*[words[first:] for first in range(13)], strict=False)

    with open(sys.argv[4], "rb") as examples:
        known = set().union(*map(of, examples))
    return (line for line in lines if known.isdisjoint(of(line)))


def tokens(lines):
    from gigatoken import Tokenizer

    encode = Tokenizer(os.path.join(os.path.dirname(sys.argv[4]), "tokenizer.json")).encode
    yield b"%d\n" % sum(len(encode(orjson.loads(line)["text"])) for line in lines)


if __name__ == "__main__":
    with open(sys.argv[2], "rb") as source, open(sys.argv[3], "wb") as target:
        target.writelines(globals()[sys.argv[1]](source))
