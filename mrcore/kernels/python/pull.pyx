# cython: language_level=3
"""Runs a chain of functions on demand, as the iterator that the function of ``map_partitions()`` gets.

:class:`mrcore.kernels.python.chain.Chain` pushes each element to a sink. Here the consumer pulls, and the functions run
only as far as the next element needs. Both give the same elements.
"""
cimport cython
from cpython.pythread cimport PyThread_get_thread_ident

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t
from mrcore.kernels.python.chain cimport (
    FILTER, FLAT_MAP, KEY_BY, MAP, Calls, Sink, check_flattened_pair, iterator
)

from contextvars import copy_context

from mrcore.kernels.python.chain import STEPS

cdef enum:
    BUFFERED_MAX = 4096  # elements; two switches of threads then take a few nanoseconds for each
    NO_RECORD = -1       # value of the cell while no record is being processed

cdef object END = object()


@cython.final
cdef class ScanBuffer(Sink):
    """Holds elements with their offsets, from a scan that pushes them until a consumer pulls them.

    Args:
        cell: as of :class:`mrcore.kernels.python.pairs.RecordFeed`. An element's offset is read from it when the
            element is taken, and written to it again when the element is pulled.
        on_full: returns when the elements have been pulled.
        on_empty: lets the scan go on; returns False if it has ended.

    ``offset`` is that of the element that was pulled last, and ``records`` is the number of those that were pulled.
    """

    cdef int64_t[::1] cell
    cdef object on_full, on_empty
    cdef list elements
    cdef int64_t[BUFFERED_MAX] offsets
    cdef Py_ssize_t index
    cdef readonly int64_t offset, records

    def __init__(self, int64_t[::1] cell not None, on_full, on_empty):
        if not cell.shape[0]:
            raise IndexError("a cell of no bytes")
        self.cell = cell
        self.on_full = on_full
        self.on_empty = on_empty
        self.elements = []

    cdef int take(self, object element) except -1:
        if len(self.elements) == BUFFERED_MAX:
            raise IndexError("the buffer is full")
        self.offsets[len(self.elements)] = self.cell[0]
        self.elements.append(element)
        if len(self.elements) == BUFFERED_MAX:
            self.on_full()
        return 0

    def __iter__(self):
        return self

    def __next__(self):
        while self.index >= len(self.elements):
            self.elements = []
            self.index = 0
            self.cell[0] = NO_RECORD
            if not self.on_empty():
                raise StopIteration
        self.offset = self.offsets[self.index]
        self.cell[0] = self.offset
        self.index += 1
        self.records += 1
        return self.elements[self.index - 1]


@cython.final
cdef class Partition:
    """The elements of a partition, which can be read once.

    If a function or the source fails, the iterator ends, and :meth:`close` raises the error again. So a consumer that
    catches it cannot pass a part of the elements off as all of them.

    Args:
        source: an iterable.
        steps, ctx, calls, level: as of :class:`mrcore.kernels.python.chain.Chain`.
        cell: names the record at work. It names none while the consumer runs, which may have read many ahead.
    """

    cdef list kinds, functions
    cdef list iterators    # the source, and what each unfinished flat_map has returned
    cdef list next_steps   # for the elements of each of them
    cdef object ctx, failure, variables
    cdef int64_t[::1] cell
    cdef int64_t record    # what the cell had when the last element was handed out
    cdef long thread
    cdef bint is_running
    cdef Calls calls
    cdef size_t level

    def __init__(self, source, steps, ctx, int64_t[::1] cell not None, Calls calls=None, size_t level=0):
        if not cell.shape[0]:
            raise IndexError("a cell of no bytes")
        self.calls = calls
        self.level = level
        self.kinds = [STEPS.index(kind) for kind, _ in steps]
        self.functions = [function for _, function in steps]
        if calls is not None:
            calls.begin(level + len(self.kinds) + 1, None)  # raises IndexError if it has too few levels
        self.iterators = [iter(source)]
        self.next_steps = [0]
        self.ctx = ctx
        self.cell = cell
        self.record = cell[0]
        self.cell[0] = NO_RECORD
        self.variables = copy_context()
        self.thread = PyThread_get_thread_ident()

    def __iter__(self):
        return self

    def __next__(self):
        if self.is_running:
            raise ValueError("two threads read a partition at the same time: guard next() with a lock")
        if not self.iterators or self.failure is not None:
            raise StopIteration
        self.is_running = True
        try:
            self.cell[0] = self.record
            if PyThread_get_thread_ident() == self.thread:
                element = self.pull()
            else:  # as in the imap() of a pool: the functions still need their task
                element = self.variables.copy().run(self._pull)
            self.record = self.cell[0]
            self.cell[0] = NO_RECORD
        except StopIteration as error:  # the consumer would take it for the end
            self.failure = RuntimeError("a function raised StopIteration")
            raise self.failure from error
        except BaseException as error:
            self.failure = error
            raise
        finally:
            self.is_running = False
        if element is END:
            raise StopIteration
        return element

    def _pull(self):
        return self.pull()

    cdef object pull(self):
        """Returns the next element that comes out of the last step, or END."""
        cdef Py_ssize_t step, steps = len(self.kinds)
        cdef int kind
        while self.iterators:
            if self.calls is not None:
                self.calls.level = self.level + <size_t>self.next_steps[len(self.next_steps) - 1]
            element = next(self.iterators[len(self.iterators) - 1], END)
            if element is END:
                del self.iterators[-1:]  # another thread may have closed it meanwhile
                del self.next_steps[-1:]
                continue
            if not self.iterators:
                break
            step = self.next_steps[len(self.next_steps) - 1]
            while step < steps:
                kind = self.kinds[step]
                function = self.functions[step]
                step += 1
                if self.calls is not None:
                    self.calls.begin(self.level + step, element)
                if kind == MAP:
                    element = _c.PyObject_CallOneArg(function, element)
                elif kind == KEY_BY:
                    element = (_c.PyObject_CallOneArg(function, element), element)
                elif kind == FILTER:
                    if not _c.PyObject_CallOneArg(function, element):
                        break
                else:
                    self.iterators.append(self.flattened(kind, function, element))
                    self.next_steps.append(step)
                    break
                if self.calls is not None and kind != MAP:
                    self.calls.pass_over()
            else:
                if self.calls is not None:
                    self.calls.begin(self.level + steps + 1, element)
                return element
        return END

    cdef object flattened(self, int kind, object function, object element):
        if kind != FLAT_MAP:
            return iterator(function(element, self.ctx), "map", self.ctx)
        made = _c.PyObject_CallOneArg(function, element)
        if type(made) is tuple and len(<tuple>made) == 2:
            check_flattened_pair(function, element, <tuple>made, self.ctx)
        return iterator(made if self.calls is None else self.calls.flattened(made), "flat_map", self.ctx)

    def close(self):
        """Ends the iteration, and drops the generators that are at work. Raises the error that has ended it, if any."""
        failure = self.failure
        self.failure = None
        while self.iterators:
            self.iterators.pop()
        if failure is not None:
            raise failure

    def __reduce__(self):
        raise TypeError("a partition cannot be kept as it is: keep list(elements)")


def elements_returned(made, str name not None, ctx):
    """Returns the iterator of what a function called ``name`` has returned.

    Raises:
        YieldError: it is text, or not iterable.
    """
    return iterator(made, name, ctx)
