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
    static char *original; /* the entry's initial address, saved because setenv(3) moves it; clones inherit this */
    size_t prefix_size = (size_t)(strchr(entry, '=') - entry) + 1, size = strlen(entry);
    for (char **variable = environ; !original && variable && *variable; variable++)
        if (!strncmp(*variable, entry, prefix_size))
            original = *variable;
    if (!original || strncmp(original, entry, prefix_size) || strlen(original) != size)
        return -1;
    memcpy(original, entry, size);
    return 0;
}

int mr_clone(void)
{
    /* The C library keeps the id of the thread at this address, and the kernel writes the new one there. */
    int *tid_address = NULL;
    if (prctl(PR_GET_TID_ADDRESS, &tid_address, 0, 0, 0))
        return -errno;
    if (!tid_address)
        return -ENOSYS;
    /* Architectures differ in which of the last two arguments is the address. The other argument is unused without
     * CLONE_SETTLS. */
    long pid = syscall(SYS_clone, CLONE_PARENT | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | SIGCHLD, 0, 0, tid_address,
                       tid_address);
    return pid < 0 ? -errno : (int)pid;
}
