/* Turns the SIGBUS of a file that is truncated while it is mapped into a status.
 *
 * Touching a mapped page that the file no longer has raises SIGBUS. mr_fault_call() runs a kernel over mapped text
 * under a guard: a fault inside the guarded range jumps out of the kernel, and the call returns MR_FAULT. Any other
 * SIGBUS goes to the handler that was installed before. After MR_FAULT the kernel's output is in an unknown state,
 * and the caller throws it away. POSIX.1-2017 defines siglongjmp() out of a handler only if the signal did not
 * interrupt an async-signal-unsafe function. This holds because kernels call nothing but memcpy and each other.
 */
#ifndef MR_FAULT_H
#define MR_FAULT_H

#include <stddef.h>

#include "base/mr_status.h"

/* Installs the handler, once. Returns 0 or the errno of sigaction. */
int mr_fault_install(void);

/* Returns kernel(context), or MR_FAULT when memory in [base, base + size) could not be read. */
mr_status mr_fault_call(mr_status (*kernel)(void *), void *context, const void *base, size_t size);

#endif
