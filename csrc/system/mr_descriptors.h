/* Wrappers for the memfd and pidfd system calls. Python has these only if the C library that it was built with had
 * them, and conda-forge builds with an old one. Each function returns a descriptor or 0 on success, and otherwise
 * -errno. */
#ifndef MR_DESCRIPTORS_H
#define MR_DESCRIPTORS_H

/* Creates an anonymous in-memory file that is closed on exec (Linux 3.17, memfd_create(2)). */
int mr_memfd_create(const char *name);

/* Opens a descriptor that becomes readable when the process exits. It is closed on exec (Linux 5.3, pidfd_open(2)). */
int mr_pidfd_open(int pid);

/* Signals the process of a pidfd, never a later process that reuses its id (pidfd_send_signal(2)). */
int mr_pidfd_send_signal(int fd, int signal_number);

#endif
