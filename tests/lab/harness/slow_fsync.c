/* For LD_PRELOAD: delays each fsync by the nanoseconds in an attribute of the directory $LAB_DISK. See disks.py.
 * The delay comes first, so that a power failure in it finds the data unflushed. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

static int flush(long call, int fd) {
    const char *root = getenv("LAB_DISK");
    long long delay_ns = 0;

    if (root) getxattr(root, "trusted.fsync_ns", &delay_ns, sizeof delay_ns);
    struct timespec left = {delay_ns / 1000000000, delay_ns % 1000000000};
    while (delay_ns && nanosleep(&left, &left) && errno == EINTR) {}
    return syscall(call, fd);
}

int fsync(int fd) { return flush(SYS_fsync, fd); }
int fdatasync(int fd) { return flush(SYS_fdatasync, fd); }
