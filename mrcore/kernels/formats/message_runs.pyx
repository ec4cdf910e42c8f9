"""Extracts the payloads of a client library's message objects, in one pass while they are in the CPU cache."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.string cimport memchr, memcmp, memcpy, memset


def values_of_run(list messages not None, Py_ssize_t start, error, value, partition, topic=None):
    """Returns the values of consecutive messages from index ``start``, up to an error or a change of partition.

    ``error``, ``value``, ``partition`` and ``topic`` are unbound methods of the message class. If ``topic`` is None,
    all messages are assumed to have the same topic.
    """
    cdef list values = []
    cdef Py_ssize_t index
    first_partition = partition(messages[start])
    first_topic = None if topic is None else topic(messages[start])
    for index in range(start, len(messages)):
        message = messages[index]
        if error(message) is not None:
            break
        number = partition(message)
        if number is not first_partition and number != first_partition:
            break
        if topic is not None and topic(message) != first_topic:
            break
        values.append(value(message))
    return values


def join_lines(list values not None):
    """Returns the values joined as LF-terminated lines, and whether every value starts with ``{``.

    Returns ``(None, False)`` if a value contains a line feed, or is not bytes.
    """
    cdef size_t total = 0, size
    cdef const char *data
    cdef char *out
    cdef bint are_objects = True
    for value in values:
        if not PyBytes_CheckExact(value):
            return None, False
        total += PyBytes_GET_SIZE(value) + 1
    text = PyBytes_FromStringAndSize(NULL, total)
    out = PyBytes_AS_STRING(text)
    for value in values:  # nothing in these loops runs Python code, which could change the list
        data = PyBytes_AS_STRING(value)
        size = PyBytes_GET_SIZE(value)
        if memchr(data, b"\n", size) != NULL:
            return None, False
        are_objects = are_objects and data[0] == b"{"  # bytes end with a NUL, so an empty value has a first byte
        memcpy(out, data, size)
        out[size] = b"\n"
        out += size + 1
    return text, are_objects


def split_lines(bytes text not None):
    """Returns the LF-terminated lines without their LF. Faster than ``bytes.split``, which scans byte by byte."""
    cdef const char *start = text
    cdef const char *end = start + len(text)
    cdef const char *line_feed = <const char *>memchr(start, b"\n", end - start)
    cdef list lines = []
    while line_feed != NULL:
        lines.append(start[:line_feed - start])
        start = line_feed + 1
        line_feed = <const char *>memchr(start, b"\n", end - start)
    return lines


def object_tails(lines, tuple hidden not None):
    """Returns each JSON object with its opening brace replaced by a comma, so it can be appended to other members.

    For example, ``{"a":1}`` becomes ``,"a":1}``. Top-level members whose key is in ``hidden`` are overwritten with
    spaces. These keys include their quotes.
    """
    cdef list tails = []
    cdef bytes line, key
    cdef char *text
    cdef Py_ssize_t size, comma, start, end
    for line in lines:
        size = len(line)
        tail = PyBytes_FromStringAndSize(NULL, size)
        tails.append(tail)
        text = PyBytes_AS_STRING(tail)
        memcpy(text, PyBytes_AS_STRING(line), size)
        comma = 0
        while comma < size and (comma == 0 or text[comma] == b","):
            start = comma + 1
            while text[start] in b" \t\r":  # bytes end with a NUL
                start += 1
            text[comma] = c' ' if comma == 0 and text[start] == b"}" else c','
            end = _member_end(text, start, size)
            for key in hidden:
                if len(key) < end - start and memcmp(text + start, PyBytes_AS_STRING(key), len(key)) == 0:
                    memset(text + comma, c' ', end - comma)
            comma = end
    return tails


cdef Py_ssize_t _member_end(const char *text, Py_ssize_t offset, Py_ssize_t size) noexcept:
    """Returns the offset of the comma or bracket after the JSON member at ``offset``, or ``size`` if there is none."""
    cdef Py_ssize_t depth = 0
    while offset < size:
        if text[offset] == b'"':
            offset += 1
            while offset < size and text[offset] != b'"':
                if text[offset] == b"\\":
                    offset += 1
                offset += 1
        elif text[offset] in b"{[":
            depth += 1
        elif text[offset] in b",]}":
            if depth == 0:
                return offset
            depth -= text[offset] != b","
        offset += 1
    return size
