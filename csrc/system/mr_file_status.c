#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "system/mr_file_status.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/stat.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define NANOSECONDS(time) ((int64_t)(time).tv_sec * 1000000000 + (time).tv_nsec)

/* For old kernels, and for containers whose filter refuses a call that it does not know. */
static int get_without_birth(int fd, const char *path, mr_file_status *status)
{
    struct stat found;
    if (path ? stat(path, &found) : fstat(fd, &found))
        return errno;
    *status = (mr_file_status){
        .device = found.st_dev,
        .inode = found.st_ino,
        .size = found.st_size,
        .written_ns = NANOSECONDS(found.st_mtim),
        .changed_ns = NANOSECONDS(found.st_ctim),
        .mode = found.st_mode,
        .links = (uint32_t)found.st_nlink,
    };
    return 0;
}

int mr_file_status_get(int fd, const char *path, mr_file_status *status)
{
    struct statx found;
    /* The C library's own function would make the wheel need glibc 2.28. */
    if (syscall(SYS_statx, path ? AT_FDCWD : fd, path ? path : "", path ? 0 : AT_EMPTY_PATH,
                STATX_BASIC_STATS | STATX_BTIME, &found))
        return errno == ENOSYS || errno == EPERM ? get_without_birth(fd, path, status) : errno;
    *status = (mr_file_status){
        .device = makedev(found.stx_dev_major, found.stx_dev_minor),
        .inode = found.stx_ino,
        .born_ns = found.stx_mask & STATX_BTIME ? NANOSECONDS(found.stx_btime) : 0,
        .size = (int64_t)found.stx_size,
        .written_ns = NANOSECONDS(found.stx_mtime),
        .changed_ns = NANOSECONDS(found.stx_ctime),
        .mode = found.stx_mode,
        .links = found.stx_nlink,
    };
    return 0;
}
