#include "base/mr_dispatch.h"

#include "analytic/mr_frame_sums.h"
#include "corpus/mr_document.h"
#include "corpus/mr_quality_text.h"
#include "corpus/mr_shingles.h"
#include "expr/mr_vector.h"
#include "text/mr_runs.h"
#include "text/mr_sequences.h"

static const mr_dispatch scalar = {
    .tokenize = {mr_tokenize_whitespace_scalar, mr_tokenize_ascii_scalar, mr_tokenize_lines_scalar},
    .token_words = mr_token_words_scalar,
    .document = &mr_document_scalar,
    .shingles = &mr_shingles_scalar,
    .mask = mr_mask_scalar,
    .mask_json = mr_mask_json_scalar,
    .csv_ends = mr_csv_ends_scalar,
    .unpack = mr_unpack_scalar,
    .vector = &mr_vector_scalar,
    .quality = &mr_quality_scalar,
};
#if defined(__aarch64__)
static const mr_dispatch neon = {
    .tokenize = {mr_tokenize_whitespace_neon, mr_tokenize_ascii_neon, mr_tokenize_lines_neon},
    .token_words = mr_token_words_scalar,
    .document = &mr_document_scalar,
    .shingles = &mr_shingles_scalar,
    .mask = mr_mask_neon,
    .mask_json = mr_mask_json_neon,
    .csv_ends = mr_csv_ends_scalar,
    .unpack = mr_unpack_scalar,
    .vector = &mr_vector_scalar,
    .quality = &mr_quality_scalar,
};
#elif defined(__x86_64__)
static const mr_dispatch avx2 = {
    .tokenize = {mr_tokenize_whitespace_avx2, mr_tokenize_ascii_avx2, mr_tokenize_lines_avx2},
    .token_words = mr_token_words_avx2,
    .document = &mr_document_avx2,
    .shingles = &mr_shingles_avx2,
    .mask = mr_mask_avx2,
    .mask_json = mr_mask_json_avx2,
    .csv_ends = mr_csv_ends_avx2,
    .vector = &mr_vector_avx2,
    .csv_numbers = mr_csv_numbers_avx2,
    .unpack = mr_unpack_avx2,
    .quality = &mr_quality_avx2,
};
static const mr_dispatch avx512 = {
    .tokenize = {mr_tokenize_whitespace_avx512, mr_tokenize_ascii_avx512, mr_tokenize_lines_avx512},
    .token_words = mr_token_words_avx2,
    .document = &mr_document_avx2,
    .shingles = &mr_shingles_avx2,
    .mask = mr_mask_avx512,
    .mask_json = mr_mask_json_avx512,
    .csv_ends = mr_csv_ends_avx512,
    .vector = &mr_vector_avx512,
    .csv_numbers = mr_csv_numbers_avx2,
    .unpack = mr_unpack_avx2,
    .quality = &mr_quality_avx2,
};
#endif

const mr_dispatch *mr_dispatch_at(mr_cpu_level level)
{
    if ((unsigned)level >= MR_CPU_LEVELS || !(mr_cpu_available() >> level & 1))
        return 0;
    switch (level) {
#if defined(__aarch64__)
    case MR_CPU_NEON:
        return &neon;
#elif defined(__x86_64__)
    case MR_CPU_AVX2:
        return &avx2;
    case MR_CPU_AVX512:
        return &avx512;
#endif
    default:
        return &scalar;
    }
}

mr_frame_sums_fn mr_dispatch_frame_sums(const mr_dispatch *path)
{
#if defined(__x86_64__)
    if (path != &scalar)
        return path == &avx512 ? mr_frame_sums_avx512 : mr_frame_sums_avx2;
#endif
    return mr_frame_sums_scalar;
}

mr_runs_fn mr_dispatch_runs(const mr_dispatch *path)
{
#if defined(__aarch64__)
    if (path != &scalar)
        return mr_runs_write_neon;
#elif defined(__x86_64__)
    if (path != &scalar)
        return mr_runs_write_avx2;
#endif
    return mr_runs_write_scalar;
}

mr_probe_fn mr_dispatch_probe(const mr_dispatch *path)
{
#if defined(__x86_64__)
    if (path != &scalar)
        return mr_sequences_probe_avx2;
#endif
    (void)path;
    return 0;
}
