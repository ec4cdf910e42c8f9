"""Scores documents by how close they are to a topic, with a sentence embedding model in ONNX Runtime.

    pip install onnxruntime 'tokenizers>=1' huggingface-hub
    mrcore score score_onnx.py:TopicSimilarity --column topic --min 0.3 -o kept/ crawl/ -- 'Tuning a database'

From Python::

    documents = mr.read_jsonl("crawl/")
    documents.score(TopicSimilarity, args=("Tuning a database",), column="topic", min=0.3).write_like("kept/")

The model is all-MiniLM-L6-v2, which is for English. Its 90 MB are downloaded from the Hugging Face Hub on first use.
"""

import os

os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")  # ONNX Runtime reports its use unless this is set when it starts

import numpy as np
import onnxruntime
import tokenizers
from huggingface_hub import hf_hub_download

MODEL = "Xenova/all-MiniLM-L6-v2"
TOKENS_MAX = 256  # the model sees only the beginning of a longer text


class TopicSimilarity:
    """Each worker makes one object, and calls it with batches of texts."""

    def __init__(self, topic):
        # mrcore runs a worker on each core, so more threads would only compete with the other workers.
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        tokenizers.set_max_threads(1)
        self.session = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options)
        self.tokenizer = tokenizers.Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()
        self.topic = self.embed([topic])[0]

    def __call__(self, texts) -> list[float]:
        """Returns the cosine similarity of each text to the topic, from -1 to 1."""
        return [float(cosine) for cosine in (self.embed(texts) * self.topic).sum(axis=1)]

    def embed(self, texts):
        """Returns a unit vector for each text: the direction of the mean of its tokens' vectors."""
        truncation = tokenizers.Truncation(TOKENS_MAX)
        encodings = self.tokenizer.encode_batch(texts, padding=tokenizers.Padding(), truncation=truncation)
        ids = np.array([encoding.ids for encoding in encodings], np.int64)
        mask = np.array([encoding.attention_mask for encoding in encodings], np.int64)
        inputs = {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)}
        (vectors,) = self.session.run(["last_hidden_state"], inputs)
        sums = (np.asarray(vectors) * mask[:, :, None]).sum(axis=1)
        return sums / np.linalg.norm(sums, axis=1, keepdims=True)
