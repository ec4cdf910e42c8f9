/* Sessions from pieces of single rows, against the rows taken one by one in their order. */
#include "driver.h"
#include "streaming/mr_sessions.h"

typedef struct {
    int64_t start, end, cutoff;
    uint64_t rows; /* 0: it was joined with another one, or is late */
} window;

/* Takes rows in their order, with all sessions that there were so far. Returns how many rows are late. */
static uint64_t take_in_order(window *rows, size_t count, int64_t gap)
{
    uint64_t late = 0;
    for (size_t i = 0; i < count; i++) {
        window *row = &rows[i];
        int64_t time = row->start, met = 0;
        *row = (window){time, time + gap, row->cutoff, 1};
        for (size_t j = 0; j < i; j++) {
            window *one = &rows[j];
            if (!one->rows || one->end <= row->cutoff || one->start > time + gap || one->end < time)
                continue;
            row->start = one->start < row->start ? one->start : row->start;
            row->end = one->end > row->end ? one->end : row->end;
            row->rows += one->rows;
            one->rows = 0;
            met = 1;
        }
        if (!met && row->end <= row->cutoff) {
            row->rows = 0;
            late++;
        }
    }
    return late;
}

/* Grows a buffer to exactly what is wanted. */
static void *grown(void *buffer, size_t size, size_t wanted)
{
    void *larger = wanted ? fresh(wanted) : buffer;
    if (wanted) {
        memcpy(larger, buffer, size);
        free(buffer);
    }
    return larger;
}

static void grow(mr_sessions *sessions)
{
    size_t one = sizeof *sessions->held;
    sessions->held = grown(sessions->held, sessions->held_room * one, sessions->want_held * one);
    sessions->bytes = grown(sessions->bytes, sessions->bytes_room, sessions->want_bytes);
    sessions->open = grown(sessions->open, sessions->open_room, sessions->want_open);
    sessions->held_room = sessions->want_held ? sessions->want_held : sessions->held_room;
    sessions->bytes_room = sessions->want_bytes ? sessions->want_bytes : sessions->bytes_room;
    sessions->open_room = sessions->want_open ? sessions->want_open : sessions->open_room;
}

/* Takes all sessions that are held, and looks for each among those of the naive way. */
static void take_all(mr_sessions *sessions, window *rows, size_t count)
{
    mr_session session;
    for (int found = 1; found;) {
        mr_status status = mr_sessions_next(sessions, &session, &found);
        CHECK(status == MR_OK || status == MR_NEED_ROOM);
        if (status == MR_NEED_ROOM) {
            grow(sessions);
            found = 1;
        } else if (found) {
            size_t at = 0;
            while (at < count && !(rows[at].rows == sessions->folder->row[0] && rows[at].start == session.start &&
                                   rows[at].end == session.end))
                at++;
            CHECK(at < count);
            rows[at].rows = 0;
        }
    }
}

static int64_t cell_of(int64_t time, int64_t gap)
{
    return time / gap - (time % gap < 0);
}

/* Whether a row's piece comes before another one's: by cell, and there first the doubtful rows, as they were
 * numbered. */
static int comes_before(const window *a, const window *b, int64_t gap)
{
    int64_t cells = cell_of(a->start, gap) - cell_of(b->start, gap);
    int a_sure = a->start > a->cutoff, b_sure = b->start > b->cutoff;
    if (cells || a_sure != b_sure)
        return cells ? cells < 0 : b_sure;
    return a_sure ? a->start < b->start : a < b;
}

static void check_story(dice *dice, mr_state_folder *folder)
{
    size_t count = roll(dice, 30);
    int64_t gap = 1 + (int64_t)roll(dice, 12), cutoff = -40;
    window *rows = fresh(count * sizeof *rows), *naive = fresh(count * sizeof *rows);
    uint8_t *taken = fresh(count);
    for (size_t i = 0; i < count; i++, cutoff += (int64_t)roll(dice, 5))
        rows[i] = (window){(int64_t)roll(dice, 99) - 40, 0, cutoff, 0};
    memcpy(naive, rows, count * sizeof *rows);
    memset(taken, 0, count);
    uint64_t late = take_in_order(naive, count, gap);
    mr_sessions sessions = {.gap = gap,
                            .folder = folder,
                            .border = INT64_MAX,
                            .before = INT64_MIN,
                            .held = fresh(0),
                            .bytes = fresh(0),
                            .open = fresh(0)};
    for (size_t left = count; left; left--) {
        size_t next = count;
        for (size_t i = 0; i < count; i++)
            next = !taken[i] && (next == count || comes_before(&rows[i], &rows[next], gap)) ? i : next;
        taken[next] = 1;
        int64_t time = rows[next].start, from = cell_of(time, gap) * gap;
        int doubtful = time <= rows[next].cutoff;
        uint8_t *states = exact("\1", 1);
        mr_piece piece = {.start = time,
                          .last = time,
                          .doubtful = doubtful,
                          .changed = 1,
                          .cutoff = rows[next].cutoff,
                          .turn = (int64_t)next,
                          .states = states,
                          .size = 1};
        for (mr_status status; (status = mr_sessions_add(&sessions, &piece, doubtful ? from : time)) != MR_OK;) {
            CHECK(status == MR_NEED_FLUSH || status == MR_NEED_ROOM);
            if (status == MR_NEED_FLUSH)
                take_all(&sessions, naive, count);
            else
                grow(&sessions);
        }
        free(states);
    }
    take_all(&sessions, naive, count);
    CHECK(sessions.late == late);
    for (size_t i = 0; i < count; i++)
        CHECK(!naive[i].rows);
    free(sessions.held);
    free(sessions.bytes);
    free(sessions.open);
    free(rows);
    free(naive);
    free(taken);
}

void check_sessions(void)
{
    dice dice = {1022};
    mr_state rows = {.kind = MR_STATE_ROWS};
    mr_states states = {.state = &rows, .count = 1};
    mr_states_compute_layout(&states);
    uint64_t *row = fresh(states.words * 8), *limbs = fresh(states.limbs * 8);
    mr_state_folder folder = {&states, row, limbs};
    for (unsigned round = 0; round < 20000; round++)
        check_story(&dice, &folder);
    free(row);
    free(limbs);
}
