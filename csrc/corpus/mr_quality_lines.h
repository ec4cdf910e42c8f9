/* Applies the line rules of C4 to a document, and measures the lines that are left. */
#ifndef MR_QUALITY_LINES_H
#define MR_QUALITY_LINES_H

#include "corpus/mr_quality.h"
#include "corpus/mr_quality_text.h"

/* Copies the kept lines to `out` unless it is NULL, and returns their size. Sets the statistics from
 * MR_QUALITY_LOREM_IPSUM on, but may stop counting sentences when there are enough. Needs scan(). */
uint32_t mr_quality_filter_lines(const mr_quality_text *text, const mr_quality_line_rules *rules,
                                 double enough_sentences, uint8_t *out, double *statistics);

#endif
