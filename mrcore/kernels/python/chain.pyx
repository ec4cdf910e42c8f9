# cython: language_level=3
"""A chain of users' functions, which runs on one element after the other, and the sink for the results.

Nothing is collected between the functions: an element goes through all of them before the next one is read. A native
loop drains generators directly into the sink.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.tuple cimport PyTuple_GET_ITEM

from mrcore.kernels.base cimport _c

STEPS = ("map", "filter", "flat_map", "key_by", "map_record")
END = object()


class YieldError(TypeError):
    """A user's function returned or yielded something that cannot be taken.

    ``place`` is file, line and name of the generator, if it was one. ``is_task_independent``: the value alone is at
    fault, so the message does not name the task.
    """

    place = None
    is_task_independent = False


def unordered_error(str aggregate, str value):
    """Returns the error of an aggregate that cannot compare a value such as NaN with others."""
    error = YieldError(f"{aggregate} of {value}, which cannot be ordered")
    error.is_task_independent = True
    return error


cdef class Sink:
    """Takes the elements that a chain produces."""

    cdef int take(self, object element) except -1:
        """Takes an element.

        Raises:
            YieldError: the element is not of the kind that this sink takes.
        """
        raise NotImplementedError

    cdef int take_all(self, object items) except -1:
        """Takes the elements of an iterator. A sink overrides this to save a call for each."""
        while (element := next(items, END)) is not END:  # `for` would call the __iter__ of a user's iterator again
            self.take(element)
        return 0


@cython.final
cdef class Calls:
    """The calls through which the current element of a reduce task has come, each with its argument.

    By them, :class:`mrcore.kernels.python.groups.Values` tells which function reads it. ``reduce`` has level 0, the
    steps have the levels from 1 on, and the sink has the last. ``level`` is that of the function that is running.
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
        self.arguments[level] = argument  # first, because it checks the level
        self.level = level
        self.count += 1
        self.numbers[level] = self.count
        return 0

    cdef inline int begin_sink(self, size_t level, object element) except -1:
        """Does :meth:`begin` for the sink, which reads a group only as the value of a pair."""
        if type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[1] is self.group:
            self.begin(level, element)
        return 0

    cdef int pass_over(self) except -1:
        """Forgets the last call, of a function such as a filter, whose result does not replace its argument."""
        return self.begin(self.level, None)

    cdef object flattened(self, object result):
        """Returns what to iterate for the result of a function."""
        return result.passed_on() if result is self.group and result is not None else result

    def close(self):
        """Drops the elements, which refer to this object."""
        self.arguments = [None] * len(self.arguments)
        self.group = None


cdef class Chain:
    """Functions and the sink after them.

    Args:
        steps: ``(kind, function)``, with kinds from :data:`STEPS`.
        sink: takes what the last step makes.
        ctx: second argument of ``map_record``; it is told of results that may be flattened by mistake.
        calls: is told of each call, if elements may have the values of groups.
        level: in ``calls``, of the function before the first step.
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
        """Runs one element through the chain. Raises what the functions raise, and :class:`YieldError`."""
        self.run(element, 0)

    def push_all(self, made, str name not None):
        """Runs the elements that a function called ``name`` returned."""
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
                made = _c.PyObject_CallOneArg(function, element)
                if type(made) is tuple and len(<tuple>made) == 2:
                    check_flattened_pair(function, element, <tuple>made, self.ctx)
                return self.drain(made, step + 1, "flat_map")
            else:
                return self.drain(function(element, self.ctx), step + 1, "map")
            if self.calls is not None and kind != MAP:
                self.calls.pass_over()
            step += 1
        if self.calls is not None:
            self.calls.begin_sink(self.level + step + 1, element)
        return self.sink.take(element)

    cdef int drain(self, object made, size_t step, str name) except -1:
        """Runs the elements that a function returned through the chain, from the given step on."""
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
        cdef bint last = step == self.steps
        if last and self.array is None and self.calls is None:
            return self.sink.take_all(items)
        while True:
            if self.calls is not None:
                self.calls.level = self.level + step  # the generator runs again
            element = next(items, END)
            if element is END:
                return 0
            if self.array is not None and step == 0 and is_pair_of(element, self.array):
                self.loop(self.expand((<tuple>element)[0], (<tuple>element)[1]), step)
            elif last:
                if self.calls is not None:
                    self.calls.begin_sink(self.level + step + 1, element)
                self.sink.take(element)
            else:
                self.run(element, step)


cdef bint is_pair_of(object element, object array) except -1:
    """Whether an element is a pair whose first item is of this type. Bytes, as most keys are, are tested first."""
    if type(element) is not tuple or len(<tuple>element) != 2:
        return False
    first = (<tuple>element)[0]
    return type(first) is not bytes and isinstance(first, array)


def elements_of_group(made, key, str name not None, ctx):
    """Returns the elements that ``reduce`` or ``combine`` returned for a key: ``return key, total`` is one element."""
    if not isinstance(made, tuple):
        return made
    if len(made) >= 2 and type(made[0]) is type(key) and made[0] == key:
        return [made]
    return list(elements_of_tuple(made, name, ctx))


cdef object elements_of_tuple(object made, str name, object ctx):
    """Returns the elements for which a tuple stands that a function returned in place of an iterable of pairs."""
    if len(made) < 2 or (isinstance(made[0], (tuple, list, dict)) and type(made[0]) is type(made[1])):
        return made
    if isinstance(made[0], tuple) and isinstance(made[1], tuple):
        return made
    # A shuffle takes only pairs, so what map() and combine() return has no other meaning.
    if len(made) == 2 and (name in ("map", "combine") or type(made[0]) is not type(made[1]) or is_array(made[0])):
        return [made]
    report_flattened(ctx, name, "a tuple, and each of its values became an element", "yield it to keep it whole", made)
    return made


cdef bint is_array(object value) except -1:
    return type(value).__name__ == "ndarray"


cdef int check_flattened_pair(object function, object element, tuple made, object ctx) except -1:
    """Tells the user if the two values that ``flat_map`` flattens look like a key and its value."""
    cdef bint is_of_group = (
        type(element) is tuple and len(<tuple>element) == 2 and (<tuple>element)[0] is made[0]
        and type((<tuple>element)[1]) is not type(made[1])
    )
    if type(made[0]) is type(made[1]) and not is_of_group:
        return 0
    if not str(getattr(getattr(function, "func", function), "__module__", "")).startswith("mrcore."):
        what = "a pair, and each of its values became an element"
        report_flattened(ctx, "flat_map", what, "use map() to keep it whole", made)
    return 0


cdef int report_flattened(object ctx, str name, str what, str remedy, object made) except -1:
    if ctx is not None:
        ctx.report_flattened(f"{name}() returned {what}", remedy, made)
    return 0


cdef object iterator(object made, str name, object ctx):
    """Returns the iterator of what a function returned, or raises the error that says what is wrong with it."""
    if type(made) is list:
        return iter(made)
    if made is None:
        raise YieldError(f"{name}() returned None: yield, or return an iterable, which may be empty")
    if isinstance(made, (str, bytes, bytearray)):
        raise YieldError(f"{name}() returned {type(made).__name__}, which would be split into characters: "
                         f"write [x] for a single x")
    if name != "flat_map":  # the others are to return pairs, or often do
        if isinstance(made, tuple) and name != "map_partitions":
            made = elements_of_tuple(made, name, ctx)
        elif isinstance(made, dict) and made and type(next(iter(made))) is not tuple:
            report_flattened(ctx, name, "a dict, of which only the keys became elements", "return its items()", made)
    try:
        return iter(made)
    except TypeError:
        if hasattr(type(made), "__iter__"):  # the error comes from the user's own __iter__
            raise
        raise YieldError(f"{name}() returned {type(made).__name__}, which is not iterable: "
                         "yield, or return an iterable") from None
