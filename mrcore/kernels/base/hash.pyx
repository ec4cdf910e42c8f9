# cython: language_level=3
"""Computes the XXH3-64 of a buffer, and the partition that a key belongs to.

The engine's native loops call ``mr_hash_xxh3`` directly. This module exposes the same hash to Python, for the keys of
user functions, tests and tools. The hash determines a key's partition, so it must never change: for every length and
seed, and on every machine, it matches the ``xxhash`` package. XXH3 is not cryptographic, so do not use it for secrets.

Source: the xxHash project's ``doc/xxhash_spec.md``, from "XXH3 Algorithm Overview" on.
"""
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.number cimport PyNumber_Index
from libc.stdint cimport uint8_t, uint64_t

from mrcore.kernels.base cimport _c

# The GIL is released for buffers of at least this size. Releasing and reacquiring it costs about 25 ns, and more under
# contention. Hashing this many bytes takes twenty times as long (both measured on a Zen 4).
cdef Py_ssize_t NOGIL_BYTES_MIN = 8192


cdef uint64_t hash_buffer(object data, uint64_t seed) except? 0:
    """Returns the hash of a bytes-like object's memory, which stays pinned and is never copied."""
    cdef Py_buffer view
    cdef uint64_t value
    PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
    if view.len < NOGIL_BYTES_MIN:
        value = _c.mr_hash_xxh3(<const uint8_t *>view.buf, <size_t>view.len, seed)
    else:
        with nogil:
            value = _c.mr_hash_xxh3(<const uint8_t *>view.buf, <size_t>view.len, seed)
    PyBuffer_Release(&view)
    return value


def xxh3_64(data, seed=0):
    """Returns the XXH3-64 of ``data``.

    Args:
        data: a C-contiguous bytes-like object, writable or not. It is hashed as raw bytes, without a copy. From 8 KiB
            on the GIL is released, so the caller must ensure that the bytes are not modified, and a mapped file is not
            truncated, during the call.
        seed: from 0 to 2**64 - 1.

    Returns:
        The hash, from 0 to 2**64 - 1.

    Raises:
        TypeError: ``data`` is not a bytes-like object (a ``str`` must be encoded first), or ``seed`` is not an
            integer.
        OverflowError: ``seed`` is out of range.
        BufferError: ``data`` is not contiguous.

    Cost: O(len(data)), in one native call that Ctrl-C does not interrupt.
    """
    # PyNumber_Index, because a C integer argument would silently turn 1.5 into 1.
    return hash_buffer(data, <uint64_t>PyNumber_Index(seed))


def xxh3_128(const uint8_t[::1] data not None):
    """Returns the XXH3-128 of contiguous bytes, from 0 to 2**128 - 1. It matches the ``xxhash`` package with seed 0."""
    cdef _c.mr_hash128 hash = _c.mr_hash_xxh3_128(&data[0] if data.shape[0] else NULL, data.shape[0])
    return int(hash.high) << 64 | hash.low


def partition(key, reducers):
    """Returns the partition of an encoded key: ``xxh3_64(key) % reducers``.

    Args:
        key: the encoded bytes of the key, as for :func:`xxh3_64`.
        reducers: the number of partitions, from 1 to 2**64 - 1.

    Returns:
        The index of the partition, from 0 to ``reducers - 1``.

    Raises:
        ValueError: ``reducers`` is below 1.
        OverflowError: ``reducers`` is above 2**64 - 1.
        TypeError: ``key`` is not a bytes-like object, or ``reducers`` is not an integer.
        BufferError: ``key`` is not contiguous.
    """
    cdef object count = PyNumber_Index(reducers)
    if count < 1:
        raise ValueError(f"reducers must be at least 1, not {count}")
    return hash_buffer(key, 0) % <uint64_t>count


cdef inline uint64_t mix(uint64_t word) noexcept nogil:
    """Scrambles a word with the finalizer of SplitMix64.

    Source: Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators", 2014.
    """
    word = (word ^ word >> 30) * <uint64_t>0xBF58476D1CE4E5B9
    word = (word ^ word >> 27) * <uint64_t>0x94D049BB133111EB
    return word ^ word >> 31


cdef inline double draw_at(uint64_t salt, uint64_t place, uint64_t number) noexcept nogil:
    """Hashes three integers to a uniform pseudorandom float in [0, 1)."""
    cdef uint64_t word = mix(mix(salt + place * <uint64_t>0x9E3779B97F4A7C15) + number * <uint64_t>0x9E3779B97F4A7C15)
    return (word >> 11) * 2.0 ** -53


def draw(uint64_t salt, uint64_t place, uint64_t number=0):
    """Returns a pseudorandom float in [0, 1) that depends only on the three arguments."""
    return draw_at(salt, place, number)


def drawn(places, uint64_t salt, double below):
    """Samples positions: returns each index ``i`` for which ``draw(salt, places[i])`` is less than ``below``."""
    cdef uint64_t place
    cdef size_t index = 0
    indices = []
    for place in places:
        if draw_at(salt, place, 0) < below:
            indices.append(index)
        index += 1
    return indices
