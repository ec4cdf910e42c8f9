#include "shuffle/mr_merge.h"

#include "base/mr_bytes.h"

#define ENDED (~(uint64_t)0) /* greater than every prefix word, so that an ended run loses every match */
#define LINE_OVERHEAD 24     /* TAB, 19 digits and a sign, LF */
#define SLACK 16             /* keys up to this size are copied with one fixed-size move */
#define GROUP_LENGTH 10      /* bytes reserved for the length prefix of a concatenated value */
#define FOLD_BYTES 2048      /* shorter concatenated states are folded only when the key is complete */
#define LIKELY(condition) __builtin_expect(!!(condition), 1)

/* Returns whether the current record of run `a` sorts before that of run `b`, given that the first seven bytes of their
 * keys are equal. Compares the rest of the keys, then the run numbers. */
static int tie_before(const mr_merge *merge, uint32_t a, uint32_t b)
{
    const mr_run *left = &merge->runs[a], *right = &merge->runs[b];
    if (left->word != ENDED) {
        int order = mr_bytes_compare(left->key + MR_WORD_BYTES, left->len - MR_WORD_BYTES, right->key + MR_WORD_BYTES,
                                     right->len - MR_WORD_BYTES);
        if (order)
            return order < 0;
    }
    return a < b;
}

/* Returns whether the current record of run `a` sorts before that of run `b`. */
static int run_before(const mr_merge *merge, uint32_t a, uint32_t b)
{
    uint64_t left = merge->runs[a].word, right = merge->runs[b].word;
    if (left != right)
        return left < right;
    return mr_word_is_whole(left) ? a < b : tie_before(merge, a, b);
}

/* Decodes a run's next record. Returns MR_NEED_INPUT if its block is exhausted. */
static mr_status advance_run(mr_run *run, mr_value_kind kind)
{
    if (run->next == run->end) {
        if (!run->finished)
            return MR_NEED_INPUT;
        run->word = ENDED;
        return MR_OK;
    }
    const uint8_t *record_end =
        kind == MR_VALUE_SUM
            ? mr_record_decode(run->next, run->end, &run->key, &run->len, &run->value)
            : mr_record_decode_bytes(run->next, run->end, &run->key, &run->len, &run->group, &run->group_len);
    if (!record_end)
        return MR_CORRUPT;
    /* Except near the end of the block, eight bytes can be loaded even for a shorter key. */
    uint64_t word;
    if (LIKELY(run->end - run->key >= 8)) {
        uint64_t bytes = mr_load64_be(run->key);
        size_t prefix_len = run->len < MR_WORD_BYTES ? run->len : MR_WORD_BYTES;
        word = mr_word_short(bytes, prefix_len) + (run->len > MR_WORD_BYTES);
    } else {
        word = mr_word_at(run->key, run->len, 0);
    }
    run->next = record_end;
    run->word = word;
    return MR_OK;
}

/* Updates the loser tree after the winning run has advanced, by replaying its matches from leaf to root. */
static inline void replay(mr_merge *merge)
{
    uint32_t run = merge->loser[0].run;
    uint64_t word = merge->runs[run].word;
    for (uint32_t node = (run + merge->k) / 2; node; node /= 2) {
        mr_loser *other = &merge->loser[node];
        uint64_t other_word = other->word;
        uint32_t other_run = other->run;
        int wins = (other_word < word) | ((other_word == word) & (other_run < run));
        if (__builtin_expect(other_word == word && !mr_word_is_whole(word), 0))
            wins = tie_before(merge, other_run, run);
        /* Swap with masks, because the compiler turns a conditional expression into a branch. */
        uint64_t word_swap = (word ^ other_word) & (0 - (uint64_t)wins);
        uint32_t run_swap = (run ^ other_run) & (0 - (uint32_t)wins);
        other->word = other_word ^ word_swap;
        other->run = other_run ^ run_swap;
        word ^= word_swap;
        run ^= run_swap;
    }
    merge->loser[0] = (mr_loser){word, run};
}

/* Builds the loser tree under `node`, and returns the winning run. Nodes k to 2k - 1 are the runs themselves. */
static uint32_t build_tree(mr_merge *merge, uint32_t node)
{
    if (node >= merge->k)
        return node - merge->k;
    uint32_t left = build_tree(merge, 2 * node), right = build_tree(merge, 2 * node + 1);
    int left_wins = run_before(merge, left, right);
    uint32_t losing_run = left_wins ? right : left;
    merge->loser[node] = (mr_loser){merge->runs[losing_run].word, losing_run};
    return left_wins ? left : right;
}

void mr_merge_start(mr_merge *merge)
{
    for (uint32_t i = 0; i < merge->k; i++)
        merge->runs[i] = (mr_run){0};
    merge->dry = merge->primed = 0;
    merge->playing = merge->replay = merge->pending = 0;
    merge->done = merge->records_in = merge->records_out = 0;
}

void mr_merge_refill(mr_merge *merge, uint32_t run, const uint8_t *block, size_t size)
{
    merge->runs[run].next = block;
    merge->runs[run].end = block + size;
    merge->runs[run].finished = !size;
}

static uint8_t *put_decimal(uint8_t *out, int64_t value)
{
    uint8_t digits[20];
    int start = 20;
    uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    do
        digits[--start] = (uint8_t)('0' + rest % 10);
    while (rest /= 10);
    if (value < 0)
        *out++ = '-';
    memcpy(out, digits + start, (size_t)(20 - start));
    return out + (20 - start);
}

/* Returns whether the values of a key are combined by concatenation. */
static int concatenates_values(const mr_merge *merge)
{
    return merge->kind == MR_VALUE_POSTING || merge->kind == MR_VALUE_STATES;
}

/* Returns the scratch bytes needed to merge `len` bytes of concatenated aggregate states, or 0 for other values. */
static size_t fold_scratch_size(const mr_merge *merge, size_t len)
{
    return merge->kind == MR_VALUE_STATES ? len + 2 * merge->folder->states->count * MR_STATE_FOLD_SLACK : 0;
}

/* Merges the concatenated aggregate states of the pending key into one set of states, in place. */
static mr_status fold_states(mr_merge *merge)
{
    size_t len = merge->group_end - merge->group_at, slack = merge->folder->states->count * MR_STATE_FOLD_SLACK;
    uint8_t *value = merge->out + merge->group_at, *scratch = merge->out + merge->group_end + slack;
    size_t folded_size = mr_states_fold(merge->folder, value, len, scratch);
    merge->folded = folded_size;
    merge->group_end = merge->group_at + folded_size;
    return folded_size ? MR_OK : MR_CORRUPT;
}

/* Writes the length prefix of the pending value, and moves the value next to it. Returns the end of the record. */
static uint8_t *finish_group(mr_merge *merge)
{
    size_t len = merge->group_end - merge->group_at;
    uint8_t *value = mr_varint_put(merge->out + merge->key_at + merge->key_len, len);
    memmove(value, merge->out + merge->group_at, len);
    return value + len;
}

/* Returns whether the record being combined belongs to an unchanged group, which is not written. A group is unchanged
 * if it occurs only in runs before `changed_from`. */
static int is_unchanged(mr_merge *merge)
{
    /* A value that starts with 0 is not a group, but an input value kept for the preceding group (mr_series.h). */
    int is_group = merge->out[merge->group_at] != 0;
    merge->is_group_changed = is_group ? merge->is_changed : merge->is_group_changed;
    return !merge->is_group_changed;
}

/* Completes the pending record in the output, or drops it if its group is unchanged or its sum is below value_min. */
static inline mr_status finish_record(mr_merge *merge)
{
    merge->pending = 0;
    if (merge->changed_from && is_unchanged(merge))
        return MR_OK;
    if (merge->kind == MR_VALUE_SUM && merge->value < merge->value_min)
        return MR_OK;
    merge->records_out++;
    uint8_t *cursor = merge->out + merge->key_at + merge->key_len;
    if (merge->emit == MR_EMIT_LINES) {
        *cursor++ = '\t';
        if (LIKELY((uint64_t)merge->value < 10))
            *cursor++ = (uint8_t)('0' + merge->value);
        else
            cursor = put_decimal(cursor, merge->value);
        *cursor++ = '\n';
    } else if (merge->emit == MR_EMIT_NOTHING) {
        return MR_OK;
    } else if (merge->kind == MR_VALUE_SUM) {
        cursor = mr_varint_put(cursor, mr_zigzag(merge->value));
    } else if (merge->kind == MR_VALUE_BYTES) {
        cursor = merge->out + merge->group_end; /* begin_record() wrote the whole record */
    } else {
        if (merge->kind == MR_VALUE_STATES && fold_states(merge))
            return MR_CORRUPT;
        cursor = finish_group(merge);
    }
    merge->done = (size_t)(cursor - merge->out);
    return MR_OK;
}

/* Starts a new pending record from a run's current record, after the finished output. Returns MR_NEED_FLUSH if it does
 * not fit. */
static inline mr_status begin_record(mr_merge *merge, const mr_run *run)
{
    size_t bytes_needed = run->len + LINE_OVERHEAD + SLACK;
    if (merge->kind != MR_VALUE_SUM)
        bytes_needed += GROUP_LENGTH + run->group_len + fold_scratch_size(merge, run->group_len);
    if (merge->room - merge->done < bytes_needed) {
        merge->want = bytes_needed;
        return MR_NEED_FLUSH;
    }
    uint8_t *cursor = merge->out + merge->done;
    if (merge->emit == MR_EMIT_RECORDS)
        cursor = mr_varint_put(cursor, run->len);
    merge->key_at = (size_t)(cursor - merge->out);
    merge->key_len = run->len;
    merge->key_word = run->word;
    merge->value = run->value;
    merge->is_changed = (size_t)(run - merge->runs) >= merge->changed_from;
    merge->pending = 1;
    if (LIKELY(run->len <= SLACK && run->end - run->key >= SLACK))
        memcpy(cursor, run->key, SLACK);
    else
        memcpy(cursor, run->key, run->len);
    if (merge->kind == MR_VALUE_BYTES) {
        uint8_t *group = mr_varint_put(cursor + run->len, run->group_len);
        mr_bytes_copy(group, run->group, run->group_len);
        merge->group_end = (size_t)(group - merge->out) + run->group_len;
    } else if (concatenates_values(merge)) {
        merge->group_at = merge->key_at + run->len + GROUP_LENGTH;
        mr_bytes_copy(merge->out + merge->group_at, run->group, run->group_len);
        merge->group_end = merge->group_at + run->group_len;
        merge->folded = run->group_len;
    }
    return MR_OK;
}

/* Combines a run's current value with the pending value of the same key. */
static mr_status combine(mr_merge *merge, const mr_run *run)
{
    merge->is_changed |= (size_t)(run - merge->runs) >= merge->changed_from;
    if (merge->keeps_first)
        return MR_OK;
    if (merge->kind == MR_VALUE_SUM) {
        int64_t sum;
        if (__builtin_add_overflow(merge->value, run->value, &sum))
            return MR_OVERFLOW;
        merge->value = sum;
        return MR_OK;
    }
    if (merge->emit == MR_EMIT_NOTHING)
        return MR_OK;
    size_t value_size = merge->group_end - merge->group_at;
    if (merge->kind == MR_VALUE_STATES && value_size > FOLD_BYTES && value_size > 2 * merge->folded &&
        fold_states(merge))
        return MR_CORRUPT;
    size_t extra_bytes = run->group_len + fold_scratch_size(merge, merge->group_end - merge->group_at + run->group_len);
    if (merge->room - merge->group_end < extra_bytes) {
        merge->want = merge->group_end - merge->done + extra_bytes;
        return MR_NEED_FLUSH;
    }
    mr_bytes_copy(merge->out + merge->group_end, run->group, run->group_len);
    merge->group_end += run->group_len;
    return MR_OK;
}

/* Compares the run's key with the pending key, like memcmp. A negative result means that the run is not sorted. */
static inline int compare_with_pending(const mr_merge *merge, const mr_run *run)
{
    if (run->word != merge->key_word)
        return run->word < merge->key_word ? -1 : 1;
    if (mr_word_is_whole(run->word))
        return 0;
    return mr_bytes_compare(run->key, run->len, merge->out + merge->key_at, merge->key_len);
}

size_t mr_merge_pending(const mr_merge *merge)
{
    if (!merge->pending)
        return 0;
    return (merge->kind != MR_VALUE_SUM ? merge->group_end : merge->key_at + merge->key_len) - merge->done;
}

void mr_merge_flushed(mr_merge *merge, uint8_t *out, size_t capacity)
{
    memmove(out, merge->out + merge->done, mr_merge_pending(merge));
    merge->key_at -= merge->done;
    merge->group_at -= merge->done;
    merge->group_end -= merge->done;
    merge->out = out;
    merge->room = capacity;
    merge->done = 0;
}

/* Combines a run's current record with the pending record if their keys match, and otherwise starts a new record. */
static inline mr_status consume_record(mr_merge *merge, const mr_run *run)
{
    if (merge->pending) {
        int order = compare_with_pending(merge, run);
        if (order < 0)
            return MR_CORRUPT;
        if (!order && (merge->kind != MR_VALUE_BYTES || merge->keeps_first))
            return combine(merge, run);
        if (finish_record(merge))
            return MR_CORRUPT;
    }
    return begin_record(merge, run);
}

mr_status mr_merge_run(mr_merge *merge, uint64_t records)
{
    /* The tree can be built only when every run has a current record. */
    for (; !merge->playing; merge->primed++) {
        if (merge->primed == merge->k) {
            uint32_t winner = build_tree(merge, 1);
            merge->loser[0] = (mr_loser){merge->runs[winner].word, winner};
            merge->playing = 1;
            break;
        }
        merge->dry = merge->primed;
        mr_status status = advance_run(&merge->runs[merge->primed], merge->kind);
        if (status)
            return status;
    }
    for (uint64_t limit = merge->records_in + records;;) {
        uint32_t winner = merge->loser[0].run;
        mr_run *run = &merge->runs[winner];
        merge->dry = winner;
        if (merge->replay) { /* the record was consumed: advance its run, then find the next winner */
            mr_status status = advance_run(run, merge->kind);
            if (status)
                return status;
            merge->replay = 0;
            replay(merge);
            continue;
        }
        if (run->word == ENDED) {
            return merge->pending ? finish_record(merge) : MR_OK;
        }
        if (merge->records_in == limit)
            return MR_NEED_ROOM;
        mr_status status = consume_record(merge, run);
        if (status)
            return status;
        merge->records_in++;
        merge->replay = 1;
    }
}
