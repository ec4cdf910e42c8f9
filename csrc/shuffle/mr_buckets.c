#include "shuffle/mr_buckets.h"

#define OVERSAMPLING 4 /* sampled records per key range */
#define AHEAD 40       /* prefetch distance, in records */
#define HEAD_MAX 32    /* maximum bytes in a chunk header, excluding its bound */
#define COPY 64        /* padding for fixed-size copies of short records */

typedef mr_bucket_entry entry;

/* ---- chunks ---------------------------------------------------------------------------- */

/* Returns the size of a record, excluding the length prefix of its key. */
static inline size_t size_from_key(const uint8_t *data, entry record)
{
    size_t size;
    const uint8_t *key = data + record.at, *value = mr_buckets_value(key + record.len, &size);
    return (size_t)(value + size - key);
}

/* Writes the header of a chunk with `count` records of `bytes` bytes in total. Returns the end of the header. */
static uint8_t *put_chunk_header(uint8_t *out, const uint8_t *bound, size_t len, size_t count, size_t bytes)
{
    out = mr_varint_put(out, len);
    mr_bytes_copy(out, bound, len);
    return mr_varint_put(mr_varint_put(out + len, mr_varint_size(count) + bytes), count);
}

/* Writes a record's key length, then its `size` bytes of key and value. Returns the end of the output. */
static inline uint8_t *put_record(uint8_t *out, const uint8_t *data, entry record, size_t size)
{
    out = mr_varint_put(out, record.len);
    mr_bytes_copy(out, data + record.at, size);
    return out + size;
}

size_t mr_buckets_put_chunks(mr_bucket_sorter *sorter, uint8_t *out, size_t capacity, size_t *bytes_needed)
{
    const uint8_t *data = sorter->data;
    uint8_t *cursor = out;
    for (*bytes_needed = 0; sorter->next < sorter->count;) {
        const entry *first = sorter->entries + sorter->next;
        size_t count = 0, bytes = 0;
        /* Take records up to the target weight of a chunk, but at least one. */
        for (; sorter->next + count < sorter->count; count++) {
            size_t size = mr_varint_size(first[count].len) + size_from_key(data, first[count]);
            if (count && bytes + size + (count + 1) * MR_BUCKETS_ENTRY > MR_BUCKETS_WEIGHT)
                break;
            bytes += size;
        }
        const size_t needed = HEAD_MAX + bytes + (count > 1 ? first->len : 0);
        if (needed > capacity - (size_t)(cursor - out)) {
            *bytes_needed = needed;
            break;
        }
        sorter->next += count;
        /* A single record is written with count 0, and its key is stored only as the bound. */
        if (count == 1) {
            bytes = size_from_key(data, *first) - first->len;
            cursor = put_chunk_header(cursor, data + first->at, first->len, 0, bytes);
            cursor = (uint8_t *)memcpy(cursor, data + first->at + first->len, bytes) + bytes;
            continue;
        }
        cursor = put_chunk_header(cursor, data + first->at, first->len, count, bytes);
        for (size_t i = 0; i < count; i++)
            cursor = put_record(cursor, data, first[i], size_from_key(data, first[i]));
    }
    return (size_t)(cursor - out);
}

size_t mr_buckets_put_records(mr_bucket_sorter *sorter, uint8_t *out, size_t capacity, size_t *bytes_needed)
{
    const mr_bucket_sorter local = *sorter; /* a local copy, which byte stores cannot alias */
    size_t next = local.next, needed = 0;
    uint8_t *cursor = out;
    for (; next < local.count; next++) {
        size_t size = size_from_key(local.data, local.entries[next]);
        if (size + MR_RECORD_OVERHEAD > capacity - (size_t)(cursor - out)) {
            needed = size + MR_RECORD_OVERHEAD;
            break;
        }
        cursor = put_record(cursor, local.data, local.entries[next], size);
    }
    sorter->next = next;
    *bytes_needed = needed;
    return (size_t)(cursor - out);
}

/* ---- writing --------------------------------------------------------------------------- */

/* Returns a sort entry for the record at `offset`. */
static inline entry entry_at(const uint8_t *data, uint32_t offset)
{
    size_t len;
    const uint8_t *key = mr_buckets_value(data + offset, &len);
    return (entry){mr_word_padded(key, len), (uint32_t)(key - data), (uint32_t)len};
}

mr_buckets_bound mr_buckets_keep_first(mr_buckets_buffer *buffer, size_t count)
{
    uint8_t *data = buffer->data;
    mr_buckets_start *starts = (mr_buckets_start *)(void *)(data + buffer->room) - 1;
    const size_t n = buffer->count;
    entry *entries = (void *)(data + (buffer->used + COPY) / 8 * 8);
    /* Sort entries in the free part of the buffer, to find the last record to keep. */
    for (size_t i = 0; i < n; i++)
        entries[i] = entry_at(data, (starts - i)->at);
    mr_bucket_sort(&(mr_bucket_sorter){.data = data, .entries = entries, .scratch = entries + n, .count = n});
    const entry last = entries[count - 1];
    mr_buckets_bound bound = {data + last.at, last.len};
    (starts - n)->at = (uint32_t)buffer->used;
    buffer->used = buffer->count = 0;
    /* Compact the records that do not sort after it. `bound` follows that record when it moves. */
    for (size_t i = 0; i < n; i++) {
        const mr_buckets_start start = *(starts - i);
        const entry record = entry_at(data, start.at);
        const size_t size = (starts - i - 1)->at - start.at;
        const int order = mr_bytes_compare(data + record.at, record.len, bound.key, bound.len);
        if (order > 0 || (!order && record.at > last.at))
            continue;
        if (record.at == last.at)
            bound.key -= start.at - buffer->used;
        memmove(data + buffer->used, data + start.at, size);
        *(starts - buffer->count++) = (mr_buckets_start){(uint32_t)buffer->used, start.bucket};
        buffer->used += size;
    }
    return bound;
}

/* Chooses splitters from a stratified sample: divides the records into intervals that need equal memory to sort, and
 * takes one random record from each. Ties are broken by the key's offset, so a frequent key is spread over several
 * ranges. */
static void choose_splitters(mr_buckets_buffer *buffer, const mr_buckets_start *starts, entry *sample)
{
    const size_t weight = buffer->used + buffer->count * MR_BUCKETS_ENTRY;
    size_t ranges = mr_buckets_ranges(weight, buffer->partitions), sample_size = 0;
    const size_t interval = weight / (ranges * OVERSAMPLING) + 1;
    uint64_t random = weight;
    for (size_t from = 0, record = 0; ranges > 1 && from < weight && record < buffer->count; from += interval) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        const size_t target = from + (size_t)((random >> 32) * interval >> 32);
        while (record + 1 < buffer->count && (starts - record - 1)->at + (record + 1) * MR_BUCKETS_ENTRY <= target)
            record++;
        if (!sample_size || sample[sample_size - 1].at != (starts - record)->at)
            sample[sample_size++].at = (starts - record)->at;
    }
    for (size_t i = 0; i < sample_size; i++)
        sample[i] = entry_at(buffer->data, sample[i].at);
    mr_bucket_sorter sorter = {
        .data = buffer->data, .entries = sample, .scratch = sample + sample_size, .count = sample_size};
    mr_bucket_sort(&sorter);
    if (ranges > sample_size)
        ranges = sample_size ? sample_size : 1;
    for (size_t i = 1; i < ranges; i++) {
        const entry splitter = sample[i * sample_size / ranges];
        buffer->keys[i - 1] = (mr_splitter){buffer->data + splitter.at, splitter.len, 0, splitter.at};
    }
    buffer->splitters.keys = buffer->keys;
    buffer->splitters.count = (uint32_t)ranges - 1;
    mr_splitters_index(&buffer->splitters);
}

/* Sets the bucket of each record, and counts the records of each bucket. */
static void find_buckets(const mr_buckets_buffer *buffer, mr_buckets_start *starts)
{
    const uint32_t ranges = buffer->splitters.count + 1;
    const uint8_t *data = buffer->data;
    mr_buckets_total *totals = buffer->totals;
    mr_key_batch batch = {0};
    for (size_t first = 0; first < buffer->count; first += MR_KEY_BATCH) {
        const size_t n = batch.count = buffer->count - first < MR_KEY_BATCH ? buffer->count - first : MR_KEY_BATCH;
        for (size_t i = 0; i < n; i++) {
            batch.key[i] = mr_buckets_value(data + (starts - first - i)->at, &batch.len[i]);
            batch.offset[i] = (uint64_t)(batch.key[i] - data);
            __builtin_prefetch(batch.key[i] + 4096);
        }
        mr_splitters_find_all(&buffer->splitters, &batch);
        for (size_t i = 0; i < n; i++) {
            mr_buckets_start *start = starts - first - i;
            totals[start->bucket = start->bucket * ranges + batch.range[i]].end++;
        }
    }
}

/* Chooses splitters, then orders the records' locations by bucket with a counting sort.
 *
 * The free space after the records holds `places`, then two sort entries per record. Those are used first for the
 * sample, and later for sorting oversized buckets.
 */
void mr_buckets_distribute(mr_buckets_buffer *buffer)
{
    const size_t count = buffer->count;
    /* This array grows downwards. */
    mr_buckets_start *starts = (mr_buckets_start *)(void *)(buffer->data + buffer->room) - 1;
    mr_buckets_place *places = buffer->places = (void *)(buffer->data + (buffer->used + COPY) / 8 * 8);
    mr_buckets_total *totals = buffer->totals;
    (starts - count)->at = (uint32_t)buffer->used;
    choose_splitters(buffer, starts, (entry *)(void *)(places + count));

    const size_t buckets = (size_t)buffer->partitions * (buffer->splitters.count + 1);
    memset(totals, 0, buckets * sizeof *totals);
    find_buckets(buffer, starts);
    for (uint32_t bucket = 0, start = 0; bucket < buckets; bucket++) {
        uint32_t records = totals[bucket].end;
        totals[bucket].end = start;
        start += records;
    }
    for (size_t i = 0; i < count; i++) {
        const uint32_t offset = (starts - i)->at, size = (starts - i - 1)->at - offset;
        mr_buckets_total *total = &totals[(starts - i)->bucket];
        mr_bytes_prefetch(places + totals[(starts - (i + AHEAD < count ? i + AHEAD : i))->bucket].end);
        places[total->end++] = (mr_buckets_place){offset, size};
        total->bytes += size;
    }
    buffer->large = (mr_bucket_sorter){.data = buffer->data, .entries = (entry *)(void *)(places + count)};
    buffer->bucket = 0;
}

/* Sorts a bucket that is too large for one chunk, so that it can be split into several. */
static void sort_large(mr_bucket_sorter *large, const mr_buckets_place *places, size_t count)
{
    for (size_t i = 0; i < count; i++)
        large->entries[i] = entry_at(large->data, places[i].at);
    large->scratch = large->entries + count;
    large->count = count;
    mr_bucket_sort(large);
}

/* Copies the records of places[from, to) to `out`, and returns their end. May write up to COPY extra bytes. */
static uint8_t *gather(uint8_t *out, const mr_buckets_buffer *buffer, size_t from, size_t to)
{
    const uint8_t *data = buffer->data;
    const mr_buckets_place *places = buffer->places;
    const size_t last = buffer->count - 1;
    for (size_t i = from; i < to; i++) {
        const mr_buckets_place place = places[i], ahead = places[i + AHEAD < last ? i + AHEAD : last];
        __builtin_prefetch(data + ahead.at);
        __builtin_prefetch(data + ahead.at + (ahead.size < COPY / 2 ? COPY / 2 : ahead.size) - 1);
        if (place.size <= COPY / 2)
            memcpy(out, data + place.at, COPY / 2);
        else
            mr_bytes_copy(out, data + place.at, place.size);
        out += place.size;
    }
    return out;
}

size_t mr_buckets_block(mr_buckets_buffer *buffer, uint32_t partition, uint8_t *out, size_t capacity,
                        size_t *bytes_needed)
{
    const uint32_t ranges = buffer->splitters.count + 1;
    size_t filled = 0;
    for (;; buffer->bucket++) {
        /* First write any remaining records of an oversized bucket. */
        filled += mr_buckets_put_chunks(&buffer->large, out + filled, capacity - filled, bytes_needed);
        if (*bytes_needed || buffer->bucket >= (partition + 1) * ranges)
            return filled;
        const mr_buckets_total total = buffer->totals[buffer->bucket];
        const uint32_t range = buffer->bucket % ranges;
        const uint32_t from = buffer->bucket ? buffer->totals[buffer->bucket - 1].end : 0;
        const mr_splitter bound = range ? buffer->keys[range - 1] : (mr_splitter){0};
        const size_t count = total.end - from, size = bound.len + total.bytes;
        if (!count)
            continue;
        if (size + count * MR_BUCKETS_ENTRY > MR_BUCKETS_WEIGHT_MAX) {
            sort_large(&buffer->large, buffer->places + from, count);
            continue;
        }
        if (size + HEAD_MAX + COPY > capacity - filled) {
            *bytes_needed = size + HEAD_MAX + COPY;
            return filled;
        }
        uint8_t *records = put_chunk_header(out + filled, bound.key, bound.len, count, total.bytes);
        filled = (size_t)(gather(records, buffer, from, total.end) - out);
    }
}

/* ---- reading --------------------------------------------------------------------------- */

/* The header before the records of a loaded chunk. */
typedef struct {
    uint32_t next; /* offset of the records of the run's next loaded chunk, or 0 */
    uint32_t size;
    uint32_t is_early; /* the chunk may contain keys before reader->start */
} chunk_link;

static inline int compare(const uint8_t *key, size_t len, mr_buckets_bound bound)
{
    return mr_bytes_compare(key, len, bound.key, bound.len);
}

/* Returns whether run `a` precedes run `b` in the heap: by the bound of the next chunk, then by run number. */
static inline int is_before(const mr_buckets_run *runs, uint32_t a, uint32_t b)
{
    if (runs[a].word != runs[b].word)
        return runs[a].word < runs[b].word;
    int order = compare(runs[a].bound.key, runs[a].bound.len, runs[b].bound);
    return order ? order < 0 : a < b;
}

/* Inserts a run into the heap, sifting up from the vacant index `hole`. */
static void sift_up(mr_buckets_reader *reader, uint32_t hole, uint32_t run)
{
    for (; hole && is_before(reader->runs, run, reader->heap[(hole - 1) / 2]); hole = (hole - 1) / 2)
        reader->heap[hole] = reader->heap[(hole - 1) / 2];
    reader->heap[hole] = run;
}

/* Removes and returns the run whose next chunk has the smallest bound. */
static uint32_t pop_min_run(mr_buckets_reader *reader)
{
    uint32_t *heap = reader->heap, min_run = heap[0], count = --reader->heap_count, hole = 0;
    for (uint32_t child; (child = 2 * hole + 1) < count; hole = child) {
        child += child + 1 < count && is_before(reader->runs, heap[child + 1], heap[child]);
        heap[hole] = heap[child];
    }
    if (count)
        sift_up(reader, hole, heap[count]);
    return min_run;
}

mr_status mr_buckets_feed(mr_buckets_reader *reader, uint32_t run, const uint8_t *block, size_t size)
{
    mr_buckets_run *source = &reader->runs[run];
    uint64_t count;
    reader->run = run;
    source->end = block + size;
    source->at =
        mr_record_decode_bytes(block, source->end, &source->bound.key, &source->bound.len, &source->records, &size);
    if (!source->at || !(source->records = mr_varint_get(source->records, source->at, &count)) || count > size)
        return MR_CORRUPT;
    source->count = (size_t)count;
    /* Prefetch while other chunks are loaded. */
    for (size_t offset = 0; offset < size && offset < MR_BUCKETS_WEIGHT; offset += 64)
        __builtin_prefetch(source->records + offset, 0, 2);
    source->word = mr_word_at(source->bound.key, source->bound.len, 0);
    if (!reader->stop.key || compare(source->bound.key, source->bound.len, reader->stop) < 0)
        sift_up(reader, reader->heap_count++, run);
    return MR_OK;
}

/* Allocates a chunk and links it to the run's list. Returns the address for its records, or NULL if it does not fit. */
static uint8_t *open_chunk(mr_bucket_sorter *sorter, mr_buckets_run *run, size_t size, int is_early)
{
    if (size + sizeof(chunk_link) > sorter->room - sorter->used)
        return 0;
    const uint32_t records = (uint32_t)(sorter->used + sizeof(chunk_link));
    memcpy(sorter->data + sorter->used, &(chunk_link){0, (uint32_t)size, (uint32_t)is_early}, sizeof(chunk_link));
    if (run->first)
        memcpy(sorter->data + run->last - sizeof(chunk_link), &records, sizeof records);
    else
        run->first = records;
    run->last = records;
    sorter->used = records + size;
    return sorter->data + records;
}

mr_status mr_buckets_begin(mr_buckets_reader *reader)
{
    const uint8_t *carry = reader->carry;
    reader->sorter.used = reader->sorter.count = reader->sorter.next = reader->weight = reader->carried = 0;
    for (mr_buckets_run *run = reader->runs; run < reader->runs + reader->run_count; run++) {
        run->first = 0;
        if (!run->carried)
            continue;
        uint8_t *records = open_chunk(&reader->sorter, run, run->carried, 0);
        if (!records)
            return MR_CORRUPT;
        memcpy(records, carry, run->carried);
        carry += run->carried;
        run->carried = 0;
    }
    return MR_OK;
}

/* Copies a run's next chunk of records into the sorter. A single-record chunk stores its key only as the chunk's lower
 * bound, so the key is restored from there. */
static mr_status load_chunk(mr_buckets_reader *reader, mr_buckets_run *run)
{
    const mr_buckets_bound bound = run->bound;
    const size_t size = (size_t)(run->at - run->records);
    const size_t key_size = run->count ? 0 : mr_varint_size(bound.len) + bound.len;
    const int is_early = reader->start.key && compare(bound.key, bound.len, reader->start) < 0;
    uint8_t *records = open_chunk(&reader->sorter, run, key_size + size, is_early);
    if (!records)
        return MR_CORRUPT;
    if (!run->count)
        memcpy(mr_varint_put(records, bound.len), bound.key, bound.len);
    memcpy(records + key_size, run->records, size);
    reader->weight += key_size + size + (run->count + 1) * MR_BUCKETS_ENTRY;
    return MR_OK;
}

/* Reads a LEB128 number, with a fast path for one byte. Returns its end, or NULL if it is invalid. The byte at `end`
 * must be readable. */
static inline const uint8_t *read_varint(const uint8_t *cursor, const uint8_t *end, uint64_t *value)
{
    *value = *cursor;
    return __builtin_expect(*value < 0x80 && cursor < end, 1) ? cursor + 1 : mr_varint_get(cursor, end, value);
}

/* Validates a chunk's records, and adds a sort entry for each.
 *
 * Keys before `start` are dropped. Keys after `cut` are copied to reader->carry instead, as are keys equal to it unless
 * `includes_cut` is 1. Either bound may be NULL.
 */
static inline __attribute__((always_inline)) mr_status add_entries(mr_buckets_reader *reader, const uint8_t *cursor,
                                                                   size_t size, const mr_buckets_bound *start,
                                                                   const mr_buckets_bound *cut, int includes_cut)
{
    mr_bucket_sorter *sorter = &reader->sorter;
    const uint8_t *data = sorter->data, *end = cursor + size;
    const uint64_t cut_word = cut ? mr_word_at(cut->key, cut->len, 0) : 0;
    entry *next = sorter->entries + sorter->count, *stop = sorter->entries + sorter->capacity;
    while (cursor < end) {
        uint64_t len, value_size;
        const uint8_t *record = cursor, *key = read_varint(cursor, end, &len);
        if (next == stop || !key || len >= (uint64_t)(end - key) ||
            !(cursor = read_varint(key + len, end, &value_size)) || value_size > (uint64_t)(end - cursor))
            return MR_CORRUPT;
        cursor += value_size;
        const uint64_t word = mr_word_padded(key, len);
        if (start && compare(key, len, *start) < 0)
            continue;
        if (!cut || word < cut_word || (word == cut_word && compare(key, len, *cut) < includes_cut)) {
            *next++ = (entry){word, (uint32_t)(key - data), (uint32_t)len};
            continue;
        }
        if ((size_t)(cursor - record) > reader->carry_room - reader->carried)
            return MR_CORRUPT;
        mr_bytes_copy(reader->carry + reader->carried, record, (size_t)(cursor - record));
        reader->carried += (size_t)(cursor - record);
    }
    sorter->count = (size_t)(next - sorter->entries);
    return MR_OK;
}

/* Sorts the loaded records whose keys precede `cut`, the lowest bound of any unloaded chunk. The other records are
 * carried over to the next round. */
static mr_status sort_load(mr_buckets_reader *reader)
{
    mr_bucket_sorter *sorter = &reader->sorter;
    const mr_buckets_bound *cut = 0;
    if (reader->heap_count)
        cut = &reader->runs[reader->heap[0]].bound;
    else if (reader->stop.key)
        cut = &reader->stop;
    for (uint32_t run = 0; run < reader->run_count; run++) {
        const size_t carried_before = reader->carried;
        chunk_link chunk;
        for (uint32_t offset = reader->runs[run].first; offset; offset = chunk.next) {
            memcpy(&chunk, sorter->data + offset - sizeof chunk, sizeof chunk);
            const mr_buckets_bound *start = chunk.is_early ? &reader->start : 0, *end = chunk.next ? 0 : cut;
            /* For stability, keys equal to the cut must wait if an earlier run may have more of them. */
            const int includes_cut = reader->heap_count && run <= reader->heap[0];
            reader->run = run;
            if (start || end ? add_entries(reader, sorter->data + offset, chunk.size, start, end, includes_cut)
                             : add_entries(reader, sorter->data + offset, chunk.size, 0, 0, 0))
                return MR_CORRUPT;
        }
        reader->runs[run].carried = reader->heap_count ? (uint32_t)(reader->carried - carried_before) : 0;
    }
    sorter->scratch = sorter->entries + sorter->count;
    mr_bucket_sort(sorter);
    return MR_OK;
}

mr_status mr_buckets_load(mr_buckets_reader *reader)
{
    while (reader->heap_count && reader->weight < reader->load_weight) {
        mr_buckets_run *run = &reader->runs[reader->run = pop_min_run(reader)];
        if (load_chunk(reader, run))
            return MR_CORRUPT;
        if (run->at == run->end)
            return MR_NEED_INPUT;
        if (mr_buckets_feed(reader, reader->run, run->at, (size_t)(run->end - run->at)))
            return MR_CORRUPT;
    }
    return sort_load(reader);
}
