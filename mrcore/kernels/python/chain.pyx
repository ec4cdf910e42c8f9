# cython: language_level=3
"""Runs elements through a chain of user functions, and passes the results to a sink.

Nothing is materialized between the functions: an element goes through all of them before the next is read. A native
loop drains generators directly into the sink.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.tuple cimport PyTuple_GET_ITEM

from mrcore.kernels.base cimport _c

STEPS = ("map", "filter", "flat_map", "key_by", "map_record", "map_record_or_none")
END = object()


class YieldError(TypeError):
    """A user function returned or yielded a value that the next step cannot accept.

    Attributes:
        place: the file, line and name of the generator that yielded the value, if any.
        is_task_independent: whether the value alone causes the error, so that the message need not name the task.
    """

    place = None
    is_task_independent = False


def unordered_error(str aggregate, str value):
    """Returns the exception for an aggregate that received an unorderable value, such as NaN."""
    error = YieldError(f"{aggregate} of {value}, which cannot be ordered")
    error.is_task_independent = True
    return error


cdef class Sink:
    """Consumes the elements that a chain produces."""

    cdef int take(self, object element) except -1:
        """Consumes one element.

        Raises:
            YieldError: the sink does not accept this kind of element.
        """
        raise NotImplementedError

    cdef int take_all(self, object items) except -1:
        """Consumes all elements of an iterator. Subclasses override this to avoid a call per element."""
        while (element := next(items, END)) is not END:  # `for` would call the __iter__ of a user's iterator again
            self.take(element)
        return 0


@cython.final
cdef class Calls:
    """The stack of user function calls, with their arguments, that produced a reduce task's current element.

    :class:`mrcore.kernels.python.groups.Values` uses it to determine which function is reading a group. ``reduce`` is
    level 0, the chain's steps start at level 1, and the sink is the last level. ``level`` identifies the running
    function.
    """

    def __cinit__(self, unsigned int steps):
        self.arguments = [None] * (<size_t>steps + 2)
        self.numbers = <int64_t *>PyMem_Malloc(len(self.arguments) * sizeof(int64_t))
        if self.numbers == NULL:
            raise MemoryError
        for level in range(len(self.arguments)):
            self.begin(level, None)  # so that no call has the number 0

    def __dealloc__(self):
        PyMem_Free(self.numbers)

    cdef int begin(self, size_t level, object argument) except -1:
        """Records a new call of the function at ``level``, and marks that function as running."""
        self.arguments[level] = argument  # must come first, because it bounds-checks `level`
        self.level = level
        self.count += 1
        self.numbers[level] = self.count
        return 0

    cdef inline int begin_sink(self, size_t level, object element) except -1:
        """Records a call of the sink if the element is ``(key, group values)``; only then can it read the group."""
        if type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[1] is self.group:
            self.begin(level, element)
        elif type(element) is list and len(<list>element) == 2 and (<list>element)[1] is self.group:
            self.begin(level, element)
        return 0

    cdef int forget_last_call(self) except -1:
        """Forgets the last call, for a function such as a filter whose argument continues down the chain."""
        return self.begin(self.level, None)

    cdef object flattened(self, object result):
        """Returns the iterable to flatten for a function's result, rewinding it if it is the group's own values."""
        return result.passed_on() if result is self.group and result is not None else result

    def close(self):
        """Drops the stored arguments, to break their reference cycles with this object."""
        self.arguments = [None] * len(self.arguments)
        self.group = None


cdef class Chain:
    """A sequence of user functions, followed by a sink.

    Args:
        steps: ``(kind, function)`` pairs, with kinds from :data:`STEPS`.
        sink: receives the output of the last step.
        ctx: the second argument of ``map_record`` functions. It also receives warnings about results that may have been
            flattened by mistake.
        calls: records each call; needed if elements may contain the values of a group.
        level: the level in ``calls`` of the function that precedes the first step.
    """

    def __init__(self, steps, Sink sink not None, ctx=None, Calls calls=None, size_t level=0):
        self.calls = calls
        self.level = level
        self.kinds = bytes([STEPS.index(kind) for kind, _ in steps])
        self.functions = tuple([function for _, function in steps])
        self.steps = len(self.kinds)
        if calls is not None:
            calls.begin(level + self.steps + 1, None)  # raises IndexError if it has too few levels
        self.sink = sink
        self.ctx = ctx

    def push(self, element):
        """Runs one element through the chain. May raise :class:`YieldError`, or a user function's exception."""
        self.run(element, 0)

    def push_all(self, made, str name not None):
        """Runs each element of ``made``, the result of the user function ``name``, through the chain."""
        self.drain(made, 0, name)

    def push_arrays(self, made, str name not None, array, expand):
        """Runs elements as :meth:`push_all` does, but expands pairs whose first item is an ``array``.

        Such a pair is replaced by the elements of ``expand(*pair)``.
        """
        self.array = array
        self.expand = expand
        try:
            self.drain(made, 0, name)
        finally:
            self.array = None
            self.expand = None

    cdef int run(self, object element, size_t step) except -1:
        """Runs an element through the steps from index ``step`` onward, and passes the results to the sink."""
        cdef int kind
        while step < self.steps:
            kind = PyBytes_AS_STRING(self.kinds)[step]
            function = <object>PyTuple_GET_ITEM(self.functions, step)
            if self.calls is not None:
                self.calls.begin(self.level + step + 1, element)
            if kind == MAP:
                element = _c.PyObject_CallOneArg(function, element)
            elif kind == FILTER:
                if not _c.PyObject_CallOneArg(function, element):
                    return 0
            elif kind == KEY_BY:
                element = (_c.PyObject_CallOneArg(function, element), element)
            elif kind == FLAT_MAP:
                result = _c.PyObject_CallOneArg(function, element)
                if type(result) is tuple and len(<tuple>result) == 2:
                    check_flattened_pair(function, element, <tuple>result, self.ctx)
                return self.drain(result, step + 1, "flat_map")
            else:
                result = function(element, self.ctx)
                if result is None and kind == MAP_RECORD_OR_NONE:
                    return 0
                return self.drain(result, step + 1, "map")
            if self.calls is not None and kind != MAP:
                self.calls.forget_last_call()
            step += 1
        if self.calls is not None:
            self.calls.begin_sink(self.level + step + 1, element)
        return self.sink.take(element)

    cdef int drain(self, object made, size_t step, str name) except -1:
        """Runs each element of ``made``, the result of user function ``name``, through the steps from ``step`` on.

        If the result is a generator, its source location is added to any :class:`YieldError`.
        """
        if self.calls is not None and not _c.PyGen_CheckExact(made):
            made = self.calls.flattened(made)
        items = made if _c.PyGen_CheckExact(made) else iterator(made, name, self.ctx)
        try:
            self.loop(items, step)
        except YieldError as error:
            frame = getattr(items, "gi_frame", None)
            if frame is not None and error.place is None:
                error.place = (frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name)
            raise
        return 0

    cdef int loop(self, object items, size_t step) except -1:
        """Runs each element of an iterator through the chain, starting at ``step``."""
        cdef bint is_last_step = step == self.steps
        if is_last_step and self.array is None and self.calls is None:
            return self.sink.take_all(items)
        while True:
            if self.calls is not None:
                self.calls.level = self.level + step  # control returns to the generator
            element = next(items, END)
            if element is END:
                return 0
            if self.array is not None and step == 0 and is_pair_of(element, self.array):
                self.loop(self.expand((<tuple>element)[0], (<tuple>element)[1]), step)
            elif is_last_step:
                if self.calls is not None:
                    self.calls.begin_sink(self.level + step + 1, element)
                self.sink.take(element)
            else:
                self.run(element, step)


cdef bint is_pair_of(object element, object array) except -1:
    """Returns whether ``element`` is a pair whose first item has type ``array``. Common bytes keys exit early."""
    if type(element) is not tuple or len(<tuple>element) != 2:
        return False
    first = (<tuple>element)[0]
    return type(first) is not bytes and isinstance(first, array)


def elements_of_group(made, key, str name not None, ctx):
    """Returns the elements in ``made``, the result of the user's ``reduce`` or ``combine`` function.

    A tuple that starts with the group's key, such as ``(key, total)``, counts as one element.
    """
    if not isinstance(made, tuple):
        return made
    if len(made) >= 2 and type(made[0]) is type(key) and made[0] == key:
        return [made]
    return list(elements_of_tuple(made, name, ctx))


cdef object elements_of_tuple(object result, str name, object ctx):
    """Returns the elements of a tuple that a user function returned instead of an iterable of pairs.

    A tuple that looks like a single pair becomes one element. Any other tuple is flattened, with a warning unless it is
    shorter than two items or starts with two similar containers.
    """
    if len(result) < 2 or (isinstance(result[0], (tuple, list, dict)) and type(result[0]) is type(result[1])):
        return result
    if isinstance(result[0], tuple) and isinstance(result[1], tuple):
        return result
    # A shuffle accepts only pairs, so a 2-tuple from map() or combine() can only be a single pair.
    if len(result) == 2 and (name in ("map",
                                      "combine") or type(result[0]) is not type(result[1]) or is_array(result[0])):
        return [result]
    report_flattened(ctx, name, "a tuple, and each of its values became an element", "yield it to keep it whole",
                     result)
    return result


cdef bint is_array(object value) except -1:
    return type(value).__name__ == "ndarray"


cdef int check_flattened_pair(object function, object element, tuple pair, object ctx) except -1:
    """Warns the user if a 2-tuple that ``flat_map`` is about to flatten looks like a key and its value."""
    cdef bint repeats_input_key = (
        type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[0] is pair[0]
        and type((<tuple>element)[1]) is not type(pair[1])
    )
    if type(pair[0]) is type(pair[1]) and not repeats_input_key:
        return 0
    if not str(getattr(getattr(function, "func", function), "__module__", "")).startswith("mrcore."):
        description = "a pair, and each of its values became an element"
        report_flattened(ctx, "flat_map", description, "use map() to keep it whole", pair)
    return 0


cdef int report_flattened(object ctx, str name, str description, str remedy, object result) except -1:
    """Warns through ``ctx``, if there is one, that the result of function ``name`` was flattened."""
    if ctx is not None:
        ctx.report_flattened(f"{name}() returned {description}", remedy, result)
    return 0


cdef object iterator(object result, str name, object ctx):
    """Returns an iterator over the result of user function ``name``, or raises a YieldError that explains why not."""
    if type(result) is list:
        return iter(result)
    if result is None:
        raise YieldError(f"{name}() returned None: yield, or return an iterable, which may be empty")
    if isinstance(result, (str, bytes, bytearray)):
        raise YieldError(f"{name}() returned {type(result).__name__}, which would be split into characters: "
                         f"write [x] for a single x")
    if name != "flat_map":  # the other functions must, or usually do, return pairs
        if isinstance(result, tuple) and name != "map_partitions":
            result = elements_of_tuple(result, name, ctx)
        elif isinstance(result, dict) and result and type(next(iter(result))) is not tuple:
            report_flattened(
                ctx, name, "a dict, of which only the keys became elements", "return its items()", result
            )
    try:
        return iter(result)
    except TypeError:
        if hasattr(type(result), "__iter__"):  # the error comes from the user's own __iter__
            raise
        raise YieldError(f"{name}() returned {type(result).__name__}, which is not iterable: "
                         "yield, or return an iterable") from None
