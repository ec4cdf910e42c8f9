from cpython.object cimport PyObject

from mrcore.kernels.base._c cimport int64_t, mr_status, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.python.chain cimport Chain, Sink
from mrcore.kernels.python.codec cimport KeyCodec, ValueCodec
from mrcore.kernels.python.record_filter cimport RecordFilter
from mrcore.kernels.shuffle._c cimport mr_table
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.shuffle.combiner cimport CountTable

cdef extern from "shuffle/mr_table_batch.h" nogil:
    enum:
        MR_TABLE_BATCH_KEY_MAX
    ctypedef struct mr_table_pair:
        int64_t value
    ctypedef struct mr_table_batch:
        pass
    size_t mr_table_pair_len(const mr_table_pair *pair)
    bint mr_table_batch_put(mr_table_batch *batch, const uint8_t *key, size_t size, int64_t value)
    bint mr_table_batch_put_last(mr_table_batch *batch, const uint8_t *key, size_t size, int64_t value)
    mr_status mr_table_add_batch(mr_table *table, mr_table_batch *batch, mr_table_pair *left)

cdef extern from "Python.h":
    # Declared with raw pointers, so that Cython does no reference counting.
    PyObject *type_of "(PyObject *)Py_TYPE"(PyObject *item)
    bint is_tuple "PyTuple_CheckExact"(PyObject *item)
    bint is_bytes "PyBytes_CheckExact"(PyObject *item)
    Py_ssize_t size_of "Py_SIZE"(PyObject *item)
    PyObject *item_of "PyTuple_GET_ITEM"(PyObject *item, Py_ssize_t index)
    const char *bytes_of "PyBytes_AS_STRING"(PyObject *item)
    bint PyUnicode_IS_COMPACT_ASCII(PyObject *text)
    const char *ascii_of "(const char *)PyUnicode_DATA"(PyObject *text)
    Py_ssize_t length_of "PyUnicode_GET_LENGTH"(PyObject *text)

cdef enum:
    NO_RECORD = -1  # stored in a feed's `cell` while no record is being processed
    ANYTHING = 0    # the kinds of values that a fold accepts
    NUMBERS = 1
    ORDERED = 2


cdef class PairWriter(Sink):
    cdef object owner, place, fold
    cdef int wanted     # the values that the fold accepts: ANYTHING, NUMBERS or ORDERED
    cdef readonly KeyCodec keys
    cdef ValueCodec values
    cdef SortBuffer buffer
    cdef CountTable table, samples
    cdef int64_t sampling, sample_room
    cdef Scratch key, value, past  # `past` is a padded copy of a key that bypasses the table
    cdef Pages pages
    cdef uint8_t *text  # the buffered long keys, concatenated
    cdef uint32_t *offset  # the offset of each in `text`
    cdef int64_t *number  # the value of each
    cdef size_t waiting  # their count
    cdef bint ones, has_leading
    cdef bint counts_ones  # the table accepts only the value 1
    cdef readonly bint is_uniform  # value order matters, but every value so far was eligible for the table
    cdef uint32_t partitions
    cdef public int64_t bypass
    cdef readonly int64_t pairs, added
    cdef mr_table_batch batch  # the buffered short keys; longer keys are in `text`
    cdef bint is_full   # whether `batch` is full
    cdef PyObject *text_type  # bytes or str, if such keys are encoded as their raw text; else NULL
    cdef PyObject *plain  # equal to `text_type` while there is a table; else NULL
    cdef object last    # the last int object added, which the fast path recognizes by identity
    cdef int64_t last_number  # its value
    cdef int buffer_pair(self, const uint8_t *key, size_t size, int64_t number) except -1
    cdef int take_encoded(self, object element) except -1
    cdef int take_int(self, const uint8_t *key, size_t size, int64_t number) except -1
    cdef int take_value(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1
    cdef int leave_table(self) except -1
    cdef bint keep_number(self, object value) except -1
    cdef int add_batch(self) except -1
    cdef int add_long_keys(self) except -1
    cdef int add_sample(self, const uint8_t *key, size_t size) except -1
    cdef int add(self, const uint8_t *key, size_t size, const uint8_t *value, size_t value_size) except -1
    cdef int encode_key(self, object key) except -1
    cdef int put_partition(self, object key) except -1
    cdef int add_value(self, const uint8_t *key, size_t size, object value) except -1
    cdef int add_number(self, const uint8_t *key, size_t size, int64_t number) except -1


cdef inline bint take_word(PairWriter writer, PyObject *element) noexcept:
    """Buffers a pair like that of ``yield word, 1``: a short text key, and the same int object as the last pair.

    Returns False for any other pair, or if the batch is full. It never raises, and is small enough to be inlined.
    """
    cdef PyObject *key
    cdef const char *text
    cdef Py_ssize_t size
    if not is_tuple(element) or size_of(element) != 2:
        return False
    key = item_of(element, 0)
    if type_of(key) != writer.plain or writer.is_full or writer.bypass:
        return False
    if item_of(element, 1) != <PyObject *>writer.last and not writer.ones:
        return False
    if is_bytes(key):
        text = bytes_of(key)
        size = size_of(key)
    elif PyUnicode_IS_COMPACT_ASCII(key):  # the characters directly follow the object header, as in bytes
        text = ascii_of(key)
        size = length_of(key)
    else:
        return False
    if size > MR_TABLE_BATCH_KEY_MAX:
        return False
    writer.pairs += 1
    writer.is_full = mr_table_batch_put_last(&writer.batch, <const uint8_t *>text, size, writer.last_number)
    return True


cdef class RecordFeed:
    cdef Chain chain
    cdef int tokenizer
    cdef bint lower
    cdef str encoding
    cdef bint is_utf8
    cdef readonly size_t offset
    cdef public size_t base
    cdef readonly int64_t records, skipped
    cdef public object skip
    cdef public RecordFilter record_filter
    cdef int64_t[::1] cell
    cdef int run(self, const uint8_t *text, size_t size, size_t at) except -1


cdef class ElementFeed:
    cdef Chain chain
    cdef readonly int64_t offset, records, skipped
    cdef public object skip
    cdef public RecordFilter record_filter
    cdef int64_t[::1] cell
