/* Finds any of a few sequences of byte sets: literals, literals in any case, and patterns such as [0-9]{3}-[0-9]{4}.
 *
 * A sequence that matches n bytes has n + 2 positions. The first and the last are conditions on the bytes around the
 * match, which express ^, $, \< and the like.
 *
 * For each position and byte value, a table has one bit per sequence that accepts it, so one pass verifies all
 * sequences at an offset. Probes select the candidate offsets: the three positions whose sets are rarest in a sample of
 * the text are tested for 32 offsets at once, with one table lookup per nibble. The eight bits of a table entry stand
 * for groups of sequences, as in Hyperscan's Teddy matcher. If even these sets are common, filters test the other
 * positions with vectors too. The search takes at most MR_SEQUENCE_POSITIONS steps per byte.
 */
#ifndef MR_SEQUENCES_H
#define MR_SEQUENCES_H

#include "base/mr_dispatch.h"
#include "text/mr_finder.h"

#define MR_SEQUENCES_MAX 64       /* one bit per sequence in a uint64_t */
#define MR_SEQUENCE_POSITIONS 130 /* 128 bytes of a match, and one byte on each side */
#define MR_SEQUENCE_PROBES 3      /* positions that are tested at every offset */

/* Two nibble-indexed shuffle tables that test the byte at one position of the sequences. */
typedef struct {
    size_t position;
    uint8_t first[16], second[16];
} mr_probe;

typedef struct mr_sequences mr_sequences;

/* Searches from offset *from (at least 1) for as long as whole vectors fit. Returns whether there is a match, like
 * mr_finder.find. If there is none, sets *from to the first untested offset. */
typedef int (*mr_probe_fn)(const mr_sequences *sequences, mr_string text, size_t *from, int is_longest,
                           mr_match *match);

/* Zeroed memory is an empty set of sequences. */
struct mr_sequences {
    mr_probe_fn probe; /* NULL if there is no vector implementation */
    size_t count;
    size_t shared_positions; /* positions in the shortest sequence; only these can be probed */
    size_t filter_count;
    mr_probe probes[MR_SEQUENCE_PROBES];     /* the groups that accept each low nibble, and each high nibble */
    mr_probe filters[MR_SEQUENCE_POSITIONS]; /* by low nibble, a bit per high nibble: 0 to 7, and 8 to 15 */
    uint64_t ending[MR_SEQUENCE_POSITIONS];  /* by position, the sequences that end there */
    uint64_t accepting[MR_SEQUENCE_POSITIONS][256];
};

/* Adds a sequence of 2 to MR_SEQUENCE_POSITIONS sets. Only the first and the last may have LF. */
void mr_sequences_add(mr_sequences *sequences, const uint8_t *sets, size_t positions);

/* Chooses the pattern positions that a search tests first (the probes): those whose bytes are rarest in a sample of the
 * text. The sample may be empty. Must be called before the first search. */
void mr_sequences_tune(mr_sequences *sequences, mr_string sample);

/* Finds the next match of any sequence in an mr_sequences; implements mr_finder.find. */
int mr_sequences_find(const void *sequences, mr_string text, size_t from, int is_longest, mr_match *match);

mr_probe_fn mr_dispatch_probe(const mr_dispatch *path); /* in mr_dispatch.c */

#if defined(__x86_64__)
int mr_sequences_probe_avx2(const mr_sequences *sequences, mr_string text, size_t *from, int is_longest,
                            mr_match *match);
#endif

#endif
