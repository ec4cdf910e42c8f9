/* The scalar tokenizers, which process 8 bytes per 64-bit word, and the helpers shared by all instruction sets. */
#define MR_TARGET
#include "text/mr_tokenize_impl.h"

#define REPEAT_BYTE(byte) (0x0101010101010101ull * (byte)) /* a word with `byte` in all eight positions */
#define TOP_BITS REPEAT_BYTE(0x80)

/* Sets the top bit of each byte that is >= bound. All bytes of `low` must be below 0x80. */
MR_INLINE uint64_t at_least(uint64_t low, uint64_t bound)
{
    return low + REPEAT_BYTE(0x80 - bound);
}
/* Sets the top bit of each byte that is in [first, last]. All bytes of `low` must be below 0x80. */
MR_INLINE uint64_t between(uint64_t low, uint64_t first, uint64_t last)
{
    return at_least(low, first) & ~at_least(low, last + 1);
}

/* Returns a word with the top bit set in each byte that is not whitespace. */
MR_INLINE uint64_t word_whitespace(uint64_t word)
{
    uint64_t low = word & ~TOP_BITS;
    uint64_t separator = between(low, '\t', '\r') | ~at_least(low ^ REPEAT_BYTE(' '), 1);
    return word | ~separator;
}

/* Returns a word with the top bit set in each byte that is in [A-Za-z0-9_]. */
MR_INLINE uint64_t word_ascii(uint64_t word)
{
    uint64_t low = word & ~TOP_BITS;
    uint64_t letter = between(low | REPEAT_BYTE(0x20), 'a', 'z'); /* folds case: A-Z become a-z */
    uint64_t underscore = ~at_least(low ^ REPEAT_BYTE('_'), 1);
    return (letter | between(low, '0', '9') | underscore) & ~word;
}

/* Returns a word with the top bit set in each byte that is not LF. */
MR_INLINE uint64_t word_lines(uint64_t word)
{
    return at_least((word & ~TOP_BITS) ^ REPEAT_BYTE('\n'), 1) | word;
}

MR_INLINE uint64_t load_word(const uint8_t *from)
{
    uint64_t word;
    memcpy(&word, from, sizeof word);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

/* Moves the top bit of byte k to bit k. The product moves it to bit 56 + k, and no two partial products overlap, so
 * nothing carries. */
MR_INLINE uint64_t gather_top(uint64_t word)
{
    return ((word & TOP_BITS) >> 7) * 0x0102040810204080ull >> 56;
}

/* Returns one bit for each of 64 bytes, set if the byte is not whitespace. */
MR_INLINE uint64_t mask_whitespace(const uint8_t *lane)
{
    uint64_t mask = 0;
    for (int i = 0; i < MR_LANE; i += 8)
        mask |= gather_top(word_whitespace(load_word(lane + i))) << i;
    return mask;
}

/* Returns one bit for each of 64 bytes, set if the byte is in [A-Za-z0-9_]. */
MR_INLINE uint64_t mask_ascii(const uint8_t *lane)
{
    uint64_t mask = 0;
    for (int i = 0; i < MR_LANE; i += 8)
        mask |= gather_top(word_ascii(load_word(lane + i))) << i;
    return mask;
}

/* Returns one bit for each of 64 bytes, set if the byte is not LF. */
MR_INLINE uint64_t mask_lines(const uint8_t *lane)
{
    uint64_t mask = 0;
    for (int i = 0; i < MR_LANE; i += 8)
        mask |= gather_top(word_lines(load_word(lane + i))) << i;
    return mask;
}

/* Writes base + i for each set bit i, and returns their number. The loop counts them itself, because the baseline
 * instruction set has no popcount. */
MR_INLINE uint32_t write_indices(uint16_t *out, uint64_t bits, uint32_t base)
{
    uint32_t written = 0;
    for (; bits; bits &= bits - 1)
        out[written++] = (uint16_t)(base + (uint32_t)__builtin_ctzll(bits));
    return written;
}

void mr_tokenize_whitespace_scalar(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_whitespace, write_indices, 0);
}

void mr_tokenize_ascii_scalar(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_ascii, write_indices, 0);
}

void mr_tokenize_lines_scalar(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_lines, write_indices, 1);
}

int mr_tokenize_is_token(mr_tokenizer tokenizer, uint8_t byte)
{
    if (tokenizer == MR_TOKENIZER_WHITESPACE)
        return !(byte == ' ' || (byte >= '\t' && byte <= '\r'));
    if (tokenizer == MR_TOKENIZER_LINES)
        return byte != '\n';
    uint8_t folded = byte | 0x20;
    return (folded >= 'a' && folded <= 'z') || (byte >= '0' && byte <= '9') || byte == '_';
}

size_t mr_tokenize_skip(mr_tokenize_fn tokenize, const uint8_t *text, size_t len)
{
    mr_token_block block;
    /* Most tokens end within 64 bytes, so the steps start there and double up to a whole block. */
    size_t step = MR_LANE;
    for (size_t pos = 0; pos < len; pos += step, step = step < MR_TOKEN_BLOCK ? step * 2 : step) {
        block.inside = 1;
        tokenize(text + pos, step < len - pos ? step : len - pos, &block);
        if (block.ends)
            return pos + block.end[0];
    }
    return len;
}
