"""Replaces e-mail and public IPv4 addresses in texts (``csrc/corpus/mr_addresses.h``)."""
from libc.string cimport memcmp

from mrcore.kernels.base._c cimport mr_string, uint8_t
from mrcore.kernels.corpus.documents cimport Documents


cdef extern from "corpus/mr_addresses.h" nogil:
    mr_string mr_find_email(const uint8_t *text, size_t size, size_t start)
    mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t start)


cdef mr_string find(bint is_email, mr_string text, size_t start, mr_string replacement) noexcept:
    """Returns the next address that is not the replacement itself, so that a masked address is not counted again."""
    cdef mr_string address
    while True:
        address = mr_find_email(text.at, text.size, start) if is_email else mr_find_ipv4(text.at, text.size, start)
        if not address.size or address.size != replacement.size or memcmp(address.at, replacement.at, address.size):
            return address
        start = address.at + address.size - text.at


def mask_text(bytes text not None, bint is_email, bytes replacement not None):
    """Returns a text with its e-mail addresses replaced, or else its IPv4 addresses."""
    cdef mr_string whole = mr_string(text, len(text))
    cdef mr_string new = mr_string(replacement, len(replacement))
    cdef mr_string address = find(is_email, whole, 0, new)
    cdef size_t start = 0
    cdef list pieces = []
    while address.size:
        pieces.append(text[start:address.at - whole.at])
        start = address.at + address.size - whole.at
        address = find(is_email, whole, start, new)
    return replacement.join([*pieces, text[start:]])


def mask_batch(Documents batch not None, bint is_email, bytes replacement not None):
    """Does the same to the texts of a batch; returns the index of each changed one, with the number of addresses."""
    cdef mr_string new = mr_string(replacement, len(replacement))
    cdef mr_string text, address
    cdef size_t index, start, count
    cdef size_t used = 0
    cdef size_t old_start = 0
    cdef list counts = []
    batch.check_texts()
    for index in range(batch.count):
        text = mr_string(batch.texts.bytes + old_start, batch.ends[index + 1] - old_start)
        old_start = batch.ends[index + 1]
        start = 0
        count = 0
        while batch.reasons[index] is None:
            address = find(is_email, text, start, new)
            if not address.size:
                break
            used = batch.spare.append(used, text.at + start, address.at - text.at - start)
            used = batch.spare.append(used, new.at, new.size)
            start = address.at + address.size - text.at
            count += 1
        used = batch.spare.append(used, text.at + start, text.size - start)
        batch.ends[index + 1] = used
        if count:
            counts.append((index, count))
    batch.texts, batch.spare = batch.spare, batch.texts
    return counts
