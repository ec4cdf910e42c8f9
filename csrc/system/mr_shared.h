/* Counters to which several processes add, in memory that all of them have mapped. */
#ifndef MR_SHARED_H
#define MR_SHARED_H

#include <stdint.h>

/* Adds `delta` and returns the sum. */
static inline int64_t mr_shared_add(int64_t *counter, int64_t delta)
{
    return __atomic_add_fetch(counter, delta, __ATOMIC_RELAXED);
}

/* Adds `delta` unless the sum would be above `limit`; returns the sum, or -1 if it would. */
static inline int64_t mr_shared_add_below(int64_t *counter, int64_t delta, int64_t limit)
{
    int64_t now = __atomic_load_n(counter, __ATOMIC_RELAXED);
    do {
        if (now > limit - delta)
            return -1;
    } while (!__atomic_compare_exchange_n(counter, &now, now + delta, 1, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
    return now + delta;
}

/* Raises the counter to `value` if it is below. */
static inline void mr_shared_max(int64_t *counter, int64_t value)
{
    int64_t now = __atomic_load_n(counter, __ATOMIC_RELAXED);
    while (now < value && !__atomic_compare_exchange_n(counter, &now, value, 1, __ATOMIC_RELAXED, __ATOMIC_RELAXED))
        ;
}

#endif
