"""The text of a document may be a chat or several columns, and a key of exact duplicates may be an integer."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import causes, lines_of, listed
from crawl_reference import texts_in, write_tokenizer

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()


@pytest.fixture(params=["jsonl", "parquet"])
def file_of(request, shell):
    def write(rows):
        rows = [{"id": number, **row} for number, row in enumerate(rows)]
        if request.param == "jsonl":
            return shell.write("a.jsonl", lines_of(rows))
        pq.write_table(pa.Table.from_pylist(rows), "a.parquet")
        return "a.parquet"

    return write


def chat(*contents, roles=("user", "assistant")):
    return {"messages": [{"role": role, "content": content} for role, content in zip(roles, contents, strict=False)]}


def test_chats_are_joined_without_roles(shell, file_of):
    path = file_of([chat("Hi", "Hello"), chat("Hi", "Hello", roles=("system", "user")), chat("Hi", None), chat()])
    assert shell.run("dedup", "--field", "messages", path, "-o", "out").status == 0
    assert causes("out") == {1: 0}
    assert shell.run("tokenize", "--tokenizer", write_tokenizer(), "--field", "messages", path, "-o", "ids").status == 0
    assert texts_in("ids") == ["Hi\nHello", "Hi\nHello", "Hi"] and listed("ids")[0]["rule"] == "no_tokens"


def test_multipart_and_from_value_chat_messages_are_read(shell):
    parts = [{"type": "text", "text": "Look"}, {"type": "image_url", "image_url": {"url": "a.png"}}]
    rows = [chat(parts, "A cat"), {"messages": [{"from": "human", "value": "Look"}, {"from": "gpt", "value": "A cat"}]}]
    mr.read_jsonl(shell.write("a.jsonl", lines_of(rows))).write_tokens(
        "ids", write_tokenizer(), field="messages", executor=INLINE
    )
    assert texts_in("ids") == ["Look\nA cat"] * 2


def test_chats_with_other_keys_are_not_empty(shell):
    messages = [{"text": "one"}, {"parts": [{"text": "two"}]}, {"utterance": "three"}, {"content": "one", "name": "a"}]
    shell.write("a.jsonl", lines_of([{"messages": [{"role": "user", **message}]} for message in messages]))
    mr.read_jsonl("a.jsonl").dedup("messages").write_like("out", executor=INLINE)
    assert [(one["row"], one["kept"]["row"]) for one in listed("out")] == [(4, 1)]


def test_several_fields_are_joined(shell, file_of):
    pairs = [("Add", "3"), ("Add", "4"), ("Add", "3"), ("Add\n3", None)]
    path = file_of([{"instruction": first, "output": second} for first, second in pairs])
    assert shell.run("dedup", "--field", "instruction,output", path, "-o", "out").status == 0
    assert causes("out") == {2: 0, 3: 0}
    read = mr.read_jsonl if path.endswith("jsonl") else mr.read_parquet
    lengths = read(path).score(lambda texts: list(map(len, texts)), field=["instruction", "output"])
    assert [row["score"] for row in lengths.collect(INLINE)] == [5] * 4
    assert shell.run("dedup", "--field", "instruction,otput", path, "-o", "new").failed(3, "otput")


@pytest.mark.sampled(3)
@pytest.mark.parametrize("words", ["mask", "dedup --of lines", "quality --rules c4"])
@pytest.mark.parametrize("field", ["messages", "a,b"])
def test_rewriting_steps_refuse_chats_and_multiple_fields(shell, file_of, words, field):
    path = file_of([{**chat("Hi"), "a": "x", "b": "y"}])
    assert shell.run(*words.split(), "--field", field, path, "-o", "out").failed(2, "changes texts", "one column")


def test_integers_are_keys(shell, file_of):
    path = file_of([{"key": key} for key in (5, -5, 2**62, 5, 2**62 + 1)])
    assert shell.run("dedup", "--field", "key", path, "-o", "out").status == 0
    assert causes("out") == {3: 0}
    assert shell.run("dedup", "--field", "key", "--against", path, path, "-o", "all").status == 0
    assert len(listed("all")) == 5
    assert shell.run("dedup", "--near", "--field", "key", path, "-o", "near").status in (2, 3)


def test_a_list_that_is_no_chat_is_no_text(shell):
    shell.write("a.jsonl", lines_of([{"text": "a"}, {"text": [1, 2]}]))
    assert shell.run("dedup", "a.jsonl", "-o", "out").failed(3, "a.jsonl, line 2")
