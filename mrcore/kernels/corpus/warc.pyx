"""Parses the headers of WARC records (``csrc/corpus/mr_warc.h``)."""
from libc.string cimport memchr

from mrcore.kernels.base._c cimport mr_string, uint8_t, uint64_t


cdef extern from "corpus/mr_warc.h" nogil:
    ctypedef struct mr_warc_header:
        mr_string type, id, url, date, segment
        uint64_t length
        size_t size
    int mr_warc_parse(const uint8_t *record, size_t size, mr_warc_header *header)

INCOMPLETE = 1


def parse_header(const uint8_t[::1] record not None):
    """Parses the WARC header at the start of ``record``.

    Returns:
        ``(header size, content length, lower-case record type, id, URL, date, segment number)``, or an
        ``mr_warc_fault`` code if the header is incomplete or malformed.
    """
    cdef mr_warc_header header
    cdef int fault = mr_warc_parse(&record[0], record.shape[0], &header) if record.shape[0] else INCOMPLETE
    if fault:
        return fault
    return (
        header.size, header.length, unfolded(header.type).lower(), unfolded(header.id), unfolded(header.url),
        unfolded(header.date), unfolded(header.segment),
    )


cdef bytes unfolded(mr_string value):
    """Returns a header value with each line break and the blanks around it as one space (WARC 1.1, section 4)."""
    if not value.size:
        return b""
    cdef bytes text = value.at[:value.size]
    if memchr(value.at, ord("\n"), value.size):
        return b" ".join([line.strip(b" \t\r") for line in text.split(b"\n")])
    return text
