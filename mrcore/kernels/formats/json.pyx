"""Reads JSON lines into columns (``csrc/formats/mr_json.h``), and makes lines of other JSON
(``csrc/formats/mr_json_documents.h``).
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.formats cimport _c
from mrcore.kernels.values.columns cimport Columns, TextReader

# What is wrong with a line, by the number in mr_json.h.
FAULTS = ("", "structure", "duplicate", "too deep", "other type", "too large", "not utf-8", "bad escape",
          "control", "inexact")
PARSED = 2  # MR_JSON_PARSED
KEY_ROOM = 4096  # bytes of keys that each object remembers


cdef list tree_of(paths):
    """Returns the objects in which the columns are: for each a dict of its keys, with their column and object."""
    objects = [{}]
    for column, path in enumerate(paths):
        at = 0
        for key in path[:-1]:
            found, inner = objects[at].get(key, (_c.MR_JSON_NONE, _c.MR_JSON_NONE))
            if inner == _c.MR_JSON_NONE:
                inner = len(objects)
                objects.append({})
                objects[at][key] = (found, inner)
            at = inner
        if path:
            objects[at][path[-1]] = (column, objects[at].get(path[-1], (0, _c.MR_JSON_NONE))[1])
    return objects


cdef size_t slots_for(size_t keys):
    cdef size_t slots = 2
    while slots < 2 * keys:
        slots *= 2
    return slots


cdef class JsonReader(TextReader):
    """Reads JSON lines.

    Args:
        columns: takes the values of the wanted columns.
        paths: for each column, the keys that lead to it; none: the column, which is of JSON, has the whole line if that
            has a key that no other column wants, and else null.
        guessed: for each column, whether its type was guessed. Strings whose type was not take all values as written.
        nulls: texts that stand for null: strings without their quotes, numbers or words.
        parsed: for each column of numbers, whether it also takes these in quotes, and markers of missing ones as null.
        memory: bytes for the marks of one line: its brackets, commas, colons and strings.
        too_long: makes the error for a line that has more, of the number of its bytes so far.
    """

    cdef _c.mr_json json
    cdef Pages memory, marks
    cdef bytearray masks
    cdef bytes names
    cdef list null_texts
    cdef size_t marks_max, size
    cdef object too_long

    def __init__(self, Columns columns not None, paths, guessed=(), nulls=(), parsed=(), size_t memory=1 << 33,
                 too_long=MemoryError):
        cdef uint32_t count = columns.count, index
        cdef size_t keys, at, others
        cdef uint32_t *slots
        cdef _c.mr_json_null *null
        cdef _c.mr_json_key *key
        cdef _c.mr_json_object *tree
        cdef const uint8_t *name
        cdef uint8_t *is_guessed
        if len(paths) != count or len(set(paths)) != count:
            raise ValueError(f"{count} columns at {paths}")
        memset(&self.json, 0, sizeof(_c.mr_json))
        super().__init__(columns)
        objects = tree_of(paths)
        keys = sum([len(wanted) for wanted in objects])
        self.names = b"".join([one for wanted in objects for one in wanted])
        self.null_texts = [bytes(text) for text in nulls]
        others = 2 * _c.MR_JSON_OTHERS if () in paths else 0
        self.memory = Pages(
            len(objects) * (sizeof(_c.mr_json_object) + KEY_ROOM) + keys * sizeof(_c.mr_json_key)
            + len(self.null_texts) * sizeof(_c.mr_json_null) + others * sizeof(_c.mr_json_other)
            + (_c.MR_JSON_SCAN + 2 + count + sum([slots_for(len(wanted)) for wanted in objects])) * sizeof(uint32_t)
            + count + 1
        )
        tree = <_c.mr_json_object *>self.memory.address
        key = <_c.mr_json_key *>(tree + len(objects))
        null = <_c.mr_json_null *>(key + keys)
        self.json.null = null
        self.json.nulls = len(self.null_texts)
        for text in self.null_texts:
            null.text.at = <const uint8_t *><const char *>text
            null.text.size = len(text)
            null += 1
        self.json.other = <_c.mr_json_other *>null
        self.json.marks.lines = <uint32_t *>(self.json.other + others)
        self.json.seen = self.json.marks.lines + _c.MR_JSON_SCAN + 2
        slots = self.json.seen + count
        is_guessed = <uint8_t *>(slots + <size_t>sum([slots_for(len(wanted)) for wanted in objects]))
        name = <const uint8_t *><const char *>self.names
        at = <size_t>(is_guessed + count)
        self.json.object = tree
        for wanted in objects:
            tree.wanted = key
            tree.wanted_count = len(wanted)
            tree.known_count = 0
            tree.slots = slots
            tree.slot_count = slots_for(len(wanted))
            tree.room = <uint8_t *>at
            slots += tree.slot_count
            at += KEY_ROOM
            tree.room_end = <uint8_t *>at
            for text, (column, inner) in wanted.items():
                key[0] = _c.mr_json_key(name, len(text), column, inner)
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
        self._give_marks(3 * _c.MR_JSON_SCAN)

    cdef int _give_marks(self, size_t count) except -1:
        cdef Pages marks
        marks = Pages(count * sizeof(uint32_t))
        if self.marks is not None:
            memcpy(marks.address, self.marks.address, self.marks.size)
        self.marks = marks
        self.json.marks.at = <uint32_t *>marks.address
        self.json.marks.room = count
        return 0

    def begin(self, const uint8_t[::1] data not None, size_t at=0):
        """Begins at the line at offset ``at`` of a text, which must not change until another one is begun."""
        self.open(data, at)
        self.json.spare = <uint8_t *>self.spare.address
        _c.mr_json_begin(&self.json, at)

    def read(self, size_t size, size_t stop, bint final):
        """Reads the next rows of the first ``size`` bytes; see :meth:`mrcore.kernels.formats.csv.CsvReader.read`."""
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
            self._give_marks(min(2 * <size_t>self.json.marks.room, self.marks_max))
        self.say(self.json.next, FAULTS[<int>self.json.fault], self.json.fault_at, self.json.fault_column,
                 _c.mr_json_row_end(&self.json))
        return self.columns.rows

    def take_rounded(self):
        """Returns how many numbers have lost digits as floats since the last call, and of the first one offset, size
        and column; None if none has."""
        cdef _c.mr_json_rounded rounded = self.json.rounded
        self.json.rounded.count = 0
        return (rounded.count, rounded.at, rounded.size, rounded.column) if rounded.count else None

    def excerpt(self, size_t start, size_t most):
        """Returns bytes of the text that was read last, up to the end of their line."""
        return bytes(self.data[min(start, self.size) : min(start + most, self.size)]).partition(b"\n")[0]

    def starts(self, size_t base):
        """Returns ``base`` plus the offset of each row that was read last."""
        cdef size_t row
        return [base + self.json.start[row] for row in range(self.columns.rows)]


def shapes_of(const uint8_t[::1] text not None):
    """Returns lines of which those with the same keys and types are equal. Markers and long ints stay as they are."""
    cdef size_t size = text.shape[0]
    cdef bytearray made = bytearray(size)
    cdef uint8_t *out = <uint8_t *>made
    return out[:_c.mr_json_shapes(&text[0], size, out) if size else 0]


cdef class JsonPass:
    """One pass over a text of JSON that comes in pieces. All pieces go to the same method."""

    cdef _c.mr_json_place place

    @property
    def is_open(self):
        """Whether the text so far ends inside a string, an object or an array."""
        return bool(self.place.depth or self.place.in_string or self.place.in_array)

    def lines(self, const uint8_t[::1] text not None):
        """Returns the next piece with a line for each row: each value, and each element of a top-level array."""
        cdef size_t size = text.shape[0]
        cdef bytearray made = bytearray(2 * size)
        cdef uint8_t *out = <uint8_t *>made
        if size:
            with nogil:
                size = _c.mr_json_to_lines(&self.place, &text[0], size, out)
        return out[:size]

    def outline(self, const uint8_t[::1] text not None, uint64_t depth_max):
        """Returns the next piece with empty arrays and short strings; objects deeper than ``depth_max`` are empty."""
        cdef size_t size = text.shape[0]
        cdef bytearray made = bytearray(size)
        cdef uint8_t *out = <uint8_t *>made
        if size:
            with nogil:
                size = _c.mr_json_outline(&self.place, &text[0], size, depth_max, out)
        return out[:size]
