#include "formats/mr_chunk.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_hash.h"

enum { CHECK_SIZE = 4, WIDTH_AT = 4, HAS_NULLS_AT = 5, BASE_AT = 6, HEADER_SIZE = 14 };

static int is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

size_t mr_chunk_text_size(const mr_column *column, const uint16_t *rows, size_t count)
{
    size_t size = 0;
    if (mr_type_is_text(column->type))
        for (size_t at = 0; at < count; at++)
            size += is_null(column, rows[at]) ? 0 : column->strings[rows[at]].size;
    return size;
}

void mr_chunk_append(mr_chunk *chunk, size_t held, const mr_column *column, const uint16_t *rows, size_t count)
{
    uint64_t *restrict values = chunk->values + held;
    if (mr_type_is_text(column->type)) {
        uint8_t *to = chunk->text + chunk->text_size;
        for (size_t at = 0; at < count; at++) {
            mr_string value = column->strings[rows[at]];
            values[at] = is_null(column, rows[at]) ? 0 : value.size;
            mr_bytes_copy(to, value.at, values[at]);
            to += values[at];
        }
        chunk->text_size = (size_t)(to - chunk->text);
    } else {
        for (size_t at = 0; at < count; at++)
            values[at] = column->numbers[rows[at]];
    }
    if (!column->nulls && !chunk->nulls)
        return;
    if (!chunk->nulls)
        memset(chunk->null, 0, held);
    for (size_t at = 0; at < count; at++) {
        uint8_t null = (uint8_t)is_null(column, rows[at]);
        chunk->null[held + at] = null;
        chunk->nulls += null;
        values[at] = null ? 0 : values[at];
    }
}

void mr_chunk_hash(const mr_column *column, size_t rows, uint64_t *hashes)
{
    const uint64_t odd = UINT64_C(0x9E3779B97F4A7C15);
    int is_text = mr_type_is_text(column->type);
    for (size_t row = 0; row < rows; row++) {
        hashes[row] *= odd;
        if (is_null(column, row))
            continue;
        if (is_text)
            hashes[row] += mr_hash_xxh3(column->strings[row].at, column->strings[row].size, 0);
        else
            hashes[row] += (column->numbers[row] >> 12) + ((column->numbers[row] >> 20) * odd >> 32);
    }
}

size_t mr_chunk_bound(const mr_chunk *chunk, size_t rows)
{
    return HEADER_SIZE + (rows + 7) / 8 + rows * sizeof(uint64_t) + chunk->text_size;
}

static uint32_t check_of(const uint8_t *chunk, size_t size, uint64_t seed)
{
    return (uint32_t)(mr_hash_xxh3(chunk + CHECK_SIZE, size - CHECK_SIZE, 0) + seed);
}

#define NARROW(type)                                            \
    for (size_t row = 0; row < rows; row++) {                   \
        type delta = (type)(values[row] - base);                \
        memcpy(out + row * sizeof(type), &delta, sizeof(type)); \
    }

static void narrow(const uint64_t *restrict values, size_t rows, uint64_t base, size_t width, uint8_t *restrict out)
{
    switch (width) {
    case 1:
        NARROW(uint8_t) break;
    case 2:
        NARROW(uint16_t) break;
    case 4:
        NARROW(uint32_t) break;
    case 8:
        NARROW(uint64_t) break;
    }
}

size_t mr_chunk_encode(mr_chunk *chunk, size_t rows, uint64_t seed, uint8_t *out)
{
    int64_t least = INT64_MAX, most = INT64_MIN;
    for (size_t row = 0; row < rows; row++) {
        int64_t value = (int64_t)chunk->values[row];
        least = value < least ? value : least;
        most = value > most ? value : most;
    }
    uint64_t base = (uint64_t)least, range = (uint64_t)most - base;
    size_t width = range > UINT32_MAX ? 8 : range > UINT16_MAX ? 4 : range > UINT8_MAX ? 2 : range > 0;
    size_t size = HEADER_SIZE;
    out[WIDTH_AT] = (uint8_t)width;
    out[HAS_NULLS_AT] = chunk->nulls > 0;
    memcpy(out + BASE_AT, &base, sizeof(base));
    if (chunk->nulls) {
        memset(out + size, 0, (rows + 7) / 8);
        for (size_t row = 0; row < rows; row++)
            out[size + row / 8] |= (uint8_t)(chunk->null[row] << row % 8);
        size += (rows + 7) / 8;
    }
    narrow(chunk->values, rows, base, width, out + size);
    size += rows * width;
    mr_bytes_copy(out + size, chunk->text, chunk->text_size);
    size += chunk->text_size;
    uint32_t check = check_of(out, size, seed);
    memcpy(out, &check, CHECK_SIZE);
    chunk->nulls = 0;
    chunk->text_size = 0;
    return size;
}

#define WIDEN(type)                                              \
    for (size_t row = 0; row < rows; row++) {                    \
        type delta;                                              \
        memcpy(&delta, data + row * sizeof(type), sizeof(type)); \
        values[row] = base + delta;                              \
    }

static void widen(const uint8_t *restrict data, size_t rows, uint64_t base, size_t width, uint64_t *restrict values)
{
    switch (width) {
    case 1:
        WIDEN(uint8_t) break;
    case 2:
        WIDEN(uint16_t) break;
    case 4:
        WIDEN(uint32_t) break;
    case 8:
        WIDEN(uint64_t) break;
    default:
        for (size_t row = 0; row < rows; row++)
            values[row] = base;
    }
}

mr_status mr_chunk_decode(const uint8_t *data, size_t size, size_t rows, uint64_t seed, mr_column *column,
                          uint8_t *text)
{
    if (size < HEADER_SIZE || rows > MR_BATCH || mr_bytes_load(data, CHECK_SIZE) != check_of(data, size, seed))
        return MR_CORRUPT;
    size_t width = data[WIDTH_AT], null_size = data[HAS_NULLS_AT] ? (rows + 7) / 8 : 0;
    uint64_t base = mr_bytes_load(data + BASE_AT, sizeof(base));
    if (width > 8 || width & (width - 1) || size < HEADER_SIZE + null_size + rows * width)
        return MR_CORRUPT;
    const uint8_t *bits = data + HEADER_SIZE, *deltas = bits + null_size;
    size_t left = size - HEADER_SIZE - null_size - rows * width;
    uint32_t nulls = 0;
    for (size_t row = 0; null_size && row < rows; row++)
        nulls += column->null[row] = bits[row / 8] >> row % 8 & 1;
    column->nulls = nulls;
    column->dictionary = NULL;
    if (!mr_type_is_text(column->type)) {
        widen(deltas, rows, base, width, column->numbers);
        return left ? MR_CORRUPT : MR_OK;
    }
    uint64_t lengths[MR_BATCH];
    widen(deltas, rows, base, width, lengths);
    mr_bytes_copy(text, deltas + rows * width, left); /* other kernels must not touch a mapped file: see mr_fault.h */
    for (size_t row = 0; row < rows; row++) {
        if (lengths[row] > left)
            return MR_CORRUPT;
        column->strings[row] = (mr_string){text, lengths[row]};
        text += lengths[row];
        left -= lengths[row];
    }
    return left ? MR_CORRUPT : MR_OK;
}
