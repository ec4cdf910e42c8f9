/* XXH3-64 and XXH3-128; the contract is in mr_hash.h.
 *
 * All formulas come from the specification, and headings such as "4 to 8 bytes" match its sections. The method depends
 * on the length: one expression up to 16 bytes, a sum of independent products up to 240 bytes, and above that eight
 * accumulators that consume 64 bytes at a time. If the length is not a multiple of the word size, loads overlap, so no
 * byte outside the data is read and no tail loop is needed.
 *
 * All words of the data and of the secret are little-endian. They are loaded with memcpy, which allows any alignment
 * and compiles to one machine instruction where the machine has it.
 */
#include "base/mr_hash.h"

#include <string.h>

#include "base/mr_cpu.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

enum {
    SECRET_SIZE = 192,
    WORD = 8,
    CHUNK = 16,                                    /* bytes mixed by one multiplication */
    STRIPE = 64,                                   /* bytes accumulated in one step */
    LANES = STRIPE / WORD,                         /* accumulators */
    BLOCK_STRIPES = (SECRET_SIZE - STRIPE) / WORD, /* each stripe advances one word in the secret */
    BLOCK = BLOCK_STRIPES * STRIPE
};

static const uint64_t PRIME32_1 = 0x9E3779B1u;
static const uint64_t PRIME32_2 = 0x85EBCA77u;
static const uint64_t PRIME32_3 = 0xC2B2AE3Du;
static const uint64_t PRIME64_1 = 0x9E3779B185EBCA87u;
static const uint64_t PRIME64_2 = 0xC2B2AE3D27D4EB4Fu;
static const uint64_t PRIME64_3 = 0x165667B19E3779F9u;
static const uint64_t PRIME64_4 = 0x85EBCA77C2B2AE63u;
static const uint64_t PRIME64_5 = 0x27D4EB2F165667C5u;
static const uint64_t PRIME_MX1 = 0x165667919E3779F9u;
static const uint64_t PRIME_MX2 = 0x9FB21C651E98DF25u;

/* clang-format off */
static const uint8_t SECRET[SECRET_SIZE] = {
    0xb8, 0xfe, 0x6c, 0x39, 0x23, 0xa4, 0x4b, 0xbe, 0x7c, 0x01, 0x81, 0x2c, 0xf7, 0x21, 0xad, 0x1c,
    0xde, 0xd4, 0x6d, 0xe9, 0x83, 0x90, 0x97, 0xdb, 0x72, 0x40, 0xa4, 0xa4, 0xb7, 0xb3, 0x67, 0x1f,
    0xcb, 0x79, 0xe6, 0x4e, 0xcc, 0xc0, 0xe5, 0x78, 0x82, 0x5a, 0xd0, 0x7d, 0xcc, 0xff, 0x72, 0x21,
    0xb8, 0x08, 0x46, 0x74, 0xf7, 0x43, 0x24, 0x8e, 0xe0, 0x35, 0x90, 0xe6, 0x81, 0x3a, 0x26, 0x4c,
    0x3c, 0x28, 0x52, 0xbb, 0x91, 0xc3, 0x00, 0xcb, 0x88, 0xd0, 0x65, 0x8b, 0x1b, 0x53, 0x2e, 0xa3,
    0x71, 0x64, 0x48, 0x97, 0xa2, 0x0d, 0xf9, 0x4e, 0x38, 0x19, 0xef, 0x46, 0xa9, 0xde, 0xac, 0xd8,
    0xa8, 0xfa, 0x76, 0x3f, 0xe3, 0x9c, 0x34, 0x3f, 0xf9, 0xdc, 0xbb, 0xc7, 0xc7, 0x0b, 0x4f, 0x1d,
    0x8a, 0x51, 0xe0, 0x4b, 0xcd, 0xb4, 0x59, 0x31, 0xc8, 0x9f, 0x7e, 0xc9, 0xd9, 0x78, 0x73, 0x64,
    0xea, 0xc5, 0xac, 0x83, 0x34, 0xd3, 0xeb, 0xc3, 0xc5, 0x81, 0xa0, 0xff, 0xfa, 0x13, 0x63, 0xeb,
    0x17, 0x0d, 0xdd, 0x51, 0xb7, 0xf0, 0xda, 0x49, 0xd3, 0x16, 0x55, 0x26, 0x29, 0xd4, 0x68, 0x9e,
    0x2b, 0x16, 0xbe, 0x58, 0x7d, 0x47, 0xa1, 0xfc, 0x8f, 0xf8, 0xb8, 0xd1, 0x7a, 0xd0, 0x31, 0xce,
    0x45, 0xcb, 0x3a, 0x8f, 0x95, 0x16, 0x04, 0x28, 0xaf, 0xd7, 0xfb, 0xca, 0xbb, 0x4b, 0x40, 0x7e,
};
/* clang-format on */

/* ---- words ------------------------------------------------------------------------- */

/* Compilers turn each of these two into a single byte-swap instruction. */
static inline uint32_t swap32(uint32_t word)
{
    return word << 24 | (word & 0xFF00u) << 8 | (word >> 8 & 0xFF00u) | word >> 24;
}

static inline uint64_t swap64(uint64_t word)
{
    return (uint64_t)swap32((uint32_t)word) << 32 | swap32((uint32_t)(word >> 32));
}

#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
#define FROM_LITTLE32(word) swap32(word)
#define FROM_LITTLE64(word) swap64(word)
#else
#define FROM_LITTLE32(word) (word)
#define FROM_LITTLE64(word) (word)
#endif

static inline uint32_t load32(const uint8_t *bytes)
{
    uint32_t word;
    memcpy(&word, bytes, sizeof word);
    return FROM_LITTLE32(word);
}

static inline uint64_t load64(const uint8_t *bytes)
{
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
    return FROM_LITTLE64(word);
}

static inline void store64(uint8_t *bytes, uint64_t word)
{
    word = FROM_LITTLE64(word);
    memcpy(bytes, &word, sizeof word);
}

static inline uint64_t rotate64(uint64_t word, int bits)
{
    return word << bits | word >> (64 - bits);
}

/* Returns the full 128-bit product a * b. */
static inline mr_hash128 multiply(uint64_t a, uint64_t b)
{
#if defined(__SIZEOF_INT128__)
    __uint128_t product = (__uint128_t)a * b;
    return (mr_hash128){(uint64_t)product, (uint64_t)(product >> 64)};
#else
    /* Long multiplication in base 2^32. `middle` is at most 3 * (2^32 - 1), so it does not overflow. */
    uint64_t a_low = (uint32_t)a, a_high = a >> 32, b_low = (uint32_t)b, b_high = b >> 32;
    uint64_t low = a_low * b_low, cross1 = a_high * b_low, cross2 = a_low * b_high;
    uint64_t middle = (low >> 32) + (uint32_t)cross1 + (uint32_t)cross2;
    uint64_t high = a_high * b_high + (cross1 >> 32) + (cross2 >> 32) + (middle >> 32);
    return (mr_hash128){middle << 32 | (uint32_t)low, high};
#endif
}

/* Returns the high half of the 128-bit product XOR its low half. */
static inline uint64_t multiply_fold(uint64_t a, uint64_t b)
{
    mr_hash128 product = multiply(a, b);
    return product.low ^ product.high;
}

/* The final mixing step of XXH3. */
static inline uint64_t avalanche(uint64_t hash)
{
    hash = (hash ^ hash >> 37) * PRIME_MX1;
    return hash ^ hash >> 32;
}

/* The final mixing step of the older XXH64, which XXH3 uses for 0 to 3 bytes. */
static inline uint64_t avalanche_xxh64(uint64_t hash)
{
    hash = (hash ^ hash >> 33) * PRIME64_2;
    hash = (hash ^ hash >> 29) * PRIME64_3;
    return hash ^ hash >> 32;
}

/* ---- 0 to 16 bytes: one expression --------------------------------------------------- */

static inline uint64_t hash_0(uint64_t seed)
{
    return avalanche_xxh64(seed ^ load64(SECRET + 56) ^ load64(SECRET + 64));
}

static inline uint64_t hash_1_to_3(const uint8_t *data, size_t len, uint64_t seed)
{
    uint32_t bytes =
        (uint32_t)data[len - 1] | (uint32_t)len << 8 | (uint32_t)data[0] << 16 | (uint32_t)data[len >> 1] << 24;
    return avalanche_xxh64(((load32(SECRET) ^ load32(SECRET + 4)) + seed) ^ bytes);
}

static inline uint64_t hash_4_to_8(const uint8_t *data, size_t len, uint64_t seed)
{
    uint64_t bytes = load32(data + len - 4) | (uint64_t)load32(data) << 32;
    uint64_t flip = (load64(SECRET + 8) ^ load64(SECRET + 16)) - (seed ^ (uint64_t)swap32((uint32_t)seed) << 32);
    uint64_t hash = flip ^ bytes;

    hash = (hash ^ rotate64(hash, 49) ^ rotate64(hash, 24)) * PRIME_MX2;
    hash = (hash ^ ((hash >> 35) + len)) * PRIME_MX2;
    return hash ^ hash >> 28;
}

static inline uint64_t hash_9_to_16(const uint8_t *data, size_t len, uint64_t seed)
{
    uint64_t first = ((load64(SECRET + 24) ^ load64(SECRET + 32)) + seed) ^ load64(data);
    uint64_t last = ((load64(SECRET + 40) ^ load64(SECRET + 48)) - seed) ^ load64(data + len - WORD);

    return avalanche(len + swap64(first) + last + multiply_fold(first, last));
}

/* The paths for longer inputs are not inlined, or short inputs would also pay for their register saves and stack frames
 * (measured: 2.6 instead of 2.3 ns for a 5-byte key on Zen 4). */
#define NOINLINE __attribute__((noinline))

/* ---- 17 to 240 bytes: a sum of products ---------------------------------------------- */

/* Mixes 16 input bytes with 16 bytes of the secret into one word. */
static inline uint64_t mix_chunk(const uint8_t *chunk, const uint8_t *secret, uint64_t seed)
{
    return multiply_fold(load64(chunk) ^ (load64(secret) + seed),
                         load64(chunk + WORD) ^ (load64(secret + WORD) - seed));
}

/* Hashes 17 to 128 bytes, taking chunks from both ends inward until they meet or overlap. The specification goes
 * outward, which gives the same sum. */
NOINLINE static uint64_t hash_17_to_128(const uint8_t *data, size_t len, uint64_t seed)
{
    uint64_t sum = len * PRIME64_1;
    const uint8_t *front = data, *back = data + len - CHUNK, *secret = SECRET;
    size_t pairs = (len - 1) / (2 * CHUNK) + 1;

    for (; pairs > 0; pairs--, front += CHUNK, back -= CHUNK, secret += 2 * CHUNK) {
        sum += mix_chunk(front, secret, seed);
        sum += mix_chunk(back, secret + CHUNK, seed);
    }
    return avalanche(sum);
}

/* Hashes 129 to 240 bytes. Sums the first eight chunks and mixes the sum, then adds the remaining whole chunks (with
 * the secret offset by 3 bytes) and the last 16 bytes. */
NOINLINE static uint64_t hash_129_to_240(const uint8_t *data, size_t len, uint64_t seed)
{
    uint64_t sum = len * PRIME64_1;
    size_t chunks = len / CHUNK;

    for (size_t i = 0; i < 8; i++)
        sum += mix_chunk(data + i * CHUNK, SECRET + i * CHUNK, seed);
    sum = avalanche(sum);
    for (size_t i = 8; i < chunks; i++)
        sum += mix_chunk(data + i * CHUNK, SECRET + 3 + (i - 8) * CHUNK, seed);
    return avalanche(sum + mix_chunk(data + len - CHUNK, SECRET + 119, seed));
}

/* ---- above 240 bytes: eight accumulators ----------------------------------------------- */

/* Adds one 64-byte stripe of input to the eight XXH3 accumulators. */
static inline void accumulate_stripe(uint64_t lane[LANES], const uint8_t *stripe, const uint8_t *secret)
{
    for (int i = 0; i < LANES; i++) {
        uint64_t word = load64(stripe + i * WORD), key = word ^ load64(secret + i * WORD);

        lane[i ^ 1] += word;
        lane[i] += (uint64_t)(uint32_t)key * (key >> 32);
    }
}

typedef void stripes_fn(uint64_t lane[LANES], const uint8_t *data, size_t stripes, const uint8_t *secret);

/* Accumulates consecutive stripes of one block. Stripe n uses the secret starting at word n. */
static inline void accumulate_stripes(uint64_t lane[LANES], const uint8_t *data, size_t stripes, const uint8_t *secret)
{
    for (size_t n = 0; n < stripes; n++)
        accumulate_stripe(lane, data + n * STRIPE, secret + n * WORD);
}

/* Scrambles the accumulators at the end of a block. */
static inline void scramble(uint64_t lane[LANES], const uint8_t *secret)
{
    for (int i = 0; i < LANES; i++)
        lane[i] = (lane[i] ^ lane[i] >> 47 ^ load64(secret + i * WORD)) * PRIME32_1;
}

/* Combines the accumulators into a 64-bit hash, starting from `sum`. */
static inline uint64_t merge_accumulators(const uint64_t lane[LANES], const uint8_t *secret, uint64_t sum)
{
    for (int i = 0; i < LANES; i += 2)
        sum += multiply_fold(lane[i] ^ load64(secret + i * WORD), lane[i + 1] ^ load64(secret + (i + 1) * WORD));
    return avalanche(sum);
}

/* Derives the secret for a seeded hash from the default secret. */
static void derive_secret(uint8_t secret[SECRET_SIZE], uint64_t seed)
{
    for (int i = 0; i < SECRET_SIZE; i += 2 * WORD) {
        store64(secret + i, load64(SECRET + i) + seed);
        store64(secret + i + WORD, load64(SECRET + i + WORD) - seed);
    }
}

/* Initializes the accumulators and adds the whole input to them. The last block is not scrambled, even if it is full.
 * The last stripe is always the last 64 bytes, and may overlap the previous stripe. */
static inline void accumulate_input(uint64_t lane[LANES], const uint8_t *data, size_t len, const uint8_t *secret,
                                    stripes_fn accumulate)
{
    const uint64_t initial[LANES] = {PRIME32_3, PRIME64_1, PRIME64_2, PRIME64_3,
                                     PRIME64_4, PRIME32_2, PRIME64_5, PRIME32_1};
    const uint8_t *last_stripe = data + len - STRIPE;
    size_t remaining = len;

    memcpy(lane, initial, sizeof initial);
    for (; remaining > BLOCK; remaining -= BLOCK, data += BLOCK) {
        accumulate(lane, data, BLOCK_STRIPES, secret);
        scramble(lane, secret + SECRET_SIZE - STRIPE);
    }
    accumulate(lane, data, (remaining - 1) / STRIPE, secret);
    accumulate(lane, last_stripe, 1, secret + SECRET_SIZE - STRIPE - 7);
}

/* Returns the 64-bit hash of more than 240 bytes with the given secret. */
static uint64_t hash_stripes(const uint8_t *data, size_t len, const uint8_t *secret)
{
    uint64_t lane[LANES];

    accumulate_input(lane, data, len, secret, accumulate_stripes);
    return merge_accumulators(lane, secret + 11, len * PRIME64_1);
}

NOINLINE static uint64_t hash_from_241(const uint8_t *data, size_t len, uint64_t seed)
{
    uint8_t secret[SECRET_SIZE];

    if (seed == 0)
        return hash_stripes(data, len, SECRET);
    derive_secret(secret, seed);
    return hash_stripes(data, len, secret);
}

/* Returns the XXH3-64 hash of data[0, len). Short lengths are tested first, because most keys are short words of text.
 */
uint64_t mr_hash_xxh3(const uint8_t *data, size_t len, uint64_t seed)
{
    if (len <= 16) {
        if (len > 8)
            return hash_9_to_16(data, len, seed);
        if (len >= 4)
            return hash_4_to_8(data, len, seed);
        return len ? hash_1_to_3(data, len, seed) : hash_0(seed);
    }
    if (len <= 128)
        return hash_17_to_128(data, len, seed);
    if (len <= 240)
        return hash_129_to_240(data, len, seed);
    return hash_from_241(data, len, seed);
}

/* Classifies up to 32 lengths. Sets bit i of the result if lens[i] is 4 to 8, and bit 32 + i if it is 9 to 16. */
static inline uint64_t classify_lengths(const size_t *lens, size_t n)
{
#define MIDDLE ((uint64_t)1 << 32)
    static const uint64_t bit_of[18] = {
        0, 0, 0, 0, 1, 1, 1, 1, 1, MIDDLE, MIDDLE, MIDDLE, MIDDLE, MIDDLE, MIDDLE, MIDDLE, MIDDLE, 0,
    };
#undef MIDDLE
    uint64_t masks = 0;
#pragma GCC unroll 4
    for (size_t i = n; i--;)
        masks = 2 * masks + bit_of[lens[i] < 17 ? lens[i] : 17];
    return masks;
}

void mr_hash_xxh3_all(const uint8_t *const *keys, const size_t *lens, size_t n, uint64_t *hashes)
{
    /* For each group of 64 keys, build one bit mask per length class, then hash each class in its own loop. */
    for (size_t first = 0; first < n; first += 64) {
        const size_t count = n - first < 64 ? n - first : 64;
        const uint64_t front = classify_lengths(lens + first, count < 32 ? count : 32);
        const uint64_t back = count > 32 ? classify_lengths(lens + first + 32, count - 32) : 0;
        uint64_t keys_4_to_8 = (front & UINT32_MAX) | back << 32;
        uint64_t keys_9_to_16 = front >> 32 | (back & ~(uint64_t)UINT32_MAX);
        uint64_t other_keys = UINT64_MAX >> (64 - count);
        for (other_keys ^= keys_4_to_8 | keys_9_to_16; keys_4_to_8; keys_4_to_8 &= keys_4_to_8 - 1) {
            size_t i = first + (size_t)__builtin_ctzll(keys_4_to_8);
            hashes[i] = hash_4_to_8(keys[i], lens[i], 0);
        }
        for (; keys_9_to_16; keys_9_to_16 &= keys_9_to_16 - 1) {
            size_t i = first + (size_t)__builtin_ctzll(keys_9_to_16);
            hashes[i] = hash_9_to_16(keys[i], lens[i], 0);
        }
        for (; other_keys; other_keys &= other_keys - 1) {
            size_t i = first + (size_t)__builtin_ctzll(other_keys);
            hashes[i] = mr_hash_xxh3(keys[i], lens[i], 0);
        }
    }
}

/* ---- XXH3-128 ------------------------------------------------------------------------------ */

static inline mr_hash128 hash128_1_to_3(const uint8_t *data, size_t len)
{
    uint32_t bytes =
        (uint32_t)data[len - 1] | (uint32_t)len << 8 | (uint32_t)data[0] << 16 | (uint32_t)data[len >> 1] << 24;
    uint32_t rotated = swap32(bytes);

    rotated = rotated << 13 | rotated >> 19;
    return (mr_hash128){avalanche_xxh64(load32(SECRET) ^ load32(SECRET + 4) ^ bytes),
                        avalanche_xxh64(load32(SECRET + 8) ^ load32(SECRET + 12) ^ rotated)};
}

static inline mr_hash128 hash128_4_to_8(const uint8_t *data, size_t len)
{
    uint64_t bytes = load32(data) | (uint64_t)load32(data + len - 4) << 32;
    mr_hash128 hash = multiply(bytes ^ load64(SECRET + 16) ^ load64(SECRET + 24), PRIME64_1 + (len << 2));

    hash.high += hash.low << 1;
    hash.low ^= hash.high >> 3;
    hash.low = (hash.low ^ hash.low >> 35) * PRIME_MX2;
    hash.low ^= hash.low >> 28;
    hash.high = avalanche(hash.high);
    return hash;
}

static inline mr_hash128 hash128_9_to_16(const uint8_t *data, size_t len)
{
    uint64_t first = load64(data), last = load64(data + len - WORD);
    mr_hash128 sum = multiply(first ^ last ^ load64(SECRET + 32) ^ load64(SECRET + 40), PRIME64_1);

    sum.low += (uint64_t)(len - 1) << 54;
    last ^= load64(SECRET + 48) ^ load64(SECRET + 56);
    sum.high += last + (uint64_t)(uint32_t)last * (PRIME32_2 - 1);
    sum.low ^= swap64(sum.high);

    mr_hash128 hash = multiply(sum.low, PRIME64_2);
    return (mr_hash128){avalanche(hash.low), avalanche(hash.high + sum.high * PRIME64_2)};
}

/* Mixes two 16-byte chunks into a 128-bit sum. Each half gets the product of one chunk and the words of the other. */
static inline void mix_pair(mr_hash128 *sum, const uint8_t *a, const uint8_t *b, const uint8_t *secret, uint64_t seed)
{
    sum->low = (sum->low + mix_chunk(a, secret, seed)) ^ (load64(b) + load64(b + WORD));
    sum->high = (sum->high + mix_chunk(b, secret + CHUNK, seed)) ^ (load64(a) + load64(a + WORD));
}

static inline mr_hash128 hash128_finalize(mr_hash128 sum, size_t len)
{
    uint64_t high = sum.low * PRIME64_1 + sum.high * PRIME64_4 + len * PRIME64_2;
    return (mr_hash128){avalanche(sum.low + sum.high), 0 - avalanche(high)};
}

/* Hashes 17 to 128 bytes, from the middle chunks outward. Unlike in the 64-bit hash, the order matters. */
NOINLINE static mr_hash128 hash128_17_to_128(const uint8_t *data, size_t len)
{
    mr_hash128 sum = {len * PRIME64_1, 0};

    for (size_t pair = (len - 1) / (2 * CHUNK) + 1; pair-- > 0;)
        mix_pair(&sum, data + pair * CHUNK, data + len - (pair + 1) * CHUNK, SECRET + 2 * pair * CHUNK, 0);
    return hash128_finalize(sum, len);
}

NOINLINE static mr_hash128 hash128_129_to_240(const uint8_t *data, size_t len)
{
    mr_hash128 sum = {len * PRIME64_1, 0};
    size_t pairs = len / (2 * CHUNK);

    for (size_t i = 0; i < 4; i++)
        mix_pair(&sum, data + 2 * i * CHUNK, data + (2 * i + 1) * CHUNK, SECRET + 2 * i * CHUNK, 0);
    sum = (mr_hash128){avalanche(sum.low), avalanche(sum.high)};
    for (size_t i = 4; i < pairs; i++)
        mix_pair(&sum, data + 2 * i * CHUNK, data + (2 * i + 1) * CHUNK, SECRET + 3 + 2 * (i - 4) * CHUNK, 0);
    mix_pair(&sum, data + len - CHUNK, data + len - 2 * CHUNK, SECRET + 103, 0);
    return hash128_finalize(sum, len);
}

NOINLINE static mr_hash128 hash128_from_241(const uint8_t *data, size_t len, stripes_fn accumulate)
{
    uint64_t lane[LANES];

    accumulate_input(lane, data, len, SECRET, accumulate);
    return (mr_hash128){merge_accumulators(lane, SECRET + 11, len * PRIME64_1),
                        merge_accumulators(lane, SECRET + SECRET_SIZE - STRIPE - 11, ~(len * PRIME64_2))};
}

mr_hash128 mr_hash_xxh3_128(const uint8_t *data, size_t len)
{
    if (len > 240)
        return hash128_from_241(data, len, accumulate_stripes);
    if (len > 16)
        return len <= 128 ? hash128_17_to_128(data, len) : hash128_129_to_240(data, len);
    if (len > 8)
        return hash128_9_to_16(data, len);
    if (len >= 4)
        return hash128_4_to_8(data, len);
    if (len)
        return hash128_1_to_3(data, len);
    return (mr_hash128){avalanche_xxh64(load64(SECRET + 64) ^ load64(SECRET + 72)),
                        avalanche_xxh64(load64(SECRET + 80) ^ load64(SECRET + 88))};
}

#if defined(__x86_64__)
/* Adds consecutive 64-byte stripes of input to the eight XXH3 accumulators, four accumulators at a time. */
MR_TARGET_AVX2 static void accumulate_stripes_avx2(uint64_t lane[LANES], const uint8_t *data, size_t stripes,
                                                   const uint8_t *secret)
{
    for (int first = 0; first < LANES; first += 4) {
        __m256i sums = _mm256_loadu_si256((const __m256i *)(lane + first)), words = _mm256_setzero_si256();
        for (size_t n = 0; n < stripes; n++) {
            __m256i word = _mm256_loadu_si256((const __m256i *)(data + n * STRIPE + first * WORD));
            __m256i key =
                _mm256_xor_si256(word, _mm256_loadu_si256((const __m256i *)(secret + n * WORD + first * WORD)));
            sums = _mm256_add_epi64(sums, _mm256_mul_epu32(key, _mm256_srli_epi64(key, 32)));
            words = _mm256_add_epi64(words, word);
        }
        /* Each lane also gets the sum of its neighbor's input words; 0x4E swaps adjacent lanes. */
        _mm256_storeu_si256((__m256i *)(lane + first), _mm256_add_epi64(sums, _mm256_shuffle_epi32(words, 0x4E)));
    }
}

mr_hash128 mr_hash_xxh3_128_avx2(const uint8_t *data, size_t len)
{
    return len > 240 ? hash128_from_241(data, len, accumulate_stripes_avx2) : mr_hash_xxh3_128(data, len);
}
#endif
