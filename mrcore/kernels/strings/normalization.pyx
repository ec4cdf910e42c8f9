"""Unicode normalization (``csrc/strings/mr_normalize.h``) of a string, and of a column for ``str.normalize``."""
from cpython.bytes cimport PyBytes_FromStringAndSize

from mrcore.kernels.base._c cimport MR_NEED_ROOM, MR_OK, mr_column, mr_status, mr_string
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function


cdef extern from "expr/mr_nulls.h" nogil:
    void mr_nulls_join(mr_column *, const mr_column *, const mr_column *, size_t)

FORMS = ("NFC", "NFD", "NFKC", "NFKD")  # in the order of mr_normal_form


def normalize(str text not None, form):
    """Returns ``text`` normalized to one of :data:`FORMS`, independently of Python's Unicode version."""
    cdef int form_index = FORMS.index(form)
    cdef bytes encoded = text.encode(errors="surrogatepass")
    cdef size_t unchanged = mr_normalize_check(<mr_normal_form>form_index, encoded, len(encoded))
    cdef size_t capacity = len(encoded) + 256
    cdef size_t size = MR_NORMALIZE_NO_ROOM
    cdef bytes out
    if unchanged == len(encoded):
        return text
    while size == MR_NORMALIZE_NO_ROOM:
        capacity *= 2
        out = PyBytes_FromStringAndSize(NULL, capacity)
        size = mr_normalize(<mr_normal_form>form_index, encoded, len(encoded), unchanged, <uint8_t *><char *>out,
                            capacity)
    return out[:size].decode(errors="surrogatepass")


cdef class _Normalize(Function):
    """The expression function that normalizes each string of a column."""
    cdef mr_normal_form form

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        """Normalizes the strings of column ``a`` into ``out``. Returns MR_NEED_ROOM if the arena ``text`` is full."""
        cdef mr_string value
        cdef size_t row, unchanged, size
        mr_nulls_join(out, a, a, rows)
        for row in range(rows):
            value = a.strings[row]
            unchanged = mr_normalize_check(self.form, value.at, value.size)
            if unchanged < value.size:  # an already normalized string is not copied
                size = mr_normalize(
                    self.form, value.at, value.size, unchanged, text.at + text.used, text.room - text.used
                )
                if size == MR_NORMALIZE_NO_ROOM:
                    text.used = text.room + value.size  # the caller at least doubles this, and computes the batch again
                    return MR_NEED_ROOM
                value = mr_string(text.at + text.used, size)
                text.used += size
            out.strings[row] = value
        return MR_OK


def bind(form):
    """Returns the expression function (:mod:`mrcore.kernels.expr.function`) for one of :data:`FORMS`."""
    cdef int form_index = FORMS.index(form)
    cdef _Normalize function = _Normalize()
    function.form = <mr_normal_form>form_index
    return function
