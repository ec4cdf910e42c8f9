"""Holds token shards against Megatron's and datatrove's own code. It needs no mrcore, so it can have their versions.

    pip install torch datatrove 'tokenizers<1' && pip install --no-deps megatron-core
    python benchmarks/corpus/check_shards.py read SHARDS KEPT TOKENIZER
    python benchmarks/corpus/check_shards.py golden tests/corpus/tokens/golden

`read` opens the shards with their readers, and compares each document with the one in KEPT, a folder of JSON lines,
that its map names. `golden` writes the files of tests/corpus/tokens/test_shards.py with their writers.
"""

import csv
import gzip
import json
import shutil
import sys
import tempfile
from pathlib import Path

import numpy as np
from datatrove.io import get_datafolder
from datatrove.pipeline.tokens.tokenizer import TokenizedFile
from datatrove.utils.dataset import DatatroveFileDataset
from megatron.core.datasets.indexed_dataset import IndexedDataset, IndexedDatasetBuilder
from tokenizers import Tokenizer

GOLDEN_TEXTS = ["Hello, world", "a", "Straße 中\n" * 90]
GOLDEN_END = 256


def megatron_documents(path):
    dataset = IndexedDataset(str(path.with_suffix("")))
    assert dataset.document_indices.tolist() == list(range(len(dataset) + 1))
    return [dataset[number].tolist() for number in range(len(dataset))]


def datatrove_documents(path):
    """Reads the file as one sequence. Its positions start again from 0 where the index says that a document ends."""
    name, count, _ = Path(f"{path}.metadata").read_text().split("\n")
    width = int(name.rpartition("|")[2])
    sequence = DatatroveFileDataset(str(path), seq_len=int(count) - 1, token_size=width, return_positions=True)[0]
    starts = np.flatnonzero(np.asarray(sequence["positions"]) == 0)
    return [ids.tolist() for ids in np.split(np.asarray(sequence["input_ids"]), starts[1:])]


def read(shards, kept, tokenizer_file):
    tokenizer = Tokenizer.from_file(str(tokenizer_file))
    texts = {}
    for path in kept.glob("[!._]*"):
        with (gzip.open if path.suffix == ".gz" else open)(path, "rb") as lines:
            texts |= {str(row["id"]): row["text"] for row in map(json.loads, lines)}
    readers = {".bin": megatron_documents, ".ds": datatrove_documents}
    paths = sorted(path for path in shards.iterdir() if path.suffix in readers)
    count = len(texts)
    for path in paths:
        with gzip.open(path.with_suffix(".csv.gz"), "rt", newline="") as file:
            names = [line[2] for line in csv.reader(file)]
        for name, ids in zip(names, readers[path.suffix](path), strict=True):
            if tokenizer.decode(ids[:-1], skip_special_tokens=False) != texts.pop(name):
                sys.exit(f"{path}: {name} decodes to another text")
    if texts:
        sys.exit(f"{len(texts):,} kept documents are in no shard")
    print(f"{len(paths)} shards decode to the {count:,} kept documents")


def golden(folder):
    documents = [[*text.encode(), GOLDEN_END] for text in GOLDEN_TEXTS]
    folder.mkdir(exist_ok=True)
    for dtype in np.uint16, np.int32:
        builder = IndexedDatasetBuilder(str(folder / f"{dtype.__name__}.bin"), dtype=dtype)
        for ids in documents:
            builder.add_document(ids, [len(ids)])
        builder.finalize(str(folder / f"{dtype.__name__}.idx"))
    for width, same_ids in (2, "uint16.bin"), (4, "int32.bin"):
        with tempfile.TemporaryDirectory() as work:
            file = TokenizedFile(get_datafolder(work), "a.ds", tokenizer_name_or_path="name", token_size=width)
            for ids in documents:
                file.write(ids, None)
            file.close()
            assert Path(work, "a.ds").read_bytes() == (folder / same_ids).read_bytes()
            shutil.copy(Path(work, "a.ds.index"), folder / "ds.index")


if __name__ == "__main__":
    {"read": read, "golden": golden}[sys.argv[1]](*map(Path, sys.argv[2:]))
