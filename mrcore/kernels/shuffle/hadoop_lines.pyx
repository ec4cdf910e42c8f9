"""Splits the lines of Hadoop Streaming programs into keys and values, partitions them, and joins them again.

All text consists of whole lines that end in LF. In the sort buffer and in run files, a line is stored as a record
(``csrc/shuffle/mr_record.h``) whose values are delimited by LF:

    sorted by bytes        key: the line's key         value: the line's value, LF
    sorted by key fields   key: the sort key           value: the whole line, LF

    sort key := field+                  one for each ``-k``; all bytes of a reversed field are inverted
    field    := 0                       the key has no such field
              | 1 byte* 0               text, with 1 added to each byte below LF
              | 1 number                as ``mr_line_key`` writes it for ``sort -n``

The options are the structs of :mod:`mrcore.stages.hadoop.job`.
"""
from libc.string cimport memchr, memcmp, memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.text._grep cimport mr_grep_count_lines, mr_string

cdef extern from "base/mr_key.h" nogil:
    uint64_t mr_word_at(const uint8_t *key, size_t size, size_t depth)

cdef extern from "shuffle/mr_record.h" nogil:
    const uint8_t *mr_record_decode_bytes(const uint8_t *at, const uint8_t *end, const uint8_t **key, size_t *size,
                                          const uint8_t **value, size_t *value_size)

cdef extern from "shuffle/mr_line_key.h" nogil:
    _c.mr_ordering MR_ORDERING_NUMERIC

cdef enum:
    LF = 10
    KEY_SLACK = 16  # bytes that must be readable from the start of a key (MR_RADIX_ADD_SLACK)
    SAMPLE_KEYS = 8192  # the capacity of the array that SortBuffer.sample_buffer() returns
    # Size of LineJoiner's output buffer, unless a single line needs more.
    OUT_BYTES = 256 << 10
    REPLACEMENT = 0xFFFD

cdef struct Text:
    const uint8_t *at
    size_t size

cdef struct KeySplit:
    Text separator
    size_t fields

cdef struct KeyField:
    size_t start_field
    size_t start_char
    size_t end_field
    size_t end_char
    bint is_numeric
    bint is_reversed


cdef inline Text text_of(bytes data):
    """Returns a pointer and size for ``data``, which the caller must keep alive."""
    return Text(<const uint8_t *>data, len(data))


cdef KeySplit split_of(split) except *:
    """Converts the options for splitting a line into key and value to a C struct, which borrows the separator."""
    if not split.separator or split.fields < 1:
        raise ValueError(
            f"invalid split of lines into key and value: {split!r} needs a separator and at least one key field"
        )
    cdef KeySplit key_split
    key_split.separator = text_of(split.separator)
    key_split.fields = split.fields
    return key_split


cdef bytearray fields_of(keys):
    """Converts ``-k`` options to an array of ``KeyField`` structs, stored in a bytearray."""
    cdef bytearray memory = bytearray(len(keys) * sizeof(KeyField))
    cdef KeyField *fields = <KeyField *><char *>memory
    for index, key in enumerate(keys):
        if key.start_field < 1 or key.start_char < 1:
            raise ValueError(f"invalid key field: {key!r} must start at a field and a character of at least 1")
        fields[index] = KeyField(key.start_field, key.start_char, key.end_field, key.end_char, key.is_numeric,
                                 key.is_reversed)
    return memory


# ---- lines and fields

def count_line_feeds(const uint8_t[::1] text not None):
    """Returns the number of LFs in ``text``. ``bytes.count`` would take as long as sorting the lines."""
    if not text.shape[0]:
        return 0
    return mr_grep_count_lines(mr_string(&text[0], text.shape[0])) - (text[text.shape[0] - 1] != LF)


cdef inline const uint8_t *find_separator(const uint8_t *cursor, const uint8_t *end, Text separator) noexcept nogil:
    """Returns a pointer to the first separator in ``[cursor, end)``, or NULL."""
    while <size_t>(end - cursor) >= separator.size:
        cursor = <const uint8_t *>memchr(cursor, separator.at[0], end - cursor - separator.size + 1)
        if cursor == NULL or separator.size == 1 or memcmp(cursor, separator.at, separator.size) == 0:
            return cursor
        cursor += 1
    return NULL


cdef inline const uint8_t *line_end(const uint8_t *cursor, const uint8_t *end) except NULL:
    """Returns a pointer to the first LF in ``[cursor, end)``. Raises CorruptionError if there is none."""
    cursor = <const uint8_t *>memchr(cursor, LF, end - cursor)
    if cursor == NULL:
        raise CorruptionError(
            "a line in the intermediate data of a streaming job has no line feed: run the job again"
        )
    return cursor


cdef inline const uint8_t *split_line(const KeySplit *split, const uint8_t *line, const uint8_t *end,
                                      size_t *key_size) noexcept nogil:
    """Sets a line's ``key_size``, and returns the start of its value. With too few separators, the line is the key."""
    cdef const uint8_t *cursor = line
    for _ in range(split.fields):
        cursor = find_separator(cursor, end, split.separator)
        if cursor == NULL:
            key_size[0] = end - line
            return end
        cursor += split.separator.size
    key_size[0] = cursor - split.separator.size - line
    return cursor


cdef bint find_field(Text key, Text separator, size_t number, size_t *start, size_t *size) noexcept nogil:
    """Sets ``start`` and ``size`` to the key's field ``number``, counted from 1. Returns False if it does not exist.

    Hadoop resumes its search one byte after the start of a separator, but adds the whole separator's size to each field
    offset. A multi-byte separator therefore shifts its fields. This function does the same, because the partition of a
    key depends on it.
    """
    cdef const uint8_t *cursor = key.at
    cdef const uint8_t *end = key.at + key.size
    cdef const uint8_t *separator_start
    start[0] = 0
    for _ in range(number - 1):
        separator_start = find_separator(cursor, end, separator)
        if separator_start == NULL:
            return False
        start[0] += separator_start - cursor + separator.size
        cursor = separator_start + 1
    separator_start = find_separator(cursor, end, separator)
    size[0] = (end if separator_start == NULL else separator_start) - cursor
    return True


cdef bint select_key_range(Text key, Text separator, const KeyField *field, Text *selected) noexcept nogil:
    """Sets ``selected`` to the key bytes that a ``-k`` option covers.

    Returns False if they start past the key's end.
    """
    cdef size_t start, stop, size
    if not find_field(key, separator, field.start_field, &start, &size):
        return False
    start += field.start_char - 1
    if start >= key.size:
        return False
    if field.end_field and find_field(key, separator, field.end_field, &stop, &size):
        stop = min(key.size, stop + (field.end_char or size))
    else:
        stop = key.size
    selected[0] = Text(key.at + start, max(start, stop) - start)
    return True


# ---- partitions

cdef inline uint32_t hash_bytes(uint32_t hash_code, Text text) noexcept nogil:
    """Extends ``hash_code`` over the signed bytes of ``text``, as Hadoop does, and returns the result."""
    cdef size_t index
    for index in range(text.size):
        hash_code = 31 * hash_code + <uint32_t><signed char>text.at[index]
    return hash_code


cdef inline size_t decode(const uint8_t *start, const uint8_t *end, uint32_t *code_point) noexcept nogil:
    """Decodes one UTF-8 character into ``code_point`` as Java does, and returns the number of bytes consumed.

    An invalid sequence decodes to a single U+FFFD.
    """
    cdef uint8_t first = start[0]
    cdef size_t index, size
    cdef uint32_t value
    if first < 0x80:
        code_point[0] = first
        return 1
    code_point[0] = REPLACEMENT
    if first < 0xC2 or first > 0xF4:
        return 1
    # The first byte determines the size and the valid range [low, high] of the second byte. That range excludes
    # overlong encodings and values above U+10FFFF.
    size = 2 if first < 0xE0 else 3 if first < 0xF0 else 4
    cdef uint8_t low = 0xA0 if first == 0xE0 else 0x90 if first == 0xF0 else 0x80
    cdef uint8_t high = 0x8F if first == 0xF4 else 0xBF
    value = first & (0x7F >> size)
    for index in range(1, size):
        if start + index == end or not low <= start[index] <= high:
            return index
        value = value << 6 | (start[index] & 0x3F)
        low = 0x80
        high = 0xBF
    if not 0xD800 <= value <= 0xDFFF:
        code_point[0] = value
    return size


cdef uint32_t hash_string(Text key) noexcept nogil:
    """Returns Java's ``String.hashCode()`` of a UTF-8 key, which is computed over UTF-16 code units."""
    cdef const uint8_t *cursor = key.at
    cdef uint32_t code_point
    cdef uint32_t hash_code = 0
    while cursor < key.at + key.size:
        cursor += decode(cursor, key.at + key.size, &code_point)
        if code_point > 0xFFFF:
            # Hash the high surrogate here, and the low surrogate below.
            hash_code = 31 * hash_code + 0xD7C0 + (code_point >> 10)
            code_point = 0xDC00 + (code_point & 0x3FF)
        hash_code = 31 * hash_code + code_point
    return hash_code


cdef Text replace_invalid_utf8(Text key, Scratch scratch) except *:
    """Returns the key with invalid UTF-8 replaced by U+FFFD. The result is in ``scratch`` unless the key is ASCII."""
    cdef size_t index, size
    cdef uint8_t all_bits = 0
    cdef uint32_t code_point
    for index in range(key.size):
        all_bits |= key.at[index]
    if all_bits < 0x80:
        return key
    scratch.used = 0
    index = 0
    while index < key.size:
        size = decode(key.at + index, key.at + key.size, &code_point)
        if code_point == REPLACEMENT:
            scratch.put(b"\xef\xbf\xbd", 3)
        else:
            scratch.put(key.at + index, size)
        index += size
    return Text(scratch.bytes, scratch.used)


cdef class LineSorter:
    """Adds lines to a sort buffer, using the partitioner and the sort order of a Hadoop Streaming job.

    Args:
        job: a :class:`mrcore.stages.hadoop.job.StreamingJob`.
        split: how the program that writes the lines separates keys from values.

    Attributes:
        lines: the number of lines added so far.
    """

    cdef SortBuffer buffer
    cdef object options  # owns the separators
    cdef KeySplit split
    cdef Text field_separator
    cdef bytearray sort_fields, partition_fields
    cdef size_t sort_count, partition_count
    cdef bint has_field_partitioner
    cdef _c.mr_key_field number_field
    cdef _c.mr_line_order number_order
    cdef Scratch scratch
    cdef readonly uint64_t lines

    def __init__(self, SortBuffer buffer not None, job, split):
        if not job.field_separator:
            raise ValueError("the separator of key fields is empty")
        self.buffer = buffer
        self.options = (job, split)
        self.split = split_of(split)
        self.field_separator = text_of(job.field_separator)
        self.sort_fields = fields_of(job.sort_fields)
        self.sort_count = len(job.sort_fields)
        self.has_field_partitioner = job.partition_fields is not None
        self.partition_fields = fields_of(job.partition_fields or ())
        self.partition_count = len(job.partition_fields or ())
        self.scratch = Scratch()
        # Numeric fields are encoded with a line order that has one key, equivalent to `sort -n`.
        memset(&self.number_field, 0, sizeof(_c.mr_key_field))
        self.number_field.start_field = 1
        self.number_field.start_char = 1
        self.number_field.ordering = MR_ORDERING_NUMERIC
        self.number_order = _c.mr_line_order(&self.number_field, 1, -1, LF, 0)

    def choose_ranges(self, const uint8_t[::1] text not None, uint64_t records):
        """Samples lines of ``text`` to choose the empty buffer's key ranges, sized for about ``records`` records."""
        cdef uint64_t *words = self.buffer.sample_buffer()
        cdef size_t count = 0
        cdef size_t position = 0
        cdef const uint8_t *end
        cdef Text key
        cdef size_t step = text.shape[0] // SAMPLE_KEYS
        while position < <size_t>text.shape[0] and count < SAMPLE_KEYS:
            key.at = &text[position]
            end = line_end(key.at, &text[0] + text.shape[0])
            if position >= count * step:
                split_line(&self.split, key.at, end, &key.size)
                if self.sort_count:
                    key = self.sort_key(key)
                words[count] = mr_word_at(key.at, key.size, 0)
                count += 1
            position = end + 1 - &text[0]
        self.buffer.set_ranges(count, records)

    def add(self, const uint8_t[::1] text not None, size_t start, long partition=-1):
        """Adds the lines of ``text[start:]`` until the buffer is full, and returns the offset at which it stopped.

        Args:
            partition: the partition for all lines, or -1 to partition them by key.

        Raises:
            MemoryError: a line is larger than the whole buffer.
        """
        if start >= <size_t>text.shape[0]:
            return start
        cdef const uint8_t *line = &text[start]
        cdef const uint8_t *stop = &text[0] + text.shape[0]
        cdef const uint8_t *end
        cdef const uint8_t *value
        cdef Text key
        cdef uint8_t padded[KEY_SLACK]
        cdef uint32_t chunks_needed = 0
        cdef uint64_t hash_code = max(partition, 0)
        cdef bint is_hashed = partition < 0 and self.buffer.radix.hashed > 1
        while line < stop:
            end = line_end(line, stop)
            key.at = line
            value = split_line(&self.split, line, end, &key.size)
            if is_hashed:
                hash_code = self.partition_hash(key) & 0x7FFFFFFF
            if self.sort_count:
                key = self.sort_key(key)
                value = line
            elif stop - line < KEY_SLACK:
                # Pad a key near the end of the text, because mr_radix_add() reads past a short key.
                memset(padded, 0, KEY_SLACK)
                key.at = <const uint8_t *>memcpy(padded, line, key.size)
            if _c.mr_radix_add(&self.buffer.radix, key.at, key.size, &hash_code, value, end + 1 - value,
                               &chunks_needed) != _c.MR_OK:
                if chunks_needed > self.buffer.radix.chunks:
                    raise MemoryError(f"a line of {end - line} bytes is larger than the sort buffer")
                break
            self.lines += 1
            line = end + 1
        return line - &text[0]

    cdef uint32_t partition_hash(self, Text key) except? 0xFFFFFFFF:
        """Returns the hash that Hadoop's HashPartitioner or KeyFieldBasedPartitioner computes for a key."""
        cdef const KeyField *fields = <const KeyField *><char *>self.partition_fields
        cdef uint32_t hash_code = 0
        cdef Text selected
        cdef size_t index
        if not self.has_field_partitioner:
            return hash_bytes(1, key)
        if not self.partition_count:
            return hash_string(key)
        key = replace_invalid_utf8(key, self.scratch)
        for index in range(self.partition_count):
            if select_key_range(key, self.field_separator, &fields[index], &selected):
                hash_code = hash_bytes(hash_code, selected)
        return hash_code

    cdef Text sort_key(self, Text key) except *:
        """Returns the normalized key for the job's ``-k`` options. It is valid until ``scratch`` is reused.

        A missing field is the byte 0. Any other field is the byte 1, then an encoded number or 0-terminated text.
        """
        cdef const KeyField *fields = <const KeyField *><char *>self.sort_fields
        cdef Text selected
        cdef uint8_t *out
        cdef size_t number, index, size
        self.scratch.used = 0
        for number in range(self.sort_count):
            if not select_key_range(key, self.field_separator, &fields[number], &selected):
                out = reserve_scratch(self.scratch, 1 + KEY_SLACK)
                out[0] = 0
                size = 1
            elif fields[number].is_numeric:
                if selected.size and selected.at[0] in b" \t":  # unlike GNU sort, Hadoop skips no blanks
                    selected.size = 0
                out = reserve_scratch(self.scratch,
                                      1 + _c.mr_line_key_bound(&self.number_order, selected.size) + KEY_SLACK)
                out[0] = 1
                size = 1 + _c.mr_line_key(&self.number_order, selected.at, selected.size, out + 1)
            else:
                size = selected.size + 2
                out = reserve_scratch(self.scratch, size + KEY_SLACK)
                out[0] = 1
                # A key contains no LF, so shifting the bytes below LF up by one frees 0 for the terminator.
                for index in range(selected.size):
                    out[1 + index] = selected.at[index] + (selected.at[index] < LF)
                out[size - 1] = 0
            if fields[number].is_reversed:
                for index in range(size):
                    out[index] = ~out[index]
            self.scratch.used += size
        return Text(self.scratch.bytes, self.scratch.used)


cdef class LineJoiner:
    """Writes keys and values as lines, with a separator between them even if the value is empty.

    Each block that it yields is a view of one buffer, which the next block overwrites.

    Args:
        split: how the input lines, or the lines stored in records, separate keys from values.
        separator: the separator between key and value in the output.
        has_sort_keys: whether the records are sorted by key fields, so that their values are whole lines.

    Attributes:
        lines: the number of lines written.
        groups: the number of groups of consecutive equal keys in the records.
    """

    cdef object options  # owns the separators
    cdef KeySplit split
    cdef Text separator
    cdef bint has_sort_keys
    cdef bytearray out
    cdef size_t filled
    cdef Scratch last_key
    cdef readonly uint64_t lines, groups

    def __init__(self, split, bytes separator not None, bint has_sort_keys=False):
        self.options = (split, separator)
        self.split = split_of(split)
        self.separator = text_of(separator)
        self.has_sort_keys = has_sort_keys
        self.out = bytearray(OUT_BYTES)
        self.last_key = Scratch()

    cdef inline bint put(self, Text key, const uint8_t *value, const uint8_t *end) except -1:
        """Appends a line whose value ends with the LF at ``end``. Returns False if the output buffer is full."""
        cdef size_t value_size = end + 1 - value
        cdef size_t size = key.size + self.separator.size + value_size
        if self.filled + size > <size_t>len(self.out):
            if self.filled:
                return False
            self.out = bytearray(size)
        cdef uint8_t *out = <uint8_t *><char *>self.out + self.filled
        memcpy(out, key.at, key.size)
        if self.separator.size == 1:
            out[key.size] = self.separator.at[0]
        else:
            memcpy(out + key.size, self.separator.at, self.separator.size)
        memcpy(out + size - value_size, value, value_size)
        self.filled += size
        self.lines += 1
        return True

    cdef object take_block(self):
        """Returns a view of the buffered lines, and marks the output buffer as empty."""
        block = memoryview(self.out)[:self.filled]
        self.filled = 0
        if len(self.out) > OUT_BYTES:  # it had grown for one long line
            self.out = bytearray(OUT_BYTES)
        return block

    cdef inline int count_group(self, Text key) except -1:
        """Counts a new group if ``key`` differs from the previous key."""
        cdef Scratch last = self.last_key
        if not self.groups or key.size != last.used or (key.size and memcmp(key.at, last.bytes, key.size)):
            self.groups += 1
            last.used = 0
            if key.size:
                last.put(key.at, key.size)
        return 0

    cdef const uint8_t *put_lines(self, const uint8_t *line, const uint8_t *stop, bint counts_groups) except NULL:
        """Appends lines until the output buffer is full, and returns a pointer to the first unwritten line."""
        cdef const uint8_t *end
        cdef const uint8_t *value
        cdef Text key
        while line < stop:
            end = line_end(line, stop)
            key.at = line
            value = split_line(&self.split, line, end, &key.size)
            if not self.put(key, value, end):
                break
            if counts_groups:
                self.count_group(key)
            line = end + 1
        return line

    cdef const uint8_t *put_values(self, Text key, const uint8_t *value, const uint8_t *stop) except NULL:
        """Appends a line per value until the buffer is full, and returns a pointer to the first unwritten value."""
        cdef const uint8_t *end
        if self.has_sort_keys:
            return self.put_lines(value, stop, True)
        self.count_group(key)
        while value < stop:
            end = line_end(value, stop)
            if not self.put(key, value, end):
                break
            value = end + 1
        return value

    def of_lines(self, const uint8_t[::1] text not None):
        """Yields the lines of ``text`` in blocks, with the output separator between each key and value."""
        if not text.shape[0]:
            return
        cdef const uint8_t *line = &text[0]
        cdef const uint8_t *stop = line + text.shape[0]
        while line < stop:
            line = self.put_lines(line, stop, False)
            yield self.take_block()

    def of_records(self, const uint8_t[::1] block not None):
        """Yields the lines of a block of records.

        Raises:
            CorruptionError: a record is malformed.
        """
        if not block.shape[0]:
            return
        cdef const uint8_t *cursor = &block[0]
        cdef const uint8_t *stop = cursor + block.shape[0]
        cdef Text key, values
        while cursor < stop:
            cursor = next_record(cursor, stop, &key, &values)
            values.at = self.put_values(key, values.at, cursor)
            while values.at < cursor:
                yield self.take_block()
                values.at = self.put_values(key, values.at, cursor)
        if self.filled:
            yield self.take_block()

    def values_by_key(self, const uint8_t[::1] block not None):
        """Yields ``(key, LF-terminated values)`` pairs for a block of records. A key may appear in several pairs."""
        if not block.shape[0]:
            return
        cdef const uint8_t *cursor = &block[0]
        cdef const uint8_t *stop = cursor + block.shape[0]
        cdef const uint8_t *end
        cdef const uint8_t *value
        cdef Text key, values
        while cursor < stop:
            cursor = next_record(cursor, stop, &key, &values)
            if not self.has_sort_keys:
                yield key.at[:key.size], values.at[:values.size]
                continue
            while values.at < cursor:
                end = line_end(values.at, cursor)
                value = split_line(&self.split, values.at, end, &key.size)
                yield values.at[:key.size], value[:end + 1 - value]
                values.at = end + 1


cdef inline const uint8_t *next_record(const uint8_t *cursor, const uint8_t *stop, Text *key, Text *values) except NULL:
    """Decodes the record at ``cursor`` into ``key`` and ``values``, and returns a pointer to the next record."""
    cursor = mr_record_decode_bytes(cursor, stop, &key.at, &key.size, &values.at, &values.size)
    if cursor == NULL:
        raise CorruptionError("a record of a streaming job is malformed: run the job again")
    return cursor
