"""The base of the operations that :mod:`mrcore.kernels.expr.compute` calls through a pointer: ``str.*``, ``dt.*`` and
so on.

A namespace has a kernel ``NAMESPACE_functions``, whose ``bind(name, types, options)`` returns a :class:`Function`. It
gets the name without the namespace, the types of the column arguments and then of the result, and the values of the
options (see :class:`mrcore.engine.expr.expressions.Operation`).
"""
from mrcore.kernels.base._c cimport MR_CORRUPT


cdef mr_status call(
    void *state, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
) noexcept nogil:
    return (<Function>state).run(out, a, b, c, rows, text)


cdef class Function:
    """An operation with its options, such as a compiled pattern.

    Subclasses override ``run``, which has the contract of ``mr_convert`` in ``csrc/expr/mr_convert.h``. To fail with a
    message, it puts an ``OverflowError`` into ``error`` and returns ``MR_CORRUPT``; the user sees the expression in
    front of it. It may be called for the entries of a dictionary instead of rows, unless ``is_cached`` is cleared, as
    it must be if a null gives anything but null.
    """

    def __cinit__(self):
        self.function.call = call
        self.function.state = <void *>self
        self.is_cached = True

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        with gil:
            self.error = NotImplementedError(type(self).__name__)
        return MR_CORRUPT
