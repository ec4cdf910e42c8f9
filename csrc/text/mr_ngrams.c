#include "text/mr_ngrams.h"

#include <string.h>

#include "base/mr_lower.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

#define STEP 16 /* bytes that are copied at once; enough for most tokens */
#define LONG 64 /* tokens from this length on are copied by memcpy() */

/* Room for the MR_NGRAMS_MAX - 1 tokens that wait, the tokens that end in a block, and the token that ends with the
 * text. Tokens are not empty, so at most every other byte of a block ends one. */
#define QUEUE (MR_NGRAMS_MAX + MR_TOKEN_BLOCK / 2)

typedef struct {
    const uint8_t *text;
    size_t len;
} token;

typedef struct {
    const mr_ngrams_rule *rule;
    const uint8_t *limit; /* end of the text */
    const uint8_t *after; /* byte after the last token, if the queue has any */
    uint8_t *out;
    size_t room, written, want;
    size_t head, n; /* queue[head, n) holds tokens of one line */
    int lower;
    token queue[QUEUE];
} expansion;

/* ---- one head -------------------------------------------------------------------------- */

/* Copies in steps. May read and write up to STEP - 1 bytes past len. `from` and `to` may overlap after len. */
ALWAYS_INLINE void copy_steps(uint8_t *to, const uint8_t *from, size_t len, int lower)
{
    size_t i = 0;
    do {
        uint64_t words[STEP / 8];
        memcpy(words, from + i, STEP);
        for (int w = 0; lower && w < STEP / 8; w++)
            words[w] = mr_lower8(words[w]);
        memcpy(to + i, words, STEP);
        i += STEP;
    } while (i < len);
}

static void copy_exactly(uint8_t *to, const uint8_t *from, size_t len, int lower)
{
    if (!lower) {
        memcpy(to, from, len);
        return;
    }
    for (size_t i = 0; i < len; i++)
        to[i] = from[i] | ((uint8_t)(from[i] - 'A') < 26 ? 0x20 : 0);
}

ALWAYS_INLINE void copy(uint8_t *to, const uint8_t *from, size_t len, int lower, int slack)
{
    if (slack && (lower || len < LONG))
        copy_steps(to, from, len, lower);
    else
        copy_exactly(to, from, len, lower);
}

/* Writes the n-grams of n_min to n_max tokens that begin with `head`. With `slack`, STEP bytes may be read after the
 * tokens and written after the n-grams. */
ALWAYS_INLINE void write_head(uint8_t *out, const token *head, size_t n_min, size_t n_max, int lower, int slack)
{
    uint8_t *gram = out, *to = out;
    for (size_t n = 0; n < n_min; n++) {
        copy(to, head[n].text, head[n].len, lower, slack);
        to += head[n].len;
        *to++ = ' ';
    }
    to[-1] = '\n';
    for (size_t n = n_min; n < n_max; n++) { /* the previous n-gram, and one more token */
        size_t size = (size_t)(to - gram);
        copy(to, gram, size, 0, slack);
        gram = to;
        to += size;
        to[-1] = ' ';
        copy(to, head[n].text, head[n].len, lower, slack);
        to += head[n].len;
        *to++ = '\n';
    }
}

static size_t head_size(const token *head, size_t n_min, size_t n_max)
{
    size_t gram = 0, total = 0;
    for (size_t n = 1; n <= n_max; n++) {
        gram += head[n - 1].len + 1;
        total += n < n_min ? 0 : gram;
    }
    return total;
}

/* ---- the queue --------------------------------------------------------------------------- */

/* Writes the n-grams of the heads that are decided. If the line has ended, all of them are. */
static mr_status write_heads(expansion *to, int ended)
{
    size_t n_min = to->rule->n_min, n_max = to->rule->n_max;
    for (; to->head < to->n; to->head++) {
        const token *head = to->queue + to->head;
        size_t tokens = to->n - to->head;
        if (tokens < n_max && !ended)
            break;
        if (tokens < n_min)
            continue;
        if (tokens > n_max)
            tokens = n_max;
        size_t size = head_size(head, n_min, tokens), left = to->room - to->written;
        if (size > left) {
            to->want = size;
            return MR_NEED_FLUSH;
        }
        uint8_t *out = to->out + to->written;
        const token *last = head + tokens - 1;
        int slack = left - size >= STEP && (size_t)(to->limit - last->text) - last->len >= STEP;
        if (!slack)
            write_head(out, head, n_min, tokens, to->lower, 0);
        else if (to->lower)
            write_head(out, head, n_min, tokens, 1, 1);
        else
            write_head(out, head, n_min, tokens, 0, 1);
        to->written += size;
    }
    to->n -= to->head;
    memmove(to->queue, to->queue + to->head, to->n * sizeof *to->queue);
    to->head = 0;
    return MR_OK;
}

/* Whether the line of the queued tokens ends before `next`. */
ALWAYS_INLINE int line_ends(const expansion *to, const uint8_t *next)
{
    uint32_t left = to->rule->newlines_break;
    if (!to->n || !left)
        return 0;
    for (const uint8_t *at = to->after; at < next; at++) {
        if (*at == '\n' && !--left)
            return 1;
    }
    return 0;
}

ALWAYS_INLINE mr_status push(expansion *to, const uint8_t *text, const uint8_t *end)
{
    if (text == end)
        return MR_OK;
    mr_status status = line_ends(to, text) ? write_heads(to, 1) : MR_OK;
    if (status == MR_OK)
        to->queue[to->n++] = (token){text, (size_t)(end - text)};
    to->after = end;
    return status;
}

/* ---- whole blocks ------------------------------------------------------------------------ */

/* The tokens of a block, each followed by a space. An n-gram is then one slice, which is copied without the branches on
 * lengths and line ends that the queue mispredicts. The queue takes over where the text or the room ends, and at
 * tokens of which a block holds too few. */
typedef struct {
    uint8_t folded[MR_TOKEN_BLOCK + LONG];
    uint8_t joined[MR_TOKEN_BLOCK + LONG];
    uint16_t start[QUEUE];  /* of each token in the block */
    uint16_t offset[QUEUE]; /* of each token in `joined`, and of the end */
    uint16_t line[QUEUE];   /* equal for the tokens of one line */
} joined_block;

/* Copies at least `fixed` bytes, which takes no call. */
ALWAYS_INLINE void copy_at_least(uint8_t *to, const uint8_t *from, size_t len, size_t fixed)
{
    if (__builtin_expect(len <= fixed, 1))
        memcpy(to, from, fixed);
    else
        memmove(to, from, len); /* GCC would inline a memcpy() of this size as a slow string instruction */
}

/* Joins the tokens that end in the block, and returns their number. */
static size_t join_tokens(joined_block *into, const mr_token_block *block, uint32_t newlines_break)
{
    size_t count = 0;
    size_t filled = 0;
    size_t gap_start = 0;
    uint16_t line = 0;
    for (size_t i = 0, ends = block->ends; i < ends; i++) {
        const size_t start = block->start[i];
        const size_t len = block->end[i] - start;
        if (!len)
            continue;
        uint32_t newlines = into->folded[gap_start] == '\n';
        for (size_t at = gap_start + 1; __builtin_expect(at < start, 0) && newlines < newlines_break; at++)
            newlines += into->folded[at] == '\n';
        line += newlines_break && newlines >= newlines_break;
        into->start[count] = (uint16_t)start;
        into->offset[count] = (uint16_t)filled;
        into->line[count++] = line;
        copy_at_least(into->joined + filled, into->folded + start, len, LONG / 2);
        filled += len;
        into->joined[filled++] = ' ';
        gap_start = start + len;
    }
    into->offset[count] = (uint16_t)filled;
    return count;
}

/* Writes the n-grams of up to `heads` tokens, as long as the room is ample. Returns how many heads it has done. */
ALWAYS_INLINE size_t write_slices(expansion *to, const joined_block *tokens, size_t heads, size_t n_min, size_t sizes)
{
    uint8_t *out = to->out + to->written;
    const uint8_t *const end = to->out + to->room;
    size_t head = 0;
    for (; head < heads; head++) {
        const size_t first = tokens->offset[head];
        if (sizes * (tokens->offset[head + n_min + sizes - 1] - first) + LONG > (size_t)(end - out))
            break;
        for (size_t i = 0; i < sizes; i++) {
            const size_t last = head + n_min + i - 1;
            const size_t size = tokens->offset[last + 1] - first;
            const size_t in_one_line = tokens->line[head] == tokens->line[last];
            if (i > 2 && !in_one_line) /* of a wide range, most n-grams would be copied in vain */
                break;
            copy_at_least(out, tokens->joined + first, size, LONG);
            out[size - 1] = '\n';
            out += size & -in_one_line;
        }
    }
    to->written = (size_t)(out - to->out);
    return head;
}

/* Returns the offset of the first head that is left to the queue. */
static size_t expand_whole_blocks(expansion *to, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                                  mr_token_block *block, joined_block *tokens)
{
    const mr_ngrams_rule rule = *to->rule;
    const size_t sizes = rule.n_max - rule.n_min + 1;
    size_t at = 0;
    while (len - at > 4 * LONG) {
        const size_t size = len - at < MR_TOKEN_BLOCK ? len - at : MR_TOKEN_BLOCK;
        block->inside = 0;
        tokenize(text + at, size, block);
        mr_copy_folded(tokens->folded, text + at, size, to->lower);
        const size_t count = join_tokens(tokens, block, rule.newlines_break);
        if (count < 2 * rule.n_max)
            break;
        const size_t heads = count - rule.n_max;
        const size_t done = sizes == 1 ? write_slices(to, tokens, heads, rule.n_min, 1)
                                       : write_slices(to, tokens, heads, rule.n_min, sizes);
        at += tokens->start[done];
        if (done < heads)
            break;
    }
    return at;
}

/* ---- the text ---------------------------------------------------------------------------- */

/* Queues the tokens of one block. *open is the token that reaches the last byte of the block, or NULL. */
static mr_status expand_block(expansion *to, const uint8_t *base, const mr_token_block *block, const uint8_t **open)
{
    size_t started = 0;
    for (size_t i = 0; i < block->ends; i++) {
        const uint8_t *text = *open ? *open : base + block->start[started++];
        mr_status status = push(to, text, base + block->end[i]);
        if (status != MR_OK)
            return status;
        *open = 0;
    }
    if (started < block->starts)
        *open = base + block->start[started];
    return write_heads(to, 0);
}

static mr_status expand_end(expansion *to, const uint8_t **open, int final)
{
    mr_status status = MR_OK;
    if (final && *open) {
        status = push(to, *open, to->limit);
        if (status != MR_OK)
            return status;
        *open = 0;
    }
    if (final || line_ends(to, *open ? *open : to->limit))
        status = write_heads(to, 1);
    return status;
}

mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                           const mr_ngrams_rule *rule, uint8_t *out, size_t room, size_t *consumed, size_t *written,
                           size_t *want)
{
    /* The scratch takes 70 KiB, more than a small stack has room for. It is not cleared, because nothing in it is
     * used by the next call. */
    static _Thread_local struct scratch {
        expansion to;
        mr_token_block block;
        joined_block tokens;
    } scratch;
    /* The compiler must not know where this pointer comes from, as in mr_table_feed(). */
    struct scratch *volatile unknown = &scratch;
    struct scratch *const here = unknown;
    expansion *const to = &here->to;
    mr_token_block *const block = &here->block;
    to->rule = rule;
    to->limit = text + len;
    to->after = text;
    to->out = out;
    to->room = room;
    to->written = to->want = to->head = to->n = 0;
    to->lower = lower;

    const uint8_t *open = 0;
    mr_status status = MR_OK;
    size_t at = expand_whole_blocks(to, tokenize, text, len, block, &here->tokens);
    block->inside = 0;
    for (; at < len && status == MR_OK; at += MR_TOKEN_BLOCK) {
        tokenize(text + at, len - at < MR_TOKEN_BLOCK ? len - at : MR_TOKEN_BLOCK, block);
        status = expand_block(to, text + at, block, &open);
    }
    if (status == MR_OK)
        status = expand_end(to, &open, final);

    const uint8_t *next = to->head < to->n ? to->queue[to->head].text : open ? open : to->limit;
    *consumed = (size_t)(next - text);
    *written = to->written;
    *want = to->want;
    return status;
}
