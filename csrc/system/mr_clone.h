/* Forks this process as a sibling instead of a child (Linux, clone(2), CLONE_PARENT).
 *
 * The common parent waits for both processes, so neither has to outlive the other.
 */
#ifndef MR_CLONE_H
#define MR_CLONE_H

/* Forks a sibling process. Returns its id in the caller, 0 in the new process, or -errno.
 *
 * Handlers registered with pthread_atfork(3) do not run. The process must be single-threaded, so that no other thread
 * holds a lock that those handlers would release.
 */
int mr_clone(void);

/* Overwrites a "NAME=VALUE" entry of the process's initial environment in place, so that /proc/PID/environ shows it.
 * Forked processes inherit the change. Returns 0, or -1 if there is no entry with this name and length. All calls must
 * use the same name, and the first call must come before any other change to the variable. */
int mr_clone_mark(const char *entry);

#endif
