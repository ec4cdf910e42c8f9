"""The peers of bench_crawl.py: python crawl_peers.py JOB INPUT OUTPUT [ARGUMENT ...].

INPUT and OUTPUT are folders. Each peer runs in one thread, and may print its counts as a JSON object. Each imports its
own libraries, because datatrove needs an environment with an older ``tokenizers``.
"""

import collections
import functools
import json
import os
import sys
from pathlib import Path

os.environ |= {"RAYON_NUM_THREADS": "1", "TOKENIZERS_PARALLELISM": "false"}

END_TOKEN = "<|endoftext|>"
ENGLISH_MIN = 0.65
BUFFER_BYTES = 1 << 20


def whole(source, target, model, tokenizer):
    """datatrove with its defaults. The file between its stages is not compressed, which is faster."""
    os.environ["HF_HUB_OFFLINE"] = "1"
    import fasttext
    from datatrove.executor import LocalPipelineExecutor
    from datatrove.pipeline import filters
    from datatrove.pipeline.dedup import minhash
    from datatrove.pipeline.readers import JsonlReader, WarcReader
    from datatrove.pipeline.tokens import DocumentTokenizer
    from datatrove.pipeline.writers import JsonlWriter
    from datatrove.utils.lid import FT176LID

    class LocalModel(FT176LID):
        """The base class would download lid.176.bin."""

        @functools.cached_property
        def model(self):
            return fasttext.load_model(model)

    counts = collections.Counter()

    def counted_as(name):
        def count(documents, rank, world_size):
            for document in documents:
                counts[name] += 1
                yield document

        return count

    language = filters.LanguageFilter(["en"], ENGLISH_MIN)
    language.model = LocalModel(["en"])
    good, signatures, pairs, duplicates = (str(target / name) for name in ("good", "signatures", "pairs", "duplicates"))
    filtering = [
        WarcReader(str(source)),
        counted_as("read"),
        language,
        counted_as("english"),
        filters.GopherRepetitionFilter(),
        filters.GopherQualityFilter(),
        JsonlWriter(good, compression=None),
        minhash.MinhashDedupSignature(signatures),
    ]
    tokenizing = [
        JsonlReader(good),
        minhash.MinhashDedupFilter(duplicates),
        counted_as("kept"),
        DocumentTokenizer(str(target / "shards"), f"{tokenizer}/tokenizer.json", eos_token=END_TOKEN, seed=1),
    ]
    stages = [
        (filtering, 1),
        ([minhash.MinhashDedupBuckets(signatures, pairs)], minhash.MinhashConfig().num_buckets),
        ([minhash.MinhashDedupCluster(pairs, duplicates)], 1),
        (tokenizing, 1),
    ]
    for number, (pipeline, tasks) in enumerate(stages):
        LocalPipelineExecutor(pipeline, tasks, workers=1, logging_dir=str(target / f"logs-{number}")).run()
    return counts


def classify(source, target, model):
    """With a threshold, fastText prunes its search for the label."""
    import fasttext

    predict = fasttext.load_model(model).predict
    with open(target / "kept.jsonl", "wb", BUFFER_BYTES) as output:
        for line, text in lines_and_texts(source):
            # With a str instead of a list, the wheel fails under NumPy 2.
            (labels,), _ = predict([text.replace("\n", " ")], threshold=ENGLISH_MIN)
            if "__label__en" in labels:
                output.write(line)


def tokenize(source, target, tokenizer):
    """Writes only the ids: no index, and no map back to the documents."""
    import numpy as np
    import tokenizers

    tokenizers.set_max_threads(1)
    encode = tokenizers.Tokenizer.from_file(f"{tokenizer}/tokenizer.json").compile().encode
    (end_id,) = encode(END_TOKEN, add_special_tokens=False).ids
    buffer = np.empty(BUFFER_BYTES, "<u2")
    used = 0
    with open(target / "ids.ds", "wb") as output:
        for _, text in lines_and_texts(source):
            encoding = encode(text, add_special_tokens=False, padding=None, truncation=None, encode_special_tokens=True)
            count = len(encoding)
            if not count:
                continue
            if used + count >= len(buffer):
                output.write(buffer[:used])
                used = 0
                if count >= len(buffer):
                    buffer = np.empty(count + 1, "<u2")
            buffer[used : used + count] = np.from_dlpack(encoding.ids_dlpack)
            buffer[used + count] = end_id
            used += count + 1
        output.write(buffer[:used])


def wet(source, target):
    write_documents(target, ((record, record.reader.read().decode()) for record in records_in(source, "conversion")))


def wet_read(source, target):
    sizes = [len(record.reader.read()) for record in records_in(source, "conversion")]
    return {"read": len(sizes), "bytes": sum(sizes)}


def html(source, target):
    from resiliparse.extract.html2text import extract_plain_text
    from resiliparse.parse.encoding import bytes_to_str, detect_encoding

    counts = collections.Counter()

    def pages():
        for record in records_in(source, "response"):
            if record.http_headers.status_code != 200 or record.http_content_type != "text/html":
                continue
            body = record.reader.read()
            counts["bytes"] += len(body)
            try:  # first, because guessing is slow
                page = body.decode(record.http_charset or "utf-8-sig")
            except UnicodeError:
                page = bytes_to_str(body, detect_encoding(body, from_html_meta=True))
            text = extract_plain_text(page, main_content=True)
            if text.strip():
                yield record, text

    write_documents(target, pages())
    return counts


def lines_and_texts(source):
    import msgspec

    decode = msgspec.json.Decoder(msgspec.defstruct("Document", [("text", str)])).decode
    for path in sorted(source.glob("*.jsonl")):
        with open(path, "rb", BUFFER_BYTES) as file:
            for line in file:
                yield line, decode(line).text


def records_in(source, record_type):
    from fastwarc.warc import ArchiveIterator, WarcRecordType

    wanted = getattr(WarcRecordType, record_type)
    for path in sorted(source.iterdir()):
        # Given a path, FastWARC reads the file without calls into Python.
        yield from ArchiveIterator(str(path), record_types=wanted, parse_http=record_type == "response", inplace=True)


def write_documents(target, records_and_texts):
    import msgspec

    encode = msgspec.json.Encoder().encode
    with open(target / "documents.jsonl", "wb", BUFFER_BYTES) as output:
        for record, text in records_and_texts:
            headers = record.headers
            url = headers["WARC-Target-URI"]
            output.write(encode({"id": record.record_id, "url": url, "date": headers["WARC-Date"], "text": text}))
            output.write(b"\n")


if __name__ == "__main__":
    peers = {peer.__name__: peer for peer in (whole, classify, tokenize, wet, wet_read, html)}
    Path(sys.argv[3]).mkdir()
    print(json.dumps(peers[sys.argv[1]](Path(sys.argv[2]), Path(sys.argv[3]), *sys.argv[4:])))
