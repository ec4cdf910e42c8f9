/* Threads feed one table, which grows while they do. This file also runs under ThreadSanitizer. */
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>

#include "counting/mr_shared_table.h"
#include "driver.h"

#define THREADS_MAX 16
#define IDS_MAX (1u << 16)
#define ARENA_BYTES (8u << 20)
#define CHUNKS_MAX 256
#define KEY_MAX 20000

typedef struct {
    mr_shared_table *table;
    pthread_rwlock_t lock;
    pthread_barrier_t start;
    const uint8_t *text;
    size_t len;
} shared_job;

typedef struct {
    shared_job *job;
    mr_shared_thread state;
    dice dice;
} feeder;

static void *rehash(void *table)
{
    mr_shared_rehash(table);
    return NULL;
}

/* Raises the limits a little, as mrcore/kernels/counting/shared_table.pyx does in larger steps. */
static void grow(shared_job *job, mr_shared_amounts missing)
{
    mr_shared_table *table = job->table;
    pthread_rwlock_wrlock(&job->lock);
    table->limit.arena_bytes = table->used.arena_bytes + 2 * missing.arena_bytes;
    table->limit.chunks = table->used.chunks + missing.chunks;
    if (table->used.ids + missing.ids > table->limit.ids) {
        table->limit.ids += table->limit.ids / 2;
        table->slot_count = 2 * (uint32_t)table->limit.ids;
        free(table->slots);
        table->slots = fresh_slots(table->slot_count * sizeof(mr_shared_slot));
        table->rehashed_ids = 0;
        pthread_t helper;
        CHECK(!pthread_create(&helper, NULL, rehash, table));
        rehash(table);
        CHECK(!pthread_join(helper, NULL));
    }
    CHECK(table->limit.ids <= IDS_MAX && table->limit.arena_bytes <= ARENA_BYTES && table->limit.chunks <= CHUNKS_MAX);
    pthread_rwlock_unlock(&job->lock);
}

/* Every thread feeds the same text at the same time, so that they compete for each new key. */
static void *feed_all(void *argument)
{
    feeder *own = argument;
    shared_job *job = own->job;
    pthread_barrier_wait(&job->start);
    for (size_t at = 0, stop = 0; at < job->len;) {
        stop += 1 + roll(&own->dice, 30000);
        stop = stop < job->len ? stop : job->len;
        size_t consumed;
        pthread_rwlock_rdlock(&job->lock);
        mr_status status =
            mr_shared_feed(job->table, &own->state, job->text + at, stop - at, stop == job->len, &consumed);
        pthread_rwlock_unlock(&job->lock);
        CHECK(status == MR_OK || status == MR_NEED_ROOM);
        at += consumed;
        if (status == MR_NEED_ROOM)
            grow(job, own->state.missing);
        CHECK(mr_shared_used(job->table).ids <= IDS_MAX);
    }
    return NULL;
}

/* Adds the ids in the stream to the totals. An id that only repeats the end of an earlier chunk counts again. */
static void count_stream(mr_shared_table *table)
{
    for (size_t number = 0; number < table->used.chunks; number++) {
        const uint32_t *chunk = table->stream + number * MR_SHARED_CHUNK;
        for (size_t i = 1; i < chunk[0]; i++)
            if (table->mode == MR_SHARED_BIGRAMS || !(chunk[i] & MR_SHARED_MARK))
                table->totals[chunk[i] & ~MR_SHARED_MARK]++;
    }
}

static void check_keys(mr_shared_table *table, const feeder *feeders, size_t threads, const words *expected)
{
    size_t keys = 0;
    count_stream(table);
    for (size_t id = 0; id < table->used.ids; id++) {
        if (!table->keys[id].head)
            continue;
        uint8_t scratch[16];
        size_t len;
        const uint8_t *text = mr_shared_text(table, table->keys[id], scratch, &len);
        const uint64_t count = (uint64_t)words_find(expected, text, len) * threads;
        uint64_t total = table->totals[id];
        for (size_t thread = 0; table->mode == MR_SHARED_COUNTS && thread < threads; thread++)
            total += feeders[thread].state.bytes[id];
        CHECK(count && mr_shared_id(table->keys[id].meta) == id);
        CHECK(total == count || (table->mode != MR_SHARED_COUNTS && table->mode != MR_SHARED_OCCURRENCES));
        CHECK(total >= threads || table->mode == MR_SHARED_KEYS);
        keys++;
    }
    CHECK(keys == expected->n);
}

static void shared_round(dice *dice, mr_shared_mode mode, size_t threads)
{
    const mr_tokenize_fn tokenizers[] = {mr_tokenize_whitespace_scalar, mr_tokenize_ascii_scalar,
                                         mr_tokenize_lines_scalar};
    /* Bigrams refuse lines that contain a space. */
    const mr_tokenizer tokenizer =
        mode == MR_SHARED_BIGRAMS ? MR_TOKENIZER_WHITESPACE : (mr_tokenizer)roll(dice, MR_TOKENIZERS);
    shared_job job = {.table = fresh_slots(sizeof(mr_shared_table)), .len = 30000 + roll(dice, 50000)};
    uint8_t *text = make_text(dice, job.len);
    memset(text + 1000, 'q', roll(dice, 9000));
    job.text = text;
    *job.table = (mr_shared_table){
        .mode = mode,
        .slots = fresh_slots(4 * MR_SHARED_ID_BLOCK * sizeof(mr_shared_slot)),
        .slot_count = 4 * MR_SHARED_ID_BLOCK,
        .keys = calloc(IDS_MAX, sizeof(mr_shared_slot)),
        .totals = calloc(IDS_MAX, sizeof(uint64_t)),
        .arena = calloc(ARENA_BYTES + MR_SHARED_SLACK, 1),
        .stream = calloc(CHUNKS_MAX * MR_SHARED_CHUNK, sizeof(uint32_t)),
        .limit.ids = 2 * MR_SHARED_ID_BLOCK,
        .used.ids = MR_SHARED_ID_BLOCK,
    };
    pthread_rwlock_init(&job.lock, NULL);
    pthread_barrier_init(&job.start, NULL, (unsigned)threads);
    feeder *feeders = calloc(threads, sizeof *feeders);
    pthread_t handles[THREADS_MAX];
    for (size_t i = 0; i < threads; i++) {
        mr_shared_thread *state = &feeders[i].state;
        feeders[i].job = &job;
        feeders[i].dice.state = roll(dice, 1 << 30);
        state->tokenizer = tokenizer;
        state->tokenize = tokenizers[tokenizer];
        state->find_lines = tokenizers[MR_TOKENIZER_LINES];
        state->bytes = calloc(IDS_MAX, 1);
        state->long_key = fresh(KEY_MAX + MR_SHARED_SLACK);
        state->key_max = KEY_MAX;
        CHECK(!pthread_create(handles + i, NULL, feed_all, feeders + i));
    }
    for (size_t i = 0; i < threads; i++)
        CHECK(!pthread_join(handles[i], NULL));

    words expected = words_of_text(text, job.len, tokenizer);
    check_keys(job.table, feeders, threads, &expected);
    for (size_t i = 0; i < threads; i++)
        free(feeders[i].state.bytes), free(feeders[i].state.long_key);
    free(job.table->slots), free(job.table->keys), free(job.table->totals), free(job.table->arena);
    free(job.table->stream), free(job.table), free(feeders), free(expected.words), free(text);
}

void check_shared_table(void)
{
    dice dice = {31};
    for (int round = 0; round < 20; round++)
        shared_round(&dice, (mr_shared_mode)(round % (MR_SHARED_OCCURRENCES + 1)), 2 + roll(&dice, THREADS_MAX - 1));
}
