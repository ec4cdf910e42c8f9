"""The characters of ``mrcore grep --unicode``: their classes, and the form in which RE2 gets lines of them.

The classes are those of the C library's locale ``C.UTF-8``, which GNU grep uses too.

RE2's ``\\b`` knows only ASCII, and RE2 takes only valid UTF-8. So it gets *wrapped* lines, in which each character
begins and ends with an ASCII word character if it is a word character, and with LF if it is none::

    ASCII letter or digit c    c
    underscore                 _ LF _
    other word character c     _ c _
    any other character c      LF c LF
    byte that is not UTF-8     LF LF LF
    mark of a match            LF M LF

No wrapped character can be found inside others or across them, so a match begins where a character does.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcpy

import array


cdef extern from "<locale.h>" nogil:
    ctypedef void *locale_t
    int LC_CTYPE_MASK
    locale_t newlocale(int mask, const char *name, locale_t base)
    void freelocale(locale_t locale)

cdef extern from "<wctype.h>" nogil:
    ctypedef unsigned long wctype_t
    wctype_t wctype_l(const char *name, locale_t locale)
    int iswctype_l(uint32_t point, wctype_t kind, locale_t locale)

cdef extern from "base/mr_utf8.h" nogil:
    size_t mr_utf8_size(const uint8_t *at, size_t left)

cdef enum:
    POINTS = 0x110000
    LINE_FEED = 10
    UNDERSCORE = 95
    MARK = 77


def class_bits(bytes name not None):
    """Returns a bit for each code point, from the lowest of a byte on, which is set if it is in a class of POSIX.

    Returns None if the machine lacks the locale.
    """
    cdef bytearray bits = bytearray(POINTS // 8)
    cdef uint8_t *out = bits
    cdef uint32_t point
    cdef locale_t locale = newlocale(LC_CTYPE_MASK, b"C.UTF-8", NULL)
    if locale == NULL:
        return None
    cdef wctype_t kind = wctype_l(name, locale)
    for point in range(POINTS):
        if iswctype_l(point, kind, locale):
            out[point >> 3] |= 1 << (point & 7)
    freelocale(locale)
    return bytes(bits)


cdef inline size_t decode(const uint8_t *text, size_t size, uint32_t *point) noexcept nogil:
    """Returns the bytes of the character at the start of a text that is not empty; 0 if there is no valid one."""
    point[0] = text[0]
    if text[0] < 0x80:
        return 1
    cdef size_t index, length = mr_utf8_size(text, size)
    point[0] &= 0x7F >> length
    for index in range(1, length):
        point[0] = point[0] << 6 | text[index] & 0x3F
    return length


cdef inline uint8_t *wrap_line(const uint8_t *at, const uint8_t *end, const uint8_t *words, uint8_t *to) noexcept nogil:
    cdef uint32_t point = 0
    cdef size_t size
    cdef bint is_word
    while at < end:
        size = decode(at, end - at, &point)
        is_word = size and words[point >> 3] >> (point & 7) & 1
        if is_word and size == 1 and point != UNDERSCORE:
            to[0] = at[0]
            to += 1
        else:
            if not size or point == UNDERSCORE:
                size = 1
                to[1] = LINE_FEED
            else:
                memcpy(to + 1, at, size)
            to[0] = UNDERSCORE if is_word else LINE_FEED
            to[size + 1] = to[0]
            to += size + 2
        at += size
    return to


cdef inline uint8_t *unwrap_line(const uint8_t *at, const uint8_t *end, uint8_t *to) noexcept nogil:
    cdef uint32_t point = 0
    cdef size_t size
    while at < end:
        if at[0] != UNDERSCORE and at[0] != LINE_FEED or end - at < 3:
            to[0] = at[0]
            to += 1
            at += 1
            continue
        size = max(<size_t>1, decode(at + 1, end - at - 2, &point))
        memcpy(to, at + 1, size)
        if point == MARK:
            to[0] = LINE_FEED
        elif point == LINE_FEED:  # an underscore, or an invalid byte, which is in no match
            to[0] = UNDERSCORE
        to += size
        at += size + 2
    return to


cdef tuple convert(const uint8_t[::1] text, const int64_t[::1] offsets, const uint8_t *words):
    """Wraps lines; without ``words``, unwraps them."""
    cdef Py_ssize_t index, count = offsets.shape[0] - 1
    if count < 0 or offsets[0] < 0 or offsets[count] > text.shape[0]:
        raise ValueError("the offsets do not fit the text")
    for index in range(count):
        if offsets[index] > offsets[index + 1]:
            raise ValueError("the offsets do not ascend")
    cdef bytes converted = PyBytes_FromStringAndSize(NULL, text.shape[0] if words == NULL else 3 * text.shape[0])
    new_offsets = array.array("q", [0]) * (count + 1)
    cdef int64_t[::1] ends = new_offsets
    cdef const uint8_t *start = &text[0] if text.shape[0] else <const uint8_t *>b""
    cdef uint8_t *out = converted
    cdef uint8_t *to = out
    with nogil:
        for index in range(count):
            if words == NULL:
                to = unwrap_line(start + offsets[index], start + offsets[index + 1], to)
            else:
                to = wrap_line(start + offsets[index], start + offsets[index + 1], words, to)
            ends[index + 1] = to - out
    return memoryview(converted)[: to - out], memoryview(new_offsets)


def wrap(const uint8_t[::1] text not None, const int64_t[::1] offsets not None, bytes word_bits not None):
    """Returns adjacent lines without LF in the wrapped form, and their offsets and the end of the last as int64.

    Args:
        word_bits: the word characters, as :func:`class_bits` returns them.
    """
    if len(word_bits) != POINTS // 8:
        raise ValueError(f"{len(word_bits)} bytes of bits for {POINTS} code points")
    return convert(text, offsets, word_bits)


def unwrap(const uint8_t[::1] text not None, const int64_t[::1] offsets not None):
    """Reverses :func:`wrap`. A mark becomes LF, and a byte that was not UTF-8 an underscore."""
    return convert(text, offsets, NULL)
