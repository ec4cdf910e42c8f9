#include "streaming/mr_pieces.h"

void mr_pieces_find(int64_t gap, int64_t grace, const uint64_t *times, const uint64_t *watermarks, uint64_t first,
                    size_t rows, const mr_piece_columns *columns)
{
    int64_t bucket = 0;
    for (size_t i = 0; i < rows; i++) {
        int64_t time = (int64_t)times[i], watermark = (int64_t)watermarks[i];
        int64_t cutoff = watermark == MR_TIME_NONE ? MR_TIME_NONE : watermark + 1 - grace;
        if (time - bucket * gap < 0 || time - bucket * gap >= gap) /* most rows are in the previous row's bucket */
            bucket = time / gap - (time % gap < 0);
        int may_be_late = time <= cutoff;
        columns->cell[i] = (uint64_t)bucket;
        columns->doubt[i] = may_be_late ? (uint64_t)(cutoff - MR_PIECES_END) : 0;
        columns->turn[i] = may_be_late ? first + i : 0;
        columns->within[i] = (uint64_t)(time - bucket * gap);
        columns->number[i] = first + i;
    }
}
