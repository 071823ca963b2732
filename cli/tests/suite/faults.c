/* A preload library that shifts the wall clock of one node, delays its syncs and cuts its outgoing loopback connections. See faults.rs.
 *
 * The test writes a control file, which the node maps: $FAULT_CONTROL, or the value of --data followed by ".faults". */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) ({ static __typeof__(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })

enum { UP, SILENT, RESET };
enum { SOCKETS = 4096 };

static volatile struct {
    int64_t offset_nanos;
    uint64_t shifted_readings;
    uint64_t blocked_calls;
    uint8_t link[65536]; /* by destination port */
    uint64_t sync_millis;
} *control;

static struct {
    _Atomic int port, stalled;
    int epoll;
    struct epoll_event event;
} sockets[SOCKETS];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int port_of(int fd) { return fd >= 0 && fd < SOCKETS ? sockets[fd].port : 0; }

/* Polling is edge-triggered, so a stalled socket needs a new event when its link returns. */
static void *resume_sockets(void *unused) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    for (;; usleep(50000)) {
        pthread_mutex_lock(&lock);
        for (int fd = 0; fd < SOCKETS; fd++) {
            if (sockets[fd].stalled && control->link[sockets[fd].port] != SILENT) {
                sockets[fd].stalled = 0;
                REAL(epoll_ctl)(sockets[fd].epoll, EPOLL_CTL_MOD, fd, &sockets[fd].event);
            }
        }
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

static void start_resuming(void) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, resume_sockets, NULL)) abort();
}

__attribute__((constructor)) static void map_control(int argc, char **argv) {
    char path[4096] = "";
    for (int at = 1; at + 1 < argc; at++)
        if (!strcmp(argv[at], "--data")) snprintf(path, sizeof path, "%s.faults", argv[at + 1]);
    if (!*path) return;
    int fd = open(getenv("FAULT_CONTROL") ?: path, O_RDWR | O_CREAT, 0600);
    if (fd < 0 || ftruncate(fd, sizeof *control)) abort();
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (control == MAP_FAILED) abort();
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int failed = REAL(clock_gettime)(clock, time);
    int64_t offset = control && clock == CLOCK_REALTIME ? control->offset_nanos : 0;
    if (offset && !failed) {
        int64_t nanos = time->tv_sec * 1000000000LL + time->tv_nsec + offset;
        *time = (struct timespec){nanos / 1000000000, nanos % 1000000000};
        control->shifted_readings++;
    }
    return failed;
}

static void delay_sync(void) {
    for (uint64_t waited = 0; control && waited < control->sync_millis; waited += 20) usleep(20000);
}

int fsync(int fd) { return delay_sync(), REAL(fsync)(fd); }
int fdatasync(int fd) { return delay_sync(), REAL(fdatasync)(fd); }

static int blocked(int fd) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int port = port_of(fd), link = port ? control->link[port] : UP;
    if (link == UP) return 0;
    control->blocked_calls++;
    sockets[fd].stalled = link == SILENT;
    pthread_once(&once, start_resuming);
    /* A reset is permanent, and reaches the reader and the peer too. */
    if (link == RESET) shutdown(fd, SHUT_RDWR);
    errno = link == SILENT ? EAGAIN : ECONNRESET;
    return 1;
}

int connect(int fd, const struct sockaddr *address, socklen_t length) {
    const struct sockaddr_in *to = (const void *)address;
    if (control && fd >= 0 && fd < SOCKETS && address->sa_family == AF_INET && to->sin_addr.s_addr == htonl(INADDR_LOOPBACK)) {
        sockets[fd].port = ntohs(to->sin_port);
        if (control->link[sockets[fd].port] == RESET) {
            control->blocked_calls++;
            errno = ECONNREFUSED;
            return -1;
        }
    }
    return REAL(connect)(fd, address, length);
}

int epoll_ctl(int epoll, int operation, int fd, struct epoll_event *event) {
    if (port_of(fd) && operation != EPOLL_CTL_DEL) {
        pthread_mutex_lock(&lock);
        sockets[fd].epoll = epoll;
        sockets[fd].event = *event;
        pthread_mutex_unlock(&lock);
    }
    return REAL(epoll_ctl)(epoll, operation, fd, event);
}

/* A duplicate of a socket is on the same link. */
int fcntl(int fd, int command, ...) {
    va_list rest;
    va_start(rest, command);
    int result = REAL(fcntl)(fd, command, va_arg(rest, void *));
    va_end(rest);
    if (command == F_DUPFD_CLOEXEC && result >= 0 && result < SOCKETS) sockets[result].port = port_of(fd);
    return result;
}

int close(int fd) {
    if (port_of(fd)) {
        pthread_mutex_lock(&lock);
        sockets[fd].port = sockets[fd].stalled = 0;
        pthread_mutex_unlock(&lock);
    }
    return REAL(close)(fd);
}

ssize_t send(int fd, const void *bytes, size_t size, int flags) { return blocked(fd) ? -1 : REAL(send)(fd, bytes, size, flags); }
ssize_t recv(int fd, void *bytes, size_t size, int flags) { return blocked(fd) ? -1 : REAL(recv)(fd, bytes, size, flags); }
ssize_t sendmsg(int fd, const struct msghdr *message, int flags) { return blocked(fd) ? -1 : REAL(sendmsg)(fd, message, flags); }
ssize_t writev(int fd, const struct iovec *parts, int count) { return blocked(fd) ? -1 : REAL(writev)(fd, parts, count); }
ssize_t readv(int fd, const struct iovec *parts, int count) { return blocked(fd) ? -1 : REAL(readv)(fd, parts, count); }
