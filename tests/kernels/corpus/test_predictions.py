"""Predictions reach later passes with six decimals, and become reasons there."""

import json
import random

import pytest
from corpus_reference import decoded, shuffled

from mrcore.errors import CorruptionError
from mrcore.kernels.corpus.predictions import apply_predictions, send_predictions

LABELS = [b'"en"', b'"de"']


@pytest.mark.parametrize(("kept", "least"), [(set(), 0), ({b'"de"'}, 0), (set(), 0.65), ({b'"en"'}, 0.000_02)])
def test_the_limits_apply_to_the_rounded_probability(kept, least):
    chance = random.Random(1)
    predictions = [None, (-1, 0), (0, 0.649_999_9), (0, 0.649_999), (1, 1.000_01)]
    predictions += [(chance.randrange(2), chance.random() ** 8) for _ in range(300)]
    batch = decoded([""] * len(predictions))
    records = shuffled(lambda to: send_predictions(batch, to, 0, predictions, LABELS))
    batch.reasons[5] = b"earlier"
    labels, scores = apply_predictions(batch, batch.receive(records), kept, least, b',"limit":1')
    assert (labels[0], scores[0], batch.reasons[0], batch.reasons[5]) == (None, None, None, b"earlier")
    for index, (number, probability) in list(enumerate(predictions))[1:]:
        label = [*LABELS, b"null"][number]
        assert (labels[index], json.loads(scores[index])) == (label, round(probability, 6))
        is_kept = round(probability, 6) >= least and (not kept or label in kept)
        reason = b',"rule":"classifier","label":%b,"value":%b,"limit":1' % (label, scores[index])
        assert index == 5 or batch.reasons[index] == (None if is_kept else reason)


def test_wrong_lists_are_refused():
    batch = decoded([""])
    for predictions in [], [(2, 0.5)]:
        with pytest.raises(ValueError, match=r"one per document, got 0|label 2"):
            shuffled(lambda to, predictions=predictions: send_predictions(batch, to, 0, predictions, LABELS))
    with pytest.raises(CorruptionError):
        apply_predictions(batch, [b"ab"], set(), 0, b"")
