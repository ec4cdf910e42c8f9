"""Validates a program for the register machine of ``csrc/mapper/mr_mapper.h``, and allocates its memory."""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages

OPERATIONS = tuple([mr_mapper_operation_names[number].decode() for number in range(MR_MAPPER_OPERATION_COUNT)])

cdef enum:
    # The longest record is a task's memory divided by this. The buffers take 19 times that size, which is less than a
    # third of the 1/16 of memory that a PairStore leaves free. Spills are therefore the same with and without
    # translation.
    RECORD_SHARE = 1024
    RECORD_BYTES_MIN = 4 << 10
    RECORD_BYTES_MAX = 256 << 10
    POOL_BYTES = 4 << 10  # minimum size of an allocation for string constants
    SPARSE_SLOTS = 4096  # small sets are oversized up to this, so most lookups need one probe
    DEPTH_MAX = 16  # maximum nesting of tuple constants
    PLANE = 0x10000
    CAPITAL_SIGMA = 0x3A3

# Character properties according to the running Python, computed on demand and shared by all machines.
cdef Pages lower_cache = None
cdef bytes space_bitmap = None


@cython.final
cdef class Machine:
    """A program that is ready to run; :class:`mrcore.kernels.python.mapper_feed.MapperFeed` runs it.

    Args:
        instructions: tuples of a name from :data:`OPERATIONS` and four operands.
        initial_values: the initial register values: None, numbers, text, tuples and lists of these, frozensets without
            tuples, the empty dict, and patterns as a :class:`mrcore.kernels.expr.pattern_tokens.RunFinder`.
        memory: the task's memory budget in bytes, which determines ``record_bytes_max``.

    Raises:
        ValueError, OverflowError: the program is not valid.
    """

    def __cinit__(self, list instructions not None, list initial_values not None, size_t memory):
        global lower_cache, space_bitmap
        self.blocks = []
        self.finders = []
        self.load_code(instructions, len(initial_values))
        self.state.registers = self.load_all(tuple(initial_values), 0)

        if space_bitmap is None:
            lower_cache = Pages(MR_MAPPER_CACHED_POINTS * sizeof(uint32_t))
            space_bitmap = find_spaces()
        self.load_text(space_bitmap, &self.state.spaces)
        self.state.lower = lower_case_of
        self.state.lower_text = write_lower_case
        self.state.lower_cache = <uint32_t *>lower_cache.address
        self.state.cpu_path = dispatch()

        # Allow for a few copies of the longest record, one field per 2 of its bytes, and one pair per 4.
        self.record_bytes_max = min(max(memory // RECORD_SHARE, <size_t>RECORD_BYTES_MIN), <size_t>RECORD_BYTES_MAX)
        cdef size_t text_bytes = 4 * self.record_bytes_max
        cdef size_t item_count = self.record_bytes_max // 2
        cdef size_t pair_count = self.record_bytes_max // 4 + MR_MAPPER_BATCH
        self.input = self.allocate_text(self.record_bytes_max)
        self.state.text = self.allocate_text(text_bytes)
        self.state.text_end = self.state.text + text_bytes
        self.state.items = <mr_mapper_value *>self.allocate(item_count * sizeof(mr_mapper_value))
        self.state.items_end = self.state.items + item_count
        self.state.pairs = <mr_mapper_pair *>self.allocate(pair_count * sizeof(mr_mapper_pair))
        self.state.pairs_end = self.state.pairs + pair_count

    cdef void *allocate(self, size_t size) except NULL:
        """Returns uninitialized memory. Each call is a separate allocation, so that sanitizers can check its bounds."""
        cdef bytes block = PyBytes_FromStringAndSize(NULL, size)
        self.blocks.append(block)
        return <char *>block

    cdef uint8_t *allocate_text(self, size_t size) except NULL:
        """Returns an uninitialized buffer with ``MR_MAPPER_PADDING`` readable bytes on both sides."""
        return <uint8_t *>self.allocate(size + 2 * MR_MAPPER_PADDING) + MR_MAPPER_PADDING

    cdef int load_code(self, list instructions, size_t register_count) except -1:
        """Converts the instructions to C structs and validates them. Raises ValueError for an invalid program."""
        cdef size_t count = len(instructions)
        cdef size_t index
        if not count:
            raise ValueError("cannot load a program without instructions")
        code = <mr_mapper_instruction *>self.allocate(count * sizeof(mr_mapper_instruction))
        for index in range(count):
            operation, target, a, b, c = instructions[index]
            number = OPERATIONS.index(operation) if operation in OPERATIONS else len(OPERATIONS)
            code[index] = mr_mapper_instruction(number, target, a, b, c)
        index = mr_mapper_prepare(code, count, register_count)
        if index < count:
            raise ValueError(f"instruction {index} of a program is not valid: {instructions[index]}")
        self.state.code = code
        return 0

    cdef mr_mapper_value *load_all(self, tuple constants, int depth) except NULL:
        """Returns a new array with the constants converted to machine values."""
        cdef Py_ssize_t index
        values = <mr_mapper_value *>self.allocate(len(constants) * sizeof(mr_mapper_value))
        for index in range(len(constants)):
            self.load(constants[index], values + index, depth)
        return values

    cdef int load(self, object constant, mr_mapper_value *value, int depth) except -1:
        """Converts a Python constant, nested ``depth`` levels deep, to the machine value ``value``."""
        memset(value, 0, sizeof(mr_mapper_value))
        if constant is None:
            value.type = MR_MAPPER_NONE
        elif type(constant) is int or constant is True or constant is False:
            value.type = MR_MAPPER_INT if type(constant) is int else MR_MAPPER_BOOL
            value.integer = constant
        elif type(constant) is float and constant == constant:
            value.type = MR_MAPPER_FLOAT
            value.real = constant
        elif type(constant) is str:
            value.type = MR_MAPPER_STR
            self.load_text(constant.encode(), value)
        elif type(constant) is bytes:
            value.type = MR_MAPPER_BYTES
            self.load_text(constant, value)
        elif (type(constant) is tuple or type(constant) is list) and depth < DEPTH_MAX:
            value.type = MR_MAPPER_TUPLE if type(constant) is tuple else MR_MAPPER_LIST
            value.items = self.load_all(tuple(constant), depth + 1)
            value.size = len(constant)
        elif type(constant) is frozenset and depth == 0:
            self.load_set(constant, value)
        elif type(constant) is dict and not constant:
            value.type = MR_MAPPER_OBJECT
        else:
            self.load_pattern(constant, value)
        return 0

    cdef int load_text(self, bytes text, mr_mapper_value *value) except -1:
        """Copies text into the constant pool, and points ``value`` at it. Adjacent strings serve as its padding."""
        value.size = <object>len(text)  # converting from an object checks for overflow
        if value.size >= self.pool_bytes:
            self.pool_bytes = max(<size_t>value.size, <size_t>POOL_BYTES)
            self.pool = self.allocate_text(self.pool_bytes)
        value.text = <uint8_t *>memcpy(self.pool, <const char *>text, value.size)
        self.pool += value.size
        self.pool_bytes -= value.size
        return 0

    cdef int load_set(self, frozenset members, mr_mapper_value *value) except -1:
        """Builds a hash table of the members, and stores it in ``value`` as a set constant."""
        cdef mr_mapper_value loaded
        cdef object slots_min = max(2 * len(members), min(16 * len(members), SPARSE_SLOTS - 1))
        value.type = MR_MAPPER_SET
        value.size = 1 << slots_min.bit_length() if members else 0
        slots = <mr_mapper_value *>self.allocate(value.size * sizeof(mr_mapper_value))
        value.items = <mr_mapper_value *>memset(slots, 0, value.size * sizeof(mr_mapper_value))
        for member in members:
            self.load(member, &loaded, 1)
            if not mr_mapper_set_add(slots, value.size, &loaded):
                raise ValueError("a translated mapper cannot have a set of tuples as a constant")
        return 0

    cdef int load_pattern(self, object finder, mr_mapper_value *value) except -1:
        """Points ``value`` at the rule of a ``RunFinder``. Raises ValueError for any other object."""
        from mrcore.kernels.expr.pattern_tokens import RunFinder  # most mappers have no pattern

        if type(finder) is not RunFinder:
            raise ValueError(f"a translated mapper cannot have this constant of type {type(finder).__name__}")
        self.finders.append(finder)
        value.type = MR_MAPPER_PATTERN
        value.rule = <const void *><size_t>finder.rule_address
        return 0

    cdef int raise_callback_error(self) except -1:
        """Raises the exception that has made a record fall back, such as Ctrl-C while a character was classified."""
        for finder in self.finders:
            finder.check()
        return 0


cdef bytes find_spaces():
    """Returns the bitmap of the characters that ``str.split()`` splits at. All are in the first plane."""
    cdef bytearray bitmap = bytearray(PLANE // 8)
    cdef uint32_t point
    for point in range(PLANE):
        if (<Py_UCS4>point).isspace():
            bitmap[point // 8] |= 1 << point % 8
    return bytes(bitmap.rstrip(b"\0"))


cdef uint32_t lower_case_of(uint32_t point) noexcept:
    """Returns the lower case of a code point, as the machine's ``mr_mapper_lower_fn`` callback.

    Returns ``MR_MAPPER_UNUSUAL_CASE`` if the lower case depends on context, or is not one character of the same UTF-8
    size.
    """
    try:
        letter = chr(point)
        lowered = letter.lower()
        # The lower case of a capital sigma depends on whether it ends a word.
        if point != CAPITAL_SIGMA and len(lowered) == 1 and len(lowered.encode()) == len(letter.encode()):
            return ord(lowered)
    except (ValueError, MemoryError):
        pass  # the record falls back to Python
    return MR_MAPPER_UNUSUAL_CASE


cdef ptrdiff_t write_lower_case(const uint8_t *text, size_t size, uint8_t *out, size_t room) noexcept:
    """Writes the lower case of a str, as the machine's ``mr_mapper_lower_text_fn`` callback."""
    cdef bytes lowered
    try:
        lowered = (<const char *>text)[:size].decode().lower().encode()
    except (ValueError, MemoryError):
        return -1
    if <size_t>len(lowered) > room:
        return -1
    memcpy(out, <const char *>lowered, len(lowered))
    return len(lowered)
