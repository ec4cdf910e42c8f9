"""Finds the cells of CSV and TSV that a spreadsheet would run. ``csrc/formats/mr_formulas.h`` states the rules."""
from mrcore.kernels.base._c cimport mr_mask_fn, uint8_t
from mrcore.kernels.base.cpu cimport dispatch


cdef extern from "formats/mr_formulas.h" nogil:
    const char *MR_FORMULA_MARKS
    ctypedef struct mr_formula_search:
        mr_mask_fn mask
        uint8_t delimiter
        bint has_quotes
        bint is_strict
    size_t mr_formulas_find(const mr_formula_search *search, const uint8_t *text, size_t size, size_t *offsets,
                            size_t capacity, size_t *consumed)

cdef enum:
    OFFSETS_PER_CALL = 512

# Under the default rule, every formula contains one of these bytes.
MARKS = <bytes>MR_FORMULA_MARKS


def find_formulas(const uint8_t[::1] text not None, uint8_t delimiter, bint has_quotes, bint is_strict):
    """Returns the offset of each formula, after any opening quote, and the offset after the last complete cell.

    Args:
        text: begins at the start of a cell, and may end anywhere.
        delimiter: a comma or TAB.
        has_quotes: whether quotes protect separators. Otherwise CR ends a cell too.
        is_strict: whether to apply the strict rule instead of the default rule.
    """
    cdef mr_formula_search search = mr_formula_search(dispatch().mask, delimiter, has_quotes, is_strict)
    cdef size_t offsets[OFFSETS_PER_CALL]
    cdef size_t size = text.shape[0]
    cdef size_t count = OFFSETS_PER_CALL
    cdef size_t start = 0
    cdef size_t consumed, index
    cdef list found = []
    if delimiter not in b",\t":
        raise ValueError(f"the delimiter must be a comma or TAB, got byte {delimiter}")
    while count == OFFSETS_PER_CALL and start < size:
        with nogil:
            count = mr_formulas_find(&search, &text[start], size - start, offsets, OFFSETS_PER_CALL, &consumed)
        for index in range(count):
            found.append(start + offsets[index])
        start += consumed
    return found, start
