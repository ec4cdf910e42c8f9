#include "counting/mr_line_buffer.h"

#include "base/mr_bytes.h"
#include "base/mr_hash.h"

#define BATCH 256

/* Replaces the `key_len` of each place with the number of its part, and adds up the parts. */
static void find_parts(mr_line_buffer *lines, uint32_t parts, uint32_t *sizes, uint32_t *records)
{
    mr_line_place *places = lines->places;
    size_t first = 0;
    if (lines->place_count && places[0].key_len == MR_LINE_CONTINUED) {
        places[0].key_len = lines->last_part;
        sizes[lines->last_part] = places[1].start;
        first = 1;
    }
    for (; first < lines->place_count; first += BATCH) {
        const size_t count = lines->place_count - first < BATCH ? lines->place_count - first : BATCH;
        const uint8_t *keys[BATCH];
        size_t lens[BATCH];
        uint64_t hashes[BATCH];
        for (size_t i = 0; i < count; i++) {
            keys[i] = lines->start + places[first + i].start;
            lens[i] = places[first + i].key_len;
        }
        mr_hash_xxh3_all(keys, lens, count, hashes);
        for (size_t i = 0; i < count; i++) {
            const uint32_t part = lines->last_part = places[first + i].key_len = (uint32_t)(hashes[i] % parts);
            sizes[part] += places[first + i + 1].start - places[first + i].start;
            records[part]++;
        }
    }
}

void mr_divide_lines(mr_line_buffer *lines, uint32_t parts, uint8_t *out, uint32_t *sizes, uint32_t *records)
{
    const mr_line_place *places = lines->places;
    lines->places[lines->place_count].start = (uint32_t)(lines->out - lines->start);
    memset(sizes, 0, parts * sizeof *sizes);
    memset(records, 0, parts * sizeof *records);
    find_parts(lines, parts, sizes, records);
    /* While the lines are copied, `sizes` has the next offset of each part. */
    for (uint32_t part = 0, offset = 0; part < parts; part++) {
        offset += sizes[part];
        sizes[part] = offset - sizes[part];
    }
    for (size_t i = 0; i < lines->place_count; i++) {
        const uint32_t size = places[i + 1].start - places[i].start;
        mr_bytes_copy(out + sizes[places[i].key_len], lines->start + places[i].start, size);
        sizes[places[i].key_len] += size;
    }
    for (uint32_t part = parts - 1; part; part--)
        sizes[part] -= sizes[part - 1];
}
