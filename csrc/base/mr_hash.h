/* XXH3-64, which assigns keys to partitions, and XXH3-128, which serves as a key's fingerprint.
 *
 * Written from the published specification (xxHash "XXH3 algorithm overview", doc/xxhash_spec.md of the xxHash
 * project). The results equal those of XXH3_64bits_withSeed and XXH3_128bits for every length, whatever the machine's
 * byte order. Most code is scalar because keys are short; the xxhash package computes the checksums of large blocks.
 */
#ifndef MR_HASH_H
#define MR_HASH_H

#include <stddef.h>
#include <stdint.h>

/* Returns the hash of data[0, len). Reads nothing outside it; data may be NULL when len is 0. */
uint64_t mr_hash_xxh3(const uint8_t *data, size_t len, uint64_t seed);

/* Hashes n keys with seed 0. For short keys this is faster than n separate calls, because it groups the keys by length
 * instead of branching on each length. */
void mr_hash_xxh3_all(const uint8_t *const *keys, const size_t *lens, size_t n, uint64_t *hashes);

/* A 128-bit hash. The halves are named as in the xxHash project. */
typedef struct {
    uint64_t low, high;
} mr_hash128;

/* Returns the 128-bit hash of data[0, len) with seed 0. */
mr_hash128 mr_hash_xxh3_128(const uint8_t *data, size_t len);
mr_hash128 mr_hash_xxh3_128_avx2(const uint8_t *data, size_t len); /* for long texts */

#endif
