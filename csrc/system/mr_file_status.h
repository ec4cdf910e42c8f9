/* File metadata including the creation time, which stat(2) omits (Linux 4.11, statx(2)). */
#ifndef MR_FILE_STATUS_H
#define MR_FILE_STATUS_H

#include <stdint.h>

typedef struct {
    uint64_t device;
    uint64_t inode;
    int64_t born_ns; /* creation time; 0 if the file system does not record it */
    int64_t size;
    int64_t written_ns; /* mtime: the last write to the contents */
    int64_t changed_ns; /* ctime: the last change of contents, name, owner or permissions; programs cannot set it */
    uint32_t mode;
    uint32_t links; /* 0 if the file is deleted but still open */
} mr_file_status;

/* Fills `status` for a path, following symlinks, or for the open file `fd` if `path` is NULL. Returns 0 or an errno. */
int mr_file_status_get(int fd, const char *path, mr_file_status *status);

#endif
