/* Applies the line rules of the C4 corpus to a document, and measures the remaining lines. */
#ifndef MR_QUALITY_LINES_H
#define MR_QUALITY_LINES_H

#include "corpus/mr_quality.h"
#include "corpus/mr_quality_text.h"

/* Copies the lines that pass the rules to `out`, unless it is NULL, and returns their total size. Sets
 * MR_QUALITY_LOREM_IPSUM and all later statistics, but may stop counting sentences at `sentence_limit`. Requires
 * scan(). */
uint32_t mr_quality_filter_lines(const mr_quality_text *text, const mr_quality_line_rules *rules, double sentence_limit,
                                 uint8_t *out, double *statistics);

#endif
