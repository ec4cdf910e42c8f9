"""Takes the values out of the message objects of a client library, in one pass and while they are in the cache."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.string cimport memchr, memcpy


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
