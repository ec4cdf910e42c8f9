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

/* Fills `status` with stat(2), without the creation time. This is the fallback for old kernels, and for containers
 * whose system call filter rejects statx(2). Returns 0 or an errno. */
static int get_without_birth(int fd, const char *path, mr_file_status *status)
{
    struct stat info;
    if (path ? stat(path, &info) : fstat(fd, &info))
        return errno;
    *status = (mr_file_status){
        .device = info.st_dev,
        .inode = info.st_ino,
        .size = info.st_size,
        .written_ns = NANOSECONDS(info.st_mtim),
        .changed_ns = NANOSECONDS(info.st_ctim),
        .mode = info.st_mode,
        .links = (uint32_t)info.st_nlink,
    };
    return 0;
}

int mr_file_status_get(int fd, const char *path, mr_file_status *status)
{
    struct statx info;
    /* The C library's own function would make the wheel need glibc 2.28. */
    if (syscall(SYS_statx, path ? AT_FDCWD : fd, path ? path : "", path ? 0 : AT_EMPTY_PATH,
                STATX_BASIC_STATS | STATX_BTIME, &info))
        return errno == ENOSYS || errno == EPERM ? get_without_birth(fd, path, status) : errno;
    *status = (mr_file_status){
        .device = makedev(info.stx_dev_major, info.stx_dev_minor),
        .inode = info.stx_ino,
        .born_ns = info.stx_mask & STATX_BTIME ? NANOSECONDS(info.stx_btime) : 0,
        .size = (int64_t)info.stx_size,
        .written_ns = NANOSECONDS(info.stx_mtime),
        .changed_ns = NANOSECONDS(info.stx_ctime),
        .mode = info.stx_mode,
        .links = info.stx_nlink,
    };
    return 0;
}
