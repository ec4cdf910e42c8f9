"""Takes the values out of the message objects of a client library, in one pass and while they are in the cache."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.string cimport memchr, memcmp, memcpy, memset


def values_of_run(list messages not None, Py_ssize_t start, error, value, partition, topic=None):
    """Returns the values of the messages from an index on that have no error, and are of one partition.

    The other arguments are the methods of a message. Without ``topic``, all are of one topic.
    """
    cdef list values = []
    cdef Py_ssize_t index
    own_partition = partition(messages[start])
    own_topic = None if topic is None else topic(messages[start])
    for index in range(start, len(messages)):
        message = messages[index]
        if error(message) is not None:
            break
        number = partition(message)
        if number is not own_partition and number != own_partition:
            break
        if topic is not None and topic(message) != own_topic:
            break
        values.append(value(message))
    return values


def join_lines(list values not None):
    """Returns the text in which each value is a line, and whether all begin with a brace.

    The text is None if a value has a line feed, or is not bytes.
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
    """Returns the lines that end with a line feed, without it. ``bytes.split`` compares one byte at a time."""
    cdef const char *at = text
    cdef const char *end = at + len(text)
    cdef const char *line_feed = <const char *>memchr(at, b"\n", end - at)
    cdef list lines = []
    while line_feed != NULL:
        lines.append(at[:line_feed - at])
        at = line_feed + 1
        line_feed = <const char *>memchr(at, b"\n", end - at)
    return lines


def object_tails(lines, tuple hidden not None):
    """Returns each JSON object as the text that continues another one: a comma takes the place of its brace.

    Its own members with a key in ``hidden``, which are written with their quotes, become blanks.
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


cdef Py_ssize_t _member_end(const char *text, Py_ssize_t at, Py_ssize_t size) noexcept:
    """Returns the offset of the comma or bracket behind a member; ``size`` if there is none."""
    cdef Py_ssize_t depth = 0
    while at < size:
        if text[at] == b'"':
            at += 1
            while at < size and text[at] != b'"':
                if text[at] == b"\\":
                    at += 1
                at += 1
        elif text[at] in b"{[":
            depth += 1
        elif text[at] in b",]}":
            if depth == 0:
                return at
            depth -= text[at] != b","
        at += 1
    return size
