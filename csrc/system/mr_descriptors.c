#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "system/mr_descriptors.h"

#include <errno.h>
#include <linux/memfd.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef SYS_pidfd_open /* old headers; the numbers are the same on x86-64 and Arm */
#define SYS_pidfd_open 434
#endif
#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif

static int or_errno(long result)
{
    return result < 0 ? -errno : (int)result;
}

int mr_memfd_create(const char *name)
{
    return or_errno(syscall(SYS_memfd_create, name, MFD_CLOEXEC));
}

int mr_pidfd_open(int pid)
{
    return or_errno(syscall(SYS_pidfd_open, pid, 0));
}

int mr_pidfd_send_signal(int fd, int signal_number)
{
    return or_errno(syscall(SYS_pidfd_send_signal, fd, signal_number, NULL, 0));
}
