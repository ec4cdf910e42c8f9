# cython: language_level=3
"""Runs a chain of user functions lazily, as the iterator that is passed to a ``map_partitions()`` function.

:class:`mrcore.kernels.python.chain.Chain` pushes each element to a sink. Here the consumer pulls, and the functions run
only as far as the next element needs. Both give the same elements.
"""
cimport cython
from cpython.pythread cimport PyThread_get_thread_ident

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t
from mrcore.kernels.python.chain cimport (
    FILTER, FLAT_MAP, KEY_BY, MAP, MAP_RECORD_OR_NONE, Calls, Sink, check_flattened_pair, iterator
)

from contextvars import copy_context

from mrcore.kernels.python.chain import STEPS

cdef enum:
    BUFFERED_MAX = 4096  # enough elements to amortize two thread switches to a few nanoseconds each
    NO_RECORD = -1       # stored in `cell` while no record is being processed

cdef object END = object()


@cython.final
cdef class ScanBuffer(Sink):
    """Buffers elements and their offsets between a scan that pushes them and a consumer that pulls them.

    Args:
        cell: the shared int64 with the current record's offset, as for :class:`mrcore.kernels.python.pairs.RecordFeed`.
            It is saved when an element is pushed, and restored when that element is pulled.
        on_full: blocks until the consumer has pulled all buffered elements.
        on_empty: resumes the scan, and returns False if it has ended.

    Attributes:
        offset, previous_offset: the offsets of the last element pulled, and of the element before it.
        records: the number of elements pulled.
    """

    cdef int64_t[::1] cell
    cdef object on_full, on_empty
    cdef list elements
    cdef int64_t[BUFFERED_MAX] offsets
    cdef Py_ssize_t index
    cdef readonly int64_t offset, previous_offset, records

    def __init__(self, int64_t[::1] cell not None, on_full, on_empty):
        if not cell.shape[0]:
            raise IndexError("the buffer for the current record's offset must hold one int64, but is empty")
        self.cell = cell
        self.on_full = on_full
        self.on_empty = on_empty
        self.elements = []

    cdef int take(self, object element) except -1:
        if len(self.elements) == BUFFERED_MAX:
            raise IndexError(
                f"cannot add an element: the buffer is full, at its limit of {BUFFERED_MAX} elements"
            )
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
        self.previous_offset = self.offset
        self.offset = self.offsets[self.index]
        self.cell[0] = self.offset
        self.index += 1
        self.records += 1
        return self.elements[self.index - 1]


@cython.final
cdef class Partition:
    """A one-pass iterator over the elements of a partition, which applies a chain of user functions on demand.

    If a function or the source fails, the iterator ends, and :meth:`close` raises the error again. A consumer that
    catches the error therefore cannot succeed with only some of the elements.

    Args:
        source: an iterable of input elements.
        steps, ctx, calls, level: as for :class:`mrcore.kernels.python.chain.Chain`.
        cell: the shared int64 with the current record's offset. It is -1 while the consumer runs, because the consumer
            may have read many records ahead.
        on_failure: if given, it is called with such an error first. If it returns True, the iterator continues with the
            source's next element instead.
    """

    cdef list kinds, functions
    cdef list iterators    # a stack: the source, then the result of each unfinished flat_map
    cdef list next_steps   # for each iterator, the step at which its elements continue
    cdef object ctx, failure, variables, on_failure
    cdef int64_t[::1] cell
    cdef int64_t record    # the value of `cell` when the last element was returned
    cdef long thread
    cdef bint is_running
    cdef Calls calls
    cdef size_t level

    def __init__(self, source, steps, ctx, int64_t[::1] cell not None, Calls calls=None, size_t level=0,
                 on_failure=None):
        if not cell.shape[0]:
            raise IndexError("the buffer for the current record's offset must hold one int64, but is empty")
        self.calls = calls
        self.level = level
        self.kinds = [STEPS.index(kind) for kind, _ in steps]
        self.functions = [function for _, function in steps]
        if calls is not None:
            calls.begin(level + len(self.kinds) + 1, None)  # raises IndexError if it has too few levels
        self.iterators = [iter(source)]
        self.next_steps = [0]
        self.ctx = ctx
        self.on_failure = on_failure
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
                element = self.pull() if self.on_failure is None else self.pull_past_failures()
            else:  # another thread, as in a pool's imap(): the functions still need the task's context variables
                element = self.variables.copy().run(self._pull)
            self.record = self.cell[0]
            self.cell[0] = NO_RECORD
        except StopIteration as error:  # the consumer would mistake it for the end of the partition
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
        """Pulls the next element, as a Python callable for ``Context.run``."""
        return self.pull() if self.on_failure is None else self.pull_past_failures()

    cdef object pull_past_failures(self):
        """Like ``pull``, but drops the rest of each source element whose failure ``on_failure`` accepts."""
        while True:
            try:
                return self.pull()
            except BaseException as error:
                if not self.on_failure(error):
                    raise
            del self.iterators[1:]
            del self.next_steps[1:]

    cdef object pull(self):
        """Returns the next element that comes out of the last step, or END."""
        cdef Py_ssize_t step, steps = len(self.kinds)
        cdef int kind
        while self.iterators:
            if self.calls is not None:
                self.calls.level = self.level + <size_t>self.next_steps[len(self.next_steps) - 1]
            element = next(self.iterators[len(self.iterators) - 1], END)
            if element is END:
                del self.iterators[-1:]  # a slice, because another thread may have called close()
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
                    self.calls.forget_last_call()
            else:
                if self.calls is not None:
                    self.calls.begin(self.level + steps + 1, element)
                return element
        return END

    cdef object flattened(self, int kind, object function, object element):
        """Calls a ``flat_map`` or ``map_record`` function, and returns an iterator over its result."""
        if kind != FLAT_MAP:
            result = function(element, self.ctx)
            return iterator([] if result is None and kind == MAP_RECORD_OR_NONE else result, "map", self.ctx)
        result = _c.PyObject_CallOneArg(function, element)
        if type(result) is tuple and len(<tuple>result) == 2:
            check_flattened_pair(function, element, <tuple>result, self.ctx)
        return iterator(result if self.calls is None else self.calls.flattened(result), "flat_map", self.ctx)

    def close(self):
        """Ends the iteration, releases unfinished generators, and raises any error that occurred earlier."""
        failure = self.failure
        self.failure = None
        while self.iterators:
            self.iterators.pop()
        if failure is not None:
            raise failure

    def __reduce__(self):
        raise TypeError("a partition cannot be kept as it is: keep list(elements)")


def elements_returned(made, str name not None, ctx):
    """Returns an iterator over ``made``, the result of the user function ``name``.

    Raises:
        YieldError: the result is text, or is not iterable.
    """
    return iterator(made, name, ctx)
