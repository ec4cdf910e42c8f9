#include "shuffle/mr_flat.h"

#include "base/mr_hash.h"
#include "values/mr_ordered.h"

#define ROWS MR_FLAT_ROWS
#define FIELD_MAX 12 /* maximum bytes of a key column or a field with its size, excluding string content */
#define SLACK 32     /* for the tag, and for stores that are wider than their value */

enum { SIZE_LONG = 14, SIZE_NULL = 15 };

static inline uint64_t little_endian(uint64_t word)
{
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

static inline int is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

/* Inverts the bytes in [cursor, end), and up to seven bytes after them. */
static inline void invert(uint8_t *cursor, const uint8_t *end)
{
    for (; cursor < end; cursor += 8) {
        const uint64_t word = ~mr_load64(cursor);
        memcpy(cursor, &word, 8);
    }
}

/* ---- packing --------------------------------------------------------------------------- */

/* Reserves worst-case space in `scratch` for the record of each row, while they fit. Returns 0, or the capacity needed
 * if even the first record does not fit. */
static size_t reserve_records(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t n,
                              uint8_t *scratch, size_t capacity, mr_flat_batch *batch)
{
    size_t sizes[ROWS], used = 0, i;
    for (i = 0; i < n; i++)
        sizes[i] = SLACK + (size_t)FIELD_MAX * (layout->count + layout->part_count);
    for (uint32_t c = 0; c < layout->count + layout->part_count; c++) {
        const int is_part = c >= layout->count; /* in a key, each 00 byte is escaped as two bytes */
        const mr_column *column = &columns[is_part ? layout->parts[c - layout->count].column : c];
        for (i = 0; mr_type_is_text(column->type) && i < n; i++)
            sizes[i] += column->strings[first + i].size << is_part;
    }
    for (i = 0; i < n && sizes[i] <= capacity - used; used += sizes[i++]) {
        batch->row[i] = (uint32_t)(first + i);
        batch->key[i] = scratch + used;
    }
    batch->count = i;
    return i || !n ? 0 : sizes[0];
}

/* Appends one normalized key column at each ends[i], and advances it. Sets is_lossy[i] if the value cannot be decoded
 * from the key. */
static void put_key_column(mr_flat_part part, const mr_column column, size_t first, size_t n, uint8_t **restrict ends,
                           uint8_t *restrict is_lossy)
{
    if (column.type != MR_TYPE_FLOAT && !mr_type_is_text(column.type) && !column.nulls && !part.as_float) {
        for (size_t i = 0; i < n; i++)
            ends[i] = mr_ordered_put_int(ends[i], (int64_t)column.numbers[first + i]);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        uint8_t *out = ends[i];
        if (is_null(&column, first + i)) {
            *out++ = MR_ORDERED_NULL;
        } else if (mr_type_is_text(column.type)) {
            const mr_string text = column.strings[first + i];
            *out = mr_ordered_string_tag(column.type);
            out = mr_ordered_put_string(out + 1, text, part.is_open);
            is_lossy[i] |= (size_t)(out - ends[i]) > text.size + 2;
        } else if (part.as_float) {
            const double number = (double)(int64_t)column.numbers[first + i];
            uint64_t bits;
            memcpy(&bits, &number, sizeof bits);
            out = mr_ordered_put_float(out, bits);
        } else if (column.type == MR_TYPE_FLOAT) {
            const uint64_t bits = column.numbers[first + i];
            out = mr_ordered_put_float(out, bits);
            is_lossy[i] |= mr_float_of_ordered(mr_ordered_of_float(bits)) != bits;
        } else {
            out = mr_ordered_put_int(out, (int64_t)column.numbers[first + i]);
        }
        ends[i] = out;
    }
}

size_t mr_flat_put_keys(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                        uint8_t *scratch, size_t capacity, mr_flat_batch *batch)
{
    const size_t max_rows = stop - first < ROWS ? stop - first : ROWS;
    const size_t bytes_needed = reserve_records(layout, columns, first, max_rows, scratch, capacity, batch);
    const size_t n = batch->count, is_join = layout->null_key != 0;
    uint8_t *ends[ROWS], *part_starts[ROWS];
    memset(batch->is_lossy, 0, n);
    for (size_t i = 0; i < n; i++) {
        ends[i] = batch->key[i] + is_join;
        *batch->key[i] = 'k';
    }
    for (uint32_t p = 0; p < layout->part_count; p++) {
        const mr_flat_part part = layout->parts[p];
        if (part.descends)
            memcpy(part_starts, ends, n * sizeof *ends);
        put_key_column(part, columns[part.column], first, n, ends, batch->is_lossy);
        for (size_t i = 0; part.terminated && i < n; i++)
            *ends[i]++ = MR_ORDERED_NULL;
        for (size_t i = 0; part.descends && i < n; i++)
            invert(part_starts[i], ends[i]);
    }
    for (size_t i = 0; i < n; i++)
        batch->key_size[i] = (size_t)(ends[i] - batch->key[i]);
    /* In a join, a key with a null is replaced by its side's marker, so that it matches nothing on the other side. */
    for (uint32_t p = 0; is_join && p < layout->part_count; p++) {
        const mr_column *column = &columns[layout->parts[p].column];
        for (size_t i = 0; column->nulls && i < n; i++) {
            if (column->null[first + i]) {
                *batch->key[i] = layout->null_key;
                batch->key_size[i] = batch->is_lossy[i] = 1;
            }
        }
    }
    return bytes_needed;
}

/* Maps a number to an unsigned word with the same sort order. Null maps to 0, like the smallest int. */
static inline uint64_t rank_of(mr_type type, uint64_t value, int null)
{
    if (null)
        return 0;
    return type == MR_TYPE_FLOAT ? mr_ordered_of_float(value) : value ^ MR_ORDERED_SIGN;
}

size_t mr_flat_skip(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                    const uint8_t *bound, size_t size)
{
    if (!layout->part_count || layout->null_key || mr_type_is_text(columns[layout->parts->column].type))
        return first;
    const mr_column column = columns[layout->parts->column];
    const uint64_t flip = layout->parts->descends ? UINT64_MAX : 0;
    /* Decode the first column of the bound. */
    uint8_t part[MR_ORDERED_NUMBER_MAX] = {0};
    for (size_t i = 0; i < size && i < sizeof part; i++)
        part[i] = bound[i] ^ (uint8_t)flip;
    uint64_t value;
    mr_string text;
    size_t escapes;
    int null;
    if (!mr_ordered_get(part, part + sizeof part, column.type, 0, &null, &value, &text, &escapes))
        return first;
    const uint64_t bound_rank = rank_of(column.type, value, null) ^ flip;
    while (first < stop && (rank_of(column.type, column.numbers[first], is_null(&column, first)) ^ flip) > bound_rank)
        first++;
    return first;
}

void mr_flat_keep_below(mr_flat_batch *batch, const uint8_t *bound, size_t size)
{
    const uint64_t bound_word = mr_word_at(bound, size, 0);
    size_t kept_count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const uint64_t word = mr_word_padded(batch->key[i], batch->key_size[i]);
        if (word != bound_word ? word < bound_word
                               : mr_bytes_compare(batch->key[i], batch->key_size[i], bound, size) < 0)
            mr_flat_move(batch, kept_count++, i);
    }
    batch->count = kept_count;
}

/* Appends one column's value at each ends[i], advances it, and stores the 4-bit size code in sizes[i]. */
static void put_fields(const mr_column column, const uint32_t *restrict rows, size_t n, uint8_t **restrict ends,
                       uint8_t *restrict sizes)
{
    if (!mr_type_is_text(column.type)) {
        for (size_t i = 0; i < n; i++) {
            const uint64_t zigzag = mr_zigzag((int64_t)column.numbers[rows[i]]), bytes = little_endian(zigzag);
            const unsigned size = column.type == MR_TYPE_FLOAT ? 8 : (71 - (unsigned)__builtin_clzll(zigzag | 1)) / 8;
            memcpy(ends[i], &bytes, 8);
            ends[i] += size;
            sizes[i] = (uint8_t)size;
        }
        /* Undo the writes for nulls, without branches. */
        for (size_t i = 0; column.nulls && i < n; i++) {
            const uint8_t null = column.null[rows[i]] != 0;
            ends[i] -= sizes[i] & -null;
            sizes[i] |= SIZE_NULL & -null;
        }
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const mr_string text = column.strings[rows[i]];
        if (is_null(&column, rows[i])) {
            sizes[i] = SIZE_NULL;
            continue;
        }
        uint8_t *out = text.size < SIZE_LONG ? ends[i] : mr_varint_put(ends[i], text.size);
        sizes[i] = (uint8_t)(text.size < SIZE_LONG ? text.size : SIZE_LONG);
        ends[i] = out + text.size;
        mr_bytes_copy(out, text.at, text.size);
    }
}

/* Appends a section at each ends[i]: the 4-bit size codes of the listed columns, then their values. */
static void put_section(const mr_column *columns, const uint32_t *column_ids, uint32_t count, const uint32_t *rows,
                        size_t n, uint8_t **restrict ends)
{
    uint8_t *headers[ROWS], low[ROWS], high[ROWS];
    for (size_t i = 0; i < n; i++) {
        headers[i] = ends[i];
        ends[i] += (count + 1) / 2;
    }
    for (uint32_t c = 0; c < count; c += 2) {
        put_fields(columns[column_ids[c]], rows, n, ends, low);
        if (c + 1 < count)
            put_fields(columns[column_ids[c + 1]], rows, n, ends, high);
        else
            memset(high, 0, n);
        for (size_t i = 0; i < n; i++)
            headers[i][c / 2] = (uint8_t)(low[i] | high[i] << 4);
    }
}

void mr_flat_put_values(const mr_flat_layout *layout, const mr_column *columns, mr_flat_batch *batch)
{
    const size_t n = batch->count;
    const uint8_t tag = layout->tag;
    uint32_t lossy[ROWS], rows[ROWS];
    uint8_t *ends[ROWS];
    size_t lossy_count = 0;
    for (size_t i = 0; i < n; i++) {
        uint8_t *value = batch->key[i] + batch->key_size[i], is_lossy = batch->is_lossy[i];
        batch->end[i] = value + 1;
        *value = tag | is_lossy;
        lossy[lossy_count] = (uint32_t)i;
        lossy_count += is_lossy;
    }
    put_section(columns, layout->columns, layout->first_count, batch->row, n, batch->end);
    if (!lossy_count)
        return;
    /* Rows whose key loses information also store their key columns, in a second section. */
    for (size_t i = 0; i < lossy_count; i++)
        rows[i] = batch->row[lossy[i]], ends[i] = batch->end[lossy[i]];
    put_section(columns, layout->columns + layout->first_count, layout->count - layout->first_count, rows, lossy_count,
                ends);
    for (size_t i = 0; i < lossy_count; i++)
        batch->end[lossy[i]] = ends[i];
}

size_t mr_flat_add(const mr_flat_batch *batch, size_t first, mr_buckets_buffer *buffer)
{
    mr_buckets_buffer local = *buffer; /* a local copy, which byte stores cannot alias */
    const size_t n = batch->count;
    const uint32_t partitions = local.partitions;
    uint64_t hashes[ROWS];
    if (partitions > 1)
        mr_hash_xxh3_all((const uint8_t *const *)batch->key + first, batch->key_size + first, n - first,
                         hashes + first);
    else
        memset(hashes, 0, sizeof hashes);
    for (; first < n; first++) {
        const uint64_t hash = hashes[first];
        const uint32_t partition =
            (uint32_t)(partitions & (partitions - 1) ? hash % partitions : hash & (partitions - 1));
        const uint8_t *key = batch->key[first], *value = key + batch->key_size[first];
        if (!mr_buckets_add(&local, partition, key, batch->key_size[first], value, (size_t)(batch->end[first] - value)))
            break;
    }
    buffer->used = local.used;
    buffer->count = local.count;
    return first;
}

/* ---- unpacking ------------------------------------------------------------------------- */

/* The unread bytes of a batch of keys or values, and their output rows. */
typedef struct {
    size_t count;
    uint8_t *at[ROWS], *end[ROWS];
    uint32_t row[ROWS];
} cursors;

static inline void append(cursors *to, uint8_t *start, uint8_t *end, uint32_t row)
{
    to->at[to->count] = start;
    to->end[to->count] = end;
    to->row[to->count++] = row;
}

/* Decodes one numeric field from each record into `column`, given its size code. Returns 0 if a record is corrupt. */
static int get_numbers(cursors *restrict from, const uint8_t *restrict sizes, const mr_column column)
{
    static const uint64_t masks[16] = {
        0, 0xFF, 0xFFFF, 0xFFFFFF, 0xFFFFFFFF, 0xFFFFFFFFFF, 0xFFFFFFFFFFFF, 0xFFFFFFFFFFFFFF, UINT64_MAX};
    for (size_t i = 0, n = from->count; i < n; i++) {
        uint8_t *cursor = from->at[i];
        const unsigned code = sizes[i], size = code == SIZE_NULL ? 0 : code;
        if (size > 8 || size > (size_t)(from->end[i] - cursor))
            return 0;
        from->at[i] = cursor + size;
        column.numbers[from->row[i]] = (uint64_t)mr_unzigzag(little_endian(mr_load64(cursor)) & masks[code]);
    }
    return 1;
}

/* Decodes one string field from each record into `column`, given its size code. Returns 0 if a record is corrupt. */
static int get_strings(cursors *restrict from, const uint8_t *restrict sizes, const mr_column column)
{
    for (size_t i = 0, n = from->count; i < n; i++) {
        uint8_t *cursor = from->at[i];
        uint64_t size = sizes[i] == SIZE_NULL ? 0 : sizes[i];
        if (size == SIZE_LONG && !(cursor = (uint8_t *)mr_varint_get(cursor, from->end[i], &size)))
            return 0;
        if (size > (size_t)(from->end[i] - cursor))
            return 0;
        from->at[i] = cursor + size;
        column.strings[from->row[i]] = (mr_string){cursor, (size_t)size};
    }
    return 1;
}

/* Returns the output column for column `c` of the records, or `discard` if it is not needed. */
static inline mr_column *output_column(const uint32_t *column_map, uint32_t c, mr_column *columns, mr_column *discard)
{
    return column_map[c] == MR_FLAT_SKIP ? discard : &columns[column_map[c]];
}

/* Decodes one section (size codes, then values) of each record into the output columns. Returns 0 if a record is
 * corrupt. */
static int get_section(const mr_flat_layout *layout, const uint32_t *column_ids, uint32_t count, cursors *restrict from,
                       const uint32_t *column_map, mr_column *columns, mr_column *discard)
{
    const size_t n = from->count;
    const uint8_t *headers[ROWS];
    uint8_t sizes[2][ROWS];
    for (size_t i = 0; i < n; i++) {
        if ((count + 1) / 2 > (size_t)(from->end[i] - from->at[i]))
            return 0;
        headers[i] = from->at[i];
        from->at[i] += (count + 1) / 2;
    }
    for (uint32_t c = 0; c < count; c++) {
        for (size_t i = 0; c % 2 == 0 && i < n; i++)
            sizes[0][i] = headers[i][c / 2] & 15, sizes[1][i] = headers[i][c / 2] >> 4;
        mr_column *column = output_column(column_map, column_ids[c], columns, discard);
        const uint8_t *column_sizes = sizes[c % 2];
        const int is_text = mr_type_is_text(layout->types[column_ids[c]]);
        if (!(is_text ? get_strings(from, column_sizes, *column) : get_numbers(from, column_sizes, *column)))
            return 0;
        uint32_t nulls = 0;
        for (size_t i = 0; i < n; i++)
            nulls += column_sizes[i] == SIZE_NULL;
        for (size_t i = 0; nulls && i < n; i++)
            column->null[from->row[i]] = column_sizes[i] == SIZE_NULL;
        column->nulls += nulls;
    }
    return 1;
}

/* Reads a key string, starting after its type byte, and restores a descending string in place. Returns its end, or NULL
 * if it lacks its terminator. */
static inline uint8_t *get_key_string(uint8_t *cursor, uint8_t *end, mr_flat_part part, mr_string *text)
{
    uint8_t *terminator = part.is_open ? end : memchr(cursor, part.descends ? 0xFF : 0, (size_t)(end - cursor));
    if (!terminator)
        return 0;
    *text = (mr_string){cursor, (size_t)(terminator - cursor)};
    for (; part.descends && cursor < terminator; cursor++)
        *cursor = (uint8_t)~*cursor;
    return terminator + !part.is_open;
}

/* Decodes one normalized key column from each key into `to`. Returns 0 if a key is corrupt. */
static int get_key_column(mr_flat_part part, mr_type type, cursors *restrict from, mr_column *to)
{
    const mr_column column = *to;
    const uint64_t flip = part.descends ? UINT64_MAX : 0;
    const int is_text = mr_type_is_text(type), is_float = type == MR_TYPE_FLOAT || part.as_float;
    for (size_t i = 0, n = from->count; i < n; i++) {
        uint8_t *cursor = from->at[i], *end = from->end[i];
        const uint32_t row = from->row[i];
        if (cursor == end)
            return 0;
        const uint8_t type_byte = *cursor++ ^ (uint8_t)flip;
        if (type_byte == MR_ORDERED_NULL) {
            if (is_text)
                column.strings[row] = (mr_string){cursor, 0};
            else
                column.numbers[row] = 0;
            to->nulls += !column.null[row]; /* a column may be in a key twice */
            column.null[row] = 1;
        } else if (is_text) {
            if (!(cursor = get_key_string(cursor, end, part, &column.strings[row])))
                return 0;
        } else if (is_float) {
            column.numbers[row] = mr_float_of_ordered(mr_load64_be(cursor) ^ flip);
            cursor += 8;
        } else {
            const int negative = type_byte < MR_ORDERED_INT;
            const unsigned size = negative ? MR_ORDERED_INT - type_byte : type_byte - MR_ORDERED_INT;
            if (size > 8)
                return 0;
            const uint64_t sign = -(uint64_t)negative; /* the complement of a negative int's bytes is its magnitude */
            const uint64_t magnitude = size ? (mr_load64_be(cursor) ^ flip ^ sign) >> (64 - 8 * size) : 0;
            column.numbers[row] = (magnitude ^ sign) - sign;
            cursor += size;
        }
        if ((from->at[i] = cursor + part.terminated) > end)
            return 0;
    }
    return 1;
}

/* Unpacks up to ROWS records into the output columns. Returns 0 if a record is corrupt. */
static int unpack_batch(const mr_flat_layout *layout, const mr_flat_record *records, size_t n,
                        const uint32_t *column_map, mr_column *columns, mr_column *discard)
{
    cursors values, keys;
    uint32_t lossy[ROWS];
    size_t lossy_count = values.count = keys.count = 0;
    for (size_t i = 0; i < n; i++) {
        const mr_flat_record record = records[i];
        size_t size;
        uint8_t *key_end = record.key + record.key_size, *value = (uint8_t *)mr_buckets_value(key_end, &size);
        if (!size || (*value & ~MR_FLAT_LOSSY) != layout->tag || record.key_size < !!layout->null_key)
            return 0;
        append(&values, value + 1, value + size, record.row);
        if (*value & MR_FLAT_LOSSY)
            lossy[lossy_count++] = (uint32_t)i;
        else
            append(&keys, record.key + !!layout->null_key, key_end, record.row);
    }
    if (!get_section(layout, layout->columns, layout->first_count, &values, column_map, columns, discard))
        return 0;
    /* Decode the key columns from the keys, up to the last column that is needed. */
    uint32_t parts = layout->part_count;
    while (parts && column_map[layout->parts[parts - 1].column] == MR_FLAT_SKIP)
        parts--;
    for (uint32_t p = 0; p < parts; p++) {
        const mr_flat_part part = layout->parts[p];
        mr_column *column = part.as_float ? discard : output_column(column_map, part.column, columns, discard);
        if (!get_key_column(part, (mr_type)layout->types[part.column], &keys, column))
            return 0;
    }
    /* Lossy records have their key columns in a second section instead. */
    values.count = 0;
    for (size_t i = 0; i < lossy_count; i++)
        append(&values, values.at[lossy[i]], values.end[lossy[i]], values.row[lossy[i]]);
    const uint32_t first = layout->first_count;
    return !lossy_count ||
           get_section(layout, layout->columns + first, layout->count - first, &values, column_map, columns, discard);
}

mr_status mr_flat_get(const mr_flat_layout *layout, const mr_flat_record *records, size_t count,
                      const uint32_t *column_map, mr_column *columns)
{
    uint8_t null[MR_BATCH];
    uint64_t numbers[MR_BATCH];
    mr_string strings[MR_BATCH];
    mr_column discard = {.null = memset(null, 0, sizeof null), .numbers = numbers, .strings = strings};
    for (size_t first = 0; first < count; first += ROWS)
        if (!unpack_batch(layout, records + first, count - first < ROWS ? count - first : ROWS, column_map, columns,
                          &discard))
            return MR_CORRUPT;
    return MR_OK;
}
