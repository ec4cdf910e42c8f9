"""Normalized sort keys of lines, for the orderings of GNU sort (``csrc/shuffle/mr_line_key.h``)."""
from libc.string cimport memchr, memset

from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.shuffle cimport _c

# In the order of mr_ordering.
cdef tuple ORDERINGS = ("text", "numeric", "general-numeric", "human-numeric", "month", "version")
cdef tuple IGNORED = ("", "nondictionary", "nonprinting")  # in the order of mr_ignore


cdef class LineKeys:
    """Computes the normalized keys of lines for a :class:`mrcore.formats.text.line_order.LineOrder`.

    Other kernels pass the ``order`` attribute to ``mr_line_key``.

    Raises:
        ValueError, OverflowError: the order is invalid.
    """

    def __init__(self, order):
        cdef size_t index
        if order.terminator not in (0, 10) or not (order.separator is None or 0 <= order.separator <= 255):
            raise ValueError(
                f"invalid terminator or separator in {order!r}: the terminator must be NUL or LF, and the separator "
                "one byte or None"
            )
        self.order.separator = -1 if order.separator is None else order.separator
        self.order.terminator = order.terminator
        self.order.record_size = order.record_size
        self.order.field_count = 0
        self.fields = bytearray(len(order.keys) * sizeof(_c.mr_key_field))
        cdef _c.mr_key_field *fields = <_c.mr_key_field *><char *>self.fields
        for index in range(len(order.keys)):
            set_field(&fields[index], order.keys[index], order.record_size != 0)
        self.order.fields = fields
        self.order.field_count = len(order.keys)
        self.has_last_resort = order.has_last_resort
        self.reverse = order.reverse

    def bound(self, size_t size):
        """Returns an upper bound on the key size for a line of up to ``size`` bytes."""
        return _c.mr_line_key_bound(&self.order, size)

    def key(self, bytes line not None):
        """Returns the normalized key of a line, without GNU sort's last-resort comparison of the whole line.

        Raises:
            ValueError: the line contains its terminator, or is a record of the wrong size.
        """
        cdef const uint8_t *text = line
        cdef size_t size = len(line)
        cdef size_t record_size = self.order.record_size
        cdef bint is_invalid
        if record_size:
            is_invalid = size != record_size
        else:
            is_invalid = memchr(text, self.order.terminator, size) != NULL
        if is_invalid:
            raise ValueError(f"expected one line or record, without a terminator, got {line[:80]!r}")
        return key_of(&self.order, text, size)

    def full_key(self, bytes line not None):
        """Returns :meth:`key`, followed by the whole line as a tie-breaker if the order has a last-resort comparison.

        A stable sort by these bytes sorts the lines.
        """
        key = self.key(line)
        if not self.has_last_resort:
            return key
        if not self.reverse:
            return key + line
        # In reverse order, encode the whole line as one reversed key field.
        cdef _c.mr_key_field field
        memset(&field, 0, sizeof(field))
        field.start_field = 1
        field.start_char = 1
        field.reverse = 1
        cdef _c.mr_line_order whole_line_order = self.order
        whole_line_order.fields = &field
        whole_line_order.field_count = 1
        return key + key_of(&whole_line_order, line, len(line))


cdef bytes key_of(const _c.mr_line_order *order, const uint8_t *line, size_t size):
    """Returns the normalized key of a line as bytes."""
    cdef bytearray buffer = bytearray(_c.mr_line_key_tight_bound(order, line, size))
    cdef char *out = buffer
    return out[:_c.mr_line_key(order, line, size, <uint8_t *>out)]


cdef int set_field(_c.mr_key_field *field, key, bint is_record) except -1:
    """Copies a sort key's options into ``field``, and validates them. ``is_record`` means fixed-size records."""
    field.start_field = key.start_field
    field.start_char = key.start_char
    field.end_field = key.end_field
    field.end_char = key.end_char
    field.skip_start_blanks = key.skip_start_blanks
    field.skip_end_blanks = key.skip_end_blanks
    field.ordering = <_c.mr_ordering><int>ORDERINGS.index(key.ordering)
    field.ignore = <_c.mr_ignore><int>IGNORED.index(key.ignore)
    field.ignore_case = key.ignore_case
    field.reverse = key.reverse
    if not field.start_field or not field.start_char or (key.ignore and key.ordering not in ("text", "version")):
        raise ValueError(
            f"invalid sort key: {key!r}: start positions count from 1, and only text and version orderings can "
            "ignore characters"
        )
    cdef bint is_range = field.start_field == 1 and field.end_field == (field.end_char > 0)
    if is_record and (not is_range or field.skip_start_blanks or field.skip_end_blanks):
        raise ValueError(f"the key of a record must be a range of bytes, got {key!r}")
    return 0
