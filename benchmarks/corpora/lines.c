/* lines BYTES SEED > FILE: lines of 100 bytes, the record size of the Sort Benchmark: 99 random characters and a
 * newline.
 *
 * The 64 characters include no blank, quote or separator, so every peer reads a line as one field.
 */
#include "random_words.h"

#define WORDS_PER_LINE 11
#define CHARACTERS_PER_WORD 9 /* of a random 64-bit word, six bits each */

static const char ALPHABET[] = "+/0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: lines BYTES SEED > FILE\n");
        return 2;
    }
    corpus c = corpus_open(argv[1]);
    rng r = rng_seed(strtoull(argv[2], NULL, 10));
    while (corpus_wants_line(&c)) {
        uint8_t *at = c.buffer + c.used;
        for (int word = 0; word < WORDS_PER_LINE; word++)
            for (uint64_t bits = rng_next(&r), i = 0; i < CHARACTERS_PER_WORD; i++, bits >>= 6)
                *at++ = (uint8_t)ALPHABET[bits & 63];
        *at++ = '\n';
        c.used = (size_t)(at - c.buffer);
    }
    corpus_flush(&c);
    free(c.buffer);
    return 0;
}
