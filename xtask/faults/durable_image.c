/* Keeps a copy of all that a process has synced, from which xtask/src/jepsen/power_loss.rs rebuilds its disk.
 *
 * The model is the least that POSIX promises. A sync of a file makes its contents durable, but not its name. A
 * sync of a directory makes its names durable, but not the contents that they refer to. Nothing else is ever
 * written back. The image has one file for each synced inode:
 *
 *   f-INODE-HASH   the contents of a file
 *   d-INODE-HASH   the entries of a directory, each as "ID NAME" and a zero byte
 *   root           the id of the top directory
 *
 * A sync compares the file with its copy, so it does not matter how the file was written or truncated. The image
 * outlives the process, as the page cache does: a power loss also takes the unsynced writes of earlier processes. */

#define _GNU_SOURCE
#include "durable_image.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifndef AT_HANDLE_FID
#define AT_HANDLE_FID 0x200
#endif

enum { ID_BYTES = 48, CHUNK_BYTES = 64 << 10, FILE_LOCKS = 64 };

static int image = -1;
static pthread_mutex_t names_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t file_locks[FILE_LOCKS] = {[0 ... FILE_LOCKS - 1] = PTHREAD_MUTEX_INITIALIZER};

void fail(const char *action, const char *subject) {
    fprintf(stderr, "fault library: %s %s: %s\n", action, subject, strerror(errno));
    abort();
}

void image_lock_names(void) { pthread_mutex_lock(&names_lock); }

void image_unlock_names(void) { pthread_mutex_unlock(&names_lock); }

/* FNV-1a. */
static uint64_t hash(uint64_t state, const void *bytes, size_t count) {
    for (size_t at = 0; at < count; at++) state = (state ^ ((const unsigned char *)bytes)[at]) * 0x100000001b3;
    return state;
}

/* Writes the id of an open file or directory, and returns its inode number. File systems reuse those numbers at
 * once, so the id also covers the birth time and the file handle, which has the inode's generation. */
static uint64_t identify(int fd, char id[ID_BYTES]) {
    struct statx file;
    if (statx(fd, "", AT_EMPTY_PATH, STATX_TYPE | STATX_INO | STATX_BTIME, &file) != 0) fail("cannot stat", "a file");
    uint64_t state = 0xcbf29ce484222325;
    if (file.stx_mask & STATX_BTIME) {
        int64_t born = file.stx_btime.tv_sec * 1000000000 + file.stx_btime.tv_nsec;
        state = hash(state, &born, sizeof born);
    }
    _Alignas(struct file_handle) char buffer[sizeof(struct file_handle) + MAX_HANDLE_SZ];
    struct file_handle *handle = (struct file_handle *)buffer;
    int mount, flags[] = {AT_EMPTY_PATH, AT_EMPTY_PATH | AT_HANDLE_FID};
    for (int attempt = 0; attempt < 2; attempt++) {
        handle->handle_bytes = MAX_HANDLE_SZ;
        if (name_to_handle_at(fd, "", handle, &mount, flags[attempt]) != 0) continue;
        state = hash(state, handle->f_handle, handle->handle_bytes);
        break;
    }
    uint64_t inode = file.stx_ino;
    snprintf(id, ID_BYTES, "%c-%" PRIu64 "-%016" PRIx64, S_ISDIR(file.stx_mode) ? 'd' : 'f', inode, state);
    return inode;
}

/* A readable descriptor with its own position. The process's one may be write-only. */
static int reopen(int fd) {
    char link[64];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    int readable = open(link, O_RDONLY | O_CLOEXEC);
    if (readable < 0) fail("cannot open", link);
    return readable;
}

static int64_t length_of(int fd) {
    struct stat64 file;
    if (fstat64(fd, &file) != 0) fail("cannot stat", "a file");
    return file.st_size;
}

static int64_t min(int64_t a, int64_t b) { return a < b ? a : b; }

/* The first position from `position` on that is not in a hole. Kafka's indexes are mostly holes. */
static int64_t next_data(int fd, int64_t position) {
    int64_t found = lseek64(fd, position, SEEK_DATA);
    return found >= 0 ? found : errno == ENXIO ? INT64_MAX : position;
}

/* A kill in here leaves a part of the changes in the copy, as a power loss during a sync does. */
static void copy_file(int file, const char *id, int64_t length) {
    int copy = openat(image, id, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    char *wanted = malloc(2 * CHUNK_BYTES);
    if (copy < 0 || !wanted) fail("cannot create", id);
    char *found = wanted + CHUNK_BYTES;
    /* A sync that began later may have ended earlier. Only a truncation shortens the copy. */
    int64_t copied = length_of(copy), end = min(length_of(file), length > copied ? length : copied);
    for (int64_t at = 0; (at = min(next_data(file, at), next_data(copy, at))) < end; at += CHUNK_BYTES) {
        ssize_t count = pread64(file, wanted, (size_t)min(CHUNK_BYTES, end - at), at);
        if (count < 0) fail("cannot read the file of", id);
        if (pread64(copy, found, (size_t)count, at) != count || memcmp(wanted, found, (size_t)count) != 0) {
            if (pwrite64(copy, wanted, (size_t)count, at) != count) fail("cannot write", id);
        }
    }
    /* The file may have been truncated meanwhile. */
    if (ftruncate64(copy, min(end, length_of(file))) != 0) fail("cannot truncate", id);
    free(wanted);
    close(copy);
}

/* Files of the image other than copies are replaced atomically. The caller holds `names_lock`. */
static FILE *begin_replacement(void) {
    FILE *file = fdopen(openat(image, "next", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644), "w");
    if (!file) fail("cannot create", "a file of the image");
    return file;
}

static void finish_replacement(FILE *file, const char *name) {
    if (fclose(file) != 0 || renameat(image, "next", image, name) != 0) fail("cannot write", name);
}

/* Calls `visit` for each entry of a directory. An entry that is removed meanwhile is left out. */
static void for_each_entry(int directory, void (*visit)(int fd, const char *name, FILE *listing), FILE *listing) {
    DIR *entries = fdopendir(reopen(directory));
    if (!entries) fail("cannot list", "a directory");
    for (struct dirent64 *entry; (entry = readdir64(entries));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
        /* Closing any other kind of descriptor would release the process's POSIX locks on the file. */
        int fd = openat(directory, entry->d_name, O_PATH | O_CLOEXEC);
        if (fd < 0 && errno == ENOENT) continue;
        if (fd < 0) fail("cannot open", entry->d_name);
        visit(fd, entry->d_name, listing);
        close(fd);
    }
    closedir(entries);
}

static void list_entry(int fd, const char *name, FILE *listing) {
    char id[ID_BYTES];
    identify(fd, id);
    fprintf(listing, "%s %s%c", id, name, '\0');
}

void image_sync(int fd, int64_t length) {
    int saved_errno = errno;
    char id[ID_BYTES];
    uint64_t inode = identify(fd, id);
    pthread_mutex_t *lock = id[0] == 'd' ? &names_lock : &file_locks[inode % FILE_LOCKS];
    pthread_mutex_lock(lock);
    if (id[0] == 'd') {
        FILE *listing = begin_replacement();
        for_each_entry(fd, list_entry, listing);
        finish_replacement(listing, id);
    } else {
        int file = reopen(fd);
        copy_file(file, id, length);
        close(file);
    }
    pthread_mutex_unlock(lock);
    errno = saved_errno;
}

static void sync_tree(int fd, const char *name, FILE *unused) {
    struct stat64 file;
    if (fstat64(fd, &file) != 0) fail("cannot stat", name);
    image_sync(fd, INT64_MAX);
    if (S_ISDIR(file.st_mode)) for_each_entry(fd, sync_tree, unused);
}

void image_open(const char *directory, const char *disk) {
    if (mkdir(directory, 0755) != 0 && errno != EEXIST) fail("cannot create", directory);
    image = open(directory, O_PATH | O_CLOEXEC);
    if (image < 0) fail("cannot open", directory);
    if (faccessat(image, "root", F_OK, 0) == 0) return;
    int root = open(disk, O_PATH | O_CLOEXEC);
    if (root < 0) fail("cannot open", disk);
    sync_tree(root, disk, NULL);
    char id[ID_BYTES];
    identify(root, id);
    close(root);
    image_lock_names();
    FILE *file = begin_replacement();
    fputs(id, file);
    finish_replacement(file, "root");
    image_unlock_names();
}
