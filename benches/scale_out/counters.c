/* Preloaded into each node. Counts library calls in the shared file COUNTERS_FILE, in the order of `Usage` in nodes.py. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static struct counters { _Atomic int64_t syncs, threads, socket_writes, bytes; } early, *counters = &early;

__attribute__((constructor)) static void map_counters(void) {
    int fd = open(getenv("COUNTERS_FILE"), O_RDWR);
    counters = mmap(NULL, sizeof early, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (counters == MAP_FAILED) abort();
    close(fd);
}

#define WRAP(type, name, parameters, arguments, count) \
    type name parameters {                             \
        static type(*_Atomic next) parameters;         \
        if (!next) next = dlsym(RTLD_NEXT, #name);     \
        type result = next arguments;                  \
        if (result >= 0) count;                        \
        return result;                                 \
    }

static void count_write(ssize_t bytes) {
    counters->socket_writes++;
    counters->bytes += bytes;
}

static void count_if_socket(int fd, ssize_t bytes) {
    struct stat status;
    if (fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode)) count_write(bytes);
}

WRAP(int, fsync, (int fd), (fd), counters->syncs++)
WRAP(int, fdatasync, (int fd), (fd), counters->syncs++)
WRAP(int, pthread_create, (pthread_t *id, const pthread_attr_t *options, void *(*start)(void *), void *input), (id, options, start, input),
     counters->threads++)
WRAP(ssize_t, send, (int fd, const void *data, size_t size, int flags), (fd, data, size, flags), count_write(result))
WRAP(ssize_t, sendmsg, (int fd, const struct msghdr *message, int flags), (fd, message, flags), count_write(result))
WRAP(ssize_t, writev, (int fd, const struct iovec *parts, int size), (fd, parts, size), count_if_socket(fd, result))
WRAP(ssize_t, recv, (int fd, void *data, size_t size, int flags), (fd, data, size, flags), counters->bytes += result)
