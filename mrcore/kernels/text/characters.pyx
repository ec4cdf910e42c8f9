"""Unicode support for ``mrcore grep --unicode``: character classes, and an encoding of lines for RE2.

The classes come from the C library's locale ``C.UTF-8``, which GNU grep uses too.

RE2's ``\\b`` recognizes only ASCII, and RE2 accepts only valid UTF-8. So lines are *wrapped* before RE2 sees them. In a
wrapped line, each word character begins and ends with an ASCII word character, and any other character with LF::

    ASCII letter or digit c    c
    underscore                 _ LF _
    other word character c     _ c _
    any other character c      LF c LF
    byte that is not UTF-8     LF LF LF
    mark of a match            LF M LF

No wrapped character occurs inside or across other wrapped characters, so a match always begins at a character.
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
    int iswctype_l(uint32_t code_point, wctype_t kind, locale_t locale)

cdef extern from "base/mr_utf8.h" nogil:
    size_t mr_utf8_size(const uint8_t *source, size_t left)

cdef enum:
    CODE_POINTS = 0x110000
    LINE_FEED = 10
    UNDERSCORE = 95
    # "M", which marks the boundary of a match when it is between two LFs.
    MARK = 77


def class_bits(bytes name not None):
    """Returns a bitmap of the code points in the POSIX character class ``name``, least significant bit first.

    Returns None if the locale ``C.UTF-8`` is not installed.
    """
    cdef bytearray bits = bytearray(CODE_POINTS // 8)
    cdef uint8_t *out = bits
    cdef uint32_t code_point
    cdef locale_t locale = newlocale(LC_CTYPE_MASK, b"C.UTF-8", NULL)
    if locale == NULL:
        return None
    cdef wctype_t kind = wctype_l(name, locale)
    for code_point in range(CODE_POINTS):
        if iswctype_l(code_point, kind, locale):
            out[code_point >> 3] |= 1 << (code_point & 7)
    freelocale(locale)
    return bytes(bits)


cdef inline size_t decode(const uint8_t *text, size_t size, uint32_t *code_point) noexcept nogil:
    """Decodes the first UTF-8 character of a non-empty text. Returns its size in bytes, or 0 if it is invalid."""
    code_point[0] = text[0]
    if text[0] < 0x80:
        return 1
    cdef size_t index, length = mr_utf8_size(text, size)
    code_point[0] &= 0x7F >> length
    for index in range(1, length):
        code_point[0] = code_point[0] << 6 | text[index] & 0x3F
    return length


cdef inline uint8_t *wrap_line(const uint8_t *source, const uint8_t *end, const uint8_t *words,
                               uint8_t *target) noexcept nogil:
    """Encodes a line so that RE2's ASCII word boundaries work for Unicode. Returns the end of the output.

    ASCII letters and digits are copied. Other characters in the bitmap ``words`` are enclosed in underscores, and all
    remaining characters in LFs. Inside, an LF stands for an underscore or an invalid byte.
    """
    cdef uint32_t code_point = 0
    cdef size_t size
    cdef bint is_word
    while source < end:
        size = decode(source, end - source, &code_point)
        is_word = size and words[code_point >> 3] >> (code_point & 7) & 1
        if is_word and size == 1 and code_point != UNDERSCORE:
            target[0] = source[0]
            target += 1
        else:
            if not size or code_point == UNDERSCORE:
                size = 1
                target[1] = LINE_FEED
            else:
                memcpy(target + 1, source, size)
            target[0] = UNDERSCORE if is_word else LINE_FEED
            target[size + 1] = target[0]
            target += size + 2
        source += size
    return target


cdef inline uint8_t *unwrap_line(const uint8_t *source, const uint8_t *end, uint8_t *target) noexcept nogil:
    """Decodes a line that :func:`wrap_line` has encoded for RE2. Returns the end of the output.

    It removes the underscores or LFs that enclose characters, and turns each mark of a match boundary into an LF.
    """
    cdef uint32_t code_point = 0
    cdef size_t size
    while source < end:
        if source[0] != UNDERSCORE and source[0] != LINE_FEED or end - source < 3:
            target[0] = source[0]
            target += 1
            source += 1
            continue
        size = max(<size_t>1, decode(source + 1, end - source - 2, &code_point))
        memcpy(target, source + 1, size)
        if code_point == MARK:
            target[0] = LINE_FEED
        elif code_point == LINE_FEED:  # an underscore, or an invalid byte, which is never part of a match
            target[0] = UNDERSCORE
        target += size
        source += size + 2
    return target


cdef tuple convert(const uint8_t[::1] text, const int64_t[::1] offsets, const uint8_t *words):
    """Encodes lines so that RE2 finds Unicode word boundaries, or decodes them if ``words`` is NULL.

    ``words`` is the bitmap of word characters. Returns the new text and its line offsets.
    """
    cdef Py_ssize_t index, count = offsets.shape[0] - 1
    if count < 0 or offsets[0] < 0 or offsets[count] > text.shape[0]:
        raise ValueError("the line offsets do not fit the text: they are empty or out of bounds")
    for index in range(count):
        if offsets[index] > offsets[index + 1]:
            raise ValueError("the line offsets do not ascend")
    cdef bytes converted = PyBytes_FromStringAndSize(NULL, text.shape[0] if words == NULL else 3 * text.shape[0])
    new_offsets = array.array("q", [0]) * (count + 1)
    cdef int64_t[::1] ends = new_offsets
    cdef const uint8_t *start = &text[0] if text.shape[0] else <const uint8_t *>b""
    cdef uint8_t *out = converted
    cdef uint8_t *target = out
    with nogil:
        for index in range(count):
            if words == NULL:
                target = unwrap_line(start + offsets[index], start + offsets[index + 1], target)
            else:
                target = wrap_line(start + offsets[index], start + offsets[index + 1], words, target)
            ends[index + 1] = target - out
    return memoryview(converted)[: target - out], memoryview(new_offsets)


def wrap(const uint8_t[::1] text not None, const int64_t[::1] offsets not None, bytes word_bits not None):
    """Encodes lines so that RE2's ASCII word boundaries work for Unicode. Returns the new text and offsets.

    Args:
        text: the concatenated lines, without LFs.
        offsets: the start of each line and the end of the last line, as int64.
        word_bits: the bitmap of word characters, from :func:`class_bits`.
    """
    if len(word_bits) != CODE_POINTS // 8:
        raise ValueError(
            f"word_bits needs one bit per code point, got {len(word_bits)} bytes of bits for {CODE_POINTS} code "
            "points"
        )
    return convert(text, offsets, word_bits)


def unwrap(const uint8_t[::1] text not None, const int64_t[::1] offsets not None):
    """Decodes lines that :func:`wrap` has encoded for RE2. Returns the new text and its line offsets.

    The mark of a match boundary becomes an LF, and a byte that was not UTF-8 becomes an underscore.
    """
    return convert(text, offsets, NULL)
