"""The pattern matchers (finders) of ``mrcore grep`` (``csrc/text/mr_finder.h``).

A set of bytes is an int whose bit b stands for the byte b. :class:`mrcore.kernels.text.line_search.LineSearch` applies
a finder to text.
"""
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcpy

from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text cimport _grep as _c

SEQUENCES_MAX = _c.MR_SEQUENCES_MAX
POSITIONS_MAX = _c.MR_SEQUENCE_POSITIONS
TRIE_BYTES_MAX = (1 << 31) - 1  # the maximum total bytes of the literals in a trie

# Bounds on the log2 size of a trie's prefilter bitmap. Within them it has at least 64 bits per literal, so that it has
# few false positives.
_START_BITS_MIN = 16
_START_BITS_MAX = 24


cdef class Finder:
    """The base class of pattern matchers. Threads may share a finder, as long as none of them calls :meth:`tune`."""

    def tune(self, bytes sample not None):
        """Optimizes the search for text that resembles ``sample``. The matches do not change."""


cdef class LiteralFinder(Finder):
    """Finds one literal.

    Raises:
        ValueError: the literal is empty or contains an LF.
    """
    cdef _c.mr_grep_literal literal
    cdef bytes text

    def __cinit__(self, bytes text not None):
        if not text or b"\n" in text:
            raise ValueError(f"a literal must not be empty or contain a line feed, got {text[:40]!r}")
        self.text = text
        self.literal.vector = dispatch().vector
        self.literal.bytes.at = text
        self.literal.bytes.size = len(text)
        self.finder.find = _c.mr_grep_find_literal
        self.finder.tables = &self.literal


cdef class SequenceFinder(Finder):
    """Finds any of a few sequences of byte sets (``csrc/text/mr_sequences.h``).

    Args:
        sequences: lists of byte sets: one for the byte before a match, one for each byte of the match, and one for the
            byte after it.

    Raises:
        ValueError: there are no sequences or too many, or a sequence is too long or matches an LF.
    """
    cdef Pages pages

    def __cinit__(self, sequences):
        if not 0 < len(sequences) <= SEQUENCES_MAX:
            raise ValueError(
                f"expected 1 to {SEQUENCES_MAX} sequences of byte sets, got {len(sequences)} sequences"
            )
        self.pages = Pages(sizeof(_c.mr_sequences))
        cdef _c.mr_sequences *tables = <_c.mr_sequences *>self.pages.address
        for sequence in sequences:
            if not 2 <= len(sequence) <= POSITIONS_MAX or any([members >> 10 & 1 for members in sequence[1:-1]]):
                raise ValueError(
                    f"a sequence must have 2 to {POSITIONS_MAX} byte sets and must not match an LF, got a sequence "
                    f"of {len(sequence)} sets"
                )
            sets = b"".join([_bitmap(members) for members in sequence])
            _c.mr_sequences_add(tables, sets, len(sequence))
        tables.probe = _c.mr_dispatch_probe(dispatch())
        self.finder.find = _c.mr_sequences_find
        self.finder.tables = tables
        self.tune(b"")

    def tune(self, bytes sample not None):
        """Chooses the positions to test first: those whose bytes are rarest in the sample."""
        cdef _c.mr_string text
        text.at = sample
        text.size = len(sample)
        _c.mr_sequences_tune(<_c.mr_sequences *>self.pages.address, text)


cdef class TrieFinder(Finder):
    """Finds any of many literals (``csrc/text/mr_trie.h``). It takes up to :func:`trie_bytes` of memory.

    Args:
        literals: the concatenated literals, each terminated by an LF.
        before, after: the sets of bytes that may precede and follow a match.

    Raises:
        ValueError: the last LF is missing, or there are more than :data:`TRIE_BYTES_MAX` bytes.
    """
    cdef _c.mr_trie trie
    cdef Pages nodes, slots, starts

    def __cinit__(self, bytes literals not None, before, after, bint ignores_case):
        if literals[-1:] not in (b"", b"\n") or len(literals) > TRIE_BYTES_MAX:
            raise ValueError(
                f"literals must end with an LF and have at most {TRIE_BYTES_MAX:,} bytes, got {len(literals)} bytes "
                f"of literals that end with {literals[-1:]!r}"
            )
        count = literals.count(b"\n")
        self.trie.slot_bits, self.trie.start_bits = _table_bits(len(literals), count)
        self.nodes = Pages((len(literals) + 1) * sizeof(_c.mr_trie_node))
        self.slots = Pages(sizeof(uint32_t) << self.trie.slot_bits)
        self.starts = Pages(<size_t>1 << self.trie.start_bits >> 3)
        cdef Pages cursors = Pages((count + 1) * sizeof(_c.mr_trie_cursor))
        self.trie.nodes = <_c.mr_trie_node *>self.nodes.address
        self.trie.slots = <uint32_t *>self.slots.address
        self.trie.starts = <uint8_t *>self.starts.address
        self.trie.ignores_case = ignores_case
        before = _bitmap(before)
        after = _bitmap(after)
        memcpy(self.trie.before, <const uint8_t *>before, _c.MR_BYTE_SET)
        memcpy(self.trie.after, <const uint8_t *>after, _c.MR_BYTE_SET)
        _c.mr_trie_build(&self.trie, literals, count, <_c.mr_trie_cursor *>cursors.address)
        self.finder.find = _c.mr_trie_find
        self.finder.tables = &self.trie


cdef class Dfa:
    """The transition table of a deterministic finite automaton (``csrc/text/mr_dfa.h``).

    Args:
        classes: disjoint byte sets that cover all bytes. The first contains only LF.
        starts: the start state for each class of the preceding byte.
        rows: for each state and class, the next state and whether a match ends before the byte. State 0 is dead.

    Raises:
        ValueError: the arguments are inconsistent, or LF leads to a state other than 0.
    """

    def __cinit__(self, classes, starts, rows):
        cdef size_t index = 0
        width = len(classes)
        transitions = [transition for row in rows for transition in row]
        states = [*starts, *[target for target, _ in transitions]]
        if sum(classes) != (1 << 256) - 1 or classes[0] != 1 << 10 or len(starts) != width or width > 256:
            raise ValueError(
                "the byte classes of a DFA must partition all bytes, begin with LF, and have one start state each"
            )
        if any([len(row) != width or row[0][0] for row in rows]) or not 0 <= min(states) <= max(states) < len(rows):
            raise ValueError(
                "each row of a DFA must have one transition per byte class, to an existing state, and to state 0 "
                "for LF"
            )
        self.transitions = Pages(len(transitions) * sizeof(uint32_t))
        cdef uint32_t *entries = <uint32_t *>self.transitions.address
        # A state is stored as the offset of its row, which saves a multiplication per byte.
        for target, accepts in transitions:
            entries[index] = <uint32_t>(target * width) | (_c.MR_DFA_ACCEPTS if accepts else 0)
            index += 1
        self.table.transitions = entries
        # Expand the sets into tables that map each byte to its class and its start state.
        for class_index, members in enumerate(classes):
            while members:
                index = members.bit_length() - 1
                members ^= 1 << <object>index
                self.table.classes[index] = class_index
                self.table.starts[index] = starts[class_index] * width


cdef class DfaFinder(Finder):
    """Finds the matches of a regular expression.

    Args:
        lines: the automaton for matches that begin anywhere, which selects the matching lines.
        backward, anchored: the automata for the reversed pattern, and for matches at a given start. Both are needed to
            locate the matches within a line.
    """

    def __cinit__(self, Dfa lines not None, Dfa backward=None, Dfa anchored=None):
        self.lines = lines
        self.backward = backward
        self.anchored = anchored
        self.finder.find = _c.mr_dfa_find
        self.finder.tables = &lines.table


def trie_bytes(bytes literals not None):
    """Returns an upper bound on the bytes of memory that a :class:`TrieFinder` needs for these literals."""
    count = literals.count(b"\n")
    slot_bits, start_bits = _table_bits(len(literals), count)
    arrays = (len(literals) + 1) * sizeof(_c.mr_trie_node) + count * sizeof(_c.mr_trie_cursor)
    return arrays + (4 << slot_bits) + (1 << start_bits >> 3)


def _table_bits(size, count):
    """Returns the log2 sizes of a trie's hash table and prefilter bitmap, for ``count`` literals in ``size`` bytes."""
    slot_bits = (size + size // 2 + 1).bit_length()
    start_bits = min(max(_START_BITS_MIN, (64 * count).bit_length()), _START_BITS_MAX)
    return slot_bits, start_bits


def _bitmap(members):
    """Converts a byte set from an int, in which bit b stands for byte b, to the bitmap that the C code reads."""
    return members.to_bytes(_c.MR_BYTE_SET, "little")
