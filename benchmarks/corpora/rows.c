/* rows csv|jsonl|users ROWS SEED > FILE: rows of a key k, a fraction v and a whole number n, 20 bytes each as CSV.
 *
 * k is a whole number below 100,000 and n one below 1,000,000, each as likely. v is normal with mean 100 and standard
 * deviation 40, with at most three decimals and none that is a zero at the end. Its normal number is a sum of twelve
 * uniform ones, the oldest way to make one (no value is beyond six deviations), for that needs whole numbers only.
 *
 * The form `users` is CSV with a text for a key: `user_` and then k.
 */
#include "random_words.h"

#include <string.h>

#define KEYS 100000u
#define NUMBERS 1000000u
#define MEAN 100000     /* of v, in thousandths, ... */
#define DEVIATION 40000 /* ... as this is */
#define TERMS 12u       /* their sum has a standard deviation of 1 where each is below 1, and a mean of 6 */

static const char *const CSV[] = {"", ",", ",", "\n"}, *const JSONL[] = {"{\"k\":", ",\"v\":", ",\"n\":", "}\n"};
static const char *const USERS[] = {"user_", ",", ",", "\n"};

/* v in thousandths, of terms of 16 bits, each taken for the middle of its interval. */
static int32_t draw_thousandths(rng *r)
{
    uint64_t sum = 0;
    for (uint32_t word = 0; word < TERMS / 4; word++)
        for (uint64_t bits = rng_next(r), term = 0; term < 4; term++, bits >>= 16)
            sum += bits & 0xffff;
    return (int32_t)(((2 * sum + TERMS) * DEVIATION) >> 17) + MEAN - (int32_t)(TERMS / 2 * DEVIATION);
}

int main(int argc, char **argv)
{
    int has_text_key = argc == 4 && !strcmp(argv[1], "users");
    int is_csv = has_text_key || (argc == 4 && !strcmp(argv[1], "csv"));
    if (argc != 4 || (!is_csv && strcmp(argv[1], "jsonl"))) {
        fprintf(stderr, "usage: rows csv|jsonl|users ROWS SEED > FILE\n");
        return 2;
    }
    const char *const *around = has_text_key ? USERS : is_csv ? CSV : JSONL;
    corpus c = corpus_open("0");
    rng r = rng_seed(strtoull(argv[3], NULL, 10));
    if (is_csv)
        c.used = (size_t)(put_text((char *)c.buffer, "k,v,n\n") - (char *)c.buffer);
    for (uint64_t rows = strtoull(argv[2], NULL, 10); rows; rows--) {
        corpus_make_room(&c);
        char *at = put_text((char *)c.buffer + c.used, around[0]);
        at = put_text(put_number(at, rng_below(&r, KEYS)), around[1]);
        at = put_text(put_fraction(at, draw_thousandths(&r), 1000), around[2]);
        at = put_text(put_number(at, rng_below(&r, NUMBERS)), around[3]);
        c.used = (size_t)(at - (char *)c.buffer);
    }
    corpus_flush(&c);
    free(c.buffer);
    return 0;
}
