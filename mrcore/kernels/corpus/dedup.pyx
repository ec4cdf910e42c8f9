"""The steps of exact and near deduplication; :mod:`mrcore.stages.corpus.driver` describes their records.

A function that takes :class:`mrcore.kernels.corpus.documents.Records` consumes them, and returns a tuple of counts.

A task drops the lines that it has seen before, but never whole documents: each removal needs the name of the document
that is kept, which must not depend on the splits. A reference document has a hash or a signature for each selection of
its fields, all with its position. A shingle has 64 bits, because with 32, ten million texts of under five words would
have about ten thousand false duplicates.
"""
from libc.string cimport memcpy, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport mr_hash128, mr_string, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.corpus.documents cimport *
from mrcore.kernels.shuffle.buckets cimport BucketWriter
from mrcore.kernels.strings.normalization cimport MR_NORMALIZE_NO_ROOM, mr_normal_form, mr_normalize, mr_normalize_check

cdef extern from "base/mr_bytes.h" nogil:
    void mr_bytes_prefetch(const void *at)

cdef enum:
    BUCKET_MAX = 64  # kept documents of a bucket, with which later ones are compared
    RANK_MAX = 255

UNITS = ("documents", "lines", "paragraphs")


cdef class Keys:
    """Writes the hashes or the MinHash bands of documents to the partitions from ``first`` on.

    Args:
        own: the partition for signatures, and for the lines that the task finds repeated.
        longest: longer texts rank first.
        is_kept: the documents rank before all others, and are never removed.
        minhash: bands, rows, words of a shingle, and seed; None: compare exactly.
        unicode_form: the index in :data:`mrcore.kernels.strings.normalization.FORMS` of the form in which texts are
        compared;
            -1: they are compared as they are.
    """

    cdef BucketWriter to
    cdef Scratch value
    cdef mr_minhash minhash
    cdef uint8_t[::1] cache
    cdef mr_hash128 *seen
    cdef uint32_t slots
    cdef uint8_t[16 + RANK_MAX] key
    cdef uint32_t own, first, bands, rows, unit
    cdef bint normalizes, longest, is_kept
    cdef int unicode_form
    cdef Arena normalized

    def __init__(self, BucketWriter to not None, uint32_t own, uint32_t first, str unit, bint normalizes, bint longest,
                 bint is_kept, tuple minhash, int unicode_form=-1):
        self.unicode_form = unicode_form
        self.to = to
        self.own = own
        self.first = first
        self.unit = UNITS.index(unit)
        self.value = Scratch()
        self.normalizes = normalizes
        self.longest = longest
        self.is_kept = is_kept
        self.value.reserve(32 + RANK_MAX + 2 * MR_MINHASH_MAX + ID_MAX)
        if minhash is not None:
            self.bands, self.rows, words, seed = minhash
            if not (0 < minhash[0] * minhash[1] <= MR_MINHASH_MAX and 0 < words <= MR_SHINGLE_MAX):
                raise ValueError(f"MinHash {minhash}")
            mr_minhash_seed(&self.minhash, self.bands * self.rows, words, seed)

    def drop_repeats(self, uint8_t[::1] cache not None):
        """Takes zeroed memory for recent lines or paragraphs, whose repeats skip the shuffle. Rank must be position."""
        self.cache = cache
        self.seen = <mr_hash128 *>&cache[0]
        self.slots = cache.shape[0] // sizeof(mr_hash128)

    def add(self, Documents batch not None, list ranks, list groups):
        """Adds the documents that are kept.

        Args:
            ranks: bytes for each, by whose order they rank.
            groups: bytes for each; only documents with the same are compared.
        """
        cdef size_t index, size
        cdef uint64_t salt = 0
        cdef bytes given
        self.key[16] = not self.is_kept
        if self.unicode_form >= 0 and self.normalized is None:
            self.normalized = Arena(batch.texts.allocate)
        for index in range(batch.count):
            if batch.reasons[index] is not None:
                continue
            size = 1
            if ranks is not None:
                given = ranks[index]
                size = min(1 + len(given), RANK_MAX)
                memcpy(self.key + 17, <uint8_t *>given, size - 1)
            elif self.longest:
                put(self.key + 17, ~<uint64_t>mr_characters_count(batch.text(index)))
                size = 9
            if groups is not None:
                given = groups[index]
                salt = _c.mr_hash_xxh3(given, len(given), 0)
            if self.bands:
                self.sign(batch, index, size, salt)
            else:
                self.hash(batch, index, size, salt)

    cdef int normalize(self, mr_string *text) except -1:
        """Brings a text into the Unicode form. A changed text is valid until the next call."""
        cdef mr_normal_form form = <mr_normal_form>self.unicode_form
        cdef size_t unchanged = mr_normalize_check(form, text.at, text.size)
        cdef size_t room = text.size
        cdef size_t size = MR_NORMALIZE_NO_ROOM
        if unchanged == text.size:
            return 0
        while size == MR_NORMALIZE_NO_ROOM:
            self.normalized.reserve(room)
            size = mr_normalize(form, text.at, text.size, unchanged, self.normalized.bytes, self.normalized.room)
            room = self.normalized.room + 1
        text[0] = mr_string(self.normalized.bytes, size)
        return 0

    cdef mr_hash128 hash_of(self, Documents batch, mr_string text, uint64_t salt) noexcept:
        cdef mr_hash128 hash = (mr_words_hash(batch.shingles, &batch.words, text.at, text.size) if self.normalizes
                                else batch.shingles.hash(text.at, text.size))
        hash.low ^= salt
        return hash

    cdef int send(self, mr_hash128 hash, uint32_t number, size_t rank_size) except -1:
        put(self.key, hash.low)
        put(self.key + 8, hash.high)
        memcpy(self.value.bytes + 8, &number, 4)
        return self.to.add_to(self.partition_of(hash.low), self.key, 16 + rank_size, self.value.bytes, self.value.used)

    cdef int hash(self, Documents batch, size_t index, size_t rank_size, uint64_t salt) except -1:
        cdef mr_string id = batch.id(index)
        cdef mr_string text = batch.text(index)
        put(self.value.bytes, batch.rows[index].position)
        self.value.used = 12
        if self.unit:
            return self.hash_units(batch, text.at, text.at + text.size, rank_size, salt)
        self.value.put(id.at, id.size)
        if self.unicode_form >= 0:
            self.normalize(&text)
        return self.send(self.hash_of(batch, text, salt), 0, rank_size)

    cdef int hash_units(self, Documents batch, const uint8_t *at, const uint8_t *end, size_t rank_size,
                        uint64_t salt) except -1:
        """Units that the task has seen become bits. The first one of a text is sent all the same, to learn its cause.
        """
        cdef mr_hash128[64] hashes
        cdef mr_hash128 *slot
        cdef mr_string unit
        cdef size_t first = 0
        cdef size_t count = 64
        cdef size_t index
        cdef size_t repeats = 0
        cdef uint64_t bits
        while count == 64:
            count = 0
            bits = 0
            while count < 64:
                unit = mr_document_unit(&at, end, self.unit == 2)
                if not unit.size:
                    break
                if self.unicode_form >= 0:
                    self.normalize(&unit)
                hashes[count] = self.hash_of(batch, unit, salt)
                if self.slots:
                    mr_bytes_prefetch(self.seen + scaled(hashes[count].high, self.slots))
                count += 1
            for index in range(count):
                if self.slots:
                    slot = self.seen + scaled(hashes[index].high, self.slots)
                    if slot.low == hashes[index].low and slot.high == hashes[index].high:
                        bits |= <uint64_t>(repeats > 0) << index
                        repeats += 1
                    slot[0] = hashes[index]
                if not bits >> index:
                    self.send(hashes[index], first + index, rank_size)
            if bits:
                memcpy(self.key, self.value.bytes, 8)
                put(self.key + 8, first)
                self.to.add_to(self.own, self.key, 16, <uint8_t *>&bits, 8)
            first += 64
        return 0

    cdef uint32_t partition_of(self, uint64_t hash) noexcept:
        return self.first + scaled(hash << 32, self.to.buffer.partitions - self.first)

    cdef int sign(self, Documents batch, size_t index, size_t rank_size, uint64_t salt) except -1:
        cdef mr_string id = batch.id(index)
        cdef mr_string text = batch.text(index)
        cdef uint16_t *signature = <uint16_t *>self.value.bytes
        cdef size_t band
        cdef uint64_t hash
        if self.unicode_form >= 0:
            self.normalize(&text)
        mr_minhash_sign(batch.shingles, &self.minhash, &batch.words, text.at, text.size, signature)
        put(self.key + 8, batch.rows[index].position)
        for band in range(self.bands):
            hash = band_key(signature, band, self.rows) ^ salt
            put(self.key, hash)
            self.to.add_to(self.partition_of(hash), self.key, 8, self.key + 8, 8)
        self.value.used = 2 * self.minhash.hashes
        self.value.put(id.at, id.size)
        return self.to.add_to(self.own, self.key + 8, 8 + rank_size, self.value.bytes, self.value.used)


cdef inline uint64_t band_key(const uint16_t *signature, size_t band, size_t rows) noexcept:
    return _c.mr_hash_xxh3(<const uint8_t *>(signature + band * rows), 2 * rows, 0) + band * 0x9E3779B97F4A7C15ULL


cdef int remove(BucketWriter to, uint64_t position, uint32_t number, uint64_t kept, mr_string id, bint counts,
                Scratch scratch) except -1:
    """The partitions are the tasks of the corpus. Those of reference documents have higher numbers."""
    if counts and kept >> TASK_SHIFT < to.buffer.partitions:
        add_verdict(to, kept >> TASK_SHIFT, kept, COPY, position, mr_string(NULL, 0), scratch)
    return add_verdict(to, position >> TASK_SHIFT, position, number, kept, id, scratch)


def keep_first(Records hashes not None, BucketWriter to not None, bint counts):
    """Writes a verdict for all but the first of equal hashes, and with ``counts`` one for each copy of the first."""
    cdef Scratch id = Scratch()
    cdef Scratch scratch = Scratch()
    cdef uint64_t low, high, kept
    cdef uint32_t number
    hashes.expect(12)
    while not hashes.is_over:
        low = hashes.first
        high = get(hashes.key.at + 8)
        kept = get(hashes.value.at)
        id.used = 0
        id.put(hashes.value.at + 12, hashes.value.size - 12)
        hashes.advance()
        while not hashes.is_over and hashes.first == low and get(hashes.key.at + 8) == high:
            if hashes.key.at[16]:
                memcpy(&number, hashes.value.at + 8, 4)
                remove(to, get(hashes.value.at), number, kept, mr_string(id.bytes, id.used), counts, scratch)
            hashes.advance()
    return ()


# ---- connected components


cdef int add_edge(BucketWriter to, uint64_t node, uint64_t other, bint by_task=False) except -1:
    cdef uint8_t[16] key
    put(key, node)
    put(key + 8, other)
    cdef uint32_t partition = node >> TASK_SHIFT if by_task else scaled(mr_shingles_mix(node, 0), to.buffer.partitions)
    return to.add_to(partition, key, 16, key, 0)


def link(Records bands not None, BucketWriter to not None):
    """Links the members of each bucket to the first, which has the least position. Returns a bound for the nodes."""
    cdef uint64_t key, first, members, nodes = 0
    bands.expect(8)
    while not bands.is_over:
        key = bands.first
        first = get(bands.value.at)
        members = 0
        bands.advance()
        while not bands.is_over and bands.first == key:
            add_edge(to, get(bands.value.at), first)
            members += 1
            bands.advance()
        nodes += members + (members > 0)
    return (nodes,)


def star(Records edges not None, BucketWriter to not None, bint is_large):
    """Does small-star or large-star (Kiveris et al., SoCC 2014). Returns the nodes with edges, and the edges moved.

    Small-star takes edges to smaller nodes, and writes them in both directions; large-star does the opposite.
    """
    cdef uint64_t node, least, other, last
    cdef uint64_t nodes = 0
    cdef uint64_t moved = 0
    while not edges.is_over:
        last = edges.first
        node = edges.first
        least = min(node, get(edges.key.at + 8))
        nodes += 1
        while not edges.is_over and edges.first == node:
            other = get(edges.key.at + 8)
            if other != last and is_large and other > node:
                add_edge(to, other, least)
                moved += least != node
            elif other != last and not is_large:
                add_edge(to, node if other == least else other, least)
                add_edge(to, least, node if other == least else other)
                moved += other != least
            last = other
            edges.advance()
    return nodes, moved


def label_stars(Records edges not None, BucketWriter to not None):
    """Tells the task of each node its root, when every component is a star."""
    while not edges.is_over:
        add_edge(to, edges.first, get(edges.key.at + 8), True)
        add_edge(to, get(edges.key.at + 8), get(edges.key.at + 8), True)
        edges.advance()
    return ()


cdef class Forest:
    """Union-find of at most ``nodes`` positions, in 16 bytes for each. A root is the least position of its tree."""

    cdef uint8_t[::1] memory
    cdef uint64_t *nodes  # a hash table of positions + 1
    cdef uint32_t *parents
    cdef uint32_t slots, used

    def __init__(self, allocate, nodes):
        self.slots = nodes * 4 // 3 + 2
        self.memory = allocate(12 * <size_t>self.slots)
        self.nodes = <uint64_t *>&self.memory[0]
        self.parents = <uint32_t *>(self.nodes + self.slots)

    cdef uint32_t root(self, uint64_t position) except? 0:
        cdef uint32_t slot = scaled(mr_shingles_mix(position, 0) * 0x9E3779B97F4A7C15ULL, self.slots)
        while self.nodes[slot] and self.nodes[slot] != position + 1:
            slot = slot + 1 if slot + 1 < self.slots else 0
        if not self.nodes[slot]:
            self.nodes[slot] = position + 1
            self.parents[slot] = slot
            self.used = self.used + 1
            if self.used == self.slots:
                raise CorruptionError("more linked documents than were counted: run the job again")
        while self.parents[slot] != slot:
            self.parents[slot] = self.parents[self.parents[slot]]
            slot = self.parents[slot]
        return slot

    def add(self, Records edges not None):
        """Joins the ends of edges."""
        cdef uint32_t one, other
        while not edges.is_over:
            one = self.root(edges.first)
            other = self.root(get(edges.key.at + 8))
            self.parents[one] = one if self.nodes[one] < self.nodes[other] else other
            self.parents[other] = self.parents[one]
            edges.advance()

    def label(self, BucketWriter to not None):
        """Tells the task of each node its root."""
        cdef size_t slot
        for slot in range(self.slots):
            if self.nodes[slot]:
                add_edge(to, self.nodes[slot] - 1, self.nodes[self.root(self.nodes[slot] - 1)] - 1, True)


def gather(Records labels not None, Records signatures not None, BucketWriter to not None):
    """Writes the signatures of the documents that have a root, by root and rank."""
    cdef Scratch record = Scratch()
    while not labels.is_over and not signatures.is_over:
        if labels.first < signatures.first:
            labels.advance()
            continue
        if labels.first == signatures.first:
            record.used = 0
            record.put(labels.key.at + 8, 8)
            record.put(signatures.key.at + 8, signatures.key.size - 8)
            record.put(signatures.key.at, 8)
            record.put(signatures.value.at, signatures.value.size)
            to.add_to(scaled(mr_shingles_mix(get(record.bytes), 0), to.buffer.partitions), record.bytes,
                      signatures.key.size, record.bytes + signatures.key.size, 8 + signatures.value.size)
        signatures.advance()
    return ()


# ---- the rule

cdef struct Bucket:
    uint64_t key
    uint64_t last  # of its members, as an offset in the store, times 128, plus their number

cdef struct Kept:  # followed by the offset of the member before it in each bucket, the signature, and the id
    uint64_t position, id_size
    uint64_t compared  # the last document that it was compared with, + 1


cdef class Checker:
    """Removes each document that shares a band and ``least`` hashes with a kept one of its component.

    Args:
        least: 0: all but the first of a component are removed.
        counts: see :func:`keep_first`.
    """

    cdef Arena store, table
    cdef Bucket *buckets
    cdef size_t bands, rows, least, stored, slots, filled
    cdef bint counts
    cdef uint16_t[MR_MINHASH_MAX] signature
    cdef uint64_t[MR_MINHASH_MAX + 1] keys  # the last band is the whole signature

    def __init__(self, allocate, bands, rows, size_t least, bint counts):
        if not 0 < bands * rows <= MR_MINHASH_MAX:
            raise ValueError(f"{bands} bands of {rows}")
        self.store = Arena(allocate)
        self.table = Arena(allocate)
        self.bands = bands
        self.rows = rows
        self.least = least
        self.counts = counts

    def check(self, Records members not None, BucketWriter to not None):
        """Returns the number of components, and the size of the largest."""
        cdef size_t size = 2 * self.bands * self.rows
        cdef size_t count
        cdef size_t components = 0
        cdef size_t largest = 0
        cdef size_t equal = 0
        cdef size_t band
        cdef uint64_t root, position
        cdef Kept *best
        cdef Scratch scratch = Scratch()
        members.expect(8 + size)
        while not members.is_over:
            root = members.first
            count = 0
            self.stored = 8
            self.filled = 0
            self.clear(64)
            while not members.is_over and members.first == root:
                position = get(members.value.at)
                memcpy(self.signature, members.value.at + 8, size)
                for band in range(self.bands):
                    self.keys[band] = band_key(self.signature, band, self.rows)
                self.keys[self.bands] = ~band_key(self.signature, 0, size // 2)
                best = self.closest(position, &equal) if count and members.key.at[8] else NULL
                if best != NULL:
                    remove(to, position, equal, best.position,
                           mr_string(<uint8_t *>self.signature_of(best) + size, best.id_size), self.counts, scratch)
                elif self.least or not count:
                    self.keep(position, members.value.at + 8, members.value.size - 8)
                count += 1
                members.advance()
            components = components + 1
            largest = max(largest, count)
        return components, largest

    cdef int clear(self, size_t slots) except -1:
        self.table.reserve(slots * sizeof(Bucket))
        self.buckets = <Bucket *>memset(self.table.bytes, 0, slots * sizeof(Bucket))
        self.slots = slots
        return 0

    cdef inline Bucket *bucket(self, uint64_t key) noexcept:
        cdef size_t slot = key & (self.slots - 1)
        while self.buckets[slot].last and self.buckets[slot].key != key:
            slot = (slot + 1) & (self.slots - 1)
        return &self.buckets[slot]

    cdef inline uint16_t *signature_of(self, Kept *kept) noexcept:
        return <uint16_t *>(<uint64_t *>(kept + 1) + self.bands + 1)

    cdef inline size_t equal_hashes(self, Kept *kept) noexcept:
        cdef const uint16_t *other = self.signature_of(kept)
        cdef uint16_t equal = 0
        cdef size_t index
        for index in range(self.bands * self.rows):
            equal += other[index] == self.signature[index]
        return equal

    cdef Kept *closest(self, uint64_t position, size_t *most) noexcept:
        """Returns the candidate with the most equal hashes, if these are enough; among several, the best ranked."""
        cdef Kept *best = NULL
        cdef Kept *kept = <Kept *>(self.store.bytes + 8)
        cdef size_t band, at, equal
        if not self.least:
            most[0] = self.equal_hashes(kept)
            return kept
        most[0] = self.least - 1
        for band in range(self.bands + 1):
            at = self.bucket(self.keys[band]).last >> 7
            while at:
                kept = <Kept *>(self.store.bytes + at)
                if kept.compared != position + 1:
                    equal = self.equal_hashes(kept)
                    kept.compared = position + 1
                    if equal > most[0] or (equal == most[0] and best != NULL and kept < best):
                        best = kept
                        most[0] = equal
                at = (<uint64_t *>(kept + 1))[band]
        return best

    cdef int keep(self, uint64_t position, const uint8_t *value, size_t size) except -1:
        cdef size_t band, at = self.stored
        cdef Bucket *bucket
        cdef Arena old
        while 3 * (self.filled + self.bands + 1) > 2 * self.slots:
            old = self.table
            self.table = Arena(self.table.allocate)
            self.clear(2 * self.slots)
            for band in range(self.slots // 2):
                bucket = <Bucket *>old.bytes + band
                if bucket.last:
                    self.bucket(bucket.key)[0] = bucket[0]
        self.stored += sizeof(Kept) + 8 * (self.bands + 1) + (size + 7) // 8 * 8
        self.store.reserve(self.stored, at)
        cdef Kept *kept = <Kept *>(self.store.bytes + at)
        kept[0] = Kept(position, size - 2 * self.bands * self.rows, 0)
        memcpy(self.signature_of(kept), value, size)
        for band in range(self.bands + 1):
            bucket = self.bucket(self.keys[band])
            if bucket.last & 127 < BUCKET_MAX:
                (<uint64_t *>(kept + 1))[band] = bucket.last >> 7
                self.filled += not bucket.last
                bucket.key = self.keys[band]
                bucket.last = (at << 7) + (bucket.last & 127) + 1
        return 0
