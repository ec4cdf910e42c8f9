#include "text/mr_ngrams.h"

#include <string.h>

#include "base/mr_lower.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

#define COPY_STEP 16  /* bytes that are copied at once; enough for most tokens */
#define LONG_TOKEN 64 /* tokens of at least this length are copied with memcpy() */

/* Capacity for MR_NGRAMS_MAX - 1 pending tokens, the tokens that end in a block, and the token that ends with the text.
 * Tokens are not empty, so at most every other byte of a block ends one. */
#define QUEUE_CAPACITY (MR_NGRAMS_MAX + MR_TOKEN_BLOCK / 2)

typedef struct {
    const uint8_t *text;
    size_t len;
} token;

/* The state of one call of mr_ngrams_expand(). */
typedef struct {
    const mr_ngrams_rule *rule;
    const uint8_t *limit;          /* end of the text */
    const uint8_t *last_token_end; /* valid if the queue is not empty */
    uint8_t *out;
    size_t capacity, written, needed;
    size_t head, n; /* queue[head, n) holds tokens of one line */
    int lower;
    token queue[QUEUE_CAPACITY];
} expansion;

/* ---- one head -------------------------------------------------------------------------- */

/* Copies `len` bytes in chunks of COPY_STEP, folding A-Z if `lower` is set. May read and write up to COPY_STEP - 1
 * bytes past `len`. `from` and `to` may overlap after `len`. */
ALWAYS_INLINE void copy_steps(uint8_t *to, const uint8_t *from, size_t len, int lower)
{
    size_t i = 0;
    do {
        uint64_t words[COPY_STEP / 8];
        memcpy(words, from + i, COPY_STEP);
        for (int w = 0; lower && w < COPY_STEP / 8; w++)
            words[w] = mr_lower8(words[w]);
        memcpy(to + i, words, COPY_STEP);
        i += COPY_STEP;
    } while (i < len);
}

/* Copies exactly `len` bytes, folding A-Z if `lower` is set. */
static void copy_exactly(uint8_t *to, const uint8_t *from, size_t len, int lower)
{
    if (!lower) {
        memcpy(to, from, len);
        return;
    }
    for (size_t i = 0; i < len; i++)
        to[i] = from[i] | ((uint8_t)(from[i] - 'A') < 26 ? 0x20 : 0);
}

/* Copies `len` bytes, folding A-Z if `lower` is set. With `slack`, may access COPY_STEP bytes past both ranges. */
ALWAYS_INLINE void copy(uint8_t *to, const uint8_t *from, size_t len, int lower, int slack)
{
    if (slack && (lower || len < LONG_TOKEN))
        copy_steps(to, from, len, lower);
    else
        copy_exactly(to, from, len, lower);
}

/* Writes the n-grams of n_min to n_max tokens that begin with `head`. With `slack`, COPY_STEP bytes may be read after
 * the tokens and written after the n-grams. */
ALWAYS_INLINE void write_ngrams_at(uint8_t *out, const token *head, size_t n_min, size_t n_max, int lower, int slack)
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

/* Returns the total output size of the n-grams of n_min to n_max tokens that begin with `head`. */
static size_t ngrams_size_at(const token *head, size_t n_min, size_t n_max)
{
    size_t gram = 0, total = 0;
    for (size_t n = 1; n <= n_max; n++) {
        gram += head[n - 1].len + 1;
        total += n < n_min ? 0 : gram;
    }
    return total;
}

/* ---- the queue --------------------------------------------------------------------------- */

/* Dequeues each token that has enough successors, and writes the n-grams that start with it. If the line has ended,
 * dequeues all tokens. Returns MR_NEED_FLUSH if the output is full. */
static mr_status drain_queue(expansion *state, int line_ended)
{
    size_t n_min = state->rule->n_min, n_max = state->rule->n_max;
    for (; state->head < state->n; state->head++) {
        const token *head = state->queue + state->head;
        size_t tokens = state->n - state->head;
        if (tokens < n_max && !line_ended)
            break;
        if (tokens < n_min)
            continue;
        if (tokens > n_max)
            tokens = n_max;
        size_t size = ngrams_size_at(head, n_min, tokens), left = state->capacity - state->written;
        if (size > left) {
            state->needed = size;
            return MR_NEED_FLUSH;
        }
        uint8_t *out = state->out + state->written;
        const token *last = head + tokens - 1;
        int slack = left - size >= COPY_STEP && (size_t)(state->limit - last->text) - last->len >= COPY_STEP;
        /* Constant arguments let the compiler specialize each inlined call. */
        if (!slack)
            write_ngrams_at(out, head, n_min, tokens, state->lower, 0);
        else if (state->lower)
            write_ngrams_at(out, head, n_min, tokens, 1, 1);
        else
            write_ngrams_at(out, head, n_min, tokens, 0, 1);
        state->written += size;
    }
    state->n -= state->head;
    memmove(state->queue, state->queue + state->head, state->n * sizeof *state->queue);
    state->head = 0;
    return MR_OK;
}

/* Returns whether a line ends between the last queued token and `next`. */
ALWAYS_INLINE int line_ends(const expansion *state, const uint8_t *next)
{
    uint32_t left = state->rule->newlines_break;
    if (!state->n || !left)
        return 0;
    for (const uint8_t *cursor = state->last_token_end; cursor < next; cursor++) {
        if (*cursor == '\n' && !--left)
            return 1;
    }
    return 0;
}

/* Queues the token [text, end) unless it is empty. If it starts a new line, first drains the queue. */
ALWAYS_INLINE mr_status enqueue_token(expansion *state, const uint8_t *text, const uint8_t *end)
{
    if (text == end)
        return MR_OK;
    mr_status status = line_ends(state, text) ? drain_queue(state, 1) : MR_OK;
    if (status == MR_OK)
        state->queue[state->n++] = (token){text, (size_t)(end - text)};
    state->last_token_end = end;
    return status;
}

/* ---- whole blocks ------------------------------------------------------------------------ */

/* The tokens of a block, each followed by a space. An n-gram is then a single slice, which can be copied without the
 * queue's mispredicted branches on lengths and line ends. The queue is the fallback near the end of the text or the
 * output, and for blocks with too few tokens. */
typedef struct {
    uint8_t folded[MR_TOKEN_BLOCK + LONG_TOKEN];
    uint8_t joined[MR_TOKEN_BLOCK + LONG_TOKEN];
    uint16_t start[QUEUE_CAPACITY];  /* offset of each token in the block */
    uint16_t offset[QUEUE_CAPACITY]; /* offset of each token in `joined`, then of the end */
    uint16_t line[QUEUE_CAPACITY];   /* equal for the tokens of one line */
} joined_block;

/* Copies max(len, fixed) bytes. The common fixed-size copy is inlined. */
ALWAYS_INLINE void copy_at_least(uint8_t *to, const uint8_t *from, size_t len, size_t fixed)
{
    if (__builtin_expect(len <= fixed, 1))
        memcpy(to, from, fixed);
    else
        memmove(to, from, len); /* GCC would inline a memcpy() of this size as a slow string instruction */
}

/* Joins the tokens that end in the block with spaces, and records their offsets and lines. Returns their number. */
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
        for (size_t pos = gap_start + 1; __builtin_expect(pos < start, 0) && newlines < newlines_break; pos++)
            newlines += into->folded[pos] == '\n';
        line += newlines_break && newlines >= newlines_break;
        into->start[count] = (uint16_t)start;
        into->offset[count] = (uint16_t)filled;
        into->line[count++] = line;
        copy_at_least(into->joined + filled, into->folded + start, len, LONG_TOKEN / 2);
        filled += len;
        into->joined[filled++] = ' ';
        gap_start = start + len;
    }
    into->offset[count] = (uint16_t)filled;
    return count;
}

/* Writes the n-grams that start at each of the first `heads` joined tokens, for `sizes` values of n from n_min. Stops
 * when the output is nearly full. Returns the number of heads completed. */
ALWAYS_INLINE size_t write_slices(expansion *state, const joined_block *tokens, size_t heads, size_t n_min,
                                  size_t sizes)
{
    uint8_t *out = state->out + state->written;
    const uint8_t *const end = state->out + state->capacity;
    size_t head = 0;
    for (; head < heads; head++) {
        const size_t first = tokens->offset[head];
        if (sizes * (tokens->offset[head + n_min + sizes - 1] - first) + LONG_TOKEN > (size_t)(end - out))
            break;
        for (size_t i = 0; i < sizes; i++) {
            const size_t last = head + n_min + i - 1;
            const size_t size = tokens->offset[last + 1] - first;
            const size_t in_one_line = tokens->line[head] == tokens->line[last];
            if (i > 2 && !in_one_line) /* with many values of n, most copies would be discarded */
                break;
            copy_at_least(out, tokens->joined + first, size, LONG_TOKEN);
            out[size - 1] = '\n';
            /* Branch-free: an n-gram that crosses a line end is overwritten by the next one. */
            out += size & -in_one_line;
        }
    }
    state->written = (size_t)(out - state->out);
    return head;
}

/* Writes n-grams on the fast path: joins the tokens of each block with spaces, and copies each n-gram as one slice.
 * Returns the offset in the text at which the slower, token-by-token path must take over. */
static size_t expand_whole_blocks(expansion *state, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                                  mr_token_block *block, joined_block *tokens)
{
    const mr_ngrams_rule rule = *state->rule;
    const size_t sizes = rule.n_max - rule.n_min + 1;
    size_t pos = 0;
    while (len - pos > 4 * LONG_TOKEN) {
        const size_t size = len - pos < MR_TOKEN_BLOCK ? len - pos : MR_TOKEN_BLOCK;
        block->inside = 0;
        tokenize(text + pos, size, block);
        mr_copy_folded(tokens->folded, text + pos, size, state->lower);
        const size_t count = join_tokens(tokens, block, rule.newlines_break);
        if (count < 2 * rule.n_max)
            break;
        const size_t heads = count - rule.n_max;
        const size_t heads_done = sizes == 1 ? write_slices(state, tokens, heads, rule.n_min, 1)
                                             : write_slices(state, tokens, heads, rule.n_min, sizes);
        pos += tokens->start[heads_done];
        if (heads_done < heads)
            break;
    }
    return pos;
}

/* ---- the text ---------------------------------------------------------------------------- */

/* Queues the tokens of one block, and writes the n-grams that are complete. *open_token is the start of a token that
 * continues across the block boundary, or NULL; it is both read and updated. */
static mr_status expand_block(expansion *state, const uint8_t *base, const mr_token_block *block,
                              const uint8_t **open_token)
{
    size_t start_index = 0;
    for (size_t i = 0; i < block->ends; i++) {
        const uint8_t *text = *open_token ? *open_token : base + block->start[start_index++];
        mr_status status = enqueue_token(state, text, base + block->end[i]);
        if (status != MR_OK)
            return status;
        *open_token = 0;
    }
    if (start_index < block->starts)
        *open_token = base + block->start[start_index];
    return drain_queue(state, 0);
}

/* Handles the end of the text: with `final`, completes the open token. Drains the queue if its line has ended. */
static mr_status expand_end(expansion *state, const uint8_t **open_token, int final)
{
    mr_status status = MR_OK;
    if (final && *open_token) {
        status = enqueue_token(state, *open_token, state->limit);
        if (status != MR_OK)
            return status;
        *open_token = 0;
    }
    if (final || line_ends(state, *open_token ? *open_token : state->limit))
        status = drain_queue(state, 1);
    return status;
}

mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                           const mr_ngrams_rule *rule, uint8_t *out, size_t capacity, size_t *consumed, size_t *written,
                           size_t *needed)
{
    /* The scratch space takes 70 KiB, too much for a small stack. It is not cleared, because no call reads data from an
     * earlier call. */
    static _Thread_local struct scratch {
        expansion to;
        mr_token_block block;
        joined_block tokens;
    } scratch;
    /* Hide the pointer's thread-local origin from the compiler, as in mr_table_feed(). */
    struct scratch *volatile opaque = &scratch;
    struct scratch *const buffers = opaque;
    expansion *const to = &buffers->to;
    mr_token_block *const block = &buffers->block;
    to->rule = rule;
    to->limit = text + len;
    to->last_token_end = text;
    to->out = out;
    to->capacity = capacity;
    to->written = to->needed = to->head = to->n = 0;
    to->lower = lower;

    const uint8_t *open_token = 0;
    mr_status status = MR_OK;
    size_t pos = expand_whole_blocks(to, tokenize, text, len, block, &buffers->tokens);
    block->inside = 0;
    for (; pos < len && status == MR_OK; pos += MR_TOKEN_BLOCK) {
        tokenize(text + pos, len - pos < MR_TOKEN_BLOCK ? len - pos : MR_TOKEN_BLOCK, block);
        status = expand_block(to, text + pos, block, &open_token);
    }
    if (status == MR_OK)
        status = expand_end(to, &open_token, final);

    const uint8_t *next = to->limit;
    if (to->head < to->n)
        next = to->queue[to->head].text;
    else if (open_token)
        next = open_token;
    *consumed = (size_t)(next - text);
    *written = to->written;
    *needed = to->needed;
    return status;
}
