/* Merges k sorted runs, and combines the records of equal keys.
 *
 * Sums are added. Posting groups are concatenated in run order. Aggregate states are concatenated and then folded into
 * one set of states. Bytes records are not combined: the records of one key are emitted in run order.
 *
 * The merge uses a tournament tree of losers (Knuth, TAOCP volume 3, section 5.4.1). The winning record is replaced by
 * the next record of its run, which replays the matches on the path to the root. That takes ceil(log2 k) comparisons of
 * prefix words (mr_key.h); key bytes are compared only if the words are equal. Each node caches its loser's word, so a
 * path touches at most k / 4 cache lines. Comparisons are branch-free, because the winner is nearly random and a branch
 * would be mispredicted half of the time. For equal keys, the run with the lower number wins.
 *
 * The caller supplies each run as a sequence of blocks of records (mr_record.h), and reads text lines or records from
 * an output buffer. The merge pauses when a run's block is exhausted (MR_NEED_INPUT: refill run `dry`, with an empty
 * block if it has ended) or the output is full (MR_NEED_FLUSH), and resumes on the next call. The pending key, which is
 * still being combined, and its value have already been copied, so the caller may free a block as soon as it is
 * exhausted.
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
    uint64_t word; /* prefix word of the key, or ~0 once the run has ended */
    int finished;  /* the caller has supplied the final, empty block */
} mr_run;

typedef struct {
    uint64_t word; /* current word of the loser's run */
    uint32_t run;
} mr_loser;

typedef struct {
    mr_run *runs;    /* k runs */
    mr_loser *loser; /* k nodes; loser[0] is the winner */
    uint32_t k;
    uint32_t dry;    /* on MR_NEED_INPUT or MR_CORRUPT: the run that needs input or is corrupt */
    uint32_t primed; /* number of runs that have a current record, until the tree is built */
    int playing;     /* the tree is built */
    int replay;      /* the winner's record was consumed; its run must advance and replay its matches */
    mr_emit emit;
    mr_value_kind kind;
    int keeps_first;               /* for equal keys, keep only the record of the first run */
    int64_t value_min;             /* keys with a smaller combined sum are dropped */
    const mr_state_folder *folder; /* for states */
    uint32_t changed_from; /* for states: write only groups that occur in this run or a later run; 0 writes all */
    int is_changed;        /* the pending key occurs in such a run */
    int is_group_changed;  /* `is_changed` of the latest group, which also applies to its series values */
    uint8_t *out;
    size_t room, done; /* capacity of `out`; out[0, done) is finished output */
    size_t want;       /* on MR_NEED_FLUSH: the capacity that `out` needs */
    int pending;       /* a key in out[done, ...) is still being combined */
    size_t key_at, key_len;
    size_t group_at, group_end; /* range of the pending value in `out`, unless it is a sum */
    size_t folded;              /* size of the pending states after they were last folded */
    uint64_t key_word;
    int64_t value;
    uint64_t records_in, records_out;
} mr_merge;

/* Prepares a merge of k >= 1 runs. The caller has set runs, loser, k, emit, kind, value_min, out and room, and zeroed
 * the rest. */
void mr_merge_start(mr_merge *merge);

/* Supplies a run's next block; size 0 ends the run. The block must stay valid until the run needs input again. */
void mr_merge_refill(mr_merge *merge, uint32_t run, const uint8_t *block, size_t size);

/* Resumes after MR_NEED_FLUSH, once the caller has consumed out[0, done). Moves the mr_merge_pending() unfinished bytes
 * to the front of `out`, which may be the same buffer or a new one. */
void mr_merge_flushed(mr_merge *merge, uint8_t *out, size_t capacity);

/* Returns the output bytes of the record that is still being combined: its key, and its value unless that is a sum. */
size_t mr_merge_pending(const mr_merge *merge);

/* Merges until all runs end (MR_OK), or until it needs input or a flush.
 *
 * Returns MR_NEED_ROOM after `records` input records, so that the caller can handle signals. Returns MR_CORRUPT if run
 * `dry` has a malformed record or keys out of order, and MR_OVERFLOW if a sum overflows int64.
 */
mr_status mr_merge_run(mr_merge *merge, uint64_t records);

#endif
