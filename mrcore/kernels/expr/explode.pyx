"""Expands list columns into one row per element (``csrc/expr/mr_explode.h``)."""
from mrcore.kernels.base._c cimport MR_TYPE_BINARY, MR_TYPE_JSON, mr_column, mr_status, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, pack_uint32_array
from mrcore.kernels.expr.list_functions cimport error_of, mr_list_fault
from mrcore.kernels.values.cells cimport CellCodec, mr_layout
from mrcore.kernels.values.columns cimport Columns

from mrcore.errors import with_code_of
from mrcore.kernels.expr.list_functions import cell_error
from mrcore.kernels.values.cell_types import is_nested, layout_in, logical_type


cdef extern from "expr/mr_explode.h" nogil:
    ctypedef struct mr_exploded:
        const mr_layout *layout
        int keeps_cells
    ctypedef struct mr_explode:
        uint32_t columns, lists
        const uint32_t *places
        mr_exploded *left
        int empty_as_null, keep_nulls
        size_t row
        int is_open
        uint8_t *spare
        mr_list_fault fault
    mr_status mr_explode_next(mr_explode *, const mr_column *, size_t, mr_column *, size_t *)


cdef class Exploder:
    """Expands the list columns of each batch into one row per element.

    Args:
        types: the types of the input columns.
        lists: ``(column index, name, element type)`` for each column to explode.
        empty_as_null: whether a row whose first list is empty gives a row with null elements, instead of no row.
        keep_nulls: whether a row whose first list is null gives a row with null elements, instead of no row.
    """

    cdef mr_explode state
    cdef Columns output
    cdef Pages spare
    cdef bytearray places, left
    cdef tuple lists
    cdef dict layouts  # column index -> layout, for lists stored as binary cells instead of JSON
    cdef list codecs

    def __init__(self, types, lists, bint empty_as_null=False, bint keep_nulls=True):
        self.lists = tuple(lists)
        kinds = {index: kind for index, _, kind in self.lists}
        if not kinds or len(kinds) < len(self.lists) or not all([0 <= index < len(types) for index in kinds]):
            raise ValueError(
                f"expected one or more distinct lists among {len(types)} columns, got {self.lists}"
            )
        self.output = Columns([kinds.get(index, kind) for index, kind in enumerate(types)])
        self.spare = Pages()
        self.places = pack_uint32_array(list(kinds))
        self.left = bytearray(len(kinds) * sizeof(mr_exploded))
        self.state.columns = self.output.count
        self.state.lists = len(kinds)
        self.state.places = <const uint32_t *><uint8_t *>self.places
        self.state.left = <mr_exploded *><uint8_t *>self.left
        self.state.empty_as_null = empty_as_null
        self.state.keep_nulls = keep_nulls
        self.layouts = {index: layout_in(types[index]) for index in kinds if is_nested(types[index])}
        self.codecs = []
        for number, (index, _, kind) in enumerate(self.lists):
            if index in self.layouts:
                self.set_cell_layout(&self.state.left[<size_t>number], self.layouts[index], kind)

    cdef int set_cell_layout(self, mr_exploded *column, layout, str kind) except -1:
        """Configures ``column`` to read binary-encoded lists with the given layout and element type."""
        if layout.kind != "list" or not (is_nested(kind) or kind == layout.children[0].plain_type):
            raise ValueError(
                f"cannot explode values of kind {layout.kind}: expected lists with elements of type {kind}"
            )
        cdef CellCodec codec = CellCodec(layout)
        self.codecs.append(codec)
        column.layout = codec.nodes
        column.keeps_cells = is_nested(kind)
        return 0

    cdef object error_of_fault(self):
        """Returns the exception that describes the kernel's last failure."""
        cdef const mr_list_fault *fault = &self.state.fault
        index, name, kind = self.lists[fault.number]
        if index in self.layouts:
            cell = (<const char *>fault.text.at)[:fault.text.size]
            error = cell_error(fault.kind, cell, self.layouts[index], logical_type(kind), 0, "")
        else:
            error = error_of(fault, logical_type(kind), "")
        return with_code_of(error, OverflowError(f"explode({name!r}): {error}"))

    cdef int begin(self, Columns columns) except -1:
        """Checks the column types of a new batch, and resets the kernel to its first row."""
        cdef size_t index, row, size = 1
        if columns.count != self.output.count:
            raise ValueError(f"the batch has {columns.count} columns, not {self.output.count} as expected")
        list_indexes = [spec[0] for spec in self.lists]
        for index in range(columns.count):
            is_json = index in list_indexes and index not in self.layouts
            if is_json:
                expected_type = MR_TYPE_JSON
            elif index in list_indexes:
                expected_type = MR_TYPE_BINARY
            else:
                expected_type = self.output.column[index].type
            if columns.column[index].type != expected_type:
                raise ValueError(
                    f"column {index} of the batch does not have the type that the Exploder was created for"
                )
            for row in range(columns.rows if is_json else 0):
                size += columns.column[index].strings[row].size
        self.spare.reserve(size)  # only written when a string has to be unescaped
        self.state.spare = <uint8_t *>self.spare.address
        self.state.row = 0
        self.state.is_open = False
        self.output.owner = (columns, self.spare)
        self.output.decode = columns.decode
        return 0

    def run(self, Columns columns not None):
        """Yields the exploded rows of a batch as new batches, each valid until the next is requested.

        Raises:
            OverflowError: a value is not a list, an element has the wrong type, or the lists of a row differ in length.
        """
        self.begin(columns)
        while True:
            if mr_explode_next(&self.state, columns.column, columns.rows, self.output.column, &self.output.rows):
                raise self.error_of_fault()
            if not self.output.rows:
                return
            yield self.output
