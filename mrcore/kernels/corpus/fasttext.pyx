"""Predicts the labels of documents with a fastText model (``csrc/corpus/mr_fasttext.h``)."""
from libc.stdint cimport int32_t
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport mr_string, uint8_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.corpus.documents cimport Documents


cdef extern from "corpus/mr_fasttext.h" nogil:
    enum:
        MR_FASTTEXT_SLACK
    ctypedef struct mr_fasttext:
        int32_t labels, max_n
        size_t index_bytes, decoded_bytes
    int mr_fasttext_open(mr_fasttext *model, const uint8_t *file, size_t size)
    int mr_fasttext_check_weights(const mr_fasttext *model)
    void mr_fasttext_index(mr_fasttext *model, void *index, float *decoded, void *cache, size_t cache_bytes)
    const char *mr_fasttext_label(const mr_fasttext *model, int32_t label)
    int32_t mr_fasttext_predict(mr_fasttext *model, const uint8_t *text, size_t size, int32_t wanted,
                                float *probability)

_FAULTS = {  # by mr_fasttext_fault
    1: "it is not a fastText model",
    2: "its format is neither version 11 nor 12",
    3: "it contains word vectors, and is not a classifier",
    4: "it is truncated",
    5: "its training arguments are corrupt or unsupported",
    6: "its dictionary is corrupt",
    7: "the sizes of its matrices are corrupt",
    8: "its weights are corrupt",
}


class ModelError(ValueError):
    """A file is not a usable fastText model. The message gives the reason."""


cdef class Model:
    """A fastText classifier that reads directly from the bytes of its file, which must not change.

    Raises:
        ModelError: the file is malformed or unsupported.
    """

    cdef mr_fasttext model
    cdef const uint8_t[::1] file
    cdef Pages index, decoded, cache

    def __cinit__(self, const uint8_t[::1] file not None):
        cdef int fault = mr_fasttext_open(&self.model, &file[0], file.shape[0]) if file.shape[0] else 1
        if fault:
            raise ModelError(_FAULTS[fault])
        self.file = file

    @property
    def index_bytes(self):
        """The bytes that :meth:`prepare` always allocates, regardless of its arguments."""
        return self.model.index_bytes

    @property
    def decoded_bytes(self):
        """The bytes needed to decode a quantized model, or 0 for a dense model."""
        return self.model.decoded_bytes

    def check_weights(self):
        """Raises :class:`ModelError` if a weight is NaN or implausibly large. Reads the whole file."""
        cdef int fault
        with nogil:
            fault = mr_fasttext_check_weights(&self.model)
        if fault:
            raise ModelError(_FAULTS[fault])

    def prepare(self, size_t cache_bytes, bint decodes):
        """Builds the lookup tables for predictions. The arguments affect speed and memory use, but not the results."""
        if self.index is not None:
            raise ValueError("the model is prepared already")
        self.decoded = Pages(self.model.decoded_bytes) if decodes and self.model.decoded_bytes else None
        self.cache = Pages(cache_bytes) if cache_bytes and self.model.max_n > 0 else None
        self.index = Pages(self.model.index_bytes)  # last, so that a MemoryError leaves the model unprepared
        mr_fasttext_index(
            &self.model, self.index.address, <float *>address_of(self.decoded), address_of(self.cache), cache_bytes
        )

    def labels(self):
        """Returns the names of the labels, by their numbers."""
        self.check(-1)
        return [<bytes>mr_fasttext_label(&self.model, label) for label in range(self.model.labels)]

    cdef int check(self, int32_t wanted) except -1:
        """Raises ValueError unless the model is prepared, and ``wanted`` is a label's index or -1."""
        if self.index is None:
            raise ValueError("the model is not prepared: call prepare() first")
        if not -1 <= wanted < self.model.labels:
            raise ValueError(f"label {wanted} is out of range: the model has {self.model.labels} labels")
        return 0

    def predict(self, bytes text not None, int32_t wanted=-1):
        """Returns ``(label index, probability)`` for the label ``wanted`` or, if that is -1, the most probable label.

        The index is -1 if the model recognizes nothing in the text.
        """
        cdef float probability
        cdef Scratch padded = Scratch()
        self.check(wanted)
        padded.reserve(len(text) + MR_FASTTEXT_SLACK)
        memcpy(padded.bytes, <const uint8_t *>text, len(text))
        label = mr_fasttext_predict(&self.model, padded.bytes, len(text), wanted, &probability)
        return label, probability

    def predict_batch(self, Documents batch not None, int32_t wanted):
        """Returns ``(label index, probability)`` as in :meth:`predict` for each kept document, and None for others."""
        cdef float probability
        cdef size_t index
        cdef mr_string text
        cdef list predictions = [None] * batch.count
        self.check(wanted)
        batch.check_texts()
        for index in range(batch.count):
            if batch.reasons[index] is None:
                text = batch.text(index)
                label = mr_fasttext_predict(&self.model, text.at, text.size, wanted, &probability)
                predictions[index] = label, probability
        return predictions


cdef void *address_of(Pages pages) noexcept:
    return NULL if pages is None else pages.address
