/* Status codes that every kernel returns.
 *
 * A kernel never allocates, prints, exits or raises. It works on memory that the caller owns. A positive status asks
 * the caller to do something and then call again; a negative status reports an error in the input.
 */
#ifndef MR_STATUS_H
#define MR_STATUS_H

typedef enum {
    MR_OK = 0,
    MR_NEED_ROOM = 1,  /* a table or arena is full: grow or spill, then call again */
    MR_NEED_INPUT = 2, /* an input buffer is exhausted: refill it, then call again */
    MR_NEED_FLUSH = 3, /* the output buffer is full: empty it, then call again */
    MR_CORRUPT = -1,   /* the input is malformed */
    MR_OVERFLOW = -2,  /* an integer aggregate overflowed int64 */
    MR_FAULT = -3      /* a memory-mapped file was truncated while it was being read */
} mr_status;

#endif
