/* What the system knows of a file, with the time of its birth, which stat(2) leaves out (Linux 4.11, statx(2)). */
#ifndef MR_FILE_STATUS_H
#define MR_FILE_STATUS_H

#include <stdint.h>

typedef struct {
    uint64_t device;
    uint64_t inode;
    int64_t born_ns; /* 0: the file system does not keep it */
    int64_t size;
    int64_t written_ns; /* the last write to its bytes */
    int64_t changed_ns; /* the last change of its bytes, name, owner or rights: nobody can set this time */
    uint32_t mode;
    uint32_t links; /* 0: deleted, and somebody has it open */
} mr_file_status;

/* Fills status for a path, whose links are followed, or for the open file fd if path is NULL. Returns 0 or an errno. */
int mr_file_status_get(int fd, const char *path, mr_file_status *status);

#endif
