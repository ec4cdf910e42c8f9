"""Converts encoded values (cells, ``csrc/values/mr_cell.h``) from and to Arrow, from JSON, and to Python objects.

This module works on raw buffer addresses, which :mod:`mrcore.formats.arrow.arrow_cells` supplies, so it does not depend
on pyarrow.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.bytearray cimport PyByteArray_FromStringAndSize, PyByteArray_Resize
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memcmp, memcpy

from mrcore.kernels.base._c cimport (
    MR_CORRUPT, MR_NEED_ROOM, MR_OK, MR_TYPE_DATE, MR_TYPE_TIMESTAMP, mr_column, mr_status, mr_type_is_text,
)
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport object_of

import functools
import json

from mrcore.errors import CorruptionError
from mrcore.kernels.values import cell_objects, cell_types


cdef extern from "values/mr_cell_arrow.h" nogil:
    ctypedef struct mr_arrow_source:
        const uint8_t *valid
        const uint8_t *values
        const uint8_t *text
        uint64_t offset, length, text_size
        uint32_t offset_width, list_size
    ctypedef struct mr_arrow_target:
        uint8_t *valid
        uint8_t *values
        uint8_t *text
        uint64_t length, nulls, text_size
        uint32_t offset_width, list_size
    mr_status mr_cells_from_arrow(
        const mr_layout *, const mr_arrow_source *, int, size_t *, size_t, const uint8_t *, mr_room_left *, uint64_t *
    )
    mr_status mr_cell_to_arrow(const mr_layout *, mr_arrow_target *, mr_string, int)


cdef extern from "values/mr_cell_json.h" nogil:
    ctypedef enum mr_list_style:
        MR_LIST_NAMES
    mr_status mr_cell_from_json(const mr_layout *, mr_string, mr_room_left *)
    mr_status mr_json_normalize(mr_string, mr_list_style, mr_room_left *)


cdef extern from "values/mr_wide.h" nogil:
    enum:
        MR_WIDE_BYTES
    ctypedef long long mr_wide  # really a 128-bit integer
    bint mr_wide_load(mr_string cell, mr_wide *value)
    void mr_wide_store(uint8_t *cell, mr_wide value)
    mr_wide mr_wide_power(unsigned exponent)


cdef enum:
    SPARE = 256  # extra bytes that a JSON conversion may need beyond the size of its result
    OFFSET_MAX = 0x7FFFFFFF
    DAY_MS = 86_400_000


cdef object corruption_error():
    return CorruptionError("a nested value in an intermediate file is corrupt: run the job again")


cdef inline bint is_valid(const uint8_t *bits, size_t index) noexcept:
    """Returns bit ``index`` of an Arrow validity bitmap. A NULL bitmap means that all values are valid."""
    return bits == NULL or bits[index >> 3] >> (index & 7) & 1


cdef inline bint is_null(const mr_column *column, size_t row) noexcept:
    return column.nulls and column.null[row]


cdef inline uint8_t *start_of(bytearray memory) noexcept:
    return <uint8_t *>memory


cdef inline mr_room_left free_space_in(bytearray memory, size_t used) noexcept:
    """Returns the bounds of the part of ``memory`` after its first ``used`` bytes."""
    return mr_room_left(start_of(memory) + used, start_of(memory) + len(memory))


cdef mr_column *encoded_column(Columns columns, uint32_t index) except NULL:
    """Returns the column at ``index``. Raises ValueError unless it exists and holds byte strings."""
    if index >= columns.count or not mr_type_is_text(columns.column[index].type):
        raise ValueError(f"column {index} does not exist or does not hold encoded values")
    return &columns.column[index]


cdef object copy_bitmap(const uint8_t *valid, size_t offset, size_t rows):
    """Returns a copy of ``rows`` bits of a validity bitmap, starting at bit ``offset``, or None if it is NULL."""
    if valid == NULL:
        return None
    cdef bytearray bits = bytearray((rows + 7) >> 3)
    cdef size_t row
    if not offset & 7:
        memcpy(start_of(bits), valid + (offset >> 3), len(bits))
        return bits
    for row in range(rows):
        start_of(bits)[row >> 3] |= <uint8_t>(is_valid(valid, offset + row) << (row & 7))
    return bits


cdef class CellCodec:
    """Encodes and decodes nested values that have a given :class:`mrcore.kernels.values.cell_types.Layout`."""

    def __init__(self, layout):
        self.memory = bytearray(len(layout.nodes()) * sizeof(mr_layout))
        self.nodes = <mr_layout *>start_of(self.memory)
        self.keys = []
        self.names = []
        self.decoders = []
        self.add(layout, "")

    cdef int add(self, layout, name) except -1:
        """Appends a layout and its descendants to ``nodes`` in pre-order. ``name`` is its field name in a struct."""
        cdef size_t first = len(self.names)
        cdef mr_layout *node = &self.nodes[first]
        cdef bytes key = json.dumps(name, ensure_ascii=False).encode() + b":"
        self.keys.append(key)
        self.names.append(name)
        self.decoders.append(cell_objects.leaf_decoder(layout))
        kind = "opaque" if layout.kind in ("time", "duration") else layout.kind
        node.kind = <mr_layout_kind><int>cell_types.KINDS.index(kind)
        node.width = layout.width
        node.children = len(layout.children)
        node.scale = layout.scale
        node.is_zoned = bool(layout.zone)
        node.ticks = cell_types.TICKS_PER_SECOND.get(layout.unit) or (DAY_MS if layout.width == 8 else 1)
        node.key = mr_string(<const uint8_t *><const char *>key, len(key))
        for index, child in enumerate(layout.children):
            self.add(child, layout.names[index] if layout.names else "")
        node.nodes = len(self.names) - first
        return 0

    def decode(self, bytes cell not None):
        """Decodes an encoded value to the same Python object that pyarrow would produce.

        Raises:
            CorruptionError: the bytes are not a valid value of this layout.
        """
        cdef mr_string encoded = mr_string(<const uint8_t *>PyBytes_AS_STRING(cell), len(cell))
        if not mr_cell_fits(self.nodes, encoded):
            raise corruption_error()
        try:
            return self.object_at(0, encoded)
        except UnicodeDecodeError:
            raise corruption_error() from None

    cdef object object_at(self, size_t node, mr_string cell):
        """Decodes a value with the layout ``nodes[node]``: a struct to a dict, a map entry to a tuple, and so on."""
        cdef const mr_layout *layout = &self.nodes[node]
        cdef size_t child = node + 1
        cdef mr_members members
        cdef mr_string member
        cdef dict fields = None
        cdef list values = None
        if cell.at == NULL:
            return None
        if mr_layout_is_leaf(layout):
            return self.leaf_at(node, cell)
        if not mr_members_open(&members, layout, cell):
            raise corruption_error()
        if layout.kind == MR_LAYOUT_STRUCT:
            fields = {}
        else:
            values = []
        while members.count:
            if not mr_members_take(&members, &self.nodes[child], &member):
                raise corruption_error()
            if fields is None:
                values.append(self.object_at(child, member))
            else:
                fields[self.names[child]] = self.object_at(child, member)
            # List elements share one layout. For fields, skip this field's subtree to reach the next one.
            if layout.kind != MR_LAYOUT_LIST:
                child += self.nodes[child].nodes
        if fields is not None:
            return fields
        return values if layout.kind == MR_LAYOUT_LIST else tuple(values)

    cdef object leaf_at(self, size_t node, mr_string leaf):
        """Decodes a scalar with the layout ``nodes[node]`` to a Python object."""
        cdef const mr_layout *layout = &self.nodes[node]
        cdef int64_t count = 0
        if layout.kind == MR_LAYOUT_STRING:
            return PyUnicode_DecodeUTF8(<const char *>leaf.at, leaf.size, NULL)
        if layout.kind == MR_LAYOUT_INT:
            return mr_cell_int(leaf)
        if layout.kind == MR_LAYOUT_FLOAT:
            return mr_cell_float(leaf)
        if layout.kind == MR_LAYOUT_UINT:
            return mr_cell_uint(leaf)
        if layout.kind == MR_LAYOUT_BOOL:
            return leaf.at[0] != 0
        decode = self.decoders[node]
        if layout.kind == MR_LAYOUT_DATE or layout.kind == MR_LAYOUT_TIMESTAMP:
            if not mr_cell_time(layout, leaf, &count):
                raise corruption_error()
            if decode is None:
                return object_of(MR_TYPE_DATE if layout.kind == MR_LAYOUT_DATE else MR_TYPE_TIMESTAMP, count)
        raw = PyBytes_FromStringAndSize(<const char *>leaf.at, leaf.size)
        return raw if decode is None else decode(raw)

    def from_arrow(self, arrays, size_t size, bint checks_values):
        """Encodes each value of an Arrow array, and returns the three buffers of a ``large_binary`` array.

        Args:
            arrays: for each node of the layout, the fields of ``mr_arrow_source``, with addresses for pointers.
            size: an estimate of the total encoded size in bytes.
            checks_values: whether to check that text is UTF-8, and that times are in the years 1 to 9999.

        Raises:
            ValueError: the offsets of a value are invalid. The exception's argument is the value's index.
            OverflowError: a value fails the check, or has 2 GiB or more. The argument is again its index.
        """
        cdef bytearray memory = bytearray(len(self.names) * sizeof(mr_arrow_source))
        cdef mr_arrow_source *source = <mr_arrow_source *>start_of(memory)
        cdef size_t valid, values, text, node, row = 0
        cdef mr_room_left free_space
        cdef mr_status status = MR_NEED_ROOM
        if len(arrays) != len(self.names):
            raise TypeError(
                f"expected one Arrow array per node of the layout, got {len(arrays)} arrays for {len(self.names)} "
                "nodes"
            )
        for node, (valid, values, text, offset, length, text_size, offset_width, list_size) in enumerate(arrays):
            source[node] = mr_arrow_source(
                <const uint8_t *>valid, <const uint8_t *>values, <const uint8_t *>text, offset, length, text_size,
                offset_width, list_size,
            )
        cdef bytearray offsets = bytearray((source.length + 1) * sizeof(uint64_t))
        cdef uint64_t *starts = <uint64_t *>start_of(offsets)
        cdef bytearray cells = PyByteArray_FromStringAndSize(NULL, size + SPARE)
        while True:
            free_space = free_space_in(cells, starts[row])
            status = mr_cells_from_arrow(
                self.nodes, source, checks_values, &row, source.length, start_of(cells), &free_space, starts + 1
            )
            if status != MR_NEED_ROOM:
                break
            PyByteArray_Resize(cells, len(cells) + len(cells) // 2)
        if status:
            raise ValueError(row) if status == MR_CORRUPT else OverflowError(row)
        return copy_bitmap(source.valid, source.offset, source.length), offsets, cells

    def to_arrow(self, shapes, size_t rows, size_t offset, size_t valid, size_t offsets, size_t text):
        """Decodes values to Arrow arrays. Returns the length, null count and three buffers for each layout node.

        Args:
            shapes: for each node, ``offset_width`` and ``list_size`` of ``mr_arrow_target``.
            rows, offset, valid, offsets, text: the length, offset and buffer addresses of the ``binary`` array that
                holds the encoded values.

        Raises:
            CorruptionError: an encoded value is corrupt.
            OverflowError: an array is too long for the width of its offsets.
        """
        cdef size_t node, row, count = len(self.names)
        cdef bytearray memory = bytearray(count * sizeof(mr_arrow_target))
        cdef mr_arrow_target *target = <mr_arrow_target *>start_of(memory)
        cdef const uint32_t *starts = <const uint32_t *>offsets + offset
        cdef const uint8_t *base = <const uint8_t *>text if text else start_of(memory)  # a NULL pointer would mean null
        cdef mr_string cell
        cdef int is_filling
        for node in range(count):
            target[node].offset_width, target[node].list_size = shapes[node]
        # The first pass only measures the arrays. The second pass allocates and fills them.
        for is_filling in range(2):
            if is_filling:
                arrays = [allocate_buffers(&self.nodes[node], &target[node]) for node in range(count)]
            for row in range(rows):
                cell = mr_string(NULL, 0)
                if is_valid(<const uint8_t *>valid, offset + row):
                    cell = mr_string(base + starts[row], starts[row + 1] - starts[row])
                if mr_cell_to_arrow(self.nodes, target, cell, is_filling):
                    raise corruption_error()
        return arrays

    def from_json(self, size_t rows, size_t offset, size_t valid, size_t offsets, size_t text):
        """Converts a ``binary`` array of JSON texts to one of encoded values, and returns its three buffers.

        The arguments are the input array's length, offset and buffer addresses. Returns None if a value does not have
        this layout, or needs the Python fallback.
        """
        cdef const uint32_t *json_offsets = <const uint32_t *>offsets + offset
        cdef bytearray cell_offsets = bytearray((rows + 1) * sizeof(uint32_t))
        cdef uint32_t *starts = <uint32_t *>start_of(cell_offsets)
        cdef bytearray cells = PyByteArray_FromStringAndSize(NULL, json_offsets[rows] - json_offsets[0] + SPARE)
        cdef size_t row = 0
        cdef mr_room_left free_space
        cdef mr_status status
        while row < rows:
            free_space = free_space_in(cells, starts[row])
            status = MR_OK
            if is_valid(<const uint8_t *>valid, offset + row):
                status = mr_cell_from_json(
                    self.nodes,
                    mr_string(<const uint8_t *>text + json_offsets[row], json_offsets[row + 1] - json_offsets[row]),
                    &free_space,
                )
            if status == MR_NEED_ROOM:
                PyByteArray_Resize(cells, 2 * len(cells))
            elif status or free_space.at - start_of(cells) > OFFSET_MAX:
                return None
            else:
                row += 1
                starts[row] = <uint32_t>(free_space.at - start_of(cells))
        return copy_bitmap(<const uint8_t *>valid, offset, rows), cell_offsets, cells


cdef tuple allocate_buffers(const mr_layout *layout, mr_arrow_target *target):
    """Allocates an Arrow array's buffers for the sizes measured in ``target``, and resets those counters.

    Returns the length, the null count and the three buffers. Call it for a parent before its children, which follow
    ``target`` in memory.
    """
    cdef uint64_t end = target[1].length if layout.kind == MR_LAYOUT_LIST else target.text_size
    cdef size_t bitmap_size = (target.length + 7) >> 3
    cdef size_t size = bitmap_size if layout.kind == MR_LAYOUT_BOOL else target.length * layout.width
    if target.offset_width == sizeof(uint32_t) and end > OFFSET_MAX:
        raise OverflowError(f"{end:,} elements or bytes in one array overflow Arrow's 32-bit offsets")
    cdef bytearray valid = bytearray(bitmap_size) if target.nulls else None
    cdef bytearray values = bytearray(size or (target.length + 1) * target.offset_width)
    cdef bytearray text = PyByteArray_FromStringAndSize(NULL, target.text_size)
    array = target.length, target.nulls, valid, values, text
    target.valid = NULL if valid is None else start_of(valid)
    target.values = start_of(values)
    target.text = start_of(text)
    target.length = 0
    target.nulls = 0
    target.text_size = 0
    return array


@functools.lru_cache(256)
def codec_of(layout):
    """Returns the :class:`CellCodec` of a layout."""
    return CellCodec(layout)


@functools.lru_cache(256)
def decoder_of(str kind not None):
    """Returns a function that decodes the bytes of a JSON, nested, UUID or wider-than-int64 value to an object.

    ``kind`` is one of the column types of :mod:`mrcore.kernels.values.cell_types`.
    """
    if cell_types.is_nested(kind):
        return codec_of(cell_types.layout_in(kind)).decode
    return cell_objects.decode_text if kind == cell_types.JSON_TEXT else cell_objects.wide_decoder(kind)


def wide_from_arrow(size_t rows, size_t offset, size_t valid, size_t values, size_t width):
    """Encodes an Arrow array of ``decimal128`` (``width`` 16) or ``uint64`` (``width`` 8) as 16-byte values.

    Returns the three buffers of a ``large_binary`` array, as :meth:`CellCodec.from_arrow` does.
    """
    cdef bytearray offsets = bytearray((rows + 1) * sizeof(uint64_t))
    cdef bytearray cells = PyByteArray_FromStringAndSize(NULL, rows * MR_WIDE_BYTES)
    cdef mr_wide units
    cdef size_t row
    if width != sizeof(uint64_t) and width != MR_WIDE_BYTES:
        raise ValueError(f"expected numbers of 8 or 16 bytes, got numbers of {width} bytes")
    for row in range(rows):
        if width == MR_WIDE_BYTES:
            memcpy(&units, <const uint8_t *>values + (offset + row) * MR_WIDE_BYTES, MR_WIDE_BYTES)
        else:
            units = (<const uint64_t *>values)[offset + row]
        mr_wide_store(start_of(cells) + row * MR_WIDE_BYTES, units)
        (<uint64_t *>start_of(offsets))[row + 1] = (row + 1) * MR_WIDE_BYTES
    return copy_bitmap(<const uint8_t *>valid, offset, rows), offsets, cells


def wide_to_arrow(size_t rows, size_t offset, size_t valid, size_t offsets, size_t text, unsigned precision):
    """Decodes encoded 128-bit numbers to an Arrow array of ``decimal128``, or of ``uint64`` if ``precision`` is 0.

    The input is given as for :meth:`CellCodec.to_arrow`. Returns the validity bitmap and the values, or None if a
    number does not fit.
    """
    cdef const uint32_t *starts = <const uint32_t *>offsets + offset
    cdef size_t row, width = MR_WIDE_BYTES if precision else sizeof(uint64_t)
    cdef bytearray values = bytearray(rows * width)
    cdef mr_wide units, limit = mr_wide_power(min(precision, 38))
    for row in range(rows):
        if not is_valid(<const uint8_t *>valid, offset + row):
            continue
        if not mr_wide_load(mr_string(<const uint8_t *>text + starts[row], starts[row + 1] - starts[row]), &units):
            return None
        if not (-limit < units < limit if precision else units >> 64 == 0):
            return None
        memcpy(start_of(values) + row * width, &units, width)
    return copy_bitmap(<const uint8_t *>valid, offset, rows), values


cdef class JsonNormalizer:
    """Validates the JSON in a column, and rewrites it in canonical form (``csrc/values/mr_cell_json.h``).

    Args:
        normalize: the Python fallback for texts that native code cannot normalize. It returns the canonical text, or
            None if the text is not valid JSON.
    """

    cdef bytearray texts  # the canonical texts that differ from their input
    cdef object normalize

    def __init__(self, normalize):
        self.normalize = normalize
        self.texts = bytearray()

    def run(self, Columns columns not None, uint32_t index):
        """Normalizes column ``index`` in place, and returns the indices of the rows that are not valid JSON.

        The rewritten texts are valid until the next call.
        """
        cdef mr_column *column = encoded_column(columns, index)
        cdef size_t[1024] starts
        cdef size_t row, size, used = 0
        cdef list invalid_rows = []
        cdef mr_string text
        cdef mr_room_left free_space
        cdef mr_status status
        assert columns.rows <= 1024
        for row in range(columns.rows):
            text = column.strings[row]
            starts[row] = <size_t>-1
            if is_null(column, row):
                continue
            size = text.size + SPARE
            status = MR_NEED_ROOM
            while status == MR_NEED_ROOM:
                self.reserve(used + size)
                free_space = free_space_in(self.texts, used)
                status = mr_json_normalize(text, MR_LIST_NAMES, &free_space)
                size = 2 * (len(self.texts) - used)
            if status:
                canonical = self.normalize((<const char *>text.at)[:text.size])
                if canonical is None:
                    invalid_rows.append(row)
                    continue
                self.reserve(used + len(canonical))
                free_space = free_space_in(self.texts, used)
                mr_room_put(&free_space, PyBytes_AS_STRING(canonical), len(canonical))
            size = free_space.at - start_of(self.texts) - used
            if size != text.size or memcmp(start_of(self.texts) + used, text.at, size):
                starts[row] = used
                column.strings[row].size = size
                used += size
        for row in range(columns.rows):  # set the pointers last, because `texts` may move when it grows
            if starts[row] != <size_t>-1:
                column.strings[row].at = start_of(self.texts) + starts[row]
        return invalid_rows

    cdef inline int reserve(self, size_t size) except -1:
        if size > <size_t>len(self.texts):
            PyByteArray_Resize(self.texts, size + size // 4)
        return 0
