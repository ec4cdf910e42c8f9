# Cython declarations for the parts of csrc/text/ that the kernels of `mrcore grep` use.
from mrcore.kernels.base._c cimport *

cdef extern from "text/mr_finder.h" nogil:
    enum:
        MR_BYTE_SET
    ctypedef struct mr_match:
        size_t start
        size_t end
    ctypedef struct mr_finder:
        int (*find)(const void *tables, mr_string text, size_t start, int is_longest, mr_match *match) noexcept nogil
        const void *tables

cdef extern from "text/mr_sequences.h" nogil:
    const int MR_SEQUENCES_MAX
    const int MR_SEQUENCE_POSITIONS
    ctypedef void *mr_probe_fn
    ctypedef struct mr_sequences:
        mr_probe_fn probe
    mr_probe_fn mr_dispatch_probe(const mr_dispatch *path)
    void mr_sequences_add(mr_sequences *sequences, const uint8_t *sets, size_t positions)
    void mr_sequences_tune(mr_sequences *sequences, mr_string sample)
    int mr_sequences_find(const void *sequences, mr_string text, size_t start, int is_longest, mr_match *match) noexcept

cdef extern from "text/mr_trie.h" nogil:
    ctypedef struct mr_trie_node:
        pass
    ctypedef struct mr_trie_cursor:
        pass
    ctypedef struct mr_trie:
        mr_trie_node *nodes
        uint32_t *slots
        uint8_t *starts
        unsigned slot_bits
        unsigned start_bits
        int ignores_case
        uint8_t *before
        uint8_t *after
    void mr_trie_build(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors)
    int mr_trie_find(const void *trie, mr_string text, size_t start, int is_longest, mr_match *match) noexcept

cdef extern from "text/mr_dfa.h" nogil:
    const uint32_t MR_DFA_ACCEPTS
    ctypedef struct mr_dfa:
        const uint32_t *transitions
        uint8_t *classes
        uint32_t *starts
    int mr_dfa_find(const void *dfa, mr_string text, size_t start, int is_longest, mr_match *match) noexcept

cdef extern from "text/mr_grep.h" nogil:
    ctypedef struct mr_grep_lines:
        mr_string text
        mr_match *lines
        size_t count
    ctypedef struct mr_grep_literal:
        const void *vector
        mr_string bytes
    ctypedef enum mr_grep_form:
        MR_GREP_PLAIN
        MR_GREP_TERMINATED
        MR_GREP_WRAPPED
    ctypedef struct mr_grep_layout:
        int is_inverted
        int is_numbered
        int is_bare
        uint64_t before
        uint64_t after
    int mr_grep_find_literal(const void *literal, mr_string text, size_t start, int is_longest,
                             mr_match *match) noexcept
    size_t mr_grep_count_lines(mr_string text)
    void mr_grep_find(mr_grep_lines *found, const mr_finder *finder, size_t count_max)
    void mr_grep_narrow(mr_grep_lines *found, const mr_finder *finder)
    void mr_grep_gather(const mr_grep_lines *found, mr_grep_form form, uint8_t *out, int64_t *offsets)
    void mr_grep_keep(mr_grep_lines *found, const uint8_t *bits, size_t group)
    size_t mr_grep_header_bytes(size_t count)
    size_t mr_grep_write_lines(const mr_grep_lines *found, const mr_grep_layout *layout, uint8_t *out)
    size_t mr_grep_write_matches(const mr_grep_lines *found, const mr_grep_layout *layout, const mr_finder *finder,
                                 uint8_t *out)
    size_t mr_grep_write_dfa_matches(const mr_grep_lines *found, const mr_grep_layout *layout, const mr_dfa *reversed,
                                     const mr_dfa *anchored, uint32_t *marks, uint8_t *out)
    size_t mr_grep_write_marked(const mr_grep_lines *found, const mr_grep_layout *layout, mr_grep_form form,
                                const uint8_t *marked, const int64_t *offsets, uint8_t *out)

cdef extern from "text/mr_grep_print.h" nogil:
    const uint64_t MR_GREP_NO_LINE
    ctypedef struct mr_grep_printer:
        int shows_name
        int shows_numbers
        int has_matches
        int has_context
        uint64_t before
        uint64_t after
        mr_string name
        uint64_t selected_left
        uint64_t printed_stop
        uint64_t context_stop
    ctypedef struct mr_grep_cursor:
        mr_string records
        uint64_t first_line
        uint64_t next_selected
    uint64_t mr_grep_next_selected(const mr_grep_cursor *cursor, size_t offset)
    mr_status mr_grep_print(mr_grep_printer *printer, mr_grep_cursor *cursor, uint8_t *out, size_t room,
                            size_t *written, size_t *want)
