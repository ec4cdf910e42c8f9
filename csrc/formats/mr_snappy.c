#include "formats/mr_snappy.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "formats/mr_thrift.h"

#define PAUSE_MAX 2048 /* bytes between two tries of decode_pairs() in data without pairs */
#define SLACK 96       /* bytes that the fast loop may touch from the start of an element: a copy has at most 64 */

typedef struct {
    const uint8_t *in, *in_end;
    uint8_t *start, *out, *out_end;
} snappy;

static inline int has_slack(const snappy *s)
{
    return s->in_end - s->in > SLACK && s->out_end - s->out > SLACK;
}

static inline void move16(uint8_t *to, const uint8_t *from)
{
    uint8_t bytes[16];
    memcpy(bytes, from, sizeof bytes);
    memcpy(to, bytes, sizeof bytes);
}

/* Copies earlier output, which may overlap its copy and then repeats. */
static inline void repeat(uint8_t *out, size_t offset, size_t length, size_t room)
{
    if (room < SLACK) {
        for (size_t i = 0; i < length; i++)
            out[i] = (out - offset)[i];
        return;
    }
    /* A run of one number is repeated in a register, because a load across several recent stores stalls. */
    static const uint64_t repeaters[9] = {0, 0x0101010101010101, 0x0001000100010001, [4] = 0x100000001, [8] = 1};
    if (offset <= 8 && repeaters[offset]) {
        const uint64_t word = (mr_bytes_load(out - offset, 8) & UINT64_MAX >> (64 - 8 * offset)) * repeaters[offset];
        for (size_t at = 0; at < 64; at += sizeof word)
            memcpy(out + at, &word, sizeof word);
        return;
    }
    const uint8_t *from = out - offset, *end = out + length;
    for (; offset < 16 && out < end; out += offset, offset *= 2)
        move16(out, from);
    for (; out < end; out += 16, from += 16)
        move16(out, from);
}

/* Decodes one element of any kind. Returns 0 if it is damaged. */
static inline int decode_element(snappy *s)
{
    size_t tag = *s->in++, kind = tag & 3, length = (tag >> 2) + 1;
    size_t left = (size_t)(s->in_end - s->in), room = (size_t)(s->out_end - s->out);
    size_t extra = kind ? (size_t)1 << (kind - 1) : length > 60 ? length - 60 : 0;
    if (extra > left)
        return 0;
    size_t number =
        left >= 4 ? mr_bytes_load(s->in, 4) & (((uint64_t)1 << 8 * extra) - 1) : mr_bytes_load(s->in, extra);
    s->in += extra;
    if (!kind) {
        length = extra ? number + 1 : length;
        if (length > left - extra || length > room)
            return 0;
        memcpy(s->out, s->in, length);
        s->in += length;
    } else {
        size_t offset = kind == 1 ? tag >> 5 << 8 | number : number;
        length = kind == 1 ? (tag >> 2 & 7) + 4 : length;
        if (offset - 1 >= (size_t)(s->out - s->start) || length > room)
            return 0;
        repeat(s->out, offset, length, room);
    }
    s->out += length;
    return 1;
}

/* What a tag says of its element. An offset is `offset` plus the next two bytes under `mask`; that of a literal is
 * 0. */
typedef struct {
    uint16_t length; /* UINT16_MAX: the element has a long length or offset */
    uint16_t offset, mask;
    uint16_t offset_min; /* a copy with a smaller offset overlaps its source */
} tag_meaning;

#define LENGTH(t) ((t) % 4 == 1 ? (t) / 4 % 8 + 4 : (t) / 4 + 1)
#define IS_LONG(t) ((t) % 4 == 3 || ((t) % 4 == 0 && (t) / 4 >= 60))
#define TAG(t)                                                               \
    {IS_LONG(t) ? UINT16_MAX : LENGTH(t), (t) % 4 == 1 ? (t) / 32 * 256 : 0, \
     (t) % 4 == 1   ? 0xFF                                                   \
     : (t) % 4 == 2 ? 0xFFFF                                                 \
                    : 0,                                                     \
     (t) % 4 ? LENGTH(t) : 0}
#define TAGS_4(t) TAG(t), TAG(t + 1), TAG(t + 2), TAG(t + 3)
#define TAGS_16(t) TAGS_4(t), TAGS_4(t + 4), TAGS_4(t + 8), TAGS_4(t + 12)
#define TAGS_64(t) TAGS_16(t), TAGS_16(t + 16), TAGS_16(t + 32), TAGS_16(t + 48)
static const tag_meaning meanings[256] = {TAGS_64(0), TAGS_64(64), TAGS_64(128), TAGS_64(192)};

/* Decodes elements up to the first unusual one, or for about `most` bytes of output. Literals and copies take the same
 * instructions, because in text no predictor can tell which comes next. Both candidates for the next tag are loaded
 * before it is known which one counts. Each element copies `eager` bytes, whatever its length. */
static inline void decode_short_elements(snappy *s, size_t most, size_t eager)
{
    const uint8_t *in = s->in, *in_limit = s->in_end - SLACK, *start = s->start, *out_limit = s->out_end - SLACK;
    uint8_t *out = s->out;
    if (out_limit - out > (ptrdiff_t)most)
        out_limit = out + most;
    for (size_t tag = *in; in < in_limit && out < out_limit;) {
        const tag_meaning *meaning = &meanings[tag];
        size_t kind = tag & 3, length = meaning->length;
        size_t offset = (mr_bytes_load(in + 1, 2) & meaning->mask) + meaning->offset;
        if (length > 64 || offset < meaning->offset_min || offset > (size_t)(out - start))
            break;
        /* Without this the compiler takes the addresses of the next tag from the sums below, which delays the loads. */
        const uint8_t *literal = in + 1;
        __asm__("" : "+r"(literal));
        const uint8_t *earlier = out - offset, *after_copy = literal + kind, *after_literal = literal + (tag >> 2) + 1;
        size_t tag_after_copy = in[kind + 1], tag_after_literal = in[(tag >> 2) + 2];
        /* Without this the compiler moves the loads into branches. */
        __asm__(""
                : "+r"(earlier), "+r"(after_copy), "+r"(tag_after_copy), "+r"(literal), "+r"(after_literal),
                  "+r"(tag_after_literal));
        const uint8_t *from = kind ? earlier : literal;
        in = kind ? after_copy : after_literal;
        tag = kind ? tag_after_copy : tag_after_literal;
        for (size_t at = 0; at < eager; at += 16)
            move16(out + at, from + at);
        if (__builtin_expect(length > eager, 0))
            for (size_t at = eager; at < 64; at += 16)
                move16(out + at, from + at);
        out += length;
    }
    s->in = in;
    s->out = out;
}

/* Decodes pairs of a literal and a copy that have 8 bytes together, and returns how many bytes they had. An
 * array of 64-bit numbers consists almost only of them: the lower bytes of a number are new, and its upper bytes those
 * of an earlier one. One load has both tags, and one store writes the number, from which the next pair's load is
 * forwarded. */
static inline size_t decode_pairs(snappy *s)
{
    static const uint64_t literal_bytes[4] = {0xFF, 0xFFFF, 0xFFFFFF, 0xFFFFFFFF};
    const uint8_t *in = s->in;
    uint8_t *start = s->start;
    const size_t first = (size_t)(s->out - start), left = (size_t)(s->in_end - in),
                 room = (size_t)(s->out_end - s->out);
    const size_t last = first + (left < room ? left : room) - 8; /* a pair has at most 8 bytes in the input, too */
    size_t at = first;
    for (; at <= last; at += 8) {
        uint64_t word = mr_bytes_load(in, 8);
        if (word & 0xF3) /* not a literal of 1 to 4 bytes */
            break;
        size_t more = word >> 2 & 3, copy = (word >> 16) >> (2 * word & 63);
        const tag_meaning *meaning = &meanings[copy & 0xFF];
        size_t offset = (copy >> 8 & meaning->mask) + meaning->offset;
        if (more + meaning->length != 7 || offset < 8 || offset > at)
            break;
        uint64_t earlier = mr_bytes_load(start + (at - offset), 8);
        uint64_t number = earlier ^ ((earlier ^ word >> 8) & literal_bytes[more]);
        memcpy(start + at, &number, sizeof number);
        in += more + 3 + (copy & 3);
    }
    s->in = in;
    s->out = start + at;
    return at - first;
}

mr_status mr_snappy_decompress(const uint8_t *in, size_t in_size, uint8_t *out, size_t out_size)
{
    mr_thrift head = {in, in + in_size, MR_OK};
    if (mr_thrift_varint(&head) != out_size || head.status != MR_OK)
        return MR_CORRUPT;
    snappy s = {head.at, head.end, out, out, out + out_size};
    for (size_t pause = 0; s.in < s.in_end;) {
        if (has_slack(&s))
            pause = decode_pairs(&s) >= 64 ? 0 : (2 * pause + 1) % PAUSE_MAX;
        const uint8_t *paused = s.out;
        for (size_t done = 0; done <= pause && s.in < s.in_end; done = (size_t)(s.out - paused)) {
            if (has_slack(&s) && out_size / 5 > in_size / 2) /* what compresses well has many long copies */
                decode_short_elements(&s, pause - done, 32);
            else if (has_slack(&s))
                decode_short_elements(&s, pause - done, 16);
            if (s.in < s.in_end && !decode_element(&s))
                return MR_CORRUPT;
        }
    }
    return s.out == s.out_end ? MR_OK : MR_CORRUPT;
}
