/* Clock and disk faults for one process, loaded with LD_PRELOAD.
 *
 *   FAULTS_CONTROL   a file with one `struct control`, through which the nemesis starts and ends faults
 *   FAULTS_DISK      the canonical path of the directory whose files the disk faults affect
 *   FAULTS_DURABLE   optional: the directory for the durable image of FAULTS_DISK; see durable_image.c
 *   FAULTS_MTIMES    optional: if set, recent modification times follow the shifted clock too
 *
 * Only calls through the C library are affected. Rust's standard library, RocksDB and the JVM make all of
 * their writes, syncs and clock reads that way. */

#define _GNU_SOURCE
#include "durable_image.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* The order of the fields is that of `Setting` and `Counter` in xtask/src/jepsen/preload.rs. */
struct control {
    _Atomic int64_t clock_offset_s, sync_delay_ms, is_stalled, is_full;
    _Atomic int64_t shifted_clock_reads, delayed_syncs, stalled_calls, refused_writes;
};

enum { STALL_POLL_MICROSECONDS = 10000 };

/* An absolute deadline after September 2001 is on the wall clock: no monotonic clock has run for 31 years. */
static const time_t WALL_CLOCK_SECONDS_MIN = 1000000000;

/* A modification time at most this far from the real clock comes from the kernel, and not from a program. */
static const time_t KERNEL_MTIME_SECONDS_MAX = 3600;

/* The position of a write that has none of its own. */
static const off64_t AT_CURSOR = -1;

/* Calls that precede the constructor see no fault. */
static struct control no_faults;
static struct control *control = &no_faults;
static const char *disk;
static bool keeps_image, shifts_mtimes;

/* Declares `next`, the C library's function of this name. */
#define NEXT(name)                 \
    static __typeof__(name) *next; \
    if (!next) next = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void attach(void) {
    const char *path = getenv("FAULTS_CONTROL"), *durable = getenv("FAULTS_DURABLE");
    disk = getenv("FAULTS_DISK");
    if (!path || !disk) fail("FAULTS_CONTROL and FAULTS_DISK", "must be set");
    int file = open(path, O_RDWR | O_CLOEXEC);
    void *shared = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (shared == MAP_FAILED) fail("cannot map", path);
    close(file);
    control = shared;
    if (durable) image_open(durable, disk);
    keeps_image = durable != NULL;
    shifts_mtimes = getenv("FAULTS_MTIMES") != NULL;
}

/* The wall clock. Monotonic clocks never jump. */

static time_t clock_offset(void) {
    time_t offset = control->clock_offset_s;
    if (offset != 0) control->shifted_clock_reads++;
    return offset;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    NEXT(clock_gettime);
    int result = next(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += clock_offset();
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    NEXT(gettimeofday);
    int result = next(now, zone);
    if (result == 0) now->tv_sec += clock_offset();
    return result;
}

time_t time(time_t *result) {
    NEXT(time);
    time_t now = next(NULL) + clock_offset();
    if (result) *result = now;
    return now;
}

/* The kernel compares a deadline with the real clock, so the offset has to be taken out again. */
static struct timespec real_deadline(struct timespec deadline) {
    if (deadline.tv_sec > WALL_CLOCK_SECONDS_MIN) deadline.tv_sec -= control->clock_offset_s;
    return deadline;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    static __typeof__(pthread_cond_timedwait) *next;
    /* On x86, dlsym may return the version for an older layout of pthread_cond_t. */
    if (!next) next = (__typeof__(next))dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    if (!next) next = (__typeof__(next))dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    struct timespec real = real_deadline(*deadline);
    return next(condition, mutex, &real);
}

/* The kernel stamps a file with the real clock, so a new file would seem as old as the offset. */
int statx(int directory, const char *restrict path, int flags, unsigned mask, struct statx *restrict file) {
    NEXT(statx);
    int result = next(directory, path, flags, mask, file);
    if (result != 0 || !shifts_mtimes) return result;

    time_t offset = control->clock_offset_s;
    time_t age = time(NULL) - offset - file->stx_mtime.tv_sec;
    if (labs(age) <= KERNEL_MTIME_SECONDS_MAX) file->stx_mtime.tv_sec += offset;
    return 0;
}

/* The disk. */

static bool is_disk_path(const char *path) {
    size_t length = disk ? strlen(disk) : 0;
    return length > 0 && strncmp(path, disk, length) == 0 && (path[length] == '/' || path[length] == '\0');
}

static bool is_on_disk(int fd) {
    char link[64], path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < 0) return false;
    path[length] = '\0';
    return is_disk_path(path);
}

static void wait_while_stalled(void) {
    if (control->is_stalled) control->stalled_calls++;
    while (control->is_stalled) usleep(STALL_POLL_MICROSECONDS);
}

static void wait_for_sync(void) {
    int64_t delay_ms = control->sync_delay_ms;
    if (delay_ms > 0) {
        control->delayed_syncs++;
        usleep((useconds_t)delay_ms * 1000);
    }
    wait_while_stalled();
}

/* Applies the faults to a write. Returns false, with errno set, if it must fail. A full disk still allows
 * overwrites, as on a file system that updates in place. */
static bool admit_write(int fd, off64_t position, size_t count) {
    if (!(control->is_stalled || control->is_full) || !is_on_disk(fd)) return true;
    wait_while_stalled();
    struct stat64 file;
    if (!control->is_full || count == 0 || fstat64(fd, &file) != 0) return true;
    if (position == AT_CURSOR) position = fcntl(fd, F_GETFL) & O_APPEND ? file.st_size : lseek64(fd, 0, SEEK_CUR);
    if (position + (off64_t)count <= file.st_size) return true;
    control->refused_writes++;
    errno = ENOSPC;
    return false;
}

/* A write to a file that was opened with O_SYNC or O_DSYNC is also a sync. */
static ssize_t finish_write(int fd, ssize_t written) {
    if (keeps_image && written > 0 && (fcntl(fd, F_GETFL) & O_DSYNC) && is_on_disk(fd)) image_sync(fd, INT64_MAX);
    return written;
}

static size_t total_length(const struct iovec *parts, int count) {
    size_t total = 0;
    for (int part = 0; part < count; part++) total += parts[part].iov_len;
    return total;
}

#define WRITE(name, parameters, arguments, position, length)                              \
    ssize_t name parameters {                                                             \
        NEXT(name);                                                                       \
        return admit_write(fd, position, length) ? finish_write(fd, next arguments) : -1; \
    }

WRITE(write, (int fd, const void *bytes, size_t count), (fd, bytes, count), AT_CURSOR, count)
WRITE(pwrite, (int fd, const void *bytes, size_t count, off_t at), (fd, bytes, count, at), at, count)
WRITE(pwrite64, (int fd, const void *bytes, size_t count, off64_t at), (fd, bytes, count, at), at, count)
WRITE(writev, (int fd, const struct iovec *parts, int count), (fd, parts, count), AT_CURSOR, total_length(parts, count))

/* A sync covers the bytes that the file had when it began, and takes effect only when it ends. */
static int sync_file(int fd, int (*next)(int)) {
    struct stat64 file;
    if (!is_on_disk(fd) || fstat64(fd, &file) != 0) return next(fd);
    wait_for_sync();
    int result = next(fd);
    if (result == 0 && keeps_image) image_sync(fd, file.st_size);
    return result;
}

int fsync(int fd) {
    NEXT(fsync);
    return sync_file(fd, next);
}

int fdatasync(int fd) {
    NEXT(fdatasync);
    return sync_file(fd, next);
}

/* Opens the file of the disk that is mapped at `address`, or returns -1. */
static int open_mapped_file(const void *address) {
    FILE *maps = fopen("/proc/self/maps", "re");
    if (!maps) fail("cannot open", "/proc/self/maps");
    char line[PATH_MAX + 128];
    int fd = -1;
    while (fgets(line, sizeof line, maps)) {
        char *rest;
        uintptr_t start = strtoull(line, &rest, 16), end = strtoull(rest + 1, NULL, 16);
        if ((uintptr_t)address < start || (uintptr_t)address >= end) continue;
        line[strcspn(line, "\n")] = '\0';
        const char *path = strchr(line, '/');
        if (path && is_disk_path(path)) fd = open(path, O_RDONLY | O_CLOEXEC);
        break;
    }
    fclose(maps);
    return fd;
}

/* Kafka writes its indexes through mappings, and syncs each one as a whole. */
int msync(void *address, size_t length, int flags) {
    NEXT(msync);
    int result = next(address, length, flags);
    int fd = result == 0 && keeps_image && (flags & MS_SYNC) ? open_mapped_file(address) : -1;
    if (fd >= 0) {
        image_sync(fd, INT64_MAX);
        close(fd);
    }
    return result;
}

int rename(const char *from, const char *to) {
    NEXT(rename);
    if (!keeps_image) return next(from, to);
    image_lock_names();
    int result = next(from, to);
    image_unlock_names();
    return result;
}
