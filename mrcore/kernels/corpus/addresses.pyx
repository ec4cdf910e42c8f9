"""Replaces e-mail and public IPv4 addresses in texts (``csrc/corpus/mr_addresses.h``)."""
from libc.string cimport memcmp

from mrcore.kernels.base._c cimport mr_string, uint8_t
from mrcore.kernels.corpus.documents cimport Documents


cdef extern from "corpus/mr_addresses.h" nogil:
    mr_string mr_find_email(const uint8_t *text, size_t size, size_t start)
    mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t start)


cdef mr_string find_address(bint is_email, mr_string text, size_t start, mr_string replacement) noexcept:
    """Returns the next e-mail or IPv4 address at or after ``start``, or an empty string if there is none.

    Skips addresses that equal the replacement, so that a masked address is not counted again.
    """
    cdef mr_string address
    while True:
        address = mr_find_email(text.at, text.size, start) if is_email else mr_find_ipv4(text.at, text.size, start)
        if not address.size or address.size != replacement.size or memcmp(address.at, replacement.at, address.size):
            return address
        start = address.at + address.size - text.at


def mask_text(bytes text not None, bint is_email, bytes replacement not None):
    """Returns the text with all e-mail addresses replaced or, without ``is_email``, all public IPv4 addresses."""
    cdef mr_string source = mr_string(text, len(text))
    cdef mr_string mask = mr_string(replacement, len(replacement))
    cdef mr_string address = find_address(is_email, source, 0, mask)
    cdef size_t start = 0
    cdef list pieces = []
    while address.size:
        pieces.append(text[start:address.at - source.at])
        start = address.at + address.size - source.at
        address = find_address(is_email, source, start, mask)
    return replacement.join([*pieces, text[start:]])


def mask_batch(Documents batch not None, bint is_email, bytes replacement not None):
    """Replaces the e-mail addresses or, without ``is_email``, the public IPv4 addresses in a batch's kept documents.

    Returns ``(index, number of addresses)`` for each changed document.
    """
    cdef mr_string mask = mr_string(replacement, len(replacement))
    cdef mr_string text, address
    cdef size_t index, start, count
    cdef size_t used = 0
    cdef size_t old_start = 0
    cdef list counts = []
    batch.check_texts()
    # Copy all texts to the spare buffer, replacing addresses on the way, then swap the buffers.
    for index in range(batch.count):
        text = mr_string(batch.texts.bytes + old_start, batch.ends[index + 1] - old_start)
        old_start = batch.ends[index + 1]
        start = 0
        count = 0
        while batch.reasons[index] is None:
            address = find_address(is_email, text, start, mask)
            if not address.size:
                break
            used = batch.spare.append(used, text.at + start, address.at - text.at - start)
            used = batch.spare.append(used, mask.at, mask.size)
            start = address.at + address.size - text.at
            count += 1
        used = batch.spare.append(used, text.at + start, text.size - start)
        batch.ends[index + 1] = used
        if count:
            counts.append((index, count))
    batch.texts, batch.spare = batch.spare, batch.texts
    return counts
