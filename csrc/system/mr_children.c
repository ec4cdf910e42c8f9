#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "system/mr_children.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { ROUNDS_MAX = 2000 }; /* rounds of killing and reaping, with a sleep of 1 ms in each */

/* A signal handler can get its context only from a global variable. */
static volatile pid_t owner, expected_parent;

/* An entry as getdents64(2) writes it. readdir(3) is not used because it may allocate, which a signal handler must
 * not. */
typedef struct {
    uint64_t inode;
    int64_t next;
    unsigned short size;
    unsigned char type;
    char name[];
} dirent64;

/* Kills the children that one thread of this process has started or adopted, as listed in /proc/self/task/TID/children.
 * The file is read in chunks, so a process id may span two reads. */
static void kill_children_of_thread(int task_dir_fd, const char *thread)
{
    char path[48], text[1024];
    size_t length = 0;
    while (thread[length] && length < 20) {
        path[length] = thread[length];
        length++;
    }
    const char *rest = "/children";
    do
        path[length++] = *rest;
    while (*rest++);
    int fd = openat(task_dir_fd, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    pid_t pid = 0;
    for (ssize_t bytes_read; (bytes_read = read(fd, text, sizeof text)) > 0;)
        for (ssize_t i = 0; i < bytes_read; i++)
            if (text[i] >= '0' && text[i] <= '9') {
                pid = pid * 10 + (text[i] - '0');
            } else {
                if (pid > 1)
                    kill(pid, SIGKILL);
                pid = 0;
            }
    if (pid > 1)
        kill(pid, SIGKILL);
    close(fd);
}

/* Sends SIGKILL to the children of every thread of this process. Async-signal-safe. */
static void kill_children(void)
{
    _Alignas(dirent64) char entries[2048];
    int task_dir_fd = open("/proc/self/task", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (task_dir_fd < 0)
        return;
    for (long bytes_read; (bytes_read = syscall(SYS_getdents64, task_dir_fd, entries, sizeof entries)) > 0;)
        for (long offset = 0; offset < bytes_read; offset += ((dirent64 *)(entries + offset))->size) {
            const char *name = ((dirent64 *)(entries + offset))->name;
            if (name[0] >= '0' && name[0] <= '9')
                kill_children_of_thread(task_dir_fd, name);
        }
    close(task_dir_fd);
}

int mr_children_adopt(void)
{
    /* QEMU 7 does not emulate this option, and returns EINVAL. Jobs still run there, but orphans go to init. */
    return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) && errno != EINVAL ? errno : 0;
}

int mr_children_end(void)
{
    const struct timespec pause = {0, 1000000};
    int reaped = 0;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        pid_t pid;
        while ((pid = waitpid(-1, NULL, WNOHANG)) > 0)
            reaped++;
        if (pid < 0 && errno == ECHILD)
            break;
        kill_children(); /* their orphans are adopted, and killed in the next round */
        nanosleep(&pause, NULL);
    }
    return reaped;
}

/* Handles SIGCONT: if the parent has exited, kills all descendants and then this process. */
static void on_continue(int signal_number)
{
    (void)signal_number;
    int saved_errno = errno;
    if (getpid() == owner && getppid() != expected_parent) {
        mr_children_end();
        kill(owner, SIGKILL);
    }
    errno = saved_errno;
}

int mr_children_end_with(int parent)
{
    struct sigaction action = {0};
    owner = getpid();
    expected_parent = parent;
    action.sa_handler = on_continue;
    action.sa_flags = SA_RESTART;
    sigemptyset(&action.sa_mask);
    if (sigaction(SIGCONT, &action, NULL) || prctl(PR_SET_PDEATHSIG, SIGCONT, 0, 0, 0))
        return errno;
    return 0;
}
