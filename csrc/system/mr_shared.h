/* Atomic counters in memory that several processes share. */
#ifndef MR_SHARED_H
#define MR_SHARED_H

#include <stdint.h>

/* Adds `delta` and returns the sum. */
static inline int64_t mr_shared_add(int64_t *counter, int64_t delta)
{
    return __atomic_add_fetch(counter, delta, __ATOMIC_RELAXED);
}

/* Adds `delta` and returns the sum. If the sum would exceed `limit`, changes nothing and returns -1. */
static inline int64_t mr_shared_add_below(int64_t *counter, int64_t delta, int64_t limit)
{
    int64_t current = __atomic_load_n(counter, __ATOMIC_RELAXED);
    do {
        if (current > limit - delta)
            return -1;
    } while (!__atomic_compare_exchange_n(counter, &current, current + delta, 1, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
    return current + delta;
}

/* Atomically sets the counter to the maximum of itself and `value`. */
static inline void mr_shared_max(int64_t *counter, int64_t value)
{
    int64_t current = __atomic_load_n(counter, __ATOMIC_RELAXED);
    while (current < value &&
           !__atomic_compare_exchange_n(counter, &current, value, 1, __ATOMIC_RELAXED, __ATOMIC_RELAXED))
        ;
}

#endif
