/* A preload library that moves the ports of a frozen cluster to the free ones in $FIXTURE_PORTS.
 *
 * Nodes still see the addresses in their catalog. Coordinators cannot change theirs, and neither can leaves before feature level 1. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netinet/in.h>
#include <stdlib.h>

#define REAL(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

enum { NODES = 6 };
static const int frozen[NODES] = {17420, 17421, 17422, 17423, 17424, 17425};
static int actual[NODES];

__attribute__((constructor)) static void read_ports(void) {
    char *rest = getenv("FIXTURE_PORTS") ?: "";
    for (int node = 0; node < NODES; node++) {
        if (!(actual[node] = strtol(rest, &rest, 10))) abort();
    }
}

/* Returns the address, or `out` after storing its translation there. */
static const struct sockaddr *translate(const struct sockaddr *address, const int *from, const int *to, struct sockaddr_in *out) {
    const struct sockaddr_in *in = (const void *)address;
    for (int node = 0; node < NODES && address->sa_family == AF_INET; node++) {
        if (ntohs(in->sin_port) == from[node]) {
            *out = *in;
            out->sin_port = htons(to[node]);
            return (const void *)out;
        }
    }
    return address;
}

int bind(int fd, const struct sockaddr *address, socklen_t length) {
    struct sockaddr_in moved;
    return REAL(bind)(fd, translate(address, frozen, actual, &moved), length);
}

int connect(int fd, const struct sockaddr *address, socklen_t length) {
    struct sockaddr_in moved;
    return REAL(connect)(fd, translate(address, frozen, actual, &moved), length);
}

int getsockname(int fd, struct sockaddr *address, socklen_t *length) {
    int failed = REAL(getsockname)(fd, address, length);
    if (!failed) translate(address, actual, frozen, (void *)address);
    return failed;
}
