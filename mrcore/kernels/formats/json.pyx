"""Parses JSON Lines into columns, and converts other JSON documents to JSON Lines.

See ``csrc/formats/mr_json.h`` and ``csrc/formats/mr_json_documents.h``.
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.formats cimport _c
from mrcore.kernels.values.columns cimport Columns, TextReader

# The names of the line errors, indexed by mr_json_fault.
FAULTS = ("", "structure", "duplicate", "too deep", "other type", "too large", "not utf-8", "bad escape",
          "control", "inexact", "missing")
PARSED = 2  # MR_JSON_PARSED
KEY_ROOM = 4096  # the size in bytes of each object's cache of previously seen keys


cdef list tree_of(paths):
    """Builds a trie of the columns' key paths, and returns its nodes, root first.

    Each node stands for a JSON object, and maps a key to ``(column index, child node index)``. Either may be
    ``MR_JSON_NONE``.
    """
    objects = [{}]
    for column, path in enumerate(paths):
        node = 0
        for key in path[:-1]:
            key_column, child = objects[node].get(key, (_c.MR_JSON_NONE, _c.MR_JSON_NONE))
            if child == _c.MR_JSON_NONE:
                child = len(objects)
                objects.append({})
                objects[node][key] = (key_column, child)
            node = child
        if path:
            objects[node][path[-1]] = (column, objects[node].get(path[-1], (0, _c.MR_JSON_NONE))[1])
    return objects


cdef size_t slots_for(size_t keys):
    """Returns the hash table size for a number of keys: a power of two that leaves it at most half full."""
    cdef size_t slots = 2
    while slots < 2 * keys:
        slots *= 2
    return slots


cdef class JsonReader(TextReader):
    """Parses JSON Lines into batches of columns.

    Args:
        columns: receives the values of the requested columns.
        paths: for each column, the keys that lead to its value. An empty path marks a JSON column that holds the whole
            line if the line has a key that no other column reads, and null otherwise.
        guessed: for each column, whether its type was inferred. A column declared as string accepts any value, as
            written.
        nulls: texts that mean null: strings without their quotes, numbers or bare words.
        parsed: for each numeric column, whether it also accepts quoted numbers, and missing-value markers as null.
        memory: the limit in bytes on one line's *marks*, the offsets of its brackets, commas, colons and strings.
        too_long: returns the exception for a line that exceeds this limit, given the line's size so far.
    """

    cdef _c.mr_json json
    cdef Pages memory, marks
    cdef bytearray masks
    cdef bytes names, expected
    cdef list null_texts
    cdef size_t marks_max, size
    cdef object too_long

    def __init__(self, Columns columns not None, paths, guessed=(), nulls=(), parsed=(), size_t memory=1 << 33,
                 too_long=MemoryError):
        cdef uint32_t count = columns.count, index
        cdef size_t key_count, key_cache, others
        cdef uint32_t *slots
        cdef _c.mr_json_null *null
        cdef _c.mr_json_key *key
        cdef _c.mr_json_object *tree
        cdef const uint8_t *name
        cdef uint8_t *is_guessed
        if len(paths) != count or len(set(paths)) != count:
            raise ValueError(f"expected {count} distinct key paths, one per column, got {paths}")
        memset(&self.json, 0, sizeof(_c.mr_json))
        super().__init__(columns)
        objects = tree_of(paths)
        key_count = sum([len(node) for node in objects])
        self.names = b"".join([key_name for node in objects for key_name in node])
        self.null_texts = [bytes(text) for text in nulls]
        others = 2 * _c.MR_JSON_OTHERS if () in paths else 0
        # One allocation holds, in this order: the trie's nodes and keys, the null markers, the table of unrequested
        # keys, the line offsets, `seen`, `first`, each node's hash slots, the column flags, and each node's key cache.
        self.memory = Pages(
            len(objects) * (sizeof(_c.mr_json_object) + KEY_ROOM) + key_count * sizeof(_c.mr_json_key)
            + len(self.null_texts) * sizeof(_c.mr_json_null) + others * sizeof(_c.mr_json_other)
            + (_c.MR_JSON_SCAN + 2 + 2 * count + sum([slots_for(len(node)) for node in objects])) * sizeof(uint32_t)
            + count + 1
        )
        tree = <_c.mr_json_object *>self.memory.address
        key = <_c.mr_json_key *>(tree + len(objects))
        null = <_c.mr_json_null *>(key + key_count)
        self.json.null = null
        self.json.nulls = len(self.null_texts)
        for text in self.null_texts:
            null.text.at = <const uint8_t *><const char *>text
            null.text.size = len(text)
            null += 1
        self.json.other = <_c.mr_json_other *>null
        self.json.marks.lines = <uint32_t *>(self.json.other + others)
        self.json.seen = self.json.marks.lines + _c.MR_JSON_SCAN + 2
        self.json.missing.first = self.json.seen + count
        slots = self.json.missing.first + count
        is_guessed = <uint8_t *>(slots + <size_t>sum([slots_for(len(node)) for node in objects]))
        name = <const uint8_t *><const char *>self.names
        key_cache = <size_t>(is_guessed + count)
        self.json.object = tree
        # Translate the trie to C structs.
        for node in objects:
            tree.wanted = key
            tree.wanted_count = len(node)
            tree.known_count = 0
            tree.slots = slots
            tree.slot_count = slots_for(len(node))
            tree.room = <uint8_t *>key_cache
            slots += tree.slot_count
            key_cache += KEY_ROOM
            tree.room_end = <uint8_t *>key_cache
            for text, (column, child) in node.items():
                key[0] = _c.mr_json_key(name, len(text), column, child)
                name += len(text)
                key += 1
            _c.mr_json_index(tree)
            tree += 1
        for index in range(count):
            is_guessed[index] = PARSED if parsed and parsed[index] else bool(guessed and guessed[index])
        self.masks = bytearray(_c.MR_JSON_SCAN // _c.MR_MASK_LANE * _c.MR_JSON_MASKS * sizeof(uint64_t))
        self.json.columns = count
        self.json.column = columns.column
        self.json.guessed = is_guessed
        self.json.rest = paths.index(()) if () in paths else _c.MR_JSON_NONE
        self.json.marks.mask = dispatch().mask_json
        self.json.marks.masks = <uint64_t *><uint8_t *>self.masks
        self.too_long = too_long
        self.marks_max = max(3 * _c.MR_JSON_SCAN, min(memory // sizeof(uint32_t), 0xFFFFFFFF))
        self._grow_marks(3 * _c.MR_JSON_SCAN)

    cdef int _grow_marks(self, size_t count) except -1:
        """Grows the array of structural character offsets to ``count`` entries, keeping its contents."""
        cdef Pages marks
        marks = Pages(count * sizeof(uint32_t))
        if self.marks is not None:
            memcpy(marks.address, self.marks.address, self.marks.size)
        self.marks = marks
        self.json.marks.at = <uint32_t *>marks.address
        self.json.marks.room = count
        return 0

    @property
    def blank_lines(self):
        """The number of blank lines that all calls of :meth:`read` have passed over."""
        return self.json.blank_lines

    def begin(self, const uint8_t[::1] data not None, size_t at=0):
        """Starts reading ``data`` at the line at offset ``at``. The data must not change until the next call."""
        self.open(data, at)
        self.json.spare = <uint8_t *>self.spare.address
        _c.mr_json_begin(&self.json, at)

    def read(self, size_t size, size_t stop, bint final):
        """Parses the next batch of lines from the first ``size`` bytes into the columns, and returns the row count.

        Args:
            stop: only lines that begin before this offset are read.
            final: whether no more data follows, so that the last line is complete.
        """
        cdef const uint8_t *text = &self.data[0] if self.data.shape[0] else NULL
        cdef _c.mr_status status
        self.check(size)
        self.size = size
        while True:
            with nogil:
                status = _c.mr_json_read(&self.json, text, size, stop, final, &self.columns.rows)
            if status == _c.MR_OK:
                break
            if self.json.marks.room >= self.marks_max:
                raise self.too_long(size - self.json.next)
            self._grow_marks(min(2 * <size_t>self.json.marks.room, self.marks_max))
        self.set_outcome(self.json.next, FAULTS[<int>self.json.fault], self.json.fault_at, self.json.fault_column,
                         _c.mr_json_row_end(&self.json))
        return self.columns.rows

    def expect(self, bytes flags not None, bint is_fault):
        """Sets whether rows should have the key of each of the first columns, and whether they are malformed if not."""
        self.expected = flags.ljust(self.json.columns, b"\0")
        self.json.missing.expected = self.expected
        self.json.missing.is_fault = is_fault

    def exempt(self, const uint8_t[::1] flags not None):
        """Sets, for each of the first rows of the next batch, whether it may lack the expected keys."""
        if flags.shape[0]:
            memcpy(self.json.missing.exempt, &flags[0], min(<size_t>flags.shape[0], sizeof(self.json.missing.exempt)))

    def missing(self):
        """Returns how many rows of the last batch lack an expected key, and by column the first row that lacks it."""
        cdef const uint32_t *first = self.json.missing.first
        cdef uint32_t column
        if not self.json.missing.rows:
            return 0, {}
        return self.json.missing.rows, {
            column: first[column] - 1 for column in range(self.json.columns) if first[column]
        }

    def take_rounded(self):
        """Returns and resets the report of numbers that lost digits when read as floats.

        Returns:
            Their count, and the offset, size and column of the first such number; or None if there were none.
        """
        cdef _c.mr_json_rounded rounded = self.json.rounded
        self.json.rounded.count = 0
        return (rounded.count, rounded.at, rounded.size, rounded.column) if rounded.count else None

    def excerpt(self, size_t start, size_t most):
        """Returns up to ``most`` bytes of the current text from offset ``start``, stopping at the end of the line."""
        return bytes(self.data[min(start, self.size) : min(start + most, self.size)]).partition(b"\n")[0]

    def starts(self, size_t base):
        """Returns the offset of each row of the last batch, plus ``base``."""
        cdef size_t row
        return [base + self.json.start[row] for row in range(self.columns.rows)]


def shapes_of(const uint8_t[::1] text not None):
    """Returns JSON Lines with the values normalized, so that lines with the same keys and types become equal.

    Missing-value markers and long ints are left unchanged.
    """
    cdef size_t size = text.shape[0]
    cdef bytearray buffer = bytearray(size)
    cdef uint8_t *out = <uint8_t *>buffer
    return out[:_c.mr_json_shapes(&text[0], size, out) if size else 0]


cdef class JsonPass:
    """The state of one pass over JSON text that arrives in chunks. Pass all chunks to the same method."""

    cdef _c.mr_json_scan_state place

    @property
    def is_open(self):
        """Whether the text so far ends inside a string, an object or an array."""
        return bool(self.place.depth or self.place.in_string or self.place.in_array)

    def lines(self, const uint8_t[::1] text not None):
        """Returns the next chunk as JSON Lines: a line per top-level value, or per element of a top-level array."""
        cdef size_t size = text.shape[0]
        cdef bytearray buffer = bytearray(2 * size)
        cdef uint8_t *out = <uint8_t *>buffer
        if size:
            with nogil:
                size = _c.mr_json_to_lines(&self.place, &text[0], size, out)
        return out[:size]

    def outline(self, const uint8_t[::1] text not None, uint64_t depth_max):
        """Returns the next chunk with arrays emptied, strings shortened, and objects beyond ``depth_max`` emptied."""
        cdef size_t size = text.shape[0]
        cdef bytearray buffer = bytearray(size)
        cdef uint8_t *out = <uint8_t *>buffer
        if size:
            with nogil:
                size = _c.mr_json_outline(&self.place, &text[0], size, depth_max, out)
        return out[:size]
