"""A batch of the documents of a corpus: their records, their decoded texts, and the reasons for their removal.

:mod:`mrcore.stages.corpus.driver` describes the records that tasks exchange about them.

JSON is not read by the parser of tables, which builds an index of a line, limits its size and refuses half a surrogate
pair. The one here (``csrc/corpus/mr_document.h``) decodes the text as it scans.
"""
from libc.string cimport memchr, memcmp, memmove
from posix.unistd cimport pread

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base.cpu cimport dispatch
from mrcore.kernels.shuffle._c cimport mr_bucket_sorter, mr_buckets_value
from mrcore.kernels.values._c cimport mr_float64_format, mr_int64_format

cdef extern from "base/mr_bytes.h" nogil:
    void mr_bytes_prefetch(const void *at)
    void mr_bytes_copy(uint8_t *to, const uint8_t *source, size_t size)

cdef enum:
    PREFETCHED = 8  # records; sorted ones are scattered over their buffer
    ROWS = 4096
    RULE_AT = 9  # in a reason, behind ,"rule":"
    PIECE = 32 << 10
    OUT_BYTES = 128 << 10
    REFERRED_LEAST = 1 << 10  # bytes of a line that is read again faster than it is shuffled

cdef packed struct Reference:  # to a line of the input; no piece of a line goes on behind an LF
    uint8_t newline
    uint32_t file, size
    uint64_t offset

BATCH = ROWS
POSITION_BITS = TASK_SHIFT
FIELDS_MAX = MR_DOCUMENT_FIELDS
SKIPPED = b""  # the reason of a malformed record


cdef class Arena:
    """A buffer that grows, and shrinks after a large document. ``allocate(size)`` returns a writable memoryview."""

    def __init__(self, allocate):
        self.allocate = allocate
        self.reserve(1)

    cpdef int reserve(self, size_t size, size_t kept=0) except -1:
        """Makes room for so many bytes and the slack of kernels, and keeps the first ``kept`` ones."""
        cdef uint8_t[::1] made
        if size <= self.room and (self.room <= 4 << 20 or size >= self.room // 16):
            return 0
        cdef size_t room = max(size + size // 2, <size_t>PIECE)
        view = self.allocate(room + MR_DOCUMENT_SLACK)
        made = view
        if kept:
            memcpy(&made[0], self.bytes, min(kept, room, self.room))
        self.view = view
        self.bytes = &made[0]
        self.room = room
        return 0

    cdef Py_ssize_t append(self, size_t used, const uint8_t *data, size_t size) except -1:
        """Writes bytes behind the first ``used`` ones, and returns their end."""
        if used + size > self.room:
            self.reserve(used + size, used)
        memcpy(self.bytes + used, data, size)
        return used + size


cdef class Records:
    """A cursor on sorted records whose keys have at least 8 bytes. Iteration yields their keys and values."""

    def __init__(self, BucketReader reader not None):
        self.reader = reader
        self.advance()

    cdef int advance(self) except -1:
        cdef mr_bucket_sorter *sorter = self.reader.sorter
        if sorter.next >= sorter.count and not self.reader.load():
            self.is_over = True
            self.first = <uint64_t>-1
            return 0
        self.key = mr_string(sorter.data + sorter.entries[sorter.next].at, sorter.entries[sorter.next].len)
        self.value.at = mr_buckets_value(self.key.at + self.key.size, &self.value.size)
        sorter.next += 1
        if sorter.next + PREFETCHED < sorter.count:
            mr_bytes_prefetch(sorter.data + sorter.entries[sorter.next + PREFETCHED].at + 16)
        self.first = get(self.key.at)
        return self.expect(self.value_least) if self.key.size < 8 or self.value.size < self.value_least else 0

    cdef int expect(self, size_t value_least) except -1:
        """Checks that this value and all later ones have at least so many bytes."""
        self.value_least = value_least
        if not self.is_over and (self.key.size < 8 or self.value.size < value_least):
            raise CorruptionError(f"{self.reader.names[0]}: a record is too short: run the job again")
        return 0

    def __iter__(self):
        while not self.is_over:
            yield self.key.at[:self.key.size], self.value.at[:self.value.size]
            self.advance()

    def write_lines(self, write, descriptor_of):
        """Writes what :meth:`Documents.scatter` has sent, and returns the number of lines.

        Raises:
            EOFError: the input of this number cannot be read again.
        """
        cdef Reference line
        cdef Scratch out = Scratch()
        cdef size_t lines = 0
        self.expect(1)
        while not self.is_over:
            if self.value.size == sizeof(Reference) and self.value.at[0] == b"\n":
                memcpy(&line, self.value.at, sizeof(Reference))
                out.reserve(8 * OUT_BYTES)
                if not (0 < line.size <= 8 * OUT_BYTES
                        and pread(descriptor_of(line.file), out.bytes + out.used, line.size, line.offset) == line.size):
                    raise EOFError(line.file)
                out.used += line.size
            else:
                out.put(self.value.at, self.value.size)
            lines += out.bytes[out.used - 1] == b"\n"
            self.advance()
            if out.used >= OUT_BYTES or self.is_over:
                write(view_of(out.bytes, out.used))
                out.used = 0
        return lines


cdef extern from "Python.h":
    object PyMemoryView_FromMemory(char *data, Py_ssize_t size, int flags)
    int PyBUF_READ


cdef object view_of(const uint8_t *data, size_t size):
    return PyMemoryView_FromMemory(<char *>data, size, PyBUF_READ)


cdef inline int put_short(Scratch out, const uint8_t *data, size_t size) except -1:
    """Does what ``out.put`` does, mostly without a call. The line of each removal has a dozen such pieces."""
    if out.room - out.used <= size:
        return out.put(data, size)
    mr_bytes_copy(out.bytes + out.used, data, size)
    out.used += size
    return 0


cdef inline int put_bytes(Scratch out, bytes data) except -1:
    return put_short(out, data, len(data))


cdef int put_number(Scratch out, double number, bint is_whole=True) except -1:
    out.reserve(64)
    if is_whole:
        out.used += mr_int64_format(<int64_t>number, out.bytes + out.used)
    else:
        out.used += mr_float64_format(number, out.bytes + out.used)
    return 0


cdef class Places:
    """Names positions by file and row. A span is its first position, the rows before it, and its file in JSON."""

    def __init__(self, spans):
        self.spans = [(start, before + 1, b'{"file":%b,"row":' % name) for start, before, name in spans]
        self.starts = [span[0] for span in self.spans]

    cdef int put(self, Scratch out, uint64_t position) except -1:
        """Writes the beginning of an object of JSON."""
        cdef Py_ssize_t low = 0
        cdef Py_ssize_t high = len(self.starts)
        cdef Py_ssize_t middle
        if not self.start <= position < self.stop:
            if not high:
                raise IndexError(f"no span has position {position}")
            while high - low > 1:  # kept documents are in any file, so this runs for most removals
                middle = (low + high) >> 1
                if <uint64_t>self.starts[middle] <= position:
                    low = middle
                else:
                    high = middle
            self.start, self.shift, self.head = <tuple>self.spans[low]
            self.stop = <uint64_t>self.starts[high] if high < len(self.starts) else <uint64_t>-1
        put_bytes(out, self.head)
        return put_number(out, position - self.start + self.shift)

    def head_of(self, uint64_t position):
        """Returns the same."""
        cdef Scratch out = Scratch()
        self.put(out, position)
        return out.bytes[:out.used]

    def complete(self, bytes listed not None):
        """Returns the lines of JSON for a text of :meth:`Documents.account`, their number, and its incomplete rest."""
        cdef size_t count = 0
        cdef Scratch out = Scratch()
        cdef const uint8_t *at = listed
        cdef const uint8_t *end = at + len(listed)
        cdef const uint8_t *stop
        out.reserve(2 * len(listed))
        while end - at > 8:
            stop = <const uint8_t *>memchr(at + 8, b"\n", end - at - 8)
            if stop == NULL:
                break
            self.put(out, get(at))
            put_short(out, at + 8, stop + 1 - at - 8)
            count += 1
            at = stop + 1
        return out.bytes[:out.used], count, at[:end - at]


cdef int add_verdict(BucketWriter to, uint32_t partition, uint64_t position, int64_t number, uint64_t cause,
                     mr_string id, Scratch scratch, bytes more=b"") except -1:
    """Says that the document or example at ``cause``, which has ``id``, removes the one at ``position``."""
    cdef uint8_t[16] key
    put(key, position)
    put(key + 8, number)
    scratch.used = 0
    scratch.reserve(8)
    put(scratch.bytes, cause)
    scratch.used = 8
    if id.size:
        put_bytes(scratch, b',"id":')
        scratch.put(id.at, id.size)
    put_bytes(scratch, b"}")
    put_bytes(scratch, more)
    return to.add_to(partition, key, 16, scratch.bytes, scratch.used)


cdef class Documents:
    """The documents of one task, a batch at a time.

    Args:
        names: of the fields that are read; the first is the id.
        is_json: the lines are objects; else each is a text.

    Attributes:
        raw: the caller reads lines into it.
        field: whose values the texts are; -1: none, but the lines are known to be well-formed; -2: not even that.
        position: of the next line or row.
        reasons: None for each document that is kept so far. Else members of a JSON object, of which the rule is the
            first, each behind a comma.
        edits: by index, the reasons for which a text has lost lines.
        notes: by index, a dict of further values for a mark.
        columns: by field, values in JSON that replace those of the lines.
        added: for each document, the members that models add to its object, or None; None if no model adds any.
    """

    def __init__(self, allocate, names, bint is_json, bint keeps_last, uint64_t task):
        cdef int64_t[::1] ends
        self.names = tuple(names)
        if not 0 < len(self.names) <= MR_DOCUMENT_FIELDS:
            raise ValueError(f"{len(self.names)} fields")
        for name in self.names:
            self.parser.names[self.parser.count] = mr_string(<bytes?>name, len(name))
            self.parser.count += 1
        self.raw = Arena(allocate)
        self.texts = Arena(allocate)
        self.spare = Arena(allocate)
        self.out = Scratch()
        self.state = Pages(ROWS * (sizeof(Row) + self.parser.count * sizeof(mr_string)))
        self.rows = <Row *>self.state.address
        self.values = <mr_string *>(self.rows + <size_t>ROWS)
        self.ends_view = memoryview(bytearray(8 * (ROWS + 1))).cast("q")
        ends = self.ends_view
        self.ends = &ends[0]
        self.path = <mr_document_path *>dispatch().document
        self.shingles = <mr_shingles_path *>dispatch().shingles
        self.is_json = is_json
        self.parser.keeps_last = keeps_last
        self.position = task << TASK_SHIFT
        self.begin(0)

    cdef void begin(self, size_t count) except *:
        self.count = count
        self.field = -2
        self.reasons = [None] * count
        self.edits = {}
        self.notes = {}
        self.columns = {}
        self.added = None

    def split(self, size_t at, size_t stop, size_t end, uint64_t base):
        """Takes the lines of ``raw[at:end]`` that begin before ``stop``, and returns the offset behind them.

        ``base`` is the offset of ``raw`` in its file. Blank lines of JSON are counted, but are no documents.
        """
        cdef size_t count = 0
        cdef const uint8_t *line
        cdef const uint8_t *last
        cdef const uint8_t *first
        end = min(end, self.raw.room)
        while at < min(stop, end) and count < ROWS:
            first = self.raw.bytes + at
            line = first
            last = <const uint8_t *>memchr(line, b"\n", end - at)
            if last == NULL:
                break
            while first[0] in b" \t\r":
                first += 1
            self.rows[count] = Row(line, last + 1 - line, self.position, base + at, not self.is_json)
            count += first < last or not self.is_json
            at += last + 1 - line
            self.position += 1
        self.begin(count)
        return at

    def append_line(self, size_t used, bytes head not None, const uint8_t[::1] text not None, bytes tail not None):
        """Writes a text as the content of a JSON string into ``raw`` at ``used``, between two pieces of JSON.

        Returns:
            The end of the line; -1 if the text is not UTF-8.
        """
        cdef size_t at = 0
        cdef size_t size
        cdef size_t total = text.shape[0]
        used = self.raw.append(min(used, self.raw.room), head, len(head))
        self.out.used = 0
        self.out.reserve(7 * PIECE + 2 * MR_DOCUMENT_SLACK)
        cdef uint8_t *piece = self.out.bytes  # a copy, because kernels read beyond the end
        cdef uint8_t *escaped = piece + <size_t>PIECE + MR_DOCUMENT_SLACK
        while at < total:
            size = min(<size_t>PIECE, total - at)
            while at + size < total and size > PIECE - 3 and text[at + size] & 0xC0 == 0x80:
                size -= 1
            memcpy(piece, &text[at], size)
            if not self.path.is_utf8(piece, size):
                return -1
            used = self.raw.append(used, escaped, self.path.escape(piece, size, escaped))
            at += size
        return self.raw.append(used, tail, len(tail))

    def load(self, uint64_t first, list sizes not None):
        """Takes rows of a table, from its row ``first`` on, whose texts have these sizes."""
        cdef size_t index
        if len(sizes) > ROWS:
            raise ValueError(f"{len(sizes)} rows")
        for index in range(len(sizes)):
            self.rows[index] = Row(NULL, sizes[index] or 0, self.position + index, first + index, True)
        self.position += len(sizes)
        self.begin(len(sizes))

    def parse(self, int field):
        """Decodes a field of the lines that are kept, or with -1 checks them. Returns index and fault of bad ones."""
        cdef size_t index, used = 0
        cdef Row *row
        cdef int fault
        cdef list faults = []
        cdef size_t size
        cdef bint is_utf8 = False  # all lines are, which is much quicker to check than each short one
        if not -1 <= field < <int>self.parser.count:
            raise ValueError(f"field {field}")
        if self.count:
            size = self.rows[self.count - 1].line + self.rows[self.count - 1].size - self.rows[0].line
            self.texts.reserve(size)
            is_utf8 = not self.is_json and field >= 0 and self.path.is_utf8(self.rows[0].line, size)
        self.field = field
        self.parser.text = field
        for index in range(self.count):
            row = &self.rows[index]
            fault = 0
            self.parser.size = 0
            if self.reasons[index] is None and self.is_json:
                self.parser.values = self.values + index * self.parser.count
                self.parser.out = self.texts.bytes + used
                fault = self.path.parse(&self.parser, row.line)
                row.is_parsed = True
            elif self.reasons[index] is None and field >= 0:
                self.parser.size = row.size - 1 - (row.size > 1 and row.line[row.size - 2] == b"\r")
                memcpy(self.texts.bytes + used, row.line, self.parser.size)
                fault = 0 if is_utf8 or self.path.is_utf8(row.line, self.parser.size) else MR_DOCUMENT_NOT_UTF8
            if fault:
                faults.append((index, fault))
            else:
                used += self.parser.size
            self.ends[index + 1] = used
        return faults

    def set_texts(self, int field, const uint8_t[::1] data not None, const int64_t[::1] ends not None, bytes edit=None):
        """Copies the texts of the documents that are kept, and returns the faults as :meth:`parse` does.

        Args:
            edit: the reason for each text that gets shorter.
        """
        cdef size_t index, size
        cdef size_t used = 0
        cdef size_t before = 0
        cdef list faults = []
        self.texts.reserve(max(0, min(data.shape[0], ends[self.count] - ends[0])))
        for index in range(self.count):
            if not 0 <= ends[index] <= ends[index + 1] <= ends[self.count] <= data.shape[0]:
                raise ValueError(f"text {index} is outside its buffer")
            size = ends[index + 1] - ends[index] if self.reasons[index] is None else 0
            if size and not self.path.is_utf8(&data[ends[index]], size):
                faults.append((index, MR_DOCUMENT_NOT_UTF8))
            elif size:
                memcpy(self.texts.bytes + used, &data[ends[index]], size)
                used += size
            if edit is not None and self.reasons[index] is None and size != self.ends[index + 1] - before:
                self.edits.setdefault(index, []).append(edit)
            before = self.ends[index + 1]
            self.ends[index + 1] = used
        self.field = field
        return faults

    @property
    def offsets(self):
        """Of the texts in ``texts``, and of their end."""
        return self.ends_view[:self.count + 1]

    @property
    def places(self):
        """The offset of each line in its file, or the number of each row."""
        return [self.rows[index].place for index in range(self.count)]

    @property
    def positions(self):
        """Of each document."""
        return [self.rows[index].position for index in range(self.count)]

    def strings(self):
        """Returns the text of each document that is kept, and None for the others."""
        cdef size_t index
        cdef mr_string text
        cdef list strings = [None] * self.count
        self.check_texts()
        for index in range(self.count):
            if self.reasons[index] is None:
                text = self.text(index)
                strings[index] = (<const char *>text.at)[:text.size].decode()
        return strings

    def forget_texts(self):
        """Makes the next reader of a field decode it again."""
        self.field = -2

    cdef int check_texts(self) except -1:
        if self.field < 0:
            raise ValueError("no field is decoded")
        return 0

    def record(self, size_t index):
        """Returns the position and the place of a document, and the first bytes of its line."""
        cdef Row *row = &self.rows[<size_t>range(self.count)[index]]
        return row.position, row.place, b"" if row.line == NULL else row.line[:min(row.size, <size_t>1 << 20)]

    cdef mr_string text(self, size_t index) noexcept:
        return mr_string(self.texts.bytes + self.ends[index], self.ends[index + 1] - self.ends[index])

    cdef mr_string value(self, size_t index, size_t field) except *:
        if len(self.columns) and field in self.columns:
            found = <bytes?>self.columns[field][index]
            return mr_string(found, len(found))
        if not self.rows[index].is_parsed:
            self.spare.reserve(self.rows[index].size)
            self.parser.text = -1
            self.parser.out = self.spare.bytes
            self.parser.values = self.values + index * self.parser.count
            self.path.parse(&self.parser, self.rows[index].line)
            self.rows[index].is_parsed = True
        return self.values[index * self.parser.count + field]

    cdef mr_string id(self, size_t index) except *:
        cdef mr_string found = self.value(index, 0)
        return found if found.size <= ID_MAX else mr_string(NULL, 0)

    def column(self, size_t field):
        """Returns the values of a field as they are written; no bytes where it is absent."""
        cdef mr_string found
        cdef list made = []
        field = range(self.parser.count)[field]
        for index in range(self.count):
            found = self.value(index, field)
            made.append(found.at[:found.size] if found.size else b"")
        return made

    def measure(self, list groups not None, size_t bins):
        """Adds each kept document to its group, a pair of counters and a HyperLogLog.

        The counters are uint64: documents, bytes, characters, words, blank texts, and then a histogram of the
        characters, with ``bins`` bins for each power of two.
        """
        cdef bytearray numbers
        cdef uint64_t *counters
        cdef mr_string text
        cdef mr_hash128 hash
        cdef size_t index, length, at
        for index in range(self.count):
            if self.reasons[index] is not None:
                continue
            numbers, sketch = groups[index]
            text = self.text(index)
            counters = <uint64_t *><uint8_t *>numbers
            length = mr_characters_count(text)
            at = 5
            hash = self.shingles.hash(text.at, text.size)
            sketch.add((<uint8_t *>&hash)[:16])
            mr_words_begin(&self.words, text.at, text.size)
            while self.shingles.next(&self.words):
                counters[3] += self.words.count
            counters[0] += 1
            counters[1] += text.size
            counters[2] += length
            counters[4] += not mr_document_unit(&text.at, text.at + text.size, 0).size
            while length >= 2 * bins:
                length = length >> 1
                at = at + bins
            counters[min(at + length, <size_t>len(numbers) // 8 - 1)] += 1

    # ---- verdicts

    def reject(self, const int[::1] failed not None, const double[::1] values not None, list rules not None):
        """Removes the documents that have failed a rule. A rule is the text before its value, and that behind it."""
        cdef size_t index
        for index in range(self.count):
            if failed[index] >= 0 and self.reasons[index] is None:
                before, behind, is_whole = rules[failed[index]]
                self.out.used = 0
                put_bytes(self.out, before)
                put_number(self.out, values[index], is_whole and values[index] == <int64_t>values[index])
                put_bytes(self.out, behind)
                self.reasons[index] = self.out.bytes[:self.out.used]

    def apply(self, Records verdicts not None, Places places not None, list heads not None, bint counts):
        """Removes each document for its first verdict, whose number chooses the beginning of the reason.

        Args:
            counts: note the number of copies.
        """
        cdef size_t index, copies
        cdef int64_t number
        verdicts.expect(8)
        for index in range(self.count):
            copies = 0
            while verdicts.first <= self.rows[index].position:
                number = get(verdicts.key.at + 8)
                if verdicts.first == self.rows[index].position and self.reasons[index] is None:
                    copies += number == COPY
                    if number != COPY:
                        self.reasons[index] = reason_of(verdicts, places, heads[number], self.out)
                verdicts.advance()
            if counts and self.reasons[index] is None:
                notes = self.notes.setdefault(index, {})
                notes["copies"] = notes.get("copies", 0) + copies

    def cut(self, Records verdicts not None, Records repeats not None, Places places not None, bytes head not None,
            bint paragraphs):
        """Removes the lines or paragraphs that verdicts number or repeats have a bit for, and emptied documents."""
        cdef size_t index, used = 0, removed
        cdef uint64_t number, position, bits
        cdef mr_string unit
        cdef const uint8_t *start = self.texts.bytes  # of what is kept, but not yet moved
        cdef const uint8_t *at
        cdef const uint8_t *end
        repeats.expect(8)
        verdicts.expect(8)
        for index in range(self.count):
            position = self.rows[index].position
            at = start
            end = self.texts.bytes + self.ends[index + 1]
            number = 0
            removed = 0
            bits = 0
            while repeats.first < position:
                repeats.advance()
            while verdicts.first < position:
                verdicts.advance()
            while (verdicts.first == position or repeats.first == position or bits) and self.reasons[index] is None:
                unit = mr_document_unit(&at, end, paragraphs)
                if not unit.size:
                    raise CorruptionError("a document has fewer lines than before: run the job again")
                if repeats.first == position and number == get(repeats.key.at + 8):
                    memcpy(&bits, repeats.value.at, 8)
                    repeats.advance()
                if verdicts.first == position and number == get(verdicts.key.at + 8):
                    if not removed:
                        cause = reason_of(verdicts, places, b',"kept":', self.out)
                    bits |= 1
                    verdicts.advance()
                if bits & 1:
                    memmove(self.texts.bytes + used, start, unit.at - start)
                    used = used + (unit.at - start)
                    start = unit.at + unit.size + 1
                    removed = removed + 1
                number = number + 1
                bits = bits >> 1
            if removed:
                reason = b"%b%d%b" % (head, removed, cause)
                if removed == number and not mr_document_unit(&at, end, 0).size:
                    self.reasons[index] = reason
                else:
                    self.edits.setdefault(index, []).append(reason)
            if start <= end:
                memmove(self.texts.bytes + used, start, end - start)
                used += end - start
            elif used > <size_t>self.ends[index]:  # the last line takes the LF before it along
                used -= 1
            start = end
            self.ends[index + 1] = used

    def log(self, BucketWriter to not None, uint32_t partition, bint only_skipped):
        """Writes the reasons, for :meth:`replay` in the next pass."""
        cdef uint8_t[8] key
        cdef size_t index
        for index in range(self.count):
            reason = self.reasons[index]
            if reason is not None and not (only_skipped and reason):
                put(key, self.rows[index].position)
                to.add_to(partition, key, 8, <bytes?>reason, len(reason))

    def replay(self, Records log not None):
        """Removes what the last pass has removed."""
        cdef size_t index
        for index in range(self.count):
            if log.first == self.rows[index].position:
                self.reasons[index] = log.value.at[:log.value.size]
                log.advance()

    def receive(self, Records records not None):
        """Returns what an earlier pass has sent under the position of each document, or None."""
        cdef size_t index
        cdef list received = [None] * self.count
        for index in range(self.count):
            while records.first < self.rows[index].position:
                records.advance()
            if records.first != self.rows[index].position:
                continue
            self.out.used = 0
            self.out.reserve(0)
            while records.first == self.rows[index].position:
                self.out.put(records.value.at, records.value.size)
                records.advance()
            received[index] = self.out.bytes[:self.out.used]
        return received

    # ---- output

    def account(self, dict totals not None, list groups):
        """Adds to ``[documents, bytes]`` by group, rule and whether they stay; the rule of all kept ones is empty.

        Returns:
            A line for each removal, whose beginning is a position; see :meth:`Places.complete`.
        """
        cdef size_t index
        cdef size_t count = 0
        cdef size_t size = 0
        cdef uint8_t[8] position
        cdef mr_string id
        cdef bytes one
        cdef bytes reason
        cdef Removals removals = Removals(totals)
        self.out.used = 0
        self.out.reserve(0)
        for index in range(self.count):
            reason = self.reasons[index]
            group = None if groups is None else groups[index]
            if reason is None:
                count = count + 1
                size = size + self.rows[index].size
            if count and (index + 1 == self.count or (groups is not None and groups[index + 1] is not group)):
                add_to(totals, (group, b"", True), count, size)
                count = 0
                size = 0
            if not (reason or (reason is None and len(self.edits) > 0 and index in self.edits)):
                continue
            id = self.id(index)
            put(position, self.rows[index].position)
            for one in (reason,) if reason else self.edits[index]:
                removals.add(group, one, reason is None, self.rows[index].size)
                put_short(self.out, position, 8)
                if id.size:
                    put_bytes(self.out, b',"id":')
                    self.out.put(id.at, id.size)
                put_bytes(self.out, one)
                put_bytes(self.out, b"}\n" if reason else b',"partial":true}\n')
        removals.flush()
        return self.out.bytes[:self.out.used]

    cdef int emit(self, write, const uint8_t *data, size_t size) except -1:
        if size >= OUT_BYTES or self.out.used >= 2 * OUT_BYTES:
            self.flush(write)
        if size < OUT_BYTES:
            return put_short(self.out, data, size)
        write(view_of(data, size))
        return 0

    cdef int flush(self, write) except -1:
        if self.out.used:
            write(view_of(self.out.bytes, self.out.used))
        self.out.used = 0
        return 0

    cdef int emit_text(self, write, size_t index) except -1:
        """Writes a text as the content of a JSON string."""
        cdef mr_string text = self.text(index)
        cdef size_t at = 0
        while at < text.size:
            self.emit(write, NULL, 0)
            self.out.reserve(6 * PIECE + MR_DOCUMENT_SLACK)
            self.out.used += self.path.escape(text.at + at, min(<size_t>PIECE, text.size - at),
                                              self.out.bytes + self.out.used)
            at += PIECE
        return 0

    cdef int emit_line(self, write, size_t index, bint is_edited, bytes members) except -1:
        """Writes an object of JSON, with its text as it is now if it is edited, and with further last members."""
        cdef Row *row = &self.rows[index]
        cdef const uint8_t *start = row.line
        cdef const uint8_t *end = row.line + row.size
        cdef const uint8_t *last = end - 1
        cdef mr_string old
        if is_edited:
            old = self.values[index * self.parser.count + self.field]
            self.emit(write, start, old.at + 1 - start)
            self.emit_text(write, index)
            start = old.at + old.size - 1
        if members:
            while last > start and last[0] != b"}":
                last -= 1
            while last > start and last[-1] in b" \t\r":
                last -= 1
            self.emit(write, start, last - start)
            self.out.put(b",", last > row.line and last[-1] != b"{")
            put_bytes(self.out, members)
            start = last
        return self.emit(write, start, end - start)

    def write(self, write, list marks=None, size_t start=0, size_t stop=ROWS):
        """Writes the lines that are kept, and returns how many. A view is valid only during the call that gets it.

        Args:
            marks: instead, write all objects that have a mark, which is a last member.
        """
        cdef size_t index, count = 0
        cdef bint is_edited
        cdef mr_string line
        self.out.used = 0
        for index in range(start, min(stop, self.count)):
            if (self.reasons[index] is not None) if marks is None else (marks[index] is None):
                continue
            count += 1
            is_edited = marks is None and len(self.edits) > 0 and index in self.edits
            members = None if self.added is None else self.added[index]
            if marks is not None:
                members = marks[index] if members is None else members + b"," + marks[index]
            if self.is_json:
                self.emit_line(write, index, is_edited, members)
            elif is_edited:
                self.emit(write, self.text(index).at, self.text(index).size)
                line = mr_string(self.rows[index].line, self.rows[index].size)
                put_bytes(self.out, b"\r\n" if line.size > 1 and line.at[line.size - 2] == ord("\r") else b"\n")
            else:
                self.emit(write, self.rows[index].line, self.rows[index].size)
        self.flush(write)
        return count

    def shuffle_keys(self, uint64_t salt):
        """Returns the number by which :meth:`scatter` orders each document."""
        return [shuffle_key(salt, self.rows[index].place) for index in range(self.count)]

    def scatter(self, BucketWriter to not None, uint32_t first, uint64_t salt, int file, record_of):
        """Sends the kept records, in pieces, to the partitions from ``first`` on, by a hash of salt and place.

        Args:
            file: the number of the input, if long lines may be read from it again; else -1.
            record_of: returns the record of a row by its index.
        """
        cdef size_t index
        cdef Reference line
        cdef Scattered record = Scattered()
        record.to = to
        for index in range(self.count):
            if self.reasons[index] is not None:
                continue
            put(record.key, shuffle_key(salt, self.rows[index].place))
            record.partition = first + scaled(get(record.key), to.buffer.partitions - first)
            if record_of is not None:
                record.write(record_of(index))
            elif self.added is not None or (self.edits and index in self.edits):
                self.write(record.write, None, index, index + 1)
            elif file >= 0 and REFERRED_LEAST <= self.rows[index].size <= 8 * OUT_BYTES:
                line = Reference(ord("\n"), file, self.rows[index].size, self.rows[index].place)
                record.add(<uint8_t *>&line, sizeof(Reference))
            else:
                record.add(self.rows[index].line, self.rows[index].size)


cdef inline uint64_t shuffle_key(uint64_t salt, uint64_t place) noexcept:
    cdef uint64_t[2] both = [salt, place]
    return _c.mr_hash_xxh3(<uint8_t *>both, 16, 0)


def send(BucketWriter to not None, uint32_t partition, key, bytes record not None):
    """Writes a record of any size in pieces, under a key that is a number or at least 8 bytes."""
    cdef uint8_t[8] number
    cdef mr_string key_bytes = mr_string(&number[0], 8)
    if isinstance(key, bytes):
        key_bytes = mr_string(<bytes>key, len(<bytes>key))
    else:
        put(number, key)
    send_pieces(to, partition, key_bytes, record, len(record))


cdef int send_pieces(BucketWriter to, uint32_t partition, mr_string key, const uint8_t *data, size_t size) except -1:
    while size > PIECE:
        to.add_to(partition, key.at, key.size, data, PIECE)
        data = data + <size_t>PIECE
        size = size - PIECE
    return to.add_to(partition, key.at, key.size, data, size)


cdef class Scattered:
    """Writes one record of a shuffle. Its pieces stay together, because the sort is stable."""

    cdef BucketWriter to
    cdef uint32_t partition
    cdef uint8_t[8] key

    cdef int add(self, const uint8_t *data, size_t size) except -1:
        return send_pieces(self.to, self.partition, mr_string(&self.key[0], 8), data, size)

    def write(self, const uint8_t[::1] data not None):
        self.add(&data[0], data.shape[0])


cdef bytes reason_of(Records verdict, Places places, bytes head, Scratch out):
    out.used = 0
    put_bytes(out, head)
    places.put(out, get(verdict.value.at))
    put_short(out, verdict.value.at + 8, verdict.value.size - 8)
    return out.bytes[:out.used]


cdef class Removals:
    """Adds a run of removals with the same group and rule to the totals at once, which saves a lookup for each."""

    cdef dict totals
    cdef list total  # of the run
    cdef object group
    cdef bytes head, rule  # the former: the beginning of a reason, up to the end of its rule
    cdef bint is_partial
    cdef size_t count, size

    def __init__(self, dict totals not None):
        self.totals = totals
        self.head = b"?"

    cdef int add(self, group, bytes reason, bint is_partial, size_t size) except -1:
        if len(reason) < len(self.head) or memcmp(<char *>reason, <char *>self.head, len(self.head)):
            self.flush()
            self.head = reason[:reason.index(b'"', RULE_AT) + 1]
            self.rule = self.head[RULE_AT:-1]
        if not self.count or group is not self.group or is_partial != self.is_partial:
            self.flush()
            self.group = group
            self.is_partial = is_partial
            self.total = self.totals.setdefault((group, self.rule, is_partial), [0, 0])
        self.count += 1
        self.size += size
        return 0

    cdef int flush(self) except -1:
        if self.count:
            self.total[0] += self.count
            self.total[1] += self.size
        self.count = 0
        self.size = 0
        return 0


cdef int add_to(dict totals, tuple key, size_t count, size_t size) except -1:
    cdef list found = totals.get(key)
    if found is None:
        found = [0, 0]
        totals[key] = found
    found[0] += count
    found[1] += size
    return 0
