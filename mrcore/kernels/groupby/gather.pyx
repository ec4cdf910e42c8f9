"""Turns merged groups into the result rows of an aggregation (``csrc/groupby/mr_result.h``).

Most results are computed from a group's aggregate states. Others, such as quantiles, need a *series*: the values of one
column, in records that follow the group's own record. These results and all lists are *gathered* by
``csrc/groupby/mr_gather.h``.
"""
from cpython.buffer cimport PyBUF_WRITE
from cpython.memoryview cimport PyMemoryView_FromMemory

from mrcore.errors import CorruptionError
from mrcore.kernels.aggregates._c cimport MR_SELECT_BITS, mr_selection
from mrcore.kernels.base._c cimport int64_t, mr_entry, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.groupby.grouping cimport GroupTable, States
from mrcore.kernels.shuffle._c cimport mr_sort_entries
from mrcore.kernels.streaming._c cimport mr_dense_results
from mrcore.kernels.streaming.dense cimport DenseTable
from mrcore.kernels.values._c cimport MR_LIST_NAMES, MR_LIST_NULLS, mr_text
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.values.value import TYPES

RESULTS = (  # in the order of mr_result_kind
    "key", "rows", "values", "state", "mean", "variance", "deviation", "correlation",
    "top", "largest", "all", "different", "about", "at", "between",
)  # fmt: skip
GATHERED = RESULTS.index("top")  # this and all later kinds are computed by csrc/groupby/mr_gather.h

cdef enum:
    SELECTED_MIN = 4 << 10  # minimum capacity of a Selection in words, regardless of its memory limit
    SPARE_BYTES = 64 << 10  # initial size of the buffer for decoded keys and strings
    TEXT_RETAINED_MAX = 256 << 10  # larger text buffers are freed after each batch


cdef class Selection:
    """Working memory in which a :class:`GroupReader` selects the quantiles of unsorted values.

    See ``csrc/aggregates/mr_select.h``.

    Args:
        bytes_max: the memory limit.
        file: a :class:`mrcore.stages.aggregate.spilled_values.SpilledValues`, to which larger groups spill.
    """

    cdef mr_selection selection
    cdef Pages words, counts
    cdef object file, error

    def __init__(self, size_t bytes_max, file):
        self.counts = Pages(sizeof(uint64_t) << MR_SELECT_BITS)
        self.selection.room = max((bytes_max - min(bytes_max, self.counts.size)) // 16 * 2, <size_t>SELECTED_MIN)
        self.words = Pages(self.selection.room * sizeof(uint64_t))
        self.file = file
        self.selection.words = <uint64_t *>self.words.address
        self.selection.counts = <uint64_t *>self.counts.address
        self.selection.file = <void *>self
        self.selection.write = write_words
        self.selection.read = read_words

    cdef bint transfer(self, str method, uint64_t offset, size_t count) noexcept:
        """Calls the spill file's ``read`` or ``write`` with ``count`` words, and returns whether it succeeded.

        An exception is stored in ``error``, to be raised after the kernel has returned.
        """
        try:
            words = PyMemoryView_FromMemory(<char *>self.words.address, count * sizeof(uint64_t), PyBUF_WRITE)
            getattr(self.file, method)(words, offset == 0)
        except BaseException as error:
            self.error = error
        return self.error is None


cdef int write_words(void *selection, uint64_t offset, size_t count) noexcept with gil:
    """Writes ``count`` words to the spill file on behalf of the C kernel. Returns whether it succeeded."""
    return (<Selection>selection).transfer("write", offset, count)


cdef int read_words(void *selection, uint64_t offset, size_t count) noexcept with gil:
    """Reads ``count`` words from the spill file on behalf of the C kernel. Returns whether it succeeded."""
    return (<Selection>selection).transfer("read", offset, count)


cdef class GroupReader:
    """Computes the result rows of an aggregation from merged group records or from a group table.

    Args:
        keys: the types of the key columns.
        states: the aggregate states of a group.
        results: ``(kind, index, nulls)`` for each output column: one of :data:`RESULTS`; the index of the key column,
            state or series to read; and the index of the state that counts its nulls. Some kinds have four more items
            (see ``mr_result`` in ``csrc/groupby/mr_result.h``): further states, the type of the series' values,
            ``part`` and ``whole``. Lists are JSON, unless a cell type follows as the last item.
        apart: whether series records follow the groups; see :class:`GroupTable`.
        text_max: the limit in bytes on the lists and strings of one row. Applies only if there are lists or series.
        names: whether lists contain NaN and Infinity by name, as Python reads them, instead of null.
        selection: the working memory for series that arrive as packs of unsorted values.

    Attributes:
        columns: the rows of the last batch.
    """

    cdef _c.mr_result_table table
    cdef _c.mr_gather gather
    cdef States states
    cdef readonly Columns columns
    cdef Pages memory, spare, gathered, entries
    cdef list texts  # a text buffer per result; None unless there are lists or series
    cdef size_t text_max
    cdef Selection selection

    def __init__(self, keys, States states not None, results, *, bint apart=False, size_t text_max=1 << 30,
                 bint names=False, Selection selection=None):
        cdef _c.mr_type *key
        cdef _c.mr_result *result
        cdef int kind_number, type_number, value_number
        self.states = states
        self.text_max = text_max
        self.selection = selection
        self.gather.selection = NULL if selection is None else &selection.selection
        self.memory = Pages(len(keys) * sizeof(_c.mr_type) + max(len(results), 1) * sizeof(_c.mr_result))
        result = <_c.mr_result *>self.memory.address
        key = <_c.mr_type *>(result + len(results))
        for index, type in enumerate(keys):
            type_number = TYPES.index(type)
            key[index] = <_c.mr_type>type_number
        types = []
        for position, (kind, index, nulls, *extra) in enumerate(results):
            other_states, type, part, whole, *cell_type = extra or ((), "int", 0, 1)
            kind_number = RESULTS.index(kind)
            value_number = TYPES.index(type)
            result[position].kind = <_c.mr_result_kind>kind_number
            result[position].type = <_c.mr_type>value_number
            result[position].index = index
            result[position].nulls = nulls
            result[position].part = part
            result[position].whole = whole
            for number, other in enumerate(other_states):
                result[position].more[number] = other
            types.append("".join(cell_type) or TYPES[<int>_c.mr_result_type(&result[position], key, &states.states)])
        self.columns = Columns(types)
        self.table.key = key
        self.table.key_count = len(keys)
        self.table.folder = &states.folder
        self.table.result = result
        self.table.results = len(results)
        self.table.column = self.columns.column
        self.table.apart = apart
        self.spare = Pages()
        self.entries = Pages()
        if apart or any(RESULTS.index(kind) >= GATHERED for kind, *_ in results):
            self.open_gather(names)

    cdef int open_gather(self, bint names) except -1:
        """Allocates the state and text buffers for results that are lists or need a group's individual values."""
        cdef size_t results = self.table.results
        self.gathered = Pages(results * (sizeof(mr_text) + sizeof(_c.mr_gathered)))
        self.gather.table = &self.table
        self.gather.text = <mr_text *>self.gathered.address
        self.gather.gathered = <_c.mr_gathered *>(self.gather.text + results)
        self.gather.style = MR_LIST_NAMES if names else MR_LIST_NULLS
        self.texts = [Scratch() for _ in range(results)]
        for self.gather.needy in range(results):
            self.grow_text()
        return 0

    cdef int grow_text(self) except -1:
        """Grows the text buffer that the kernel asked for. Raises MemoryError if the row exceeds ``text_max``."""
        cdef mr_text *text = &self.gather.text[self.gather.needy]
        cdef size_t row_bytes = text.want - text.used, result  # the size of the row being built
        for result in range(self.table.results):
            row_bytes += self.gather.text[result].used - self.gather.gathered[result].start
        if row_bytes > self.text_max:
            raise MemoryError(self.gather.needy)
        return self.reserve_text(text, self.texts[self.gather.needy])

    cdef int reserve_text(self, mr_text *text, Scratch scratch) except -1:
        """Grows ``scratch`` to ``text.want`` bytes, keeping its contents, and points ``text`` at it."""
        scratch.used = text.used
        scratch.reserve(text.want - text.used)
        text.at = scratch.bytes
        text.room = scratch.room
        return 0

    cdef int free_texts(self) except -1:
        """Frees oversized text buffers after the caller has consumed a batch."""
        cdef Scratch scratch
        for index, scratch in enumerate(self.texts or ()):
            if scratch.room > TEXT_RETAINED_MAX:
                scratch = Scratch()
                self.texts[index] = scratch
                self.gather.text[<size_t>index].want = 0
                self.reserve_text(&self.gather.text[<size_t>index], scratch)
        return 0

    def read(self, const uint8_t[::1] block not None):
        """Yields :attr:`columns` for each batch of rows in a block of merged records.

        Raises:
            CorruptionError: a record does not parse.
            OverflowError: a sum of ints does not fit int64; its argument is the index of the result.
            MemoryError: a text is too large; its argument is the index of the result.
        """
        cdef size_t offset = 0
        cdef size_t rows = 0
        cdef size_t size = block.shape[0]
        cdef _c.mr_status status
        self.columns.rows = 0
        self.spare.reserve(size)
        self.columns.owner = (block.base, self.spare)
        self.table.spare = <uint8_t *>self.spare.address
        while offset < size:
            with nogil:
                if self.gather.table == NULL:
                    status = _c.mr_result_read(&self.table, &block[0], size, &offset, &rows)
                else:
                    status = _c.mr_gather_read(&self.gather, &block[0], size, &offset, &rows)
            if status == _c.MR_NEED_ROOM:
                self.grow_text()
                continue
            self.check(status)
            if rows:
                self.columns.rows = rows
                yield self.columns
                self.free_texts()

    def results(self, table not None, int64_t start, int64_t end):
        """Yields :attr:`columns` for the groups of a window's table, in key order.

        The window's ``start`` and ``end`` are treated as the first two key columns. :attr:`is_gathered` must be false.
        Raises the same errors as :meth:`read`.

        Args:
            table: a :class:`GroupTable`, or a :class:`mrcore.kernels.streaming.dense.DenseTable`.
        """
        if self.gather.table != NULL:
            raise ValueError(
                "aggregates that return lists or need each value of a group cannot be read directly from a table"
            )
        self.columns.owner = table
        if isinstance(table, DenseTable):
            return self.results_of_dense(table, start, end)
        return self.results_of_groups(table, start, end)

    def results_of_dense(self, DenseTable table not None, int64_t start, int64_t end):
        """Yields the result batches of the window from ``start`` to ``end``, whose groups are in a dense table."""
        cdef int64_t[2] bounds = [start, end]
        cdef uint64_t next = 0
        cdef size_t rows = 0
        if self.states is not table.states or self.table.key_count != 3:
            raise ValueError("the dense table does not have the reader's aggregate states and key columns")
        while next < table.table.range:
            self.check(mr_dense_results(&table.table, &next, bounds, &self.table, &rows))
            if rows:
                self.columns.rows = rows
                yield self.columns

    def results_of_groups(self, GroupTable table not None, int64_t start, int64_t end):
        """Sorts a hash table's groups by key, and yields them as results of the window from ``start`` to ``end``."""
        cdef int64_t[2] bounds = [start, end]
        cdef size_t next = 0
        cdef size_t rows = 0
        cdef size_t count = table.table.used
        cdef mr_entry *entries
        # Space for the entries, an equally large scratch array for the sort, and the keys.
        self.entries.reserve(2 * count * sizeof(mr_entry) + _c.mr_grouping_keys_size(&table.table))
        entries = <mr_entry *>self.entries.address
        if (
            self.states is not table.states
            or self.table.key_count != table.table.by_count + 2
            or table.table.has_partials
        ):
            raise ValueError(
                "the group table must have the reader's aggregate states and key columns, and no partial aggregates"
            )
        with nogil:
            _c.mr_grouping_entries(&table.table, entries, <uint8_t *>(entries + 2 * count))
            mr_sort_entries(entries, count, entries + count)
        self.spare.reserve(SPARE_BYTES)
        while next < count:
            self.table.spare = <uint8_t *>self.spare.address
            self.check(_c.mr_result_entries(&self.table, &table.states.packed, bounds, entries, count, &next,
                                            self.spare.size, &rows))
            if rows:
                self.columns.rows = rows
                yield self.columns
            else:
                self.spare.reserve(2 * self.spare.size)

    def read_table(self, GroupTable table not None):
        """Yields :attr:`columns` for the groups of a table, in insertion order.

        Strings point into the table. :attr:`is_gathered` must be false. Raises the same errors as :meth:`read`.
        """
        cdef uint64_t first = 0
        cdef size_t rows
        if self.gather.table != NULL or self.states is not table.states or self.table.key_count != table.table.by_count:
            raise ValueError(
                "the group table must have the reader's aggregate states and key columns, and no aggregate may "
                "return a list or need each value of a group"
            )
        self.columns.owner = table
        while first < table.table.used:
            rows = min(table.table.used - first, <uint64_t>_c.MR_BATCH)
            self.check(_c.mr_result_groups(&self.table, &table.table, first, rows))
            first += rows
            self.columns.rows = rows
            yield self.columns

    @property
    def is_gathered(self):
        """Whether any result is a list, or needs a group's individual values in addition to its states."""
        return self.gather.table != NULL

    def finish(self):
        """Yields :attr:`columns` for any rows that remain after the last block. Raises like :meth:`read`."""
        cdef size_t rows = 0
        if self.gather.table != NULL:
            self.check(_c.mr_gather_finish(&self.gather, &rows))
        if rows:
            self.columns.rows = rows
            yield self.columns

    cdef int check(self, _c.mr_status status) except -1:
        """Raises a stored spill file error, or the exception for a failed kernel status."""
        if self.selection is not None and self.selection.error is not None:
            error = self.selection.error
            self.selection.error = None
            raise error
        if status == _c.MR_OVERFLOW:
            raise OverflowError(self.table.overflowed)
        if status != _c.MR_OK:
            raise CorruptionError("corrupt intermediate data: a record of grouped rows does not parse")
        return 0
