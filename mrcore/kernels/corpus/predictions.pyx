"""Sends the predictions of a classifier to later passes, and applies the limits to them there::

    prediction := millionths:u32 label         the label is a JSON string, or null if the model knows no word

A probability is computed with 32 bits, so six decimals lose nothing.
"""
from libc.math cimport lrint
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_string
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.corpus.documents cimport Documents, put, send_pieces
from mrcore.kernels.shuffle.buckets cimport BucketWriter
from mrcore.kernels.values._c cimport mr_float64_format


def send_predictions(Documents batch not None, BucketWriter to not None, uint32_t partition, list predictions not None,
                     list labels not None):
    """Takes what ``Model.predict_batch`` has returned, and the labels in JSON."""
    cdef Scratch record = Scratch()
    cdef uint8_t[8] key
    cdef size_t index
    cdef Py_ssize_t number
    cdef double probability
    cdef uint32_t millionths
    cdef bytes label
    if <size_t>len(predictions) != batch.count:
        raise ValueError(f"{len(predictions)} predictions")
    for index in range(batch.count):
        if predictions[index] is None:
            continue
        number, probability = predictions[index]
        if not -1 <= number < len(labels):
            raise ValueError(f"label {number}")
        label = b"null" if number < 0 else labels[number]
        millionths = lrint(probability * 1e6)
        record.used = 0
        record.put(<uint8_t *>&millionths, 4)
        record.put(label, len(label))
        put(key, batch.rows[index].position)
        send_pieces(to, partition, mr_string(&key[0], 8), record.bytes, record.used)


def apply_predictions(Documents batch not None, list received not None, set kept not None, double least,
                      bytes limit not None):
    """Removes the documents whose label is not among the ``kept`` ones, if there are any, or is too improbable.

    Args:
        limit: ends their reasons.

    Returns:
        The label and the probability of each document in JSON; None for those that the model has not seen.
    """
    cdef list labels = [None] * batch.count
    cdef list scores = [None] * batch.count
    cdef bytes record, label, score
    cdef uint8_t[64] text
    cdef uint32_t millionths
    cdef size_t index
    if <size_t>len(received) != batch.count:
        raise ValueError(f"{len(received)} predictions")
    for index in range(batch.count):
        record = received[index]
        if record is None:
            continue
        if len(record) < 4:
            raise CorruptionError("an intermediate file has a damaged prediction: run the job again")
        memcpy(&millionths, <const uint8_t *>record, 4)
        label = record[4:]
        labels[index] = label
        score = text[:mr_float64_format(millionths / 1e6, text)]
        scores[index] = score
        if batch.reasons[index] is None and (millionths / 1e6 < least or (kept and label not in kept)):
            batch.reasons[index] = b"".join([b',"rule":"classifier","label":', label, b',"value":', score, limit])
    return labels, scores
