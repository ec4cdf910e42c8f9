"""The base class of the operations that :mod:`mrcore.kernels.expr.compute` calls through a function pointer.

The namespaces ``str.*``, ``math.*`` and ``list.*`` each have a module ``NAMESPACE_functions``, whose ``bind`` returns a
:class:`Function`. Its arguments are the operation's name without the namespace, the types of the column arguments
followed by the result type, and the option values (see :class:`mrcore.engine.expr.expressions.Operation`). The modules
of the other namespaces export a subclass instead.
"""
from mrcore.kernels.base._c cimport MR_CORRUPT


cdef mr_status call(
    void *state, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
) noexcept nogil:
    """Forwards a call from C to the ``run`` method of the :class:`Function` that ``state`` points to."""
    return (<Function>state).run(out, a, b, c, rows, text)


cdef class Function:
    """An expression operation bound to its options, such as a compiled pattern.

    Subclasses override ``run``, which has the contract of ``mr_convert`` in ``csrc/expr/mr_convert.h``. To fail with a
    message, ``run`` stores an ``OverflowError`` in ``error`` and returns ``MR_CORRUPT``. The user sees the message
    prefixed with the expression.

    While ``is_cached`` is set, ``run`` may be called on the entries of a dictionary instead of on rows. A subclass must
    clear it if a null argument can give a non-null result.
    """

    def __cinit__(self):
        self.function.call = call
        self.function.state = <void *>self
        self.is_cached = True

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        """Computes ``out`` from up to three argument columns, writing new strings to the arena ``text``."""
        with gil:
            self.error = NotImplementedError(type(self).__name__)
        return MR_CORRUPT
