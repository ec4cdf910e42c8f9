/* Converts the SIGBUS caused by truncating a memory-mapped file into a status code.
 *
 * Accessing a mapped page beyond the new end of the file raises SIGBUS. mr_fault_call() runs a kernel with an address
 * range guarded: a fault inside that range jumps out of the kernel, and the call returns MR_FAULT. Any other SIGBUS
 * goes to the previously installed handler. After MR_FAULT, the kernel's output is undefined and the caller must
 * discard it.
 *
 * POSIX.1-2017 allows siglongjmp() out of a handler only if the signal did not interrupt an async-signal-unsafe
 * function. This holds because kernels call only memcpy() and each other.
 */
#ifndef MR_FAULT_H
#define MR_FAULT_H

#include <stddef.h>

#include "base/mr_status.h"

/* Installs the SIGBUS handler unless it is already installed. Returns 0, or the errno of sigaction(). */
int mr_fault_install(void);

/* Returns kernel(context), or MR_FAULT when memory in [base, base + size) could not be read. */
mr_status mr_fault_call(mr_status (*kernel)(void *), void *context, const void *base, size_t size);

#endif
