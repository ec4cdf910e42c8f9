/* Makes a second process like this one, with the same parent.
 *
 * fork(2) would make it a child of this process; here it is a sibling (Linux, clone(2), CLONE_PARENT), so their parent
 * waits for both, and neither has to outlive the other. */
#ifndef MR_CLONE_H
#define MR_CLONE_H

/* Returns the new process's id, in that process 0, or -errno.
 *
 * The functions registered with pthread_atfork(3) do not run. The process must have one thread: then nobody holds a
 * lock that those functions would release. */
int mr_clone(void);

/* Overwrites an entry "NAME=VALUE" of the environment with which this process was started, where /proc/PID/environ has
 * it. Processes that are forked from here have the same. Returns 0, or -1 if there is no entry of this name and length.
 * All calls are for one name, and the first one comes before anybody else changes the variable. */
int mr_clone_mark(const char *entry);

#endif
