"""Makes a row of each element of lists (``csrc/expr/mr_explode.h``)."""
from mrcore.kernels.base._c cimport MR_TYPE_BINARY, MR_TYPE_JSON, mr_column, mr_status, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, numbers_of
from mrcore.kernels.expr.list_functions cimport error_of, mr_list_fault
from mrcore.kernels.values.cells cimport CellCodec, mr_layout
from mrcore.kernels.values.columns cimport Columns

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
    """Explodes batches.

    Args:
        types: of their columns.
        lists: for each column that explodes, its index, its name, and the type of its elements.
        empty_as_null, keep_nulls: a row whose first list is empty, or null, gives a row of nulls; else none.
    """

    cdef mr_explode state
    cdef Columns made
    cdef Pages spare
    cdef bytearray places, left
    cdef tuple lists
    cdef dict layouts  # of the columns with cells, by index
    cdef list codecs

    def __init__(self, types, lists, bint empty_as_null=False, bint keep_nulls=True):
        self.lists = tuple(lists)
        kinds = {index: kind for index, _, kind in self.lists}
        if not kinds or len(kinds) < len(self.lists) or not all([0 <= index < len(types) for index in kinds]):
            raise ValueError(f"lists {self.lists} among {len(types)} columns")
        self.made = Columns([kinds.get(index, kind) for index, kind in enumerate(types)])
        self.spare = Pages()
        self.places = numbers_of(list(kinds))
        self.left = bytearray(len(kinds) * sizeof(mr_exploded))
        self.state.columns = self.made.count
        self.state.lists = len(kinds)
        self.state.places = <const uint32_t *><uint8_t *>self.places
        self.state.left = <mr_exploded *><uint8_t *>self.left
        self.state.empty_as_null = empty_as_null
        self.state.keep_nulls = keep_nulls
        self.layouts = {index: layout_in(types[index]) for index in kinds if is_nested(types[index])}
        self.codecs = []
        for number, (index, _, kind) in enumerate(self.lists):
            if index in self.layouts:
                self.take_cells(&self.state.left[<size_t>number], self.layouts[index], kind)

    cdef int take_cells(self, mr_exploded *column, layout, str kind) except -1:
        if layout.kind != "list" or not (is_nested(kind) or kind == layout.children[0].plain_type):
            raise ValueError(f"cells of kind {layout.kind} have no elements of type {kind}")
        cdef CellCodec codec = CellCodec(layout)
        self.codecs.append(codec)
        column.layout = codec.nodes
        column.keeps_cells = is_nested(kind)
        return 0

    cdef object error_of_fault(self):
        cdef const mr_list_fault *fault = &self.state.fault
        index, name, kind = self.lists[fault.number]
        if index in self.layouts:
            cell = (<const char *>fault.text.at)[:fault.text.size]
            error = cell_error(fault.kind, cell, self.layouts[index], logical_type(kind), 0, "")
        else:
            error = error_of(fault, logical_type(kind), "")
        return OverflowError(f"explode({name!r}): {error}")

    cdef int begin(self, Columns columns) except -1:
        cdef size_t index, row, size = 1
        if columns.count != self.made.count:
            raise ValueError(f"{columns.count} columns, not {self.made.count}")
        places = [one[0] for one in self.lists]
        for index in range(columns.count):
            is_json = index in places and index not in self.layouts
            wanted = MR_TYPE_JSON if is_json else MR_TYPE_BINARY if index in places else self.made.column[index].type
            if columns.column[index].type != wanted:
                raise ValueError(f"column {index} has another type")
            for row in range(columns.rows if is_json else 0):
                size += columns.column[index].strings[row].size
        self.spare.reserve(size)  # only strings with escapes touch it
        self.state.spare = <uint8_t *>self.spare.address
        self.state.row = 0
        self.state.is_open = False
        self.made.owner = (columns, self.spare)
        self.made.decode = columns.decode
        return 0

    def run(self, Columns columns not None):
        """Yields the rows of a batch in batches, each valid until the next one.

        Raises:
            OverflowError: see :func:`mrcore.kernels.expr.list_functions.list_error`.
        """
        self.begin(columns)
        while True:
            if mr_explode_next(&self.state, columns.column, columns.rows, self.made.column, &self.made.rows):
                raise self.error_of_fault()
            if not self.made.rows:
                return
            yield self.made
