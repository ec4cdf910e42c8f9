"""docs/examples/score_onnx.py against a plain loop over its model. It downloads the model from the Hub."""

import json
import random

import pytest

import mrcore as mr

TOPIC = "Tuning a database"
ON_TOPIC = "An index on the column makes the slow SQL query faster."
OFF_TOPIC = "Knead the dough, and bake the bread for an hour."
BATCH_SIZE = 4


@pytest.mark.slow
def test_the_command_and_the_method_give_the_scores_of_a_plain_loop(examples, shell, monkeypatch):
    monkeypatch.setenv("ORT_DISABLE_TELEMETRY", "1")  # the next lines import the library before the recipe can
    for library in "onnxruntime", "tokenizers", "huggingface_hub":
        pytest.importorskip(library)
    recipe = examples.load("score_onnx")
    chance = random.Random(1)
    words = f"{ON_TOPIC} {OFF_TOPIC} été 汉字".split()
    texts = [ON_TOPIC, OFF_TOPIC, TOPIC, "", "word " * 2000]
    texts += [" ".join(chance.choices(words, k=chance.randrange(1, 60))) for _ in range(19)]
    (shell.folder / "in").mkdir()
    for name, half in ("a", texts[:12]), ("b", texts[12:]):
        shell.write(f"in/{name}.jsonl", "".join(json.dumps({"text": text}) + "\n" for text in half).encode())

    outputs = set()
    for workers in 1, 2:
        options = ["-j", str(workers), "--batch-size", str(BATCH_SIZE), "-o", f"command-{workers}"]
        done = shell.run("score", f"{recipe.__file__}:TopicSimilarity", *options, "in", "--", TOPIC)
        assert done.status == 0, done.err
        scored = mr.read_jsonl("in").score(recipe.TopicSimilarity, args=(TOPIC,), batch_size=BATCH_SIZE)
        scored.write_like(f"method-{workers}", executor=mr.Local(workers))
        for folder in f"command-{workers}", f"method-{workers}":
            outputs.add(b"".join((shell.folder / folder / name).read_bytes() for name in ("a.jsonl", "b.jsonl")))

    (output,) = outputs
    scores = [json.loads(line)["score"] for line in output.splitlines()]
    model = recipe.TopicSimilarity(TOPIC)
    batches = [texts[start : start + BATCH_SIZE] for start in range(0, len(texts), BATCH_SIZE)]
    assert scores == [score for batch in batches for score in model(batch)]
    # A text alone has no padding, so this fails if padding enters the mean.
    assert scores == pytest.approx([model([text])[0] for text in texts], abs=1e-4)
    assert scores[2] == pytest.approx(1) and scores[0] > scores[1] + 0.2
