"""Parses the headers of WARC records (``csrc/corpus/mr_warc.h``)."""
from mrcore.kernels.base._c cimport mr_string, uint8_t, uint64_t


cdef extern from "corpus/mr_warc.h" nogil:
    ctypedef struct mr_warc_header:
        mr_string type, id, url, date
        uint64_t length
        size_t size
    int mr_warc_parse(const uint8_t *record, size_t size, mr_warc_header *header)

INCOMPLETE = 1


def parse_header(const uint8_t[::1] record not None):
    """Returns the header at the start of some bytes, or else the number of its ``mr_warc_fault``.

    A header is its size, the length of the content, and the record's type, id, URL and date.
    """
    cdef mr_warc_header header
    cdef int fault = mr_warc_parse(&record[0], record.shape[0], &header) if record.shape[0] else INCOMPLETE
    if fault:
        return fault
    return (
        header.size, header.length, bytes_of(header.type), bytes_of(header.id), bytes_of(header.url),
        bytes_of(header.date),
    )


cdef bytes bytes_of(mr_string value):
    return value.at[:value.size] if value.size else b""
