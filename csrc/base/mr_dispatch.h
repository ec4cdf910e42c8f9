/* Selects the CPU path: the kernel implementations for one instruction set. No other file makes this choice.
 *
 * The caller keeps the result of mr_dispatch_at() and passes it to the kernels.
 */
#ifndef MR_DISPATCH_H
#define MR_DISPATCH_H

#include "base/mr_cpu.h"
#include "formats/mr_csv_ends.h"
#include "formats/mr_csv_numbers.h"
#include "base/mr_mask.h"
#include "formats/mr_parquet_bits.h"
#include "text/mr_token_words.h"
#include "text/mr_tokenize.h"

typedef struct {
    mr_tokenize_fn tokenize[MR_TOKENIZERS];
    mr_token_words_fn token_words;
    const struct mr_document_path *document;
    const struct mr_shingles_path *shingles;
    mr_mask_fn mask;
    mr_json_mask_fn mask_json;
    mr_csv_ends_fn csv_ends;
    mr_csv_numbers_fn csv_numbers; /* may be NULL */
    const struct mr_vector *vector;
    mr_unpack_fn unpack;
    const struct mr_quality_path *quality;
} mr_dispatch;

/* Returns the function table for a level. Returns NULL if this build or machine does not support the level, so that
 * forcing it gives an error instead of a crash. */
const mr_dispatch *mr_dispatch_at(mr_cpu_level level);

#endif
