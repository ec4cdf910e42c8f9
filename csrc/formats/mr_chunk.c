#include "formats/mr_chunk.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_hash.h"

enum { CHECKSUM_SIZE = 4, WIDTH_OFFSET = 4, HAS_NULLS_OFFSET = 5, BASE_OFFSET = 6, HEADER_SIZE = 14 };

static int is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

size_t mr_chunk_text_size(const mr_column *column, const uint16_t *rows, size_t count)
{
    size_t size = 0;
    if (mr_type_is_text(column->type))
        for (size_t i = 0; i < count; i++)
            size += is_null(column, rows[i]) ? 0 : column->strings[rows[i]].size;
    return size;
}

void mr_chunk_append(mr_chunk *chunk, size_t chunk_rows, const mr_column *column, const uint16_t *rows, size_t count)
{
    uint64_t *restrict values = chunk->values + chunk_rows;
    if (mr_type_is_text(column->type)) {
        uint8_t *to = chunk->text + chunk->text_size;
        for (size_t i = 0; i < count; i++) {
            mr_string value = column->strings[rows[i]];
            values[i] = is_null(column, rows[i]) ? 0 : value.size;
            mr_bytes_copy(to, value.at, values[i]);
            to += values[i];
        }
        chunk->text_size = (size_t)(to - chunk->text);
    } else {
        for (size_t i = 0; i < count; i++)
            values[i] = column->numbers[rows[i]];
    }
    /* The null flags are initialized only when the first null may arrive. */
    if (!column->nulls && !chunk->nulls)
        return;
    if (!chunk->nulls)
        memset(chunk->null, 0, chunk_rows);
    for (size_t i = 0; i < count; i++) {
        uint8_t null = (uint8_t)is_null(column, rows[i]);
        chunk->null[chunk_rows + i] = null;
        chunk->nulls += null;
        values[i] = null ? 0 : values[i];
    }
}

void mr_chunk_hash(const mr_column *column, size_t rows, uint64_t *hashes)
{
    const uint64_t multiplier = UINT64_C(0x9E3779B97F4A7C15);
    int is_text = mr_type_is_text(column->type);
    for (size_t row = 0; row < rows; row++) {
        hashes[row] *= multiplier;
        if (is_null(column, row))
            continue;
        if (is_text)
            hashes[row] += mr_hash_xxh3(column->strings[row].at, column->strings[row].size, 0);
        else
            hashes[row] += (column->numbers[row] >> 12) + ((column->numbers[row] >> 20) * multiplier >> 32);
    }
}

size_t mr_chunk_bound(const mr_chunk *chunk, size_t rows)
{
    return HEADER_SIZE + (rows + 7) / 8 + rows * sizeof(uint64_t) + chunk->text_size;
}

/* Returns the checksum of an encoded chunk, excluding its checksum field. */
static uint32_t compute_checksum(const uint8_t *chunk, size_t size, uint64_t seed)
{
    return (uint32_t)(mr_hash_xxh3(chunk + CHECKSUM_SIZE, size - CHECKSUM_SIZE, 0) + seed);
}

#define PACK_DELTAS(type)                                       \
    for (size_t row = 0; row < rows; row++) {                   \
        type delta = (type)(values[row] - base);                \
        memcpy(out + row * sizeof(type), &delta, sizeof(type)); \
    }

/* Writes each value minus `base` in `width` bytes. A width of 0 writes nothing. */
static void pack_deltas(const uint64_t *restrict values, size_t rows, uint64_t base, size_t width,
                        uint8_t *restrict out)
{
    switch (width) {
    case 1:
        PACK_DELTAS(uint8_t) break;
    case 2:
        PACK_DELTAS(uint16_t) break;
    case 4:
        PACK_DELTAS(uint32_t) break;
    case 8:
        PACK_DELTAS(uint64_t) break;
    }
}

size_t mr_chunk_encode(mr_chunk *chunk, size_t rows, uint64_t seed, uint8_t *out)
{
    int64_t min_value = INT64_MAX, max_value = INT64_MIN;
    for (size_t row = 0; row < rows; row++) {
        int64_t value = (int64_t)chunk->values[row];
        min_value = value < min_value ? value : min_value;
        max_value = value > max_value ? value : max_value;
    }
    uint64_t base = (uint64_t)min_value, range = (uint64_t)max_value - base;
    size_t width = 0;
    if (range > UINT32_MAX)
        width = 8;
    else if (range > UINT16_MAX)
        width = 4;
    else if (range > UINT8_MAX)
        width = 2;
    else if (range > 0)
        width = 1;
    size_t size = HEADER_SIZE;
    out[WIDTH_OFFSET] = (uint8_t)width;
    out[HAS_NULLS_OFFSET] = chunk->nulls > 0;
    memcpy(out + BASE_OFFSET, &base, sizeof(base));
    if (chunk->nulls) {
        memset(out + size, 0, (rows + 7) / 8);
        for (size_t row = 0; row < rows; row++)
            out[size + row / 8] |= (uint8_t)(chunk->null[row] << row % 8);
        size += (rows + 7) / 8;
    }
    pack_deltas(chunk->values, rows, base, width, out + size);
    size += rows * width;
    mr_bytes_copy(out + size, chunk->text, chunk->text_size);
    size += chunk->text_size;
    uint32_t checksum = compute_checksum(out, size, seed);
    memcpy(out, &checksum, CHECKSUM_SIZE);
    chunk->nulls = 0;
    chunk->text_size = 0;
    return size;
}

#define UNPACK_DELTAS(type)                                      \
    for (size_t row = 0; row < rows; row++) {                    \
        type delta;                                              \
        memcpy(&delta, data + row * sizeof(type), sizeof(type)); \
        values[row] = base + delta;                              \
    }

/* Reads deltas of `width` bytes and adds `base` to each. With a width of 0, every value is `base`. */
static void unpack_deltas(const uint8_t *restrict data, size_t rows, uint64_t base, size_t width,
                          uint64_t *restrict values)
{
    switch (width) {
    case 1:
        UNPACK_DELTAS(uint8_t) break;
    case 2:
        UNPACK_DELTAS(uint16_t) break;
    case 4:
        UNPACK_DELTAS(uint32_t) break;
    case 8:
        UNPACK_DELTAS(uint64_t) break;
    default:
        for (size_t row = 0; row < rows; row++)
            values[row] = base;
    }
}

mr_status mr_chunk_decode(const uint8_t *data, size_t size, size_t rows, uint64_t seed, mr_column *column,
                          uint8_t *text)
{
    if (size < HEADER_SIZE || rows > MR_BATCH ||
        mr_bytes_load(data, CHECKSUM_SIZE) != compute_checksum(data, size, seed))
        return MR_CORRUPT;
    size_t width = data[WIDTH_OFFSET], null_size = data[HAS_NULLS_OFFSET] ? (rows + 7) / 8 : 0;
    uint64_t base = mr_bytes_load(data + BASE_OFFSET, sizeof(base));
    if (width > 8 || width & (width - 1) || size < HEADER_SIZE + null_size + rows * width)
        return MR_CORRUPT;
    const uint8_t *null_bits = data + HEADER_SIZE, *deltas = null_bits + null_size;
    size_t text_remaining = size - HEADER_SIZE - null_size - rows * width;
    uint32_t nulls = 0;
    for (size_t row = 0; null_size && row < rows; row++)
        nulls += column->null[row] = null_bits[row / 8] >> row % 8 & 1;
    column->nulls = nulls;
    column->dictionary = NULL;
    if (!mr_type_is_text(column->type)) {
        unpack_deltas(deltas, rows, base, width, column->numbers);
        return text_remaining ? MR_CORRUPT : MR_OK;
    }
    uint64_t lengths[MR_BATCH];
    unpack_deltas(deltas, rows, base, width, lengths);
    /* Copy, because unguarded kernels must not read a mapped file (mr_fault.h). */
    mr_bytes_copy(text, deltas + rows * width, text_remaining);
    for (size_t row = 0; row < rows; row++) {
        if (lengths[row] > text_remaining)
            return MR_CORRUPT;
        column->strings[row] = (mr_string){text, lengths[row]};
        text += lengths[row];
        text_remaining -= lengths[row];
    }
    return text_remaining ? MR_CORRUPT : MR_OK;
}
