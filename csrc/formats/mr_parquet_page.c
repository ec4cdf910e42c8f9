#include "formats/mr_parquet_page.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "formats/mr_thrift.h"
#include "expr/mr_vector.h"

#define STRING_BUFFER_MIN (1u << 20) /* buffer for DELTA_BYTE_ARRAY strings that decode to more than their page */
#define MISSING UINT32_MAX           /* marks a required header field that has not been read */

static const char SHORT_PAGE[] = "a page has fewer values than its header says";
static const char BAD_LEVELS[] = "invalid definition levels";
static const char BAD_DELTAS[] = "invalid delta encoding";

/* Headers */

/* Reads a Thrift integer that must be in [0, INT32_MAX]. */
static uint32_t read_size(mr_thrift *in, int type)
{
    int64_t value = mr_thrift_int(in, type);
    return (uint32_t)(value >= 0 && value <= INT32_MAX ? value : mr_thrift_fail(in, MR_CORRUPT));
}

/* Reads a DataPageHeader, a DictionaryPageHeader or a DataPageHeaderV2. */
static void read_details(mr_thrift *in, mr_parquet_page_type type, mr_parquet_header *header)
{
    const int is_v2 = type == MR_PARQUET_DATA_PAGE_V2;
    uint32_t definition_size = 0;
    for (mr_thrift_field field = {0, 0}; mr_thrift_next(in, &field);) {
        if (field.id == 1)
            header->count = read_size(in, field.type);
        else if (field.id == (is_v2 ? 4 : 2))
            header->encoding = read_size(in, field.type);
        else if (field.id == 3 && type == MR_PARQUET_DATA_PAGE)
            header->level_encoding = read_size(in, field.type);
        else if (field.id == 5 && is_v2)
            definition_size = read_size(in, field.type);
        else if (field.id == 6 && is_v2)
            header->repetition_size = read_size(in, field.type);
        else if (field.id == 7 && is_v2)
            header->is_compressed = mr_thrift_bool(in, field.type);
        else
            mr_thrift_skip(in, field.type);
    }
    header->levels_size = header->repetition_size + definition_size;
    if (header->encoding == MR_PARQUET_PLAIN_DICTIONARY)
        header->encoding = type == MR_PARQUET_DICTIONARY_PAGE ? MR_PARQUET_PLAIN : MR_PARQUET_RLE_DICTIONARY;
}

mr_status mr_parquet_header_read(mr_parquet_header *header, const uint8_t *data, size_t size)
{
    static const int details_field_id[] = {5, 6, 7, 8}; /* indexed by page type */
    mr_thrift in = {data, data + size, MR_OK};
    *header = (mr_parquet_header){.type = MISSING,
                                  .stored_size = MISSING,
                                  .size = MISSING,
                                  .count = MISSING,
                                  .encoding = MISSING,
                                  .level_encoding = MR_PARQUET_RLE,
                                  .is_compressed = 1};
    for (mr_thrift_field field = {0, 0}; mr_thrift_next(&in, &field);) {
        int has_details = header->type <= MR_PARQUET_DATA_PAGE_V2 && header->type != MR_PARQUET_INDEX_PAGE;
        if (field.id == 1 && header->type == MISSING) {
            header->type = read_size(&in, field.type);
        } else if (field.id == 2) {
            header->size = read_size(&in, field.type);
        } else if (field.id == 3) {
            header->stored_size = read_size(&in, field.type);
        } else if (field.id == 4) {
            header->crc = (uint32_t)mr_thrift_int(&in, field.type);
            header->has_crc = 1;
        } else if (has_details && field.id == details_field_id[header->type] && mr_thrift_struct(&in, field.type)) {
            read_details(&in, (mr_parquet_page_type)header->type, header);
        } else {
            mr_thrift_skip(&in, field.type);
        }
    }
    header->header_size = (size_t)(in.at - data);
    if (in.status != MR_OK)
        return in.status;
    if (header->type > MR_PARQUET_DATA_PAGE_V2 || header->size == MISSING || header->stored_size == MISSING)
        return MR_CORRUPT;
    if (header->type != MR_PARQUET_INDEX_PAGE && (header->count == MISSING || header->encoding == MISSING))
        return MR_CORRUPT;
    return header->levels_size <= header->size && header->levels_size <= header->stored_size ? MR_OK : MR_CORRUPT;
}

/* Beginning a page */

static mr_status fail(mr_parquet_page *page, const char *fault)
{
    page->fault = fault;
    return MR_CORRUPT;
}

static inline size_t bytes_left(const mr_parquet_page *page)
{
    return (size_t)(page->end - page->at);
}

/* Opens a decoder for length-prefixed RLE/bit-packed runs, and advances the page past them. Returns 0 if the page is
 * too short. */
static int open_runs(mr_parquet_page *page, unsigned width, mr_hybrid *runs)
{
    if (bytes_left(page) < 4 || mr_bytes_load(page->at, 4) > bytes_left(page) - 4)
        return 0;
    *runs = mr_hybrid_of(page->at + 4, mr_bytes_load(page->at, 4), width, page->unpack);
    page->at = runs->end;
    return 1;
}

/* Opens a decoder for delta-encoded lengths, and advances the page past them. Returns 0 if they are corrupt. */
static int open_lengths(mr_parquet_page *page, mr_delta *lengths)
{
    if (mr_delta_begin(lengths, page->at, bytes_left(page), page->rows, page->unpack) != MR_OK)
        return 0;
    page->at = mr_delta_end(lengths);
    return page->at != NULL;
}

/* Validates all lengths of a DELTA_BYTE_ARRAY page, and sets page->room_size to the buffer size for its strings. The
 * strings may total far more than the page, but no single string exceeds it. Returns MR_NEED_ROOM on success. */
static mr_status measure_strings(mr_parquet_page *page)
{
    mr_delta prefixes = page->prefixes, suffixes = page->deltas;
    uint64_t prefix[MR_BATCH], *suffix = page->decoded.wide, suffix_bytes = 0, total = 0, size = 0;
    if (prefixes.left != suffixes.left)
        return fail(page, BAD_DELTAS);
    page->longest = 0;
    while (prefixes.left) {
        size_t step = prefixes.left < MR_BATCH ? prefixes.left : MR_BATCH;
        if (mr_delta_read(&prefixes, step, prefix) != MR_OK || mr_delta_read(&suffixes, step, suffix) != MR_OK)
            return fail(page, BAD_DELTAS);
        for (size_t i = 0; i < step; i++) {
            suffix_bytes += (uint32_t)suffix[i];
            if ((uint32_t)prefix[i] > size || suffix_bytes > bytes_left(page))
                return fail(page, BAD_DELTAS);
            total += size = (uint64_t)(uint32_t)prefix[i] + (uint32_t)suffix[i];
            if (page->leaf.physical == MR_PARQUET_FIXED_LEN_BYTE_ARRAY && size != page->leaf.length)
                return fail(page, BAD_DELTAS);
            page->longest = size > page->longest ? size : page->longest;
        }
    }
    size_t buffer_limit = suffix_bytes > STRING_BUFFER_MIN ? suffix_bytes : STRING_BUFFER_MIN;
    page->has_room_for_all = total <= buffer_limit;
    page->room_used = page->longest;
    page->room_size = page->longest + (page->has_room_for_all ? total : buffer_limit);
    return MR_NEED_ROOM;
}

/* Sets up the value decoder for the page's encoding. Returns MR_NEED_ROOM if that encoding needs a buffer. */
static mr_status begin_values(mr_parquet_page *page)
{
    const mr_parquet_type physical = page->leaf.physical;
    switch (page->encoding) {
    case MR_PARQUET_PLAIN:
        page->runs = mr_hybrid_of_bits(page->at, bytes_left(page), page->unpack); /* for booleans */
        return MR_OK;
    case MR_PARQUET_RLE_DICTIONARY: {
        unsigned width = bytes_left(page) ? *page->at++ : 0; /* a page of nulls may be empty */
        page->runs = mr_hybrid_of(page->at, bytes_left(page), width, page->unpack);
        return width <= 32 ? MR_OK : fail(page, "the dictionary codes of a page are wider than 32 bits");
    }
    case MR_PARQUET_RLE:
        if (physical != MR_PARQUET_BOOLEAN)
            break;
        page->runs = mr_hybrid_of(page->at, 0, 1, page->unpack);
        return !bytes_left(page) || open_runs(page, 1, &page->runs) ? MR_OK : fail(page, SHORT_PAGE);
    case MR_PARQUET_DELTA_BINARY_PACKED:
        if (physical != MR_PARQUET_INT32 && physical != MR_PARQUET_INT64)
            break;
        if (mr_delta_begin(&page->deltas, page->at, bytes_left(page), page->rows, page->unpack) != MR_OK)
            return fail(page, BAD_DELTAS);
        return MR_OK;
    case MR_PARQUET_DELTA_LENGTH_BYTE_ARRAY:
        if (physical != MR_PARQUET_BYTE_ARRAY)
            break;
        return open_lengths(page, &page->deltas) ? MR_OK : fail(page, BAD_DELTAS);
    case MR_PARQUET_DELTA_BYTE_ARRAY:
        if (physical < MR_PARQUET_BYTE_ARRAY)
            break;
        if (!open_lengths(page, &page->prefixes) || !open_lengths(page, &page->deltas))
            return fail(page, BAD_DELTAS);
        return measure_strings(page);
    case MR_PARQUET_BYTE_STREAM_SPLIT: {
        if (physical == MR_PARQUET_BOOLEAN || physical == MR_PARQUET_BYTE_ARRAY)
            break;
        size_t width = mr_parquet_width(&page->leaf);
        page->room_size = bytes_left(page);
        if (page->room_size % width || page->room_size / width > page->rows)
            return fail(page, "the size of a BYTE_STREAM_SPLIT page does not match its value width and count");
        return MR_NEED_ROOM;
    }
    }
    return fail(page, "the encoding of a page is unknown or not valid for the column's type");
}

mr_status mr_parquet_page_begin(mr_parquet_page *page, const mr_parquet_header *header, const uint8_t *levels,
                                const uint8_t *values, size_t size)
{
    page->encoding = header->encoding;
    page->rows = header->count;
    page->next_row = page->window_rows = 0;
    page->at = values;
    page->end = values + size;
    if (page->max_repetition) {
        unsigned width = 32 - (unsigned)__builtin_clz(page->max_repetition);
        if (header->type == MR_PARQUET_DATA_PAGE_V2)
            page->repetitions = mr_hybrid_of(levels, header->repetition_size, width, page->unpack);
        else if (!open_runs(page, width, &page->repetitions))
            return fail(page, "invalid repetition levels");
    }
    if (page->leaf.max_definition) {
        unsigned width = 32 - (unsigned)__builtin_clz(page->leaf.max_definition);
        size_t repetition_size = header->repetition_size;
        if (header->type == MR_PARQUET_DATA_PAGE_V2)
            page->levels =
                mr_hybrid_of(levels + repetition_size, header->levels_size - repetition_size, width, page->unpack);
        else if (header->level_encoding != MR_PARQUET_RLE || !open_runs(page, width, &page->levels))
            return fail(page, BAD_LEVELS);
    }
    return begin_values(page);
}

/* Decodes BYTE_STREAM_SPLIT: stream k holds byte k of each of the `count` values. */
static inline void interleave(const uint8_t *restrict streams, size_t width, size_t count, uint8_t *restrict out)
{
    for (size_t i = 0; i < count; i++)
        for (size_t byte = 0; byte < width; byte++)
            out[i * width + byte] = streams[byte * count + i];
}

void mr_parquet_page_expand(mr_parquet_page *page, uint8_t *buffer)
{
    page->room = buffer;
    if (page->encoding != MR_PARQUET_BYTE_STREAM_SPLIT)
        return;
    size_t width = mr_parquet_width(&page->leaf), count = page->room_size / width;
    if (width == 4) /* with a constant width the loop vectorizes */
        interleave(page->at, 4, count, buffer);
    else if (width == 8)
        interleave(page->at, 8, count, buffer);
    else
        interleave(page->at, width, count, buffer);
    page->encoding = MR_PARQUET_PLAIN;
    page->at = buffer;
    page->end = buffer + page->room_size;
}

size_t mr_parquet_page_capacity(mr_parquet_page *page, int keeps_strings)
{
    if (!keeps_strings)
        page->room_used = page->longest;
    return page->has_room_for_all ? MR_BATCH : (page->room_size - page->room_used) / page->longest;
}

/* Decoding a window */

/* Decodes the definition levels of the next rows into page->null and page->nulls. */
static mr_status read_levels(mr_parquet_page *page, size_t rows)
{
    const uint32_t max_definition = page->leaf.max_definition;
    uint32_t levels[MR_BATCH + MR_HYBRID_SLACK], largest, nulls = 0;
    page->nulls = 0;
    if (!max_definition || mr_hybrid_skip_equal(&page->levels, rows, max_definition))
        return MR_OK;
    if (mr_hybrid_read(&page->levels, rows, levels, &largest) != MR_OK || largest > max_definition)
        return fail(page, BAD_LEVELS);
    for (size_t row = 0; row < rows; row++) {
        page->null[row] = levels[row] != max_definition;
        nulls += levels[row] != max_definition;
    }
    if (page->definitions)
        memcpy(page->definitions, levels, rows * sizeof *levels);
    page->nulls = nulls;
    return MR_OK;
}

/* Decodes `count` dictionary codes into page->codes. Null rows get the code one past the last dictionary entry. */
static mr_status read_codes(mr_parquet_page *page, size_t count)
{
    uint32_t largest, *codes = page->nulls ? page->decoded.narrow : page->codes;
    const uint32_t entries = page->dictionary.entries.count;
    if (mr_hybrid_read(&page->runs, count, codes, &largest) != MR_OK)
        return fail(page, SHORT_PAGE);
    if (count && largest >= entries)
        return fail(page, "a dictionary code is out of range");
    for (size_t row = 0, next = 0, rows = page->nulls ? page->window_rows : 0; row < rows; row++) {
        uint32_t is_null = page->null[row], code = codes[next];
        page->codes[row] = code ^ ((code ^ entries) & (0 - is_null)); /* a branch would be mispredicted */
        next += 1 - is_null;
    }
    page->values = page->dictionary.values;
    return MR_OK;
}

static mr_status read_booleans(mr_parquet_page *page, size_t count)
{
    uint32_t largest;
    page->values.fixed = (const uint8_t *)page->decoded.narrow;
    if (mr_hybrid_read(&page->runs, count, page->decoded.narrow, &largest) != MR_OK)
        return fail(page, SHORT_PAGE);
    return largest <= 1 ? MR_OK : fail(page, "a boolean value is neither 0 nor 1");
}

/* Points page->values at the next `count` PLAIN-encoded values, without copying them. */
static mr_status read_plain(mr_parquet_page *page, size_t count)
{
    if (page->leaf.physical == MR_PARQUET_BYTE_ARRAY) {
        const uint8_t *end = mr_parquet_split(page->at, page->end, count, page->decoded.strings);
        if (!end)
            return fail(page, SHORT_PAGE);
        page->values.strings = page->decoded.strings;
        page->at = end;
        return MR_OK;
    }
    size_t size = count * mr_parquet_width(&page->leaf);
    if (size > bytes_left(page))
        return fail(page, SHORT_PAGE);
    page->values.fixed = page->at;
    page->at += size;
    return MR_OK;
}

/* Decodes the next `count` DELTA_BINARY_PACKED integers into page->values. */
static mr_status read_deltas(mr_parquet_page *page, size_t count)
{
    uint64_t wide[MR_BATCH];
    const int is_narrow = page->leaf.physical == MR_PARQUET_INT32;
    if (mr_delta_read(&page->deltas, count, is_narrow ? wide : page->decoded.wide) != MR_OK)
        return fail(page, BAD_DELTAS);
    for (size_t i = 0; is_narrow && i < count; i++)
        page->decoded.narrow[i] = (uint32_t)wide[i];
    page->values.fixed = (const uint8_t *)&page->decoded;
    return MR_OK;
}

/* Reads strings with delta-encoded lengths: DELTA_LENGTH_BYTE_ARRAY values, or DELTA_BYTE_ARRAY suffixes. */
static mr_status read_sized(mr_parquet_page *page, size_t count)
{
    uint64_t sizes[MR_BATCH], total = 0;
    if (mr_delta_read(&page->deltas, count, sizes) != MR_OK)
        return fail(page, BAD_DELTAS);
    for (size_t i = 0; i < count; i++)
        total += (uint32_t)sizes[i];
    if (total > bytes_left(page))
        return fail(page, SHORT_PAGE);
    const uint8_t *cursor = page->at;
    for (size_t i = 0; i < count; cursor += (uint32_t)sizes[i++])
        page->decoded.strings[i] = (mr_string){cursor, (uint32_t)sizes[i]};
    page->at = cursor;
    page->values.strings = page->decoded.strings;
    return MR_OK;
}

static inline void move32(uint8_t *to, const uint8_t *from)
{
    uint8_t bytes[32];
    memcpy(bytes, from, sizeof bytes);
    memcpy(to, bytes, sizeof bytes);
}

/* Reconstructs DELTA_BYTE_ARRAY strings, each from a prefix of the previous string and its own suffix. Without
 * `materialize`, only the most recent string is maintained. measure_strings() has validated the lengths. */
static mr_status read_prefixed(mr_parquet_page *page, size_t count, int materialize)
{
    uint64_t prefixes[MR_BATCH];
    if (read_sized(page, count) != MR_OK || mr_delta_read(&page->prefixes, count, prefixes) != MR_OK)
        return fail(page, BAD_DELTAS);
    uint8_t *saved_string = page->room, *out = page->room + page->room_used;
    const uint8_t *buffer_end = page->room + page->room_size, *end = page->end, *previous = saved_string;
    mr_string *strings = page->decoded.strings;
    for (size_t i = 0; !materialize && i < count; i++)
        mr_bytes_copy(saved_string + (uint32_t)prefixes[i], strings[i].at, strings[i].size);
    for (size_t i = 0; materialize && i < count; i++) {
        const mr_string suffix = strings[i];
        size_t prefix = (uint32_t)prefixes[i], size = prefix + suffix.size;
        if ((prefix | suffix.size) < 32 && buffer_end - out >= 64 && end - suffix.at >= 32) {
            move32(out, previous); /* fixed-size copies need no branches */
            move32(out + prefix, suffix.at);
        } else if (size <= (size_t)(buffer_end - out)) {
            mr_bytes_copy(out, previous, prefix);
            mr_bytes_copy(out + prefix, suffix.at, suffix.size);
        } else {
            return fail(page, "the strings of the requested rows do not fit in the page's buffer");
        }
        strings[i] = (mr_string){out, size};
        previous = out;
        out += size;
    }
    if (materialize && count)
        mr_bytes_copy(saved_string, previous, strings[count - 1].size);
    page->room_used = (size_t)(out - page->room);
    return MR_OK;
}

/* Decodes the next `count` values, at most MR_BATCH, or skips them if `materialize` is 0. */
static mr_status read_values(mr_parquet_page *page, size_t count, int materialize)
{
    page->values = (mr_parquet_values){NULL, NULL};
    switch (page->encoding) {
    case MR_PARQUET_RLE_DICTIONARY:
        if (materialize)
            return read_codes(page, count);
        return mr_hybrid_skip(&page->runs, count) == MR_OK ? MR_OK : fail(page, SHORT_PAGE);
    case MR_PARQUET_DELTA_BINARY_PACKED:
        return read_deltas(page, count);
    case MR_PARQUET_DELTA_LENGTH_BYTE_ARRAY:
        return read_sized(page, count);
    case MR_PARQUET_DELTA_BYTE_ARRAY:
        return read_prefixed(page, count, materialize);
    default:
        return page->leaf.physical == MR_PARQUET_BOOLEAN ? read_booleans(page, count) : read_plain(page, count);
    }
}

mr_status mr_parquet_page_decode(mr_parquet_page *page, size_t first_row, size_t rows)
{
    page->window_rows = 0;
    if (first_row < page->next_row || rows > MR_BATCH || first_row + rows > page->rows)
        return fail(page, "the requested rows are outside the unread part of the page, or exceed one batch");
    /* Skip the rows between the previous window and this one. */
    while (page->next_row < first_row) {
        size_t step = first_row - page->next_row < MR_BATCH ? first_row - page->next_row : MR_BATCH;
        if (read_levels(page, step) != MR_OK || read_values(page, step - page->nulls, 0) != MR_OK)
            return MR_CORRUPT;
        page->next_row += step;
    }
    page->next_row += rows;
    page->window_rows = rows;
    return read_levels(page, rows) == MR_OK ? read_values(page, rows - page->nulls, 1) : MR_CORRUPT;
}

/* Fetching rows of a window */

/* Writes the null flags of the selected rows. Returns how many of them are null. */
static size_t fetch_nulls(const mr_parquet_page *page, const uint16_t *selection, size_t count, mr_column *output,
                          size_t out_row)
{
    uint8_t *restrict null = output->null + out_row;
    uint32_t nulls = 0;
    if (!out_row)
        output->nulls = 0;
    if (!page->nulls) {
        if (output->nulls)
            memset(null, 0, count);
        return 0;
    }
    if (selection)
        for (size_t i = 0; i < count; i++)
            null[i] = page->null[selection[i]];
    else
        memcpy(null, page->null, count);
    for (size_t i = 0; i < count; i++)
        nulls += null[i];
    if (!output->nulls)
        memset(output->null, 0, out_row);
    output->nulls += nulls;
    return nulls;
}

/* Copies the dictionary entry of each code to `output`, starting at `out_row`. */
static void gather_from_dictionary(const mr_dictionary *dictionary, const uint32_t *restrict codes, size_t count,
                                   mr_column *output, size_t out_row)
{
    if (dictionary->strings) {
        const mr_string *restrict entries = dictionary->strings;
        mr_string *restrict out = output->strings + out_row;
#pragma GCC unroll 4
        for (size_t i = 0; i < count; i++)
            out[i] = entries[codes[i]];
    } else {
        const uint64_t *restrict entries = dictionary->numbers;
        uint64_t *restrict out = output->numbers + out_row;
#pragma GCC unroll 4
        for (size_t i = 0; i < count; i++)
            out[i] = entries[codes[i]];
    }
}

/* For each selected non-null row, writes the index of its value in page->values: its dictionary code, or its rank among
 * the non-null rows. */
static void find_value_indices(const mr_parquet_page *page, const uint16_t *selection, size_t count, uint32_t *indices)
{
    uint32_t ranks[MR_BATCH];
    const uint32_t *index_of = page->encoding == MR_PARQUET_RLE_DICTIONARY ? page->codes : ranks;
    if (!page->nulls && index_of == ranks) {
        for (size_t i = 0; i < count; i++)
            indices[i] = selection[i];
        return;
    }
    for (uint32_t row = 0, rank = 0; index_of == ranks && row < page->window_rows; rank += 1u - page->null[row++])
        ranks[row] = rank;
    for (size_t i = 0, index_count = 0; i < count; i++) {
        size_t row = selection ? selection[i] : i;
        indices[index_count] = index_of[row];
        index_count += !(page->nulls && page->null[row]);
    }
}

/* Moves the first `values` values of `numbers` or `strings` to the non-null rows among `count` rows, and zeroes the
 * null rows. It runs backwards, so that it can work in place. */
static void spread_around_nulls(const uint8_t *null, size_t count, size_t values, uint64_t *numbers, mr_string *strings)
{
    static const uint8_t nothing[1];
    for (size_t row = count; numbers && row > values;) {
        uint64_t mask = (uint64_t)null[--row] - 1;
        values -= mask & 1;
        numbers[row] = numbers[values] & mask;
    }
    const mr_string empty = {nothing, 0};
    for (size_t row = count; strings && row > values;) {
        size_t is_null = null[--row];
        values -= 1 - is_null;
        const mr_string *choices[2] = {&strings[values], &empty};
        strings[row] = *choices[is_null];
    }
}

mr_status mr_parquet_page_fetch(mr_parquet_page *page, const uint16_t *selection, size_t count, mr_column *output,
                                size_t out_row, uint32_t *codes, size_t *bad_row)
{
    uint32_t indices[MR_BATCH];
    if (count == page->window_rows)
        selection = NULL;
    size_t nulls = fetch_nulls(page, selection, count, output, out_row);
    /* A usable dictionary is already converted, so its entries only need copying. */
    if (mr_parquet_page_has_codes(page)) {
        uint32_t *restrict selected = codes ? codes + out_row : indices;
        if (selection)
            page->vector->take_codes(selected, page->codes, selection, count);
        if (!selection && codes)
            memcpy(selected, page->codes, count * sizeof *codes);
        gather_from_dictionary(&page->dictionary.entries, selection ? selected : page->codes, count, output, out_row);
        output->dictionary = codes && (!out_row || output->dictionary) ? &page->dictionary.entries : NULL;
        output->codes = codes ? codes : output->codes;
        return MR_OK;
    }
    /* Otherwise, convert the non-null values contiguously, then move them to their rows. */
    output->dictionary = NULL;
    const int is_text = mr_type_is_text(page->leaf.type);
    const int needs_indices = selection || page->encoding == MR_PARQUET_RLE_DICTIONARY;
    uint64_t *numbers = is_text ? NULL : output->numbers + out_row;
    mr_string *strings = is_text ? output->strings + out_row : NULL;
    if (needs_indices)
        find_value_indices(page, selection, count, indices);
    size_t converted = mr_parquet_convert(&page->leaf, page->values, needs_indices ? indices : NULL, count - nulls,
                                          numbers, strings, &page->is_cut);
    if (converted == count - nulls) {
        spread_around_nulls(output->null + out_row, count, converted, numbers, strings);
        return MR_OK;
    }
    /* Find the row of the first value that failed to convert. */
    size_t position = 0;
    while ((nulls && output->null[out_row + position]) || converted--)
        position++;
    *bad_row = selection ? selection[position] : position;
    return MR_OVERFLOW;
}
