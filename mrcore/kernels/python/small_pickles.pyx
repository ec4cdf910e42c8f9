# cython: language_level=3
"""Pickles and unpickles small lists and dicts of plain values, for :mod:`mrcore.kernels.python.codec`.

For such a value, Python spends most of its time setting up a pickler, its memo and its buffer. Here they are on the
stack. Plain values are None, bool, int64, float, str, bytes, and tuples, lists and dicts of these, but no subclasses.
For anything else, the codec falls back to :mod:`pickle`.

The output is identical to ``pickle.dumps(value, 5)``, whose opcodes :mod:`pickletools` documents. A custom format would
be shorter, but the encoded size determines when a task spills and how many partitions the next stage has, and pickle's
memo already preserves shared and cyclic references.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.dict cimport PyDict_Next
from cpython.float cimport PyFloat_AS_DOUBLE
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF, Py_XDECREF, Py_XINCREF
from cpython.tuple cimport PyTuple_New, PyTuple_SET_ITEM
from libc.string cimport memcmp, memcpy, memset

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.python._objects cimport SHORT_UTF8_BYTES, short_utf8_of, str_of

cdef extern from *:
    uint64_t swap_bytes "__builtin_bswap64"(uint64_t word)

cdef enum:  # opcodes, under their names in pickletools
    MARK = 0x28, EMPTY_TUPLE = 0x29, STOP = 0x2E, BINBYTES = 0x42, SHORT_BINBYTES = 0x43, BINFLOAT = 0x47
    BININT = 0x4A, BININT1 = 0x4B, BININT2 = 0x4D, NONE = 0x4E, BINUNICODE = 0x58, EMPTY_LIST = 0x5D, APPEND = 0x61
    APPENDS = 0x65, BINGET = 0x68, SETITEM = 0x73, TUPLE = 0x74, SETITEMS = 0x75, EMPTY_DICT = 0x7D, TUPLE1 = 0x85
    TUPLE2 = 0x86, TUPLE3 = 0x87, NEWTRUE = 0x88, NEWFALSE = 0x89, LONG1 = 0x8A, SHORT_BINUNICODE = 0x8C
    MEMOIZE = 0x94, FRAME = 0x95

cdef enum:
    PROTOCOL_BYTES = 2
    HEAD_BYTES = 11        # the protocol, and FRAME with its length
    FRAME_BYTES_MIN = 4    # Python omits the frame around a shorter body
    ITEMS_MAX = 250        # per container; from 1,000 items on, Python would write them in batches
    MEMO_MAX = 255         # so that a memo index fits in one byte
    MEMO_SLOTS = 512  # the slots in the hash table of pickled objects; must be a power of two
    DEPTH_MAX = 16  # the nesting depth at which the native pickler gives up
    STACK_MAX = 1024  # the stack height at which the native unpickler gives up
    SLACK = 16 + 2 * DEPTH_MAX  # space for one opcode with its operand, and for closing all open containers

cdef const char *PROTOCOL = b"\x80\x05"


# ---- pickling. No Python code runs meanwhile, so the memo borrows its references.

cdef struct Pickler:
    uint8_t *at
    uint8_t *limit  # SLACK bytes before the end
    size_t memo_count
    PyObject *memo[MEMO_MAX]
    uint8_t slots[MEMO_SLOTS]  # a hash table by address, with linear probing: the index in the memo plus one, or 0


cdef Py_ssize_t dump_small(object value, uint8_t *out) except -1:
    """Pickles a value into the SMALL_PICKLE_BYTES at ``out``. Returns the size, or 0 if unsupported or too large."""
    cdef Pickler pickler
    pickler.at = out + HEAD_BYTES
    pickler.limit = out + SMALL_PICKLE_BYTES - SLACK
    pickler.memo_count = 0
    memset(pickler.slots, 0, MEMO_SLOTS)
    if not save(&pickler, value, 0):
        return 0
    put(&pickler, STOP)
    cdef uint64_t size = pickler.at - out - HEAD_BYTES
    memcpy(out, PROTOCOL, PROTOCOL_BYTES)
    if size < FRAME_BYTES_MIN:
        memcpy(out + PROTOCOL_BYTES, out + HEAD_BYTES, size)
        return PROTOCOL_BYTES + size
    out[PROTOCOL_BYTES] = FRAME
    memcpy(out + PROTOCOL_BYTES + 1, &size, 8)
    return HEAD_BYTES + size


cdef bint save(Pickler *pickler, object value, int depth) except -1:
    """Writes the opcodes for a value. Returns False if its type is not supported, or a limit is exceeded."""
    cdef double real
    cdef uint64_t bits
    cdef uint8_t[SHORT_UTF8_BYTES] utf8_buffer
    cdef Py_ssize_t size
    cdef const char *text
    if pickler.at >= pickler.limit or depth == DEPTH_MAX:
        return False
    if type(value) is int:
        return save_int(pickler, value)
    if type(value) is float:
        real = PyFloat_AS_DOUBLE(value)
        memcpy(&bits, &real, 8)
        put_with_number(pickler, BINFLOAT, swap_bytes(bits), 8)
        return True
    cdef uint8_t *slot = slot_of(pickler, value)
    if slot[0]:
        put_with_number(pickler, BINGET, slot[0] - 1, 1)
        return True
    if type(value) is str:
        text = short_utf8_of(value, &size, utf8_buffer)
        return text != NULL and put_text(pickler, SHORT_BINUNICODE, BINUNICODE, text, size) and memoize(pickler, value)
    if type(value) is bytes:
        text = PyBytes_AS_STRING(value)
        return put_text(pickler, SHORT_BINBYTES, BINBYTES, text, PyBytes_GET_SIZE(value)) and memoize(pickler, value)
    if type(value) is list:
        return save_list(pickler, <list>value, depth + 1)
    if type(value) is dict:
        return save_dict(pickler, <dict>value, depth + 1)
    if type(value) is tuple:
        return save_tuple(pickler, <tuple>value, depth + 1)
    if value is None:
        put(pickler, NONE)
    elif type(value) is bool:
        put(pickler, NEWTRUE if value is True else NEWFALSE)
    else:
        return False
    return True


cdef inline bint save_int(Pickler *pickler, object value) except -1:
    """Writes an int with the shortest opcode that fits. Returns False if it is outside int64."""
    cdef int overflow = 0
    cdef int64_t number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
    cdef size_t size = 4
    if 0 <= number <= 0xFF:
        put_with_number(pickler, BININT1, number, 1)
    elif 0 <= number <= 0xFFFF:
        put_with_number(pickler, BININT2, number, 2)
    elif sign_extended(number, size) == number:
        put_with_number(pickler, BININT, number, size)
    else:
        while sign_extended(number, size) != number:
            size += 1
        put(pickler, LONG1)
        put_with_number(pickler, size, number, size)
    return not overflow


cdef bint save_list(Pickler *pickler, list items, int depth) except -1:
    """Writes a list. Returns False if an item is not supported, or a limit is exceeded."""
    put(pickler, EMPTY_LIST)
    if len(items) > ITEMS_MAX or not memoize(pickler, items):
        return False
    if len(items) > 1:
        put(pickler, MARK)
    for item in items:
        if not save(pickler, item, depth):
            return False
    if items:
        put(pickler, APPENDS if len(items) > 1 else APPEND)
    return True


cdef bint save_dict(Pickler *pickler, dict items, int depth) except -1:
    """Writes a dict. Returns False if a key or value is not supported, or a limit is exceeded."""
    cdef Py_ssize_t count = len(items)
    cdef Py_ssize_t position = 0
    cdef PyObject *key
    cdef PyObject *value
    put(pickler, EMPTY_DICT)
    if count > ITEMS_MAX or not memoize(pickler, items):
        return False
    if count > 1:
        put(pickler, MARK)
    while PyDict_Next(items, &position, &key, &value):
        if not save(pickler, <object>key, depth) or not save(pickler, <object>value, depth):
            return False
    if count:
        put(pickler, SETITEMS if count > 1 else SETITEM)
    return True


cdef bint save_tuple(Pickler *pickler, tuple items, int depth) except -1:
    """Writes a tuple. Returns False if an item is not supported, or a limit is exceeded."""
    if not items:
        put(pickler, EMPTY_TUPLE)
        return True
    if len(items) > 3:
        put(pickler, MARK)
    for item in items:
        if not save(pickler, item, depth):
            return False
    put(pickler, TUPLE if len(items) > 3 else TUPLE1 + len(items) - 1)
    return memoize(pickler, items)


cdef inline bint memoize(Pickler *pickler, object value) noexcept:
    """Adds an object to the memo, and writes MEMOIZE. Returns False if the memo is full or already has it."""
    cdef uint8_t *slot = slot_of(pickler, value)
    if pickler.memo_count == MEMO_MAX or slot[0]:  # only a tuple that contains itself is there already
        return False
    pickler.memo[pickler.memo_count] = <PyObject *>value
    pickler.memo_count += 1
    slot[0] = pickler.memo_count
    put(pickler, MEMOIZE)
    return True


cdef inline uint8_t *slot_of(Pickler *pickler, object value) noexcept:
    """Returns the memo's hash slot for an object, or the empty slot where it would be inserted."""
    cdef size_t index = (<size_t><PyObject *>value >> 4) & (MEMO_SLOTS - 1)  # addresses are multiples of 16
    while pickler.slots[index] and pickler.memo[pickler.slots[index] - 1] != <PyObject *>value:
        index = (index + 1) & (MEMO_SLOTS - 1)
    return &pickler.slots[index]


cdef inline bint put_text(Pickler *pickler, uint8_t if_short, uint8_t if_long, const char *text, size_t size) noexcept:
    """Writes text after opcode ``if_short`` (up to 255 bytes) or ``if_long``. Returns False if it does not fit."""
    if size > <size_t>(pickler.limit - pickler.at):
        return False
    if size <= 0xFF:
        put_with_number(pickler, if_short, size, 1)
    else:
        put_with_number(pickler, if_long, size, 4)
    _c.mr_bytes_copy(pickler.at, <const uint8_t *>text, size)
    pickler.at += size
    return True


cdef inline void put(Pickler *pickler, uint8_t opcode) noexcept:
    pickler.at[0] = opcode
    pickler.at += 1


cdef inline void put_with_number(Pickler *pickler, uint8_t opcode, uint64_t number, size_t size) noexcept:
    """Writes an opcode and a little-endian operand of ``size`` bytes. Always stores 8 operand bytes."""
    put(pickler, opcode)
    memcpy(pickler.at, &number, 8)
    pickler.at += size


cdef inline int64_t sign_extended(uint64_t number, size_t size) noexcept:
    """Returns the low 1 to 8 bytes of a number, read as two's complement."""
    return <int64_t>(number << (64 - 8 * size)) >> (64 - 8 * size)


# ---- unpickling. The stack and the memo own their references.

cdef struct Unpickler:
    const uint8_t *at
    const uint8_t *end
    Py_ssize_t height
    size_t memo_count
    PyObject *stack[STACK_MAX]  # NULL stands for a MARK
    PyObject *memo[MEMO_MAX]


cdef object load_small(const uint8_t *pickled, size_t size):
    """Unpickles a small list or dict. Returns None if the pickle is unsupported or corrupt."""
    cdef Unpickler unpickler
    cdef uint64_t frame_size = 0
    cdef size_t index
    if not PROTOCOL_BYTES + 1 < size <= SMALL_PICKLE_BYTES or memcmp(pickled, PROTOCOL, PROTOCOL_BYTES):
        return None
    unpickler.at = pickled + PROTOCOL_BYTES
    unpickler.end = pickled + size - 1
    if unpickler.at[0] == FRAME:
        unpickler.at += 1
        if not get_number(&unpickler, 8, &frame_size) or frame_size != size - HEAD_BYTES:
            return None
    if unpickler.end[0] != STOP or unpickler.at[0] not in (EMPTY_LIST, EMPTY_DICT):
        return None
    unpickler.height = 0
    unpickler.memo_count = 0
    try:
        while unpickler.at < unpickler.end:
            if unpickler.height == STACK_MAX or not run_opcode(&unpickler):
                return None
        return <object>unpickler.stack[0] if unpickler.height == 1 else None
    finally:
        pop_to(&unpickler, 0)
        for index in range(unpickler.memo_count):
            Py_XDECREF(unpickler.memo[index])


cdef inline bint run_opcode(Unpickler *unpickler) except -1:
    """Executes the next opcode. Returns False if it is unsupported or malformed.

    The stack must have space for one more object. After the first opcode it is never empty.
    """
    cdef uint8_t opcode = unpickler.at[0]
    cdef uint64_t number = 0
    cdef uint64_t size = 0
    cdef double real
    unpickler.at += 1
    if opcode == MEMOIZE:
        if unpickler.memo_count == MEMO_MAX or unpickler.stack[unpickler.height - 1] == NULL:
            return False
        unpickler.memo[unpickler.memo_count] = unpickler.stack[unpickler.height - 1]
        Py_XINCREF(unpickler.memo[unpickler.memo_count])
        unpickler.memo_count += 1
        return True
    elif opcode in (SHORT_BINUNICODE, SHORT_BINBYTES):
        return get_number(unpickler, 1, &size) and load_text(unpickler, size, opcode == SHORT_BINUNICODE)
    elif opcode in (BINUNICODE, BINBYTES):
        return get_number(unpickler, 4, &size) and load_text(unpickler, size, opcode == BINUNICODE)
    elif opcode == BININT1:
        return get_number(unpickler, 1, &number) and push(unpickler, number)
    elif opcode == BININT2:
        return get_number(unpickler, 2, &number) and push(unpickler, number)
    elif opcode == BININT:
        return get_number(unpickler, 4, &number) and push(unpickler, sign_extended(number, 4))
    elif opcode == LONG1:
        if not get_number(unpickler, 1, &size) or not 1 <= size <= 8:
            return False
        return get_number(unpickler, size, &number) and push(unpickler, sign_extended(number, size))
    elif opcode == BINFLOAT:
        if not get_number(unpickler, 8, &number):
            return False
        number = swap_bytes(number)
        memcpy(&real, &number, 8)
        return push(unpickler, real)
    elif opcode == BINGET:
        if not get_number(unpickler, 1, &number) or number >= unpickler.memo_count:
            return False
        return push(unpickler, <object>unpickler.memo[number])
    elif opcode == NONE:
        return push(unpickler, None)
    elif opcode in (NEWTRUE, NEWFALSE):
        return push(unpickler, opcode == NEWTRUE)
    elif opcode == EMPTY_LIST:
        return push(unpickler, [])
    elif opcode == EMPTY_DICT:
        return push(unpickler, {})
    elif opcode == EMPTY_TUPLE:
        return push(unpickler, ())
    elif opcode == MARK:
        unpickler.stack[unpickler.height] = NULL
        unpickler.height += 1
        return True
    elif opcode in (APPEND, TUPLE1):
        return load_items(unpickler, opcode, 1)
    elif opcode in (SETITEM, TUPLE2):
        return load_items(unpickler, opcode, 2)
    elif opcode == TUPLE3:
        return load_items(unpickler, opcode, 3)
    elif opcode in (APPENDS, SETITEMS, TUPLE):
        return load_items(unpickler, opcode, -1)
    return False


cdef bint load_items(Unpickler *unpickler, uint8_t opcode, Py_ssize_t count) except -1:
    """Pops the top ``count`` objects (-1: all above the last MARK) into a new tuple, or the list or dict below.

    Returns False if the stack does not match the opcode.
    """
    cdef PyObject **stack = unpickler.stack
    cdef Py_ssize_t height = unpickler.height
    cdef Py_ssize_t first = height
    cdef Py_ssize_t index
    while first and height - first != count and stack[first - 1] != NULL:
        first -= 1
    if not first or height - first < count:
        return False
    cdef Py_ssize_t remaining = first - 1 if count < 0 else first
    if opcode in (TUPLE, TUPLE1, TUPLE2, TUPLE3):
        items = PyTuple_New(height - first)
        for index in range(first, height):
            PyTuple_SET_ITEM(items, index - first, <object>stack[index])  # steals the reference
        unpickler.height = remaining
        return push(unpickler, items)
    if stack[remaining - 1] == NULL:
        return False
    container = <object>stack[remaining - 1]
    if opcode in (APPEND, APPENDS) and type(container) is list:
        for index in range(first, height):
            (<list>container).append(<object>stack[index])
    elif opcode in (SETITEM, SETITEMS) and type(container) is dict and (height - first) & 1 == 0:
        for index in range(first, height, 2):
            (<dict>container)[<object>stack[index]] = <object>stack[index + 1]
    else:
        return False
    pop_to(unpickler, remaining)
    return True


cdef inline bint load_text(Unpickler *unpickler, size_t size, bint is_str) except -1:
    """Reads a str or bytes of ``size`` bytes, and pushes it. Returns False if the input is too short."""
    cdef const uint8_t *text = unpickler.at
    if size > <size_t>(unpickler.end - text):
        return False
    unpickler.at += size
    if is_str:
        return push(unpickler, str_of(text, size, "surrogatepass"))
    # Create a new object even for one byte, as Python's unpickler does. A shared object would change the bytes if the
    # output pickles the value again.
    copy = PyBytes_FromStringAndSize(NULL, size)
    _c.mr_bytes_copy(<uint8_t *>PyBytes_AS_STRING(copy), text, size)
    return push(unpickler, copy)


cdef inline bint get_number(Unpickler *unpickler, size_t size, uint64_t *number) noexcept:
    """Reads a little-endian number of ``size`` bytes. Returns False if the input is too short."""
    if size > <size_t>(unpickler.end - unpickler.at):
        return False
    number[0] = 0
    memcpy(number, unpickler.at, size)
    unpickler.at += size
    return True


cdef inline bint push(Unpickler *unpickler, object value) noexcept:
    Py_INCREF(value)
    unpickler.stack[unpickler.height] = <PyObject *>value
    unpickler.height += 1
    return True


cdef inline void pop_to(Unpickler *unpickler, Py_ssize_t height) noexcept:
    while unpickler.height > height:
        unpickler.height -= 1
        Py_XDECREF(unpickler.stack[unpickler.height])


def dumps(value):
    """Returns the pickle of a list or dict, or None if it is not supported. Used by tests."""
    cdef uint8_t[SMALL_PICKLE_BYTES] pickled
    cdef Py_ssize_t size = dump_small(value, pickled)
    return (<const char *>pickled)[:size] if size else None


def loads(bytes pickled not None):
    """Returns the list or dict in a pickle, or None if it is not supported. Used by tests."""
    return load_small(pickled, len(pickled))
