/* Chooses a CPU path; no other file does.
 *
 * mr_dispatch_at(level) returns the function pointers of one level. The caller keeps the pointer and hands it to the
 * kernels. For a level that this build or machine lacks it returns NULL, so that forcing such a path is an error and
 * not a crash.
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

const mr_dispatch *mr_dispatch_at(mr_cpu_level level);

#endif
