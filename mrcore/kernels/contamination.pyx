"""Finds the word n-grams of test examples in documents; see ``docs/internals/design/corpus.md``.

An index is a hash table with chaining behind a Bloom filter, in native byte order::

    index := Head filter:u64{slots / 4} first:u32{slots} Gram{grams} Example{examples + 1} ids

Grams are numbered from 1 in links. Chains ascend, so the first gram with a hash is that of the first example.
The filter has the *tail* of each gram, its last 8 words, so that one probe serves grams of all lengths.
"""
from libc.string cimport memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels._c cimport mr_string, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.buckets cimport BucketWriter
from mrcore.kernels.documents cimport *
from mrcore.kernels.memory cimport Scratch

cdef enum:
    WORDS_LEAST = 8  # of an example that is shorter than an n-gram, and is matched whole
    SHOWN_MAX = 200  # bytes of a matching word
    GRAM_COST = 48   # bytes of memory, with the table, the filter and the counter
    EXAMPLE_COST = 32

cdef struct Head:
    uint64_t slots, grams, examples
    uint64_t lengths  # bit n - 1: some grams have n words

cdef struct Gram:
    uint64_t hash
    uint32_t example, next

cdef struct Example:
    uint64_t position, id  # the offset of the id

cdef struct Counter:
    uint64_t last, documents  # the last document's position + 1

cdef uint64_t COMMON = <uint64_t>-1  # as the last document: the gram is ignored


def add_examples(Documents batch not None, BucketWriter to not None, uint32_t checked, uint32_t short, unsigned n):
    """Writes the grams of examples to a partition, or their ids to another. Returns their bytes in an index.

    The records of an example are a NUL and its id, and then for each piece the length of its grams, and the
    hashes of each one and of its tail.
    """
    cdef uint64_t[1 + 2 * MR_SHINGLES_WORDS] grams
    cdef uint8_t *record = <uint8_t *>grams + 7
    cdef uint8_t[8] key
    cdef size_t index, count, length, end, cost = 0
    cdef mr_string text, id
    cdef mr_words *words = &batch.words
    if not 0 < n <= MR_SHINGLE_MAX:
        raise ValueError(f"{n}-grams")
    for index in range(batch.count):
        if batch.reasons[index] is not None:
            continue
        text, id, count = batch.text(index), batch.id(index), 0
        mr_words_begin(words, text.at, text.size)
        while count < n and batch.shingles.next(words):
            count += words.count
        put(key, batch.rows[index].position)
        grams[0] = 0
        if id.size:
            memcpy(grams + 1, id.at, id.size)
        if count < min(n, <size_t>WORDS_LEAST):
            to.add_to(short, key, 8, <uint8_t *>grams, 8 + id.size)
            continue
        to.add_to(checked, key, 8, record, 1 + id.size)
        length, cost = min(count, n), cost + EXAMPLE_COST + id.size
        record[0], end = length, length - words.before
        while True:
            count = 0
            for end in range(end, words.count + 1):
                grams[1 + count] = mr_words_shingle(words, length, end)
                grams[2 + count] = mr_words_shingle(words, min(length, <size_t>WORDS_LEAST), end)
                count += 2
            to.add_to(checked, key, 8, record, 1 + 8 * count)
            cost, end = cost + GRAM_COST * count // 2, 1
            if not batch.shingles.next(words):
                break
    return cost


def write_index(Records records not None, allocate, size_t start, size_t stop, write):
    """Writes the index of the examples that begin in a range of the bytes that :func:`add_examples` has counted."""
    cdef Arena all_grams = Arena(allocate), tails = Arena(allocate), examples = Arena(allocate), ids = Arena(allocate)
    cdef Head head = Head(64, 0, 0, 0)
    cdef size_t cost = 0, id_bytes = 0, size, index, at
    cdef bint is_wanted = False
    cdef Gram *grams = NULL
    records.expect(1)
    while not records.is_over and (cost < stop or records.value.at[0]):
        size = records.value.size - 1
        if not records.value.at[0]:
            is_wanted, cost = cost >= start, cost + EXAMPLE_COST + size
            if is_wanted:
                examples.reserve((head.examples + 2) * sizeof(Example), head.examples * sizeof(Example))
                (<Example *>examples.bytes)[head.examples] = Example(records.first, id_bytes)
                ids.reserve(id_bytes + size, id_bytes)
                memcpy(ids.bytes + id_bytes, records.value.at + 1, size)
                head.examples, id_bytes = head.examples + 1, id_bytes + size
        else:
            cost += size // 16 * GRAM_COST
            if is_wanted:
                head.lengths |= <uint64_t>1 << ((records.value.at[0] - 1) & 63)
                all_grams.reserve((head.grams + size // 16) * sizeof(Gram), head.grams * sizeof(Gram))
                tails.reserve(8 * (head.grams + size // 16), 8 * head.grams)
                grams = <Gram *>all_grams.bytes
                for index in range(size // 16):
                    grams[head.grams] = Gram(0, head.examples - 1, 0)
                    memcpy(&grams[head.grams].hash, records.value.at + 1 + 16 * index, 8)
                    memcpy(tails.bytes + 8 * head.grams, records.value.at + 9 + 16 * index, 8)
                    head.grams += 1
        records.advance()
    (<Example *>examples.bytes)[head.examples] = Example(0, id_bytes)
    while head.slots < head.grams:
        head.slots *= 2
    table = allocate(6 * head.slots)
    cdef uint8_t[::1] memory = table
    cdef uint64_t *bloom = <uint64_t *>&memory[0]
    cdef uint32_t *first = <uint32_t *>(bloom + head.slots // 4)
    cdef uint32_t *slot
    cdef uint64_t tail
    for index in reversed(range(head.grams)):
        tail = (<uint64_t *>tails.bytes)[index]
        bloom[tail & (head.slots // 4 - 1)] |= mr_shingles_bits(tail)
        if not index or grams[index - 1].example != grams[index].example:  # it may be all of a short example
            bloom[grams[index].hash & (head.slots // 4 - 1)] |= mr_shingles_bits(grams[index].hash)
        slot = first + (grams[index].hash & (head.slots - 1))
        at = slot[0]
        while at and grams[at - 1].example == grams[index].example and grams[at - 1].hash != grams[index].hash:
            at = grams[at - 1].next
        if not at or grams[at - 1].example != grams[index].example:  # else the example repeats the gram
            grams[index].next, slot[0] = slot[0], index + 1
    write((<uint8_t *>&head)[:sizeof(Head)])
    write(table)
    write(all_grams.view[:head.grams * sizeof(Gram)])
    write(examples.view[:(head.examples + 1) * sizeof(Example)])
    write(ids.view[:id_bytes])


cdef class Index:
    """Looks up the n-grams of documents, and counts the documents of each gram and each example."""

    cdef const uint8_t[::1] data
    cdef uint8_t[::1] memory
    cdef Head head
    cdef const uint64_t *bloom
    cdef const uint32_t *first
    cdef const Gram *grams
    cdef const Example *examples
    cdef mr_string ids
    cdef Counter *counters  # of the grams, and then of the examples

    def __init__(self, const uint8_t[::1] data not None, allocate):
        cdef size_t size = data.shape[0]
        memcpy(&self.head, &data[0], min(size, sizeof(Head)))
        cdef Head head = self.head
        cdef size_t fixed = sizeof(Head) + 6 * head.slots + 16 * (head.grams + head.examples + 1)
        if max(head.slots, head.grams, head.examples, fixed) > size or head.slots < 4 or head.slots & (head.slots - 1):
            raise damaged()
        self.data, self.memory = data, allocate((head.grams + head.examples + 1) * sizeof(Counter))
        self.bloom, self.counters = <const uint64_t *>&data[sizeof(Head)], <Counter *>&self.memory[0]
        self.first = <const uint32_t *>(self.bloom + head.slots // 4)
        self.grams = <const Gram *>(self.first + head.slots)
        self.examples, self.ids = <const Example *>(self.grams + head.grams), mr_string(&data[0] + fixed, size - fixed)

    def ignore(self, Records common not None):
        """Ignores the grams that :func:`find_common` has found."""
        while common.first < self.head.grams:
            self.counters[common.first].last = COMMON
            common.advance()

    cdef mr_string id(self, size_t example) except *:
        cdef const Example *one = self.examples + example
        if not one[0].id <= one[1].id <= self.ids.size:
            raise damaged()
        return mr_string(self.ids.at + one.id, one[1].id - one.id)

    cdef size_t find(self, uint64_t hash, uint64_t document, bint counts_examples) except? 0:
        """Returns the first example with a gram that is new to the document; else the number of examples."""
        cdef size_t at = self.first[hash & (self.head.slots - 1)], before = 0, found = self.head.examples
        cdef const Gram *gram
        while at:
            gram = self.grams + at - 1
            if not before < at <= self.head.grams or gram.example >= self.head.examples:
                raise damaged()
            if gram.hash == hash:
                if found == self.head.examples and not (count(self.counters + at - 1, document) and counts_examples):
                    break
                found = min(found, gram.example)
                count(self.counters + self.head.grams + gram.example, document)
            before, at = at, gram.next
        return found

    def search(self, Documents batch not None, BucketWriter to, uint32_t partition):
        """Writes a verdict for each kept document with a gram, which names its first example. None: only count grams."""
        cdef uint16_t[MR_SHINGLES_WORDS] hits
        cdef size_t index, at, n, found, best, end = 0, length = 0, longest = int(self.head.lengths | 1).bit_length()
        cdef size_t tail = min(longest, <size_t>WORDS_LEAST)
        cdef uint64_t position, hash
        cdef mr_words *words = &batch.words
        cdef Scratch scratch = Scratch()
        for index in range(batch.count):
            if batch.reasons[index] is not None:
                continue
            position, best = batch.rows[index].position, self.head.examples
            mr_words_begin(words, batch.text(index).at, batch.text(index).size)
            while batch.shingles.next(words):
                for at in range(batch.shingles.probe(words, tail, self.bloom, self.head.slots // 4 - 1, hits)):
                    for n in range(tail, min(longest, words.before + hits[at] + 1) + 1):
                        if not self.head.lengths >> (n - 1) & 1:
                            continue
                        hash = mr_words_shingle(words, n, hits[at] + 1)
                        if n == longest or not mr_shingles_bits(hash) & ~self.bloom[hash & (self.head.slots // 4 - 1)]:
                            found = self.find(hash, position + 1, to is not None)
                            if found < best:
                                best, end, length = found, words.before + hits[at] + 1, n
            if best < self.head.examples:
                add_verdict(to, partition, position, 0, self.examples[best].position, self.id(best), scratch,
                            b',"match":"%b"' % words_between(batch, index, end - length, end))

    def write_counts(self, BucketWriter to not None, uint32_t partition, bint of_examples):
        """Writes the number of documents by the position of each example, with its id, or by the number of a gram."""
        cdef const Counter *counters = self.counters + (self.head.grams if of_examples else 0)
        cdef Scratch record = Scratch()
        cdef size_t index
        record.reserve(16)
        for index in range(self.head.examples if of_examples else self.head.grams):
            if counters[index].documents:
                put(record.bytes, self.examples[index].position if of_examples else index)
                put(record.bytes + 8, counters[index].documents)
                record.used = 16
                if of_examples:
                    record.put(self.id(index).at, self.id(index).size)
                to.add_to(partition, record.bytes, 8, record.bytes + 8, record.used - 8)


cdef damaged():
    return CorruptionError("the index of the examples is damaged: run the job again")


cdef inline bint count(Counter *counter, uint64_t document) noexcept:
    if counter.last >= document:
        return False
    counter.last, counter.documents = document, counter.documents + 1
    return True


cdef bytes words_between(Documents batch, size_t index, size_t start, size_t stop):
    cdef mr_words *words = &batch.words
    cdef size_t at
    cdef list found = []
    mr_words_begin(words, batch.text(index).at, batch.text(index).size)
    while words.before + words.count < stop and batch.shingles.next(words):
        for at in range(max(start, words.before) - words.before, min(stop - words.before, words.count)):
            found.append(words.folded[words.edges[2 * at]:words.edges[2 * at + 1]][:SHOWN_MAX])
    return b" ".join(found).decode(errors="ignore").encode()


def find_common(Records counts not None, BucketWriter to not None, uint64_t most):
    """Writes the numbers of the grams that more than ``most`` documents have."""
    cdef uint8_t[8] key
    cdef uint64_t total
    counts.expect(8)
    while not counts.is_over:
        put(key, counts.first)
        total = 0
        while not counts.is_over and counts.first == get(key):
            total += get(counts.value.at)
            counts.advance()
        if total > most:
            to.add_to(0, key, 8, key, 0)
    return ()
