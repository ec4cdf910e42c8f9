"""Finds the word n-grams of test examples in documents; see ``docs/internals/design/corpus.md``.

An index is a chained hash table with a Bloom filter in front of it, stored in native byte order::

    index := Head filter:u64{slots / 4} first:u32{slots} Gram{grams} Example{examples + 1} ids

Links number the n-grams from 1, and 0 ends a chain. Chains ascend, so the first n-gram with a given hash belongs to the
earliest example. The filter contains the *tail* (the last few words, see ``csrc/corpus/mr_grams.h``) of each n-gram, so
one probe covers n-grams of all lengths. It also contains the hash of each example that is shorter than an n-gram.

Each index holds a range of the examples. A removal reports the first matching example, so the output does not depend on
the number of indexes. An example with several fields has the n-grams of each field, plus those that cross the
boundaries of a selection of its fields. Long fields therefore add at most ``n`` entries per pair.
"""
from libc.string cimport memchr, memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_string, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.corpus.documents cimport *
from mrcore.kernels.shuffle.buckets cimport BucketWriter

cdef extern from "corpus/mr_grams.h" nogil:
    enum:
        MR_WEIGHT_WORD, MR_TAIL_SPACED
    const size_t MR_GRAM_NONE
    ctypedef struct mr_gram_total:
        uint64_t hash, weight
    ctypedef struct mr_grams:
        unsigned n
    ctypedef struct mr_gram_window:
        uint64_t dropped
        mr_gram_total *totals
    void mr_grams_init(mr_grams *grams, unsigned n)
    bint mr_grams_needs_weights(const uint8_t *text, size_t size)
    void mr_grams_append(mr_gram_total *last, const mr_words *words)
    void mr_grams_copy_word(mr_gram_total *last, const mr_gram_total *total)
    size_t mr_grams_start(const mr_grams *grams, const mr_gram_total *totals, size_t end)
    size_t mr_grams_tail_start(const mr_grams *grams, const mr_gram_total *totals, size_t end)
    uint64_t mr_grams_hash(const mr_grams *grams, const mr_gram_total *totals, size_t start, size_t end)
    size_t mr_grams_probe(const mr_grams *grams, mr_gram_window *window, const mr_words *words, const uint64_t *bloom,
                          size_t mask, uint16_t *ends)

cdef enum:
    REPORTED_WORD_MAX = 200  # maximum bytes reported for each word of a match
    GRAM_COST = 48   # bytes of memory per n-gram, including the table, the filter and the counter
    EXAMPLE_COST = 32  # bytes of memory per example, including its counter but not its id
    RECORD_GRAMS = 2048  # maximum n-grams in one shuffle record

cdef enum:  # flags of a GramRecord; an index has the union of its records' flags
    HAS_GRAMS = 1     # always set, so that the record's first byte is not NUL
    HAS_WHOLE = 2     # examples that are shorter than an n-gram
    HAS_UNSPACED = 4  # words of a script without spaces

cdef packed struct GramRecord:
    uint8_t flags, n
    uint64_t[2 * RECORD_GRAMS] hashes  # pairs: the hash of an n-gram, and the hash of its tail

cdef struct Head:
    uint64_t slots, grams, examples
    uint32_t flags, n

cdef struct Gram:
    uint64_t hash
    uint32_t example, next

cdef struct Example:
    uint64_t position, id  # `id` is an offset in the index's ids

cdef struct Counter:
    uint64_t last, documents  # the position + 1 of the last document counted, and the count

cdef struct Match:
    size_t example
    size_t start, end  # word indices in the document

cdef uint64_t COMMON = <uint64_t>-1  # in Counter.last: the n-gram is too common, and is ignored


def add_examples(Documents batch not None, BucketWriter to not None, uint32_t checked, uint32_t short, unsigned n,
                 size_t fields=1, bint skips_fields=True):
    """Writes the n-grams of a batch of examples to the shuffle, and returns the bytes that they need in an index.

    Each example becomes a record with a NUL and its id, followed by ``GramRecord``s.

    Args:
        checked: the partition for those records.
        short: the partition for the ids of examples that are too short to check.
        fields: the number of NUL-separated fields in each text. The n-grams come from every selection of the fields,
            concatenated in order, so an additional field can only add n-grams.
        skips_fields: whether a selection may skip fields. Otherwise only adjacent fields are concatenated.
    """
    if not (0 < n <= MR_SHINGLE_MAX and 0 < fields <= MR_DOCUMENT_FIELDS):
        raise ValueError(
            f"expected n from 1 to {MR_SHINGLE_MAX} and 1 to {MR_DOCUMENT_FIELDS} fields, got n={n} and {fields} fields"
        )
    cdef ExampleWriter writer = ExampleWriter(batch, to, checked, n, fields, skips_fields)
    cdef size_t index
    for index in range(batch.count):
        if batch.reasons[index] is None:
            writer.add(index, short)
    return writer.cost


cdef class ExampleWriter:
    """Computes the n-grams of test examples, and writes them to the shuffle.

    A *chain* is the concatenation of a selection of an example's fields; the chains are enumerated depth-first. Each
    contributes only the n-grams that begin in its first field and end in its last, because shorter chains cover the
    others. So a long field prunes the search, and no n-gram is hashed twice.
    """

    cdef Documents batch
    cdef BucketWriter to
    cdef uint32_t partition
    cdef size_t fields
    cdef bint skips_fields
    cdef mr_grams grams
    cdef size_t cost
    cdef Arena words_memory
    cdef mr_gram_total *words  # running hash and weight of the words of all fields
    cdef size_t[MR_DOCUMENT_FIELDS + 1] field_starts  # indices into `words`
    cdef Arena chain_memory
    cdef mr_gram_total *chain
    cdef uint8_t[8] key
    cdef uint8_t[8 + ID_MAX] id_record  # 8 NULs and the id
    cdef size_t id_size
    cdef bint has_grams  # the example has an n-gram, and its id record has been written
    cdef GramRecord record
    cdef size_t record_grams

    def __init__(self, Documents batch, BucketWriter to, uint32_t partition, unsigned n, size_t fields,
                 bint skips_fields):
        self.batch = batch
        self.to = to
        self.partition = partition
        self.fields = fields
        self.skips_fields = skips_fields
        self.words_memory = Arena(batch.texts.allocate)
        self.chain_memory = Arena(batch.texts.allocate)
        self.record.n = n
        mr_grams_init(&self.grams, n)

    cdef int add(self, size_t index, uint32_t short_partition) except -1:
        """Writes the id and n-grams of one example. If it has no n-grams, writes its id to ``short_partition``."""
        cdef mr_string id = self.batch.id(index)
        cdef size_t field, end
        put(self.key, self.batch.rows[index].position)
        if id.size:
            memcpy(self.id_record + 8, id.at, id.size)
        self.id_size = id.size
        self.has_grams = False
        self.read_fields(self.batch.text(index))
        self.chain[0] = mr_gram_total(0, 0)
        for field in range(self.fields):
            end = self.field_starts[field + 1] - self.field_starts[field]
            if end:
                self.extend_chain(field, end, 0)
        self.flush()
        if not self.has_grams:
            self.to.add_to(short_partition, self.key, 8, self.id_record, 8 + id.size)
        return 0

    cdef int read_fields(self, mr_string text) except -1:
        """Splits an example's NUL-separated fields into words, filling ``words`` and ``field_starts``."""
        cdef mr_words *piece = &self.batch.words
        cdef const uint8_t *start = text.at
        cdef const uint8_t *text_end = text.at + text.size
        cdef const uint8_t *stop
        cdef size_t field, count = 0
        self.words = <mr_gram_total *>self.words_memory.bytes
        self.words[0] = mr_gram_total(0, 0)
        for field in range(self.fields):
            stop = <const uint8_t *>memchr(start, 0, text_end - start) if field + 1 < self.fields else NULL
            if stop == NULL:
                stop = text_end
            mr_words_begin(piece, start, stop - start)
            while self.batch.shingles.next(piece):
                self.words_memory.reserve(
                    (1 + count + piece.count) * sizeof(mr_gram_total), (1 + count) * sizeof(mr_gram_total)
                )
                self.words = <mr_gram_total *>self.words_memory.bytes
                mr_grams_append(self.words + count, piece)
                count += piece.count
            self.field_starts[field + 1] = count
            start = stop + (stop < text_end)
        self.chain_memory.reserve((1 + count) * sizeof(mr_gram_total))
        self.chain = <mr_gram_total *>self.chain_memory.bytes
        return 0

    cdef int extend_chain(self, size_t field, size_t first_end, size_t end) except -1:
        """Appends a field to a chain of concatenated fields, adds the new n-grams, and recurses into later fields.

        Args:
            field: the index of the field to append.
            first_end: the number of words in the chain's first field. Only n-grams that start there are added.
            end: the number of words in the chain so far.
        """
        cdef uint64_t gram_weight = self.grams.n * MR_WEIGHT_WORD
        cdef size_t word, start, following
        for word in range(self.field_starts[field] + 1, self.field_starts[field + 1] + 1):
            mr_grams_copy_word(self.chain + end, self.words + word)
            end += 1
            start = mr_grams_start(&self.grams, self.chain, end)
            if start == MR_GRAM_NONE:
                continue
            if start >= first_end:
                return 0
            self.add_gram(start, end, HAS_GRAMS)
        # A chain that is shorter than an n-gram is indexed as a whole.
        if self.chain[end].weight < gram_weight:
            self.add_gram(0, end, HAS_GRAMS | HAS_WHOLE)
        for following in range(field + 1, self.fields):
            if self.field_starts[following] < self.field_starts[following + 1]:
                self.extend_chain(following, first_end, end)
                if not self.skips_fields:
                    break
        return 0

    cdef int add_gram(self, size_t start, size_t end, uint8_t flags) except -1:
        """Buffers two hashes for the n-gram ``self.chain[start:end]``: of all its words, and of its last few words.

        The hash of the last few words (the tail) goes into the Bloom filter. An n-gram too short for a tail is skipped.
        """
        cdef size_t tail_start = mr_grams_tail_start(&self.grams, self.chain, end)
        if tail_start == MR_GRAM_NONE:
            return 0
        if self.record_grams == RECORD_GRAMS or (flags ^ self.record.flags) & HAS_WHOLE:
            self.flush()
        if self.chain[end].weight - self.chain[start].weight != (end - start) * MR_WEIGHT_WORD:
            flags |= HAS_UNSPACED
        self.record.flags |= flags
        self.record.hashes[2 * self.record_grams] = mr_grams_hash(&self.grams, self.chain, start, end)
        self.record.hashes[2 * self.record_grams + 1] = mr_grams_hash(&self.grams, self.chain, tail_start, end)
        self.record_grams += 1
        return 0

    cdef int flush(self) except -1:
        """Writes the buffered n-grams as one record, preceded by the example's id record on the first call."""
        if not self.record_grams:
            return 0
        if not self.has_grams:
            self.to.add_to(self.partition, self.key, 8, self.id_record + 7, 1 + self.id_size)
            self.cost += EXAMPLE_COST + self.id_size
            self.has_grams = True
        self.to.add_to(self.partition, self.key, 8, <uint8_t *>&self.record, 2 + 16 * self.record_grams)
        self.cost += GRAM_COST * self.record_grams
        self.record_grams = 0
        self.record.flags = 0
        return 0


def write_index(Records records not None, allocate, size_t start, size_t stop, write):
    """Builds the n-gram index for a range of the examples, and passes its bytes to ``write``.

    ``start`` and ``stop`` are byte offsets into all examples laid end to end, with the sizes that :func:`add_examples`
    counts. The index gets the examples that begin in ``[start, stop)``.
    """
    cdef Arena all_grams = Arena(allocate)
    cdef Arena tails = Arena(allocate)
    cdef Arena examples = Arena(allocate)
    cdef Arena ids = Arena(allocate)
    cdef Head head = Head(64, 0, 0, 0, 1)
    cdef size_t cost = 0
    cdef size_t id_bytes = 0
    cdef size_t size, index, link
    cdef bint is_in_range = False
    cdef Gram *grams = NULL
    records.expect(1)
    # Collect the examples and their n-grams. A record that starts with NUL begins a new example.
    while not records.is_over and (cost < stop or records.value.at[0]):
        size = records.value.size - 1
        if not records.value.at[0]:
            is_in_range = cost >= start
            cost = cost + EXAMPLE_COST + size
            if is_in_range:
                examples.reserve((head.examples + 2) * sizeof(Example), head.examples * sizeof(Example))
                (<Example *>examples.bytes)[head.examples] = Example(records.first, id_bytes)
                ids.reserve(id_bytes + size, id_bytes)
                memcpy(ids.bytes + id_bytes, records.value.at + 1, size)
                head.examples = head.examples + 1
                id_bytes = id_bytes + size
        else:
            cost += size // 16 * GRAM_COST
            if is_in_range and size:
                head.flags |= records.value.at[0]
                head.n = records.value.at[1]
                all_grams.reserve((head.grams + size // 16) * sizeof(Gram), head.grams * sizeof(Gram))
                tails.reserve(8 * (head.grams + size // 16), 8 * head.grams)
                grams = <Gram *>all_grams.bytes
                for index in range(size // 16):
                    # `next` holds the HAS_WHOLE flag until the n-gram is linked.
                    grams[head.grams] = Gram(0, head.examples - 1, records.value.at[0] & HAS_WHOLE)
                    memcpy(&grams[head.grams].hash, records.value.at + 2 + 16 * index, 8)
                    memcpy(tails.bytes + 8 * head.grams, records.value.at + 10 + 16 * index, 8)
                    head.grams += 1
        records.advance()
    (<Example *>examples.bytes)[head.examples] = Example(0, id_bytes)
    while head.slots < head.grams:
        head.slots *= 2
    # Each slot has 2 bytes of Bloom filter and a 4-byte chain head.
    table = allocate(6 * head.slots)
    cdef uint8_t[::1] memory = table
    cdef uint64_t *bloom = <uint64_t *>&memory[0]
    cdef uint32_t *heads = <uint32_t *>(bloom + head.slots // 4)
    cdef uint32_t *slot
    cdef uint64_t tail
    # Fill the filter and the chains. Prepending in reverse order makes each chain ascend.
    for index in reversed(range(head.grams)):
        tail = (<uint64_t *>tails.bytes)[index]
        bloom[tail & (head.slots // 4 - 1)] |= mr_shingles_bits(tail)
        if grams[index].next == HAS_WHOLE:
            grams[index].next = 0
            bloom[grams[index].hash & (head.slots // 4 - 1)] |= mr_shingles_bits(grams[index].hash)
        slot = heads + (grams[index].hash & (head.slots - 1))
        link = slot[0]
        while link and grams[link - 1].example == grams[index].example and grams[link - 1].hash != grams[index].hash:
            link = grams[link - 1].next
        if not link or grams[link - 1].example != grams[index].example:  # skip repeats within an example
            grams[index].next = slot[0]
            slot[0] = index + 1
    write((<uint8_t *>&head)[:sizeof(Head)])
    write(table)
    write(all_grams.view[:head.grams * sizeof(Gram)])
    write(examples.view[:(head.examples + 1) * sizeof(Example)])
    write(ids.view[:id_bytes])


cdef class Index:
    """Looks up the n-grams of documents, and counts the matching documents per n-gram and per example."""

    cdef const uint8_t[::1] data
    cdef uint8_t[::1] memory
    cdef Head head
    cdef const uint64_t *bloom
    cdef const uint32_t *first
    cdef const Gram *grams
    cdef const Example *examples
    cdef mr_string ids
    cdef Counter *counters  # one per n-gram, then one per example
    cdef mr_grams gram_shape
    cdef mr_gram_window window
    cdef Match match  # the best match in the current document

    def __init__(self, const uint8_t[::1] data not None, allocate):
        cdef size_t size = data.shape[0]
        memcpy(&self.head, &data[0], min(size, sizeof(Head)))
        cdef Head head = self.head
        cdef size_t fixed = sizeof(Head) + 6 * head.slots + 16 * (head.grams + head.examples + 1)
        if max(head.slots, head.grams, head.examples, fixed) > size or head.slots < 4 or head.slots & (head.slots - 1):
            raise corrupt_index_error()
        if not 0 < head.n <= MR_SHINGLE_MAX:
            raise corrupt_index_error()
        mr_grams_init(&self.gram_shape, head.n)
        self.data = data
        self.memory = allocate((head.grams + head.examples + 1) * sizeof(Counter))
        self.bloom = <const uint64_t *>&data[sizeof(Head)]
        self.counters = <Counter *>&self.memory[0]
        self.first = <const uint32_t *>(self.bloom + head.slots // 4)
        self.grams = <const Gram *>(self.first + head.slots)
        self.examples = <const Example *>(self.grams + head.grams)
        self.ids = mr_string(&data[0] + fixed, size - fixed)

    def ignore(self, Records common not None):
        """Excludes the n-grams that :func:`find_common` has listed from all later searches."""
        while common.first < self.head.grams:
            self.counters[common.first].last = COMMON
            common.advance()

    cdef mr_string id(self, size_t example) except *:
        """Returns the id of the example with the given index."""
        cdef const Example *entry = self.examples + example
        if not entry[0].id <= entry[1].id <= self.ids.size:
            raise corrupt_index_error()
        return mr_string(self.ids.at + entry.id, entry[1].id - entry.id)

    cdef size_t find(self, uint64_t hash, uint64_t document, bint counts_examples) except? 0:
        """Counts a document for an n-gram hash and, with ``counts_examples``, for each example with that n-gram.

        Returns the index of the first such example. Returns the number of examples instead if the n-gram is absent,
        ignored or already counted for this document, or if ``counts_examples`` is false.
        """
        cdef size_t link = self.first[hash & (self.head.slots - 1)]
        cdef size_t previous_link = 0
        cdef size_t first_example = self.head.examples
        cdef const Gram *gram
        while link:
            gram = self.grams + link - 1
            if not previous_link < link <= self.head.grams or gram.example >= self.head.examples:
                raise corrupt_index_error()
            if gram.hash == hash:
                if first_example == self.head.examples:  # the first entry with a hash holds the n-gram's counter
                    if not (count(self.counters + link - 1, document) and counts_examples):
                        break
                first_example = min(first_example, gram.example)
                count(self.counters + self.head.grams + gram.example, document)
            previous_link = link
            link = gram.next
        return first_example

    def search(self, Documents batch not None, BucketWriter to, uint32_t partition):
        """Writes a removal verdict for each kept document that shares an n-gram with an example.

        The verdict names the first such example. If ``to`` is None, only counts the documents per n-gram.
        """
        cdef size_t index
        cdef uint64_t position
        cdef mr_string text
        cdef bint needs_weights
        cdef Scratch scratch = Scratch()
        for index in range(batch.count):
            if batch.reasons[index] is not None:
                continue
            position = batch.rows[index].position
            text = batch.text(index)
            needs_weights = self.head.flags & HAS_UNSPACED and mr_grams_needs_weights(text.at, text.size)
            self.match.example = self.head.examples
            mr_words_begin(&batch.words, text.at, text.size)
            while batch.shingles.next(&batch.words):
                if needs_weights:
                    self.search_by_weight(&batch.words, position + 1, to is not None)
                else:
                    self.search_by_count(batch, position + 1, to is not None)
            if self.match.example < self.head.examples:
                match_json = b',"match":"%b"' % words_between(batch, index, self.match.start, self.match.end)
                add_verdict(to, partition, position, 0, self.examples[self.match.example].position,
                            self.id(self.match.example), scratch, match_json)

    cdef int search_by_count(self, Documents batch, uint64_t document, bint counts_examples) except -1:
        """Looks up the n-grams that end in the current chunk of words, where an n-gram has exactly ``n`` words.

        This suffices if only scripts with spaces can match. An n-gram is looked up only if its last few words (its
        tail) pass the Bloom filter.
        """
        cdef uint16_t[MR_SHINGLES_WORDS] hits
        cdef mr_words *words = &batch.words
        cdef size_t n = self.head.n
        cdef size_t tail = min(n, <size_t>MR_TAIL_SPACED)
        cdef size_t shortest = tail if self.head.flags & HAS_WHOLE else n
        cdef size_t hit, length, end
        cdef uint64_t hash
        for hit in range(batch.shingles.probe(words, tail, self.bloom, self.head.slots // 4 - 1, hits)):
            end = words.before + hits[hit] + 1
            for length in range(shortest, min(n, end) + 1):
                hash = mr_words_shingle(words, length, hits[hit] + 1)
                if length == n or self.is_in_filter(hash):
                    self.look_up(hash, document, counts_examples, end - length, end)
        return 0

    cdef int search_by_weight(self, const mr_words *words, uint64_t document, bint counts_examples) except -1:
        """Looks up the n-grams that end in a chunk of words in any script.

        The length of an n-gram is the sum of its words' weights, so that scripts without spaces need more words than
        ``n``.
        """
        cdef uint16_t[MR_SHINGLES_WORDS] ends
        cdef const mr_gram_total *totals = self.window.totals
        cdef size_t hit, start, end, gram_start, last_start
        cdef uint64_t hash
        for hit in range(
            mr_grams_probe(&self.gram_shape, &self.window, words, self.bloom, self.head.slots // 4 - 1, ends)
        ):
            end = ends[hit]
            gram_start = mr_grams_start(&self.gram_shape, totals, end)
            # If the index has examples shorter than an n-gram, try the shorter lengths too.
            if self.head.flags & HAS_WHOLE:
                last_start = mr_grams_tail_start(&self.gram_shape, totals, end)
            elif gram_start != MR_GRAM_NONE:
                last_start = gram_start
            else:
                continue
            for start in reversed(range(0 if gram_start == MR_GRAM_NONE else gram_start, last_start + 1)):
                hash = mr_grams_hash(&self.gram_shape, totals, start, end)
                if start == gram_start or self.is_in_filter(hash):
                    self.look_up(
                        hash, document, counts_examples, self.window.dropped + start, self.window.dropped + end
                    )
        return 0

    cdef inline bint is_in_filter(self, uint64_t hash) noexcept:
        """Returns whether the Bloom filter may contain a hash."""
        return not mr_shingles_bits(hash) & ~self.bloom[hash & (self.head.slots // 4 - 1)]

    cdef inline int look_up(self, uint64_t hash, uint64_t document, bint counts_examples, size_t start,
                            size_t end) except -1:
        """Looks up the document's words ``[start, end)`` by hash, and keeps the match with the earliest example."""
        cdef size_t example = self.find(hash, document, counts_examples)
        if example < self.match.example:
            self.match = Match(example, start, end)
        return 0

    def write_counts(self, BucketWriter to not None, uint32_t partition, bint of_examples):
        """Writes the nonzero counts of matching documents to the shuffle.

        With ``of_examples``, a record's key is an example's position, and its value the count and the example's id.
        Otherwise the key is an n-gram's index, and the value is the count.
        """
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


cdef corrupt_index_error():
    return CorruptionError("the n-gram index of the test examples is corrupt: run the job again")


cdef inline bint count(Counter *counter, uint64_t document) noexcept:
    """Counts a document at most once, given ascending document numbers. Returns whether the count changed."""
    if counter.last >= document:
        return False
    counter.last = document
    counter.documents = counter.documents + 1
    return True


cdef bytes words_between(Documents batch, size_t index, size_t start, size_t stop):
    """Returns the case-folded words ``[start, stop)`` of a document, joined by spaces, for the removal report."""
    cdef mr_words *words = &batch.words
    cdef size_t word
    cdef list selected = []
    mr_words_begin(words, batch.text(index).at, batch.text(index).size)
    while words.before + words.count < stop and batch.shingles.next(words):
        for word in range(max(start, words.before) - words.before, min(stop - words.before, words.count)):
            selected.append(words.folded[words.edges[2 * word]:words.edges[2 * word + 1]][:REPORTED_WORD_MAX])
    return b" ".join(selected).decode(errors="ignore").encode()


def find_common(Records counts not None, BucketWriter to not None, uint64_t most):
    """Sums the document counts of each n-gram, and writes the indices of the n-grams whose total exceeds ``most``."""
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
