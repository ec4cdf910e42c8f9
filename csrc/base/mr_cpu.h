/* Detects which instruction sets a kernel may use.
 *
 * Detection is stateless: mr_cpu_available() queries the CPU on each call, and the caller stores the level that it
 * chooses (mr_dispatch.h maps a level to function pointers). One process can therefore test every path that the machine
 * supports.
 */
#ifndef MR_CPU_H
#define MR_CPU_H

#include <stdint.h>

typedef enum {
    MR_CPU_SCALAR = 0, /* plain C, for any machine */
    MR_CPU_NEON = 1,   /* arm64: always available */
    MR_CPU_AVX2 = 2,   /* x86-64-v3: AVX2, BMI1, BMI2, POPCNT */
    MR_CPU_AVX512 = 3, /* x86-64-v4 with VBMI2 (Ice Lake, Zen 4): byte masks, compress */
    MR_CPU_LEVELS = 4
} mr_cpu_level;

/* Returns a mask in which bit L is set if level L can run here. Bit MR_CPU_SCALAR is always set. */
uint32_t mr_cpu_available(void);

/* Attributes that let a function use instructions beyond the baseline of its translation unit. */
#if defined(__x86_64__)
#define MR_TARGET_AVX2 __attribute__((target("avx2,bmi,bmi2,popcnt")))
#define MR_TARGET_AVX512 \
    __attribute__((target("avx512f,avx512bw,avx512vl,avx512dq,avx512vbmi,avx512vbmi2,avx2,bmi,bmi2,popcnt")))
#endif

#endif
