"""Inline access to Python objects, for the kernels that encode them one at a time."""
from cpython.exc cimport PyErr_Clear, PyErr_ExceptionMatches
from cpython.unicode cimport PyUnicode_DecodeUTF8

from mrcore.kernels.base._c cimport mr_bytes_copy, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch

cdef extern from "Python.h":
    const char *unchecked_utf8 "PyUnicode_AsUTF8AndSize"(object text, Py_ssize_t *size)
    bint is_ascii "PyUnicode_IS_COMPACT_ASCII"(object text)
    bint is_compact "PyUnicode_IS_COMPACT"(object text)
    void *characters_of "PyUnicode_DATA"(object text)
    int character_size "PyUnicode_KIND"(object text)
    Py_ssize_t character_count "PyUnicode_GET_LENGTH"(object text)
    uint32_t character_at "PyUnicode_READ"(int size, const void *characters, Py_ssize_t index)
    object new_str "PyUnicode_New"(Py_ssize_t length, uint32_t largest)

cdef extern from "base/mr_bytes.h" nogil:
    bint mr_bytes_are_short_ascii(const uint8_t *text, size_t size)

cdef enum:
    SHORT_CHARACTERS = 64  # the longest str that short_utf8_of() encodes itself
    SHORT_UTF8_BYTES = 3 * SHORT_CHARACTERS


cdef inline const char *utf8_of(object text, Py_ssize_t *size) except? NULL:
    """Returns the UTF-8 bytes of a str and sets ``size``, or returns NULL if it has a lone surrogate.

    The error is cleared through the C API, because a ``try`` would cost more than the conversion.
    """
    if is_ascii(text):
        size[0] = character_count(text)
        return <const char *>characters_of(text)
    cdef const char *encoded = unchecked_utf8(text, size)
    if encoded == NULL and PyErr_ExceptionMatches(UnicodeEncodeError):
        PyErr_Clear()
    return encoded


cdef inline const char *short_utf8_of(object text, Py_ssize_t *size, uint8_t *buffer) except? NULL:
    """Returns the UTF-8 bytes of a str like :func:`utf8_of`, but encodes short strings into ``buffer``.

    ``buffer`` must hold SHORT_UTF8_BYTES. Python would allocate a copy and cache it in the str, which takes longer than
    encoding a word.
    """
    if is_ascii(text) or not is_compact(text) or character_count(text) > SHORT_CHARACTERS or character_size(text) > 2:
        return utf8_of(text, size)
    cdef const void *characters = characters_of(text)
    cdef int width = character_size(text)
    cdef uint8_t *out = buffer
    cdef uint32_t code
    cdef Py_ssize_t index
    for index in range(character_count(text)):
        code = character_at(width, characters, index)
        if code < 0x80:
            out[0] = code
            out += 1
        elif code < 0x800:
            out[0] = 0xC0 | code >> 6
            out[1] = 0x80 | code & 0x3F
            out += 2
        elif 0xD800 <= code <= 0xDFFF:
            return NULL
        else:
            out[0] = 0xE0 | code >> 12
            out[1] = 0x80 | code >> 6 & 0x3F
            out[2] = 0x80 | code & 0x3F
            out += 3
    size[0] = out - buffer
    return <const char *>buffer


cdef inline object str_of(const uint8_t *text, size_t size, const char *errors):
    """Decodes UTF-8 with a fast path for ASCII. Single characters are left to Python, which caches them."""
    if size < 2 or not mr_bytes_are_short_ascii(text, size):
        return PyUnicode_DecodeUTF8(<char *>text, size, <char *>errors)
    decoded = new_str(size, 0x7F)
    mr_bytes_copy(<uint8_t *>characters_of(decoded), text, size)
    return decoded


cdef inline int append(Scratch out, const void *source, size_t size) except -1:
    """Appends bytes to ``out``: an inline :meth:`Scratch.put`, which usually needs no function call."""
    mr_bytes_copy(reserve_scratch(out, size), <const uint8_t *>source, size)
    out.used += size
    return 0


cdef inline int append_byte(Scratch out, uint8_t byte) except -1:
    reserve_scratch(out, 1)[0] = byte
    out.used += 1
    return 0
