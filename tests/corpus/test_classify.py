"""classify removes documents by the labels of a fastText model, and adds its columns to records that pass through."""

import json
import os
import shutil
import sys
import types
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents, lines_of, listed, report, write_corpus
from crawl_reference import VOCABULARIES, multilingual, prose, rows_in, write_crawl, write_model

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
TEXTS, LANGUAGES = multilingual(24)
SURE = 0.964673  # e^4 / (e^4 + 2), and fastText's 0.00001


@pytest.fixture
def model(here):
    return write_model()


def test_removals_have_the_label_and_its_probability(shell, here, model):
    lines = [b'{ "text" : "the\\nhouse", "n": 1e2 }\n']
    lines += [b'{"text":"%b"}\n' % text for text in (b"der", b"the der the", b"?")]
    shell.write("a.jsonl", b"".join(lines))
    done = shell.run("classify", "--model", model, "--keep", "en,ru", "--min", "0.9", "a.jsonl", "-o", "out")
    assert b"3 of 4 documents removed" in done.err and (here / "out/a.jsonl").read_bytes() == lines[0]
    assert [(one["rule"], one["label"], one["value"], one["limit"]) for one in listed("out")] == [
        ("classifier", "de", SURE, 0.9),
        ("classifier", "en", pytest.approx(0.75, abs=0.001), 0.9),
        ("classifier", None, 0, 0.9),
    ]
    done = shell.run("classify", "--model", model, "--keep", "en", "--min", "0.9", "--column", "lang", "a.jsonl")
    assert done.out == b'{ "text" : "the\\nhouse", "n": 1e2,"lang":"en","lang_score":%r }\n' % SURE


def test_one_label_is_scored(model):
    docs = mr.read_jsonl(write_corpus("in", TEXTS))
    rows = docs.classify(model, label="de", column="german").collect(INLINE)
    assert [(row["german"], row["german_score"] > 0.5) for row in rows] == [("de", one == "de") for one in LANGUAGES]
    assert docs.classify(model, label="__label__ru", min=0.5).field("text").collect(INLINE) == TEXTS[3::4]


@pytest.mark.parametrize("form", ["jsonl", "parquet", "wet"])
def test_later_steps_read_the_new_columns(model, form):
    if form == "parquet":
        pq.write_table(pa.table({"id": range(24), "text": TEXTS}), "a.parquet", row_group_size=7)
        docs = mr.read_parquet("a.parquet")
    else:
        docs = mr.read_warc(write_crawl("in", TEXTS)) if form == "wet" else mr.read_jsonl(write_corpus("in", TEXTS))
    labelled = docs.classify(model, column="lang")
    assert labelled.field("lang").collect(INLINE) == LANGUAGES
    counts = labelled.group_by("lang").agg(n=mr.count()).sort("lang").collect(INLINE)
    assert counts == [{"lang": "de", "n": 6}, {"lang": "en", "n": 12}, {"lang": "ru", "n": 6}]
    assert [(row["lang"], row["documents"]) for row in labelled.stats(by="lang", executor=INLINE).collect()] == [
        ("de", 6),
        ("en", 12),
        ("ru", 6),
    ]
    chain = labelled.where((mr.col("lang") != "de") & (mr.col("lang_score") > 0.5)).dedup(near=0.8, within="lang")
    chain.write_like("out", by="lang", executor=INLINE)
    groups = {group["value"]: group["kept"]["documents"] for group in report("out")["groups"]}
    assert groups == {"de": 0, "en": 12, "ru": 6} and report("out")["rules"].keys() == {"where"}
    chain.shuffle(1).write_like("shuffled", executor=INLINE)
    for folder in "out", "shuffled":
        rows = pq.read_table(folder).to_pylist() if form == "parquet" else rows_in(folder)
        wanted = {text: (language, SURE) for text, language in zip(TEXTS, LANGUAGES, strict=True) if language != "de"}
        assert {row["text"]: (row["lang"], row["lang_score"]) for row in rows} == wanted


@pytest.mark.parametrize("form", ["jsonl", "parquet", "wet", "text"])
def test_the_output_is_divided_by_label(shell, model, form):
    texts = [text.replace("\n", " ") for text in TEXTS]
    if form == "parquet":
        os.mkdir("in")
        pq.write_table(pa.table({"text": texts}), "in/a.parquet", row_group_size=7)
    elif form == "text":
        os.mkdir("in")
        shell.write("in/a.txt", "\n".join(texts).encode())
    else:
        (write_crawl if form == "wet" else write_corpus)("in", texts)
    words = "classify", "--model", model, "--keep=en", "--keep=de", "--column=lang", "--partition-by=lang", "in", "-o"
    assert shell.run(*words, "out", "-j", "0").status == shell.run(*words, "two", "--split", "2K").status == 0
    assert contents("out") == contents("two") and len(listed("out")) == 6
    assert sorted(name for name in os.listdir("out") if name[0] not in "._") == ["lang=de", "lang=en"]
    if form == "text":
        assert Path("out/lang=de/a.txt").read_text().splitlines() == texts[1::4]
        return
    read = mr.read_parquet if form == "parquet" else mr.read_jsonl
    assert read("out").where(mr.col("lang") == "de").field("text").collect(INLINE) == texts[1::4]
    assert read("out/lang=en").field("text").collect(INLINE) == texts[::2]
    if form == "parquet":
        assert sorted(pq.read_table("out")["lang"].to_pylist()) == ["de"] * 6 + ["en"] * 12


def test_marks_follow_the_columns(shell, model):
    write_corpus("in", TEXTS[:2], files=1)
    done = shell.run("classify", "--model", model, "--keep", "en", "--column", "lang", "--mark", "why", "in")
    assert [(row["lang"], row["why"]) for row in map(json.loads, done.out.splitlines())] == [
        ("en", {"keep": True}),
        ("de", {"keep": False, "rule": "classifier", "label": "de", "value": SURE}),
    ]


def test_the_model_runs_once(model, monkeypatch):
    from mrcore.corpus import classifier

    calls = []
    predict = classifier.predict
    monkeypatch.setattr(classifier, "predict", lambda scan: calls.append(scan.task.spec.task) or predict(scan))
    docs = mr.read_jsonl(write_corpus("in", TEXTS, files=1)).classify(model, column="lang")
    docs.dedup(near=0.8).dedup(of="lines").shuffle().write_like("out", html=True, executor=INLINE)
    assert calls == [0] and len(rows_in("out")) == 24


def test_labels_are_those_of_fasttext(here):
    fasttext = pytest.importorskip("fasttext")
    examples = [f"__label__{name} {prose(name, seed)}" for seed in range(60) for name in VOCABULARIES]
    (here / "train.txt").write_text("\n".join([example.replace("\n", " ") for example in examples]))
    trained = fasttext.train_supervised("train.txt", dim=8, minn=2, maxn=4, bucket=2000, lr=1, thread=1, verbose=0)
    trained.save_model("trained.bin")
    texts = [*TEXTS, "Häuser", "сады и дома", "morgen"]
    rows = mr.read_jsonl(write_corpus("in", texts)).classify("trained.bin").collect(INLINE)
    wanted = [trained.f.predict(text.replace("\n", " ") + "\n", 1, 0, "strict")[0] for text in texts]
    assert [(row["label_score"], f"__label__{row['label']}") for row in rows] == [
        (pytest.approx(probability, abs=1e-4), label) for probability, label in wanted
    ]


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("--model languages.bin --keep eng", 2, "no label 'eng': did you mean 'en'"),
        ("--model languages.bin --min 65", 2, "from 0 to 1"),
        ("--model languages.bin --keep en --label de", 2, "exclude each other"),
        ("--model languages.bin --column id", 3, "column 'id' exists already"),
        ("--model languages.bin --by lang", 3, "no document has the column 'lang'"),
        ("--model languages.bin --keep en --partition-by lang", 3, "as a column, pass --column (column=)"),
        ("--model languages.bin --label en --partition-by label", 2, "there would be one partition"),
        ("--model missing.ftz", 3, "no such file"),
        ("--model cut.bin", 3, "cut.bin: it is truncated: download it again"),
        ("--model in/0000.jsonl", 3, "it is not a fastText model"),
    ],
)
def test_classify_refuses_bad_input_and_leaves_no_output(shell, model, words, status, said):
    shell.write("cut.bin", Path(model).read_bytes()[:-5])
    done = shell.run("classify", *words.split(), write_corpus("in", TEXTS), "-o", "out")
    assert done.failed(status, said) and not os.path.exists("out")


def test_a_model_is_identified_by_its_content(shell, here, model):
    shell.write("a.jsonl", lines_of([{"text": text} for text in TEXTS]))
    os.mkdir("elsewhere")
    shutil.copy(model, "elsewhere")
    words = "classify", "--keep", "en", "a.jsonl", "-o", "out", "--resume", "--model"
    assert shell.run(*words, model).status == shell.run(*words, f"elsewhere/{model}").status == 0
    docs = mr.read_jsonl("a.jsonl").classify(model)
    (here / model).write_bytes((here / model).read_bytes().replace(b"house", b"mouse"))
    assert shell.run(*words, model).failed(4, "--overwrite")
    with pytest.raises(mr.InputError, match="the model has changed"):
        docs.collect(INLINE)


def test_a_model_is_resolved_by_its_hub_name(model, monkeypatch):
    errors = pytest.importorskip("huggingface_hub.errors")
    files = {"README.md": "", "lid.ftz": model}

    def download(repository, file, revision):
        assert (repository, revision) == ("owner/name", None)
        if file not in files:
            raise errors.EntryNotFoundError(file)
        return files[file]

    library = types.SimpleNamespace(errors=errors, hf_hub_download=download, list_repo_files=lambda *_, **__: [*files])
    monkeypatch.setitem(sys.modules, "huggingface_hub", library)
    docs = mr.read_jsonl(write_corpus("in", TEXTS))
    assert docs.classify("owner/name").field("label").collect(INLINE) == LANGUAGES
    files["other.bin"] = ""
    assert docs.classify("owner/name/lid.ftz").field("label").collect(INLINE) == LANGUAGES
    with pytest.raises(mr.UsageError, match=r"it has lid\.ftz, other\.bin: name a file as OWNER/NAME/FILE"):
        docs.classify("owner/name")
