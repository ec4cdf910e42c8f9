/* Merges sorted runs, and combines the records of equal keys. Sums are added. Posting groups are written one after
 * the other, in the order of the runs. States of aggregates are written so, too, and then folded into one. Records of
 * bytes are not combined: those of one key follow each other in the order of the runs.
 *
 * The merge uses a tournament tree of losers (Knuth, TAOCP volume 3, section 5.4.1). The record that wins is replaced
 * by the next one of its run, which is replayed along one path. That takes ceil(log2 k) comparisons of prefix words
 * (mr_key.h); key bytes are compared only where the words are equal. Each node holds the word of its loser, so a path
 * touches at most k / 4 cache lines. A comparison is a conditional move, because the winner is as good as random and
 * a branch would be mispredicted every other time. Runs are numbered; of two equal keys, that of the run with the
 * lower number comes first.
 *
 * The caller gives each run as a chain of blocks of records (mr_record.h), and takes the result from an output
 * buffer, as text lines or as records again. A merge stops where a run is dry (MR_NEED_INPUT: refill run `dry`, with
 * an empty block at its end) or the output is full (MR_NEED_FLUSH), and continues there. The key that is being
 * combined is already in the output, and its value in `value`, so the caller may free a block as soon as it is dry.
 */
#ifndef MR_MERGE_H
#define MR_MERGE_H

#include "base/mr_key.h"
#include "shuffle/mr_record.h"
#include "aggregates/mr_state.h"
#include "base/mr_status.h"

typedef enum {
    MR_EMIT_LINES = 0,   /* key TAB decimal value LF; only for sums */
    MR_EMIT_RECORDS = 1, /* mr_record.h */
    MR_EMIT_NOTHING = 2  /* the merge only counts keys */
} mr_emit;

typedef struct {
    const uint8_t *next, *end; /* the part of the block that is not decoded yet */
    const uint8_t *key;        /* the current record, in the block */
    size_t len;
    int64_t value;
    const uint8_t *group; /* bytes of the value, if it is not a sum */
    size_t group_len;
    uint64_t word; /* word of the key; ~0: the run is at its end */
    int finished;  /* the caller has given the empty block */
} mr_run;

typedef struct {
    uint64_t word; /* current word of the loser's run */
    uint32_t run;
} mr_loser;

typedef struct {
    mr_run *runs;    /* k runs */
    mr_loser *loser; /* k nodes; loser[0] is the winner */
    uint32_t k;
    uint32_t dry;    /* with MR_NEED_INPUT or MR_CORRUPT: the run in question */
    uint32_t primed; /* number of runs that have a current record, until the tree is built */
    int playing;     /* the tree is built */
    int replay;      /* the winner's record was taken; the run must move on and be replayed */
    mr_emit emit;
    mr_value_kind kind;
    int keeps_first;               /* of records with the same key, only that of the first run counts */
    int64_t value_min;             /* keys with a smaller combined sum are dropped */
    const mr_state_folder *folder; /* for states */
    uint32_t changed_from; /* of states: only groups that are in this run, or in one behind it, are written; 0: all */
    int is_changed;        /* the pending record is in one of them */
    int is_group_changed;  /* so is the group to which the pending value of a series belongs */
    uint8_t *out;
    size_t room, done; /* out[0, done) is finished output */
    size_t want;       /* with MR_NEED_FLUSH: bytes that the buffer must have */
    int pending;       /* a key in out[done, ...) is still being combined */
    size_t key_at, key_len;
    size_t group_at, group_end; /* the bytes of the value so far, in out, if it is not a sum */
    size_t folded;              /* the size of states when they were folded last */
    uint64_t key_word;
    int64_t value;
    uint64_t records_in, records_out;
} mr_merge;

/* Prepares a merge of k >= 1 runs. The caller has set runs, loser, k, emit, kind, value_min, out and room, and zeroed
 * the rest. */
void mr_merge_start(mr_merge *merge);

/* Gives run `dry` its next block; size 0 means that the run is at its end. The caller must keep the bytes until the
 * run is dry again. */
void mr_merge_refill(mr_merge *merge, uint32_t run, const uint8_t *block, size_t size);

/* Continues after MR_NEED_FLUSH, when the caller has taken out[0, done). `out` is the same buffer or another one. The
 * mr_merge_pending() bytes of the old buffer that are still pending move to its front. */
void mr_merge_flushed(mr_merge *merge, uint8_t *out, size_t room);

/* Returns the number of bytes of the key, and of its value if that is not a sum, that are still being combined. */
size_t mr_merge_pending(const mr_merge *merge);

/* Runs until the end (MR_OK), a request, or a fault: MR_CORRUPT (run `dry` has a record that does not parse, or keys
 * out of order) or MR_OVERFLOW (a sum left int64). Returns MR_NEED_ROOM after at most `records` input records, so
 * that the caller can handle signals. */
mr_status mr_merge_run(mr_merge *merge, uint64_t records);

#endif
