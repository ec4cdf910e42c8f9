#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "system/mr_clone.h"

#include <errno.h>
#include <linux/sched.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef PR_GET_TID_ADDRESS
#define PR_GET_TID_ADDRESS 40
#endif

extern char **environ;

int mr_clone_mark(const char *entry)
{
    static char *first; /* where the entry was at the first call; setenv(3) moves it, and clones of this process know */
    size_t name = (size_t)(strchr(entry, '=') - entry) + 1, size = strlen(entry);
    for (char **at = environ; !first && at && *at; at++)
        if (!strncmp(*at, entry, name))
            first = *at;
    if (!first || strncmp(first, entry, name) || strlen(first) != size)
        return -1;
    memcpy(first, entry, size);
    return 0;
}

int mr_clone(void)
{
    /* The C library keeps the id of the thread at this address, and the kernel writes the new one there. */
    int *thread = NULL;
    if (prctl(PR_GET_TID_ADDRESS, &thread, 0, 0, 0))
        return -errno;
    if (!thread)
        return -ENOSYS;
    /* Machines differ in which of the last two arguments is the address; the other is not read without CLONE_SETTLS. */
    long made =
        syscall(SYS_clone, CLONE_PARENT | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | SIGCHLD, 0, 0, thread, thread);
    return made < 0 ? -errno : (int)made;
}
