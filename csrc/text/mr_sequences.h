/* Finds any of a few sequences of byte sets: literals, literals in any case, and patterns such as [0-9]{3}-[0-9]{4}.
 *
 * A sequence that matches n bytes has n + 2 positions. The first and the last are conditions on the bytes around the
 * match, which express ^, $, \< and the like.
 *
 * A table has, for each position and byte, a bit for each sequence that accepts it, so one pass verifies all sequences
 * at an offset. Probes choose the offsets: the three positions whose sets are rarest in a sample of the text are tested
 * for 32 offsets at once, by a table lookup for each half of a byte. The eight bits of an entry tell groups of
 * sequences apart, as in the Teddy matcher of Hyperscan. If even these sets are common, the other positions are tested
 * in vectors too. The time is at most MR_SEQUENCE_POSITIONS steps for each byte.
 */
#ifndef MR_SEQUENCES_H
#define MR_SEQUENCES_H

#include "base/mr_dispatch.h"
#include "text/mr_finder.h"

#define MR_SEQUENCES_MAX 64
#define MR_SEQUENCE_POSITIONS 130
#define MR_SEQUENCE_PROBES 3

/* Two tables that a vector instruction indexes by four bits of a byte. */
typedef struct {
    size_t position;
    uint8_t first[16], second[16];
} mr_probe;

typedef struct mr_sequences mr_sequences;

/* Tests the offsets from *from on, which is not 0, as far as whole vectors fit. Returns as mr_finder does. If there is
 * no match, *from is the first offset that it has not tested. */
typedef int (*mr_probe_fn)(const mr_sequences *sequences, mr_string text, size_t *from, int is_longest,
                           mr_match *match);

/* Zeroed memory is an empty set of sequences. */
struct mr_sequences {
    mr_probe_fn probe; /* NULL: no vectors */
    size_t count;
    size_t shared_positions; /* of the shortest sequence; only these can be probed */
    size_t filter_count;
    mr_probe probes[MR_SEQUENCE_PROBES];     /* the groups that accept the low half of a byte, and the high half */
    mr_probe filters[MR_SEQUENCE_POSITIONS]; /* by the low half, a bit for each high half: 0 to 7, and 8 to 15 */
    uint64_t ending[MR_SEQUENCE_POSITIONS];  /* the sequences whose last position this is */
    uint64_t accepting[MR_SEQUENCE_POSITIONS][256];
};

/* Adds a sequence of 2 to MR_SEQUENCE_POSITIONS sets. Only the first and the last may have LF. */
void mr_sequences_add(mr_sequences *sequences, const uint8_t *sets, size_t positions);

/* Chooses the probes for text like a sample, which may be empty. It must be called before the first search. */
void mr_sequences_tune(mr_sequences *sequences, mr_string sample);

/* See mr_finder. */
int mr_sequences_find(const void *sequences, mr_string text, size_t from, int is_longest, mr_match *match);

mr_probe_fn mr_dispatch_probe(const mr_dispatch *path); /* in mr_dispatch.c */

#if defined(__x86_64__)
int mr_sequences_probe_avx2(const mr_sequences *sequences, mr_string text, size_t *from, int is_longest,
                            mr_match *match);
#endif

#endif
