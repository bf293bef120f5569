/* For LD_PRELOAD: makes fsync slow, and records how much of each file is on the disk. See disk.py. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

static int flush(long call, int fd) {
    const char *root = getenv("LAB_DISK");
    long long least_ns = 0;
    struct timespec end;
    struct stat before; /* what another thread appends during the call is not covered by it */

    clock_gettime(CLOCK_MONOTONIC, &end);
    if (fstat(fd, &before) || syscall(call, fd)) return -1;
    if (root) getxattr(root, "trusted.fsync_ns", &least_ns, sizeof least_ns);
    end.tv_sec += (end.tv_nsec + least_ns) / 1000000000;
    end.tv_nsec = (end.tv_nsec + least_ns) % 1000000000;
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {}

    /* An attribute follows its file through renames and hard links. It is optional because it adds to the next fsync. */
    long long size = before.st_size;
    if (!getenv("LAB_DISK_RECORDS") || !S_ISREG(before.st_mode)) return 0;
    return fsetxattr(fd, "trusted.synced", &size, sizeof size, 0);
}

int fsync(int fd) { return flush(SYS_fsync, fd); }
int fdatasync(int fd) { return flush(SYS_fdatasync, fd); }
