// Loaded with LD_PRELOAD, this library blocks the writes and syncs of all files in one directory.
//
// The stall lasts while the symbolic link $STALLED_DISK exists and points to that directory. A blocked call creates the
// directory $STALLED_DISK.blocked, so that a test can wait until the stall has an effect.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static bool is_stalled(const char *link, int fd)
{
    char folder[PATH_MAX];
    char path[PATH_MAX];
    char descriptor[64];
    ssize_t folder_size = readlink(link, folder, sizeof folder);
    if (folder_size <= 0) {
        return false;
    }
    snprintf(descriptor, sizeof descriptor, "/proc/self/fd/%d", fd);
    ssize_t path_size = readlink(descriptor, path, sizeof path);
    return path_size > folder_size && path[folder_size] == '/' && memcmp(folder, path, (size_t)folder_size) == 0;
}

static void wait_for_disk(int fd)
{
    int saved_errno = errno;
    const char *link = getenv("STALLED_DISK");
    while (link != nullptr && is_stalled(link, fd)) {
        char marker[PATH_MAX];
        snprintf(marker, sizeof marker, "%s.blocked", link);
        mkdir(marker, 0700);
        usleep(20000);
    }
    errno = saved_errno;
}

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

ssize_t write(int fd, const void *data, size_t size)
{
    wait_for_disk(fd);
    return REAL(write)(fd, data, size);
}

ssize_t writev(int fd, const struct iovec *pieces, int count)
{
    wait_for_disk(fd);
    return REAL(writev)(fd, pieces, count);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    wait_for_disk(fd);
    return REAL(pwrite64)(fd, data, size, offset);
}

int fsync(int fd)
{
    wait_for_disk(fd);
    return REAL(fsync)(fd);
}

int fdatasync(int fd)
{
    wait_for_disk(fd);
    return REAL(fdatasync)(fd);
}
