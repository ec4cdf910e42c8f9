"""Reads CSV into columns (``csrc/formats/mr_csv.h``)."""
from libc.string cimport memset

from mrcore.kernels.base._c cimport mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.formats cimport _c
from mrcore.kernels.values._c cimport mr_is_missing
from mrcore.kernels.values.columns cimport Columns, TextReader

# The names of the row errors, indexed by mr_csv_fault.
FAULTS = ("", "few fields", "many fields", "bare quote", "after quote", "open quote", "other type", "too large",
          "zeros first", "not utf-8", "unnamed")
# The names of the non-fatal irregularities to report to the user, in the order of mr_csv.h.
FINDINGS = ("empty rows", "headers", "comments", "markers", "respelled")
FIELDS_MAX = 1 << 20  # in a row
# Flags for a column's entry in ``guessed``; see mr_csv.h.
GUESSED = 1
GAPS = 2
SHORTEST = 4
EXACT = 8
# Flags that classify a value for schema inference; see mr_csv_classify().
IS_INT, IS_FLOAT, IS_NOT_FINITE, IS_MISSING, IS_TEXT, IS_CODE, IS_PADDED, IS_LONG = [1 << bit for bit in range(8)]
cdef enum:
    EXAMPLES_MAX = 8  # distinct non-numeric values after which classify() stops
    EXAMPLE_BYTES = 200  # longer example values are truncated


def is_missing(bytes text not None):
    """Returns whether a text is a marker of a missing value, such as ``NA`` (``csrc/values/mr_missing.h``)."""
    return bool(mr_is_missing(mr_string(<const uint8_t *><const char *>text, len(text))))


cdef uint8_t byte_of(bytes option):
    """Returns the first byte of ``option``, or 0 if it is empty."""
    return option[0] if option else 0


cdef class CsvReader(TextReader):
    """Parses CSV text into batches of columns.

    Args:
        columns: receives the values of the requested columns.
        fields: the number of fields in each row.
        wanted: for each column, the index of its field, or None for a column that is absent and read as null.
        guessed: for each column, whether its type was inferred, in which case 007 is not accepted as a number; or a
            combination of the flags GUESSED, GAPS, SHORTEST and EXACT of ``csrc/formats/mr_csv.h``.
        separators: for each column, its decimal separator, optionally followed by its thousands separator. If empty,
            all numbers have the default format.
        delimiter: one byte.
        quote: one byte, or empty to disable quoting.
        nulls: texts that mean null unless they are quoted. An empty field is always null.
        escape, comment: one byte each, or empty. These and the remaining arguments are fields of ``mr_csv_dialect``.
    """

    cdef _c.mr_csv csv
    cdef Pages ends, lines
    cdef bytearray masks, settings
    cdef list nulls
    cdef bytes header

    def __init__(self, Columns columns not None, uint32_t fields, wanted, guessed=(), *, separators=(),
                 bytes delimiter=b",", bytes quote=b'"', nulls=(), bytes escape=b"", bytes comment=b"",
                 bint keeps_rows=False, bint lazy_quotes=False, bint skip_spaces=False, bint drop_empty=False,
                 bint from_right=False, uint32_t leading=0, uint32_t trailing=0, bytes header=b""):
        cdef uint32_t column, count = columns.count
        cdef const uint8_t[::1] text
        cdef uint32_t *field
        cdef uint8_t *is_guessed
        cdef _c.mr_csv_separators *separator
        cdef mr_string *null
        present = [index for index in wanted if index is not None]
        if not 1 <= fields <= FIELDS_MAX or len(wanted) != count or any(not 0 <= i < fields for i in present):
            raise ValueError(f"cannot read fields {wanted} into {count} columns from rows of {fields} fields")
        if leading >= fields or trailing > FIELDS_MAX:
            raise ValueError(
                f"too many leading ({leading}) or trailing ({trailing}) fields for rows of {fields} fields"
            )
        if from_right and quote:
            raise ValueError("cannot split lines with quoted fields from the right")
        memset(&self.csv, 0, sizeof(_c.mr_csv))
        self.header = header
        self.csv.dialect = _c.mr_csv_dialect(
            byte_of(escape), byte_of(comment), lazy_quotes, skip_spaces, keeps_rows, drop_empty, from_right, False,
            leading, trailing, mr_string(<const uint8_t *><const char *>header, len(header)))
        super().__init__(columns)
        self.nulls = [marker for marker in nulls if marker]
        # One buffer holds the null markers, then each column's field index, flags and separators.
        self.settings = bytearray(
            len(self.nulls) * sizeof(mr_string) + count * (sizeof(uint32_t) + 1 + sizeof(_c.mr_csv_separators)) + 1)
        null = <mr_string *><uint8_t *>self.settings
        for index, null_text in enumerate(self.nulls):
            text = null_text
            null[index] = mr_string(&text[0], text.shape[0])
        field = <uint32_t *>(null + len(self.nulls))
        is_guessed = <uint8_t *>(field + count)
        separator = <_c.mr_csv_separators *>(is_guessed + count)
        for column in range(count):
            field[column] = fields if wanted[column] is None else wanted[column]
            is_guessed[column] = guessed[column] if guessed else 0
            if separators:
                separator[column].decimal = byte_of(separators[column][:1].strip(b"."))
                separator[column].thousands = byte_of(separators[column][1:])
        self.masks = bytearray(_c.MR_CSV_SCAN // _c.MR_MASK_LANE * _c.MR_MASK_BYTES * sizeof(uint64_t))
        self.ends = Pages(_c.mr_csv_ends(fields + trailing) * sizeof(uint32_t))
        self.lines = Pages((_c.MR_CSV_SCAN + 1) * sizeof(uint32_t))
        self.csv.mask = dispatch().mask
        self.csv.find_ends = dispatch().csv_ends
        self.csv.numbers = dispatch().csv_numbers
        self.csv.delimiter = delimiter[0]
        self.csv.quote = quote[0] if quote else 0
        self.csv.quotes = bool(quote)
        self.csv.fields = fields
        self.csv.columns = count
        self.csv.field = field
        self.csv.guessed = is_guessed
        self.csv.separators = separator
        self.csv.column = columns.column
        self.csv.null_texts = len(self.nulls)
        self.csv.nulls = null
        self.csv.ends = <uint32_t *>self.ends.address
        self.csv.lines = <uint32_t *>self.lines.address
        self.csv.masks = <uint64_t *><uint8_t *>self.masks

    def begin(self, const uint8_t[::1] data not None, size_t at=0):
        """Starts reading ``data`` at the row at offset ``at``. The data must not change until the next call."""
        self.open(data, at)
        self.csv.spare = <uint8_t *>self.spare.address
        _c.mr_csv_begin(&self.csv, at)

    def read(self, size_t size, size_t stop, bint final):
        """Parses the next batch of rows from the first ``size`` bytes into the columns, and returns the row count.

        Args:
            stop: only rows that begin before this offset are read.
            final: whether no more data follows, so that the last row is complete.
        """
        cdef const uint8_t *text = &self.data[0] if self.data.shape[0] else NULL
        self.check(size)
        with nogil:
            self.columns.rows = _c.mr_csv_read(&self.csv, text, size, stop, final)
        self.set_outcome(self.csv.next, FAULTS[<int>self.csv.fault], self.csv.fault_at, self.csv.fault_column,
                         _c.mr_csv_row_end(&self.csv))
        return self.columns.rows

    def skip(self, size_t size, size_t stop, bint final):
        """Skips the rows that :meth:`read` would read, even malformed ones, and returns the offset after them."""
        cdef const uint8_t *text = &self.data[0] if self.data.shape[0] else NULL
        cdef size_t end
        self.check(size)
        with nogil:
            end = _c.mr_csv_skip(&self.csv, text, size, stop, final)
        return end

    def set_growing(self, bint growing):
        """Sets whether the input may still grow after data that was passed as ``final``."""
        self.csv.dialect.growing = growing

    @property
    def fault_fields(self):
        """The field count of the malformed row, if it has too few fields."""
        return self.csv.fault_fields

    def take_findings(self):
        """Returns and resets the irregularities seen since the last call.

        Returns:
            ``(name, count, offset, size, column)`` for each of :data:`FINDINGS` that occurred. The last three locate
            its first occurrence; the column is -1 for a whole row.
        """
        cdef _c.mr_csv_finding *finding
        findings = []
        for kind in range(_c.MR_CSV_FINDINGS):
            finding = &self.csv.finding[kind]
            if finding.count:
                column = -1 if finding.column == _c.MR_CSV_ROW else <int>finding.column
                findings.append((FINDINGS[kind], finding.count, finding.at, finding.size, column))
                finding.count = 0
        return findings

    def classify(self, uint32_t column, dict examples not None):
        """Returns the union of the ``IS_*`` flags of a text column's values in the last batch, for schema inference.

        Stops once there are ``EXAMPLES_MAX`` non-numeric examples, because more values cannot change the inferred type.

        Args:
            examples: maps example values to their flags. Receives the first few distinct missing-value markers and
                non-numeric values, and the first value with each other combination of flags.
        """
        cdef _c.mr_column *values
        cdef size_t row, text_examples = sum([bits == IS_TEXT for bits in examples.values()])
        cdef unsigned kind, all_flags = 0
        cdef uint8_t seen[256]
        if column >= self.columns.count or not _c.mr_type_is_text(self.columns.column[column].type):
            raise ValueError(f"column {column} is not a string column")
        memset(seen, 0, sizeof(seen))
        for kind in examples.values():
            seen[kind & 255] = 1
        values = &self.columns.column[column]
        for row in range(self.columns.rows):
            if text_examples >= EXAMPLES_MAX:
                break
            if values.nulls and values.null[row]:
                continue
            kind = _c.mr_csv_classify(self.csv.separators[column], values.strings[row])
            all_flags |= kind
            if not seen[kind] or kind == _c.MR_CSV_IS_TEXT or (kind == _c.MR_CSV_IS_MISSING and len(examples) < 32):
                seen[kind] = 1
                text = (<const char *>values.strings[row].at)[:min(values.strings[row].size, <size_t>EXAMPLE_BYTES)]
                text_examples += kind == _c.MR_CSV_IS_TEXT and text not in examples
                examples[text] = kind
        return all_flags

    def starts(self, size_t base):
        """Returns the offset of each row of the last batch, plus ``base``."""
        cdef size_t row
        return [base + _c.mr_csv_row_start(&self.csv, row) for row in range(self.columns.rows)]

    def offsets(self):
        """Returns the start offset of each row of the last batch, then the end offset, as an array of uint64."""
        cdef bytearray buffer = bytearray((self.columns.rows + 1) * sizeof(uint64_t))
        cdef uint64_t *offset = <uint64_t *><uint8_t *>buffer
        cdef size_t row
        for row in range(self.columns.rows):
            offset[row] = _c.mr_csv_row_start(&self.csv, row)
        offset[self.columns.rows] = self.next
        return memoryview(buffer).cast("Q")
