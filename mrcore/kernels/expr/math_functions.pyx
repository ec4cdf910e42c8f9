"""The operations ``math.*`` of expressions (``csrc/expr/mr_math.h``); see :mod:`mrcore.kernels.expr.function`."""
from mrcore.kernels.base._c cimport int64_t, mr_column, mr_status
from mrcore.kernels.expr cimport _c
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function


cdef extern from "expr/mr_math.h" nogil:
    ctypedef enum mr_math_operation:
        MR_MATH_POW
        MR_MATH_CHECK_RANGE
    mr_status mr_math(
        mr_math_operation, mr_column *, const mr_column *, const mr_column *, const mr_column *, size_t, size_t *
    )

NAMES = (  # in the order of mr_math_operation
    "sqrt", "exp", "log", "log10", "log1p", "pow", "floor", "ceil", "is_nan", "is_finite", "is_infinite", "float32",
    "sign", "clip", "least", "greatest", "hash", "required", "narrow", "check_range",
)


def negative_exponent(exponent):
    """Returns the exception for raising an int to a negative power."""
    return OverflowError(f"an int has the negative exponent {exponent}: apply cast(float) to the base")


def not_converted(value):
    """Returns the exception for a value that a strict conversion rejects."""
    return OverflowError(f"cannot convert {repr(value)[:100]}: write strict=False to make such values null")


def not_in_range(value):
    """Returns the exception for a value that overflows a strict cast to a narrow int."""
    return OverflowError(f"{value} is out of range: cast to a wider type, or write strict=False to keep such values")


cdef class _Math(Function):
    """A ``math.*`` operation."""
    cdef mr_math_operation operation

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        cdef size_t row = 0
        cdef mr_status status = mr_math(self.operation, out, a, b, c, rows, &row)
        if status == _c.MR_CORRUPT:
            with gil:
                self.set_error(a, b, row)
        return status

    cdef void set_error(self, const mr_column *a, const mr_column *b, size_t row) noexcept:
        """Stores the exception for a failed row in ``self.error``."""
        if self.operation == MR_MATH_POW:
            self.error = negative_exponent(<int64_t>b.numbers[row])
        elif self.operation == MR_MATH_CHECK_RANGE:
            self.error = not_in_range(<int64_t>a.numbers[row])
        elif _c.mr_type_is_text(b.type):
            value = (<const char *>b.strings[row].at)[:b.strings[row].size]
            self.error = not_converted(value if b.type == _c.MR_TYPE_BINARY else value.decode(errors="replace"))
        elif b.type == _c.MR_TYPE_FLOAT:
            self.error = not_converted((<const double *>b.numbers)[row])
        else:
            self.error = not_converted(<int64_t>b.numbers[row])


def bind(name, types, options):
    """Returns the :class:`Function` for the operation ``math.NAME``."""
    cdef _Math function = _Math()
    # "in_range" uses the kernel of "narrow": they differ only in the notes shown to the user.
    cdef int number = NAMES.index("narrow" if name == "in_range" else name)
    function.operation = <mr_math_operation>number
    function.is_cached = name in ("exp", "log", "log10", "log1p", "pow")
    return function
