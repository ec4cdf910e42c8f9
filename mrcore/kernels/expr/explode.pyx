"""Makes a row of each element of lists (``csrc/expr/mr_explode.h``)."""
from mrcore.kernels.base._c cimport MR_TYPE_JSON, mr_column, mr_status, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, numbers_of
from mrcore.kernels.expr.list_functions cimport error_of, mr_list_fault
from mrcore.kernels.values.columns cimport Columns


cdef extern from "expr/mr_explode.h" nogil:
    ctypedef struct mr_elements:
        pass
    ctypedef struct mr_explode:
        uint32_t columns, lists
        const uint32_t *places
        mr_elements *left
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

    def __init__(self, types, lists, bint empty_as_null=False, bint keep_nulls=True):
        self.lists = tuple(lists)
        kinds = {index: kind for index, _, kind in self.lists}
        if not kinds or len(kinds) < len(self.lists) or not all([0 <= index < len(types) for index in kinds]):
            raise ValueError(f"lists {self.lists} among {len(types)} columns")
        self.made, self.spare = Columns([kinds.get(index, kind) for index, kind in enumerate(types)]), Pages()
        self.places, self.left = numbers_of(list(kinds)), bytearray(len(kinds) * sizeof(mr_elements))
        self.state.columns, self.state.lists = self.made.count, len(kinds)
        self.state.places = <const uint32_t *><uint8_t *>self.places
        self.state.left = <mr_elements *><uint8_t *>self.left
        self.state.empty_as_null, self.state.keep_nulls = empty_as_null, keep_nulls

    cdef int begin(self, Columns columns) except -1:
        cdef size_t index, row, size = 1
        if columns.count != self.made.count:
            raise ValueError(f"{columns.count} columns, not {self.made.count}")
        places = [one[0] for one in self.lists]
        for index in range(columns.count):
            is_list = index in places
            if columns.column[index].type != (MR_TYPE_JSON if is_list else self.made.column[index].type):
                raise ValueError(f"column {index} has another type")
            for row in range(columns.rows if is_list else 0):
                size += columns.column[index].strings[row].size
        self.spare.reserve(size)  # only strings with escapes touch it
        self.state.spare, self.state.row, self.state.is_open = <uint8_t *>self.spare.address, 0, False
        self.made.owner, self.made.decode = (columns, self.spare), columns.decode
        return 0

    def run(self, Columns columns not None):
        """Yields the rows of a batch in batches, each valid until the next one.

        Raises:
            OverflowError: see :func:`mrcore.kernels.expr.list_functions.list_error`.
        """
        self.begin(columns)
        while True:
            if mr_explode_next(&self.state, columns.column, columns.rows, self.made.column, &self.made.rows):
                _, name, kind = self.lists[self.state.fault.number]
                raise OverflowError(f"explode({name!r}): {error_of(&self.state.fault, kind, '')}")
            if not self.made.rows:
                return
            yield self.made
