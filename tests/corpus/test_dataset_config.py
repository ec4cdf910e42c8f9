"""Hugging Face's ``load_dataset`` finds the kept documents in an output, and no report."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from corpus_reference import contents

import mrcore as mr
from mrcore.corpus.dataset_config import dataset_config, has_users_config
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.storage.outputs.part_list import FolderPart
from tests.stores.folder_store import FolderStore

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
CONFIG = ".huggingface.yaml"
HEAD = "configs:\n- config_name: default\n  data_files:\n"
DESCRIPTION = re.compile(r'  description: "mrcore output [0-9a-f]{32}"\n')
LOAD_DATASET = """\
import json, sys, datasets
print(json.dumps(datasets.load_dataset(sys.argv[1], split="train", cache_dir="cache").to_list()))
"""


def load_dataset(folder):
    pytest.importorskip("datasets")
    # Loading starts the resource tracker of multiprocessing, which ends only with the process that started it.
    environment = os.environ | {"HF_HOME": os.path.abspath("hub"), "HF_HUB_OFFLINE": "1"}
    return json.loads(subprocess.check_output([sys.executable, "-P", "-c", LOAD_DATASET, folder], env=environment))


def write_texts(files):
    for name, texts in files.items():
        path = Path("in", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(json.dumps({"text": text}) + "\n" for text in texts))


def test_the_files_with_documents_are_listed_and_mrcore_skips_the_list():
    write_texts({"a[1].jsonl": ["mill", "mill"], "b.jsonl": ["mill"], "c/\U0001f600.jsonl": ["river"]})
    unique = mr.read_jsonl("in").dedup()
    result = unique.write_like("out", report="why", executor=INLINE)
    paths = '"a[[]1].jsonl", "c/\\U0001f600.jsonl"'
    assert DESCRIPTION.sub("", Path("out", CONFIG).read_text()) == f'{HEAD}  - split: "train"\n    path: [{paths}]\n'
    assert CONFIG not in os.listdir("why") and len(result.outputs) == 3
    assert unique.write_like("out", report="why", resume=True, executor=INLINE).outputs == result.outputs
    assert len(mr.read_text("out", all_files=True).collect(INLINE)) == 2


def test_another_job_removes_the_list_and_that_of_a_user_stays():
    write_texts({"a.jsonl": ["mill"]})
    mr.read_jsonl("in").dedup().write_like("out", executor=INLINE)
    mr.read_jsonl("in").write_jsonl("out", overwrite=True, executor=INLINE)
    assert CONFIG not in os.listdir("out")
    Path("out", CONFIG).write_text("license: mit\n")
    mr.read_jsonl("in").dedup().write_like("out", overwrite=True, executor=INLINE)
    assert contents("out")[CONFIG] == b"license: mit\n"


CARD = """\
---
configs:
- config_name: en
  default: true
  data_files: en/*
- config_name: de
  data_files: de/*
---
"""


@pytest.fixture(params=["local", "store"])
def output(request, monkeypatch):
    """The directory ``out``, or its URL in a store."""
    monkeypatch.setenv(STORES_VARIABLE, "")
    mr.register_store("folder", FolderStore)
    mr.configure_store("folder://", options={"top": os.getcwd()})
    return "out" if request.param == "local" else "folder://out/"


@pytest.mark.parametrize(("name", "text"), [("README.md", CARD), (CONFIG, "license: mit\n")], ids=["card", "config"])
@pytest.mark.parametrize("has_earlier_output", [False, True])
def test_the_configs_of_a_user_are_followed(output, name, text, has_earlier_output):
    write_texts({"a.jsonl": ["mill"]})
    if has_earlier_output and name == CONFIG:
        mr.read_jsonl("in").write_jsonl(output, executor=INLINE)
    elif has_earlier_output:
        mr.read_jsonl("in").dedup().write_like(output, executor=INLINE)
    os.makedirs("out", exist_ok=True)
    Path("out", name).write_text(text)
    mr.read_jsonl("in").dedup().write_like(output, overwrite=True, executor=INLINE)
    assert Path("out", name).read_text() == text
    assert Path("out", CONFIG).exists() == (name == CONFIG)
    assert CONFIG not in Path("out/_manifest.json").read_text()

    Path("out", name).unlink()
    mr.read_jsonl("in").dedup().write_like(output, overwrite=True, executor=INLINE)
    assert "a.jsonl" in Path("out", CONFIG).read_text()


@pytest.mark.parametrize(
    ("card", "has_configs"),
    [
        (CARD.replace("\n", "\r\n"), True),
        ("\n---\nlicense: mit\n'configs' :\n  - data_dir: en # English\n    config_name: en\n---", True),
        ('---\n{"configs": [{"config_name": "en", "data_files": "en/*"}]}\n---\n# Title\n', True),
        (f"# Title\n{CARD}", False),
        (f"---\nlicense: mit\n---\n{CARD}", False),
        ("---\n# configs: [{config_name: en, data_files: en/*}]\nlicense: mit\n---\n", False),
        ("---\nconfigs: []\n---\n", False),
        ("---\nconfigs:\n- en\n- de\n---\n", False),
        ("---\nconfigs:\n- config_name: default\n---\n", False),
    ],
)
def test_a_card_counts_if_its_front_matter_has_configs_that_name_files(card, has_configs):
    assert has_users_config(lambda names, size_max: {"README.md": card.encode()}) == has_configs


@pytest.mark.parametrize(
    "splits",
    [
        {"train": ["a.jsonl", "contest.jsonl", "devices/b.jsonl", "split=test/c.jsonl"]},
        {"train": ["my_train.jsonl", "training1.jsonl"], "validation": ["a/dev.jsonl"], "test": ["test-0.jsonl"]},
        {"train": ["train/test.jsonl"], "test": ["a/eval_set/b.jsonl"]},
        {"train": ["topic=news/a.jsonl", "topic=web_dev/a.jsonl"]},
        {"train": ["train.jsonl"], "other": ["holdout.jsonl"]},
        {"extra": ["data/extra-00000-of-00001.jsonl"], "train": ["data/train-00000-of-00001.jsonl"]},
    ],
)
def test_the_splits_are_those_that_the_library_finds_and_no_file_is_left_out(splits):
    wanted = "".join(f'  - split: "{split}"\n    path: {json.dumps(names)}\n' for split, names in splits.items())
    parts = {name: FolderPart(b"", "", 1, 9, "0" * 16) for names in splits.values() for name in names}
    assert DESCRIPTION.sub("", dataset_config(parts).decode()) == HEAD + wanted


def listed_for(*names):
    parts = {name: FolderPart(b"", "", 1, 9, "0" * 16) for name in names}
    return [json.loads(paths) for paths in re.findall("path: (.*)", dataset_config(parts).decode())]


def test_no_name_looks_like_a_url():
    assert listed_for("a:[1].jsonl", "b/c:d.jsonl", "e:f/g.jsonl") == [
        ["./a:[[]1].jsonl", "b/c:d.jsonl", "./e:f/g.jsonl"]
    ]


def test_the_first_file_is_not_in_a_partition_of_nulls():
    nulls = "lang=__HIVE_DEFAULT_PARTITION__"
    assert listed_for(f"{nulls}/a.jsonl", "lang=en/a.jsonl") == [["lang=en/a.jsonl", f"{nulls}/a.jsonl"]]
    assert listed_for(f"{nulls}/train.jsonl", "lang=en/test.jsonl") == [
        ["lang=en/test.jsonl"],
        [f"{nulls}/train.jsonl"],
    ]


WRITES = {
    "like": lambda corpus, **options: corpus.dedup().write_like("out", **options),
    "gzip": lambda corpus, **options: corpus.dedup().write_like("out", compression="gzip", **options),
    "shuffle": lambda corpus, **options: corpus.shuffle().write_like("out", reducers=2, **options),
    "partitions": lambda corpus, **options: corpus.dedup().write_like("out", partition_by="topic", **options),
}


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_the_description_depends_on_the_documents_and_not_on_the_tasks(write):
    def description_for(last_text, **options):
        rows = [{"text": f"text {number}", "topic": number % 2} for number in range(3000)]
        Path("a.jsonl").write_text("".join(json.dumps(row) + "\n" for row in [*rows, {"text": last_text, "topic": 1}]))
        write(mr.read_jsonl("a.jsonl"), overwrite=True, **options)
        return DESCRIPTION.search(Path("out", CONFIG).read_text())[0]

    description = description_for("mill", executor=INLINE)
    assert description_for("mill", executor=mr.Local(workers=2), split="16KiB") == description
    assert description_for("hill", executor=INLINE) != description


@pytest.mark.slow
@pytest.mark.parametrize("form", ["none", "gzip", "parquet"])
def test_load_dataset_sees_the_kept_documents(form):
    write_texts({"a*.jsonl": ["mill", "mill"], "b.jsonl": ["mill"], "c/\U0001f600.jsonl": ["river"]})
    if form == "parquet":
        mr.read_jsonl("in").write_parquet("tables", executor=mr.Local(workers=0), split="file")
        mr.read_parquet("tables").dedup().write_like("out", executor=INLINE)
    else:
        mr.read_jsonl("in").dedup().write_like("out", compression=form, executor=INLINE)
    assert load_dataset("out") == [{"text": "mill"}, {"text": "river"}]


@pytest.mark.slow
def test_load_dataset_never_serves_an_earlier_output_from_its_cache():
    for output, text in ("out", "mill"), ("out", "hill"), ("other/out", "till"):
        write_texts({"a.jsonl": [text]})
        os.makedirs("other", exist_ok=True)
        mr.read_jsonl("in").dedup().write_like(output, overwrite=True, executor=INLINE)
        assert load_dataset(output) == [{"text": text}]


@pytest.mark.slow
def test_load_dataset_opens_names_with_colons_and_brackets():
    names = ["a:[1].jsonl", "crawl-2026-01-01T10:00:00.jsonl", "d:e/f.jsonl"]
    write_texts({name: [name] for name in names})
    mr.read_jsonl("in").dedup().write_like("out", executor=INLINE)
    assert load_dataset("out") == [{"text": name} for name in names]


@pytest.mark.slow
def test_load_dataset_opens_a_partition_of_nulls():
    Path("in.jsonl").write_text('{"text":"1234","lang":null}\n{"text":"5678"}\n{"text":"bread","lang":"en"}\n')
    mr.read_jsonl("in.jsonl").dedup().write_like("out", partition_by="lang", executor=INLINE)
    assert [(row["text"], row["lang"]) for row in load_dataset("out")] == [
        ("bread", "en"),
        ("1234", None),
        ("5678", None),
    ]


@pytest.mark.slow
def test_load_dataset_follows_the_configs_of_a_card():
    write_texts({"en/a.jsonl": ["bread"], "de/a.jsonl": ["Brot"]})
    for _ in range(2):
        mr.read_jsonl("in").dedup().write_like("out", overwrite=True, executor=INLINE)
        Path("out/README.md").write_text(CARD)
    assert load_dataset("out") == [{"text": "bread"}]
