/* Descriptors of memory and of processes. Python has functions for these only if the C library that it was built with
 * had them, and conda-forge builds with an old one. Each returns a descriptor or 0, or else -errno. */
#ifndef MR_DESCRIPTORS_H
#define MR_DESCRIPTORS_H

/* An empty file without a name, in memory; it is closed on exec (Linux 3.17, memfd_create(2)). */
int mr_memfd_create(const char *name);

/* Readable once the process has ended; it is closed on exec (Linux 5.3, pidfd_open(2)). */
int mr_pidfd_open(int pid);

/* Signals the process of such a descriptor, and never a later one with its id (pidfd_send_signal(2)). */
int mr_pidfd_send_signal(int fd, int number);

#endif
