// SPDX-License-Identifier: Apache-2.0
#include "host/net/offer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    SEALS = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL,
    CREATE = O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC,
    HELLO_S = 5,
};

static const char prefix[] = "avocado-rings-";

enum err offer_begin(const char *dir, struct offer *ret)
{
    uint64_t id;

    *ret = (struct offer){.h = handover_none(), .fd = -1, .dir = dir, .listener = -1};
    ret->h.is_enclave = dir != NULL;
    if (dir == NULL) {
        ret->fd = memfd_create("avocado-rings", MFD_ALLOW_SEALING);
        return ret->fd >= 0 ? OK : ERR_IO;
    }
    if (getrandom(&id, sizeof(id), 0) != sizeof(id)) {
        return ERR_IO;
    }
    (void)snprintf(ret->name, sizeof(ret->name), "%s%016" PRIx64, prefix, id);
    return OK;
}

/* ---- files ---- */

/* The rings go last, so that a later host finds the rest by them. */
static void remove_files(const char *dir, const char *name)
{
    char path[PATH_MAX];

    for (uint32_t i = 0; i < SHARDS_MAX && handover_arena_path(dir, name, i, path); i++) {
        (void)unlink(path);
    }
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    (void)unlink(path);
}

/* A host locks its rings before it gives them a size, and holds the lock while it lives. */
static void remove_leftovers(const char *dir)
{
    DIR *d = opendir(dir);
    const struct dirent *e;

    while (d != NULL && (e = readdir(d)) != NULL) {
        int fd = strncmp(e->d_name, prefix, strlen(prefix)) != 0
                     ? -1
                     : openat(dirfd(d), e->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        struct stat st;

        if (fd < 0) {
            continue;
        }
        if (fstat(fd, &st) == 0 && st.st_size > 0 && flock(fd, LOCK_EX | LOCK_NB) == 0) {
            remove_files(dir, e->d_name);
        }
        (void)close(fd);
    }
    if (d != NULL) {
        (void)closedir(d);
    }
}

static enum err create_rings(struct offer *o)
{
    char path[PATH_MAX];

    remove_leftovers(o->dir);
    (void)snprintf(path, sizeof(path), "%s/%s", o->dir, o->name);
    o->fd = open(path, CREATE, 0600);
    return o->fd >= 0 && flock(o->fd, LOCK_EX) == 0 ? OK : ERR_IO;
}

static enum err create_arenas(struct offer *o)
{
    char path[PATH_MAX];

    for (uint32_t i = 0; i < o->h.shards; i++) {
        errno = ENAMETOOLONG;
        o->h.arena[i] =
            handover_arena_path(o->dir, o->name, i, path) ? open(path, CREATE, 0600) : -1;
        if (o->h.arena[i] < 0) {
            return ERR_IO;
        }
    }
    return OK;
}

/* Allocated in full, so that touching it cannot fail later. */
static enum err map(struct offer *o)
{
    uint64_t bytes = ring_memory_bytes(o->h.shards), block;
    struct stat st;
    void *p;

    if (fstat(o->fd, &st) != 0) {
        return ERR_IO;
    }
    block = o->dir != NULL ? (uint64_t)st.st_blksize : RING_PAGE; /* hugetlbfs has large ones */
    errno = posix_fallocate(o->fd, 0, (off_t)((bytes + block - 1) / block * block));
    if (errno != 0 || (o->dir == NULL && fcntl(o->fd, F_ADD_SEALS, SEALS) != 0)) {
        return ERR_IO;
    }
    p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, o->fd, 0);
    o->h.memory = p == MAP_FAILED ? NULL : p;
    return p == MAP_FAILED ? ERR_IO : OK;
}

/* ---- doorbells ---- */

/* Gramine's Unix sockets reach only Gramine, so an enclave gets TCP. The kernel picks the name. */
static enum err listen_for_bells(struct offer *o)
{
    const struct sockaddr_in tcp = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    const struct sockaddr local = {.sa_family = AF_UNIX};
    struct sockaddr_storage got;
    socklen_t n = sizeof(got);

    o->listener = socket(o->dir != NULL ? AF_INET : AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (o->listener < 0 ||
        (o->dir != NULL ? bind(o->listener, (const struct sockaddr *)&tcp, sizeof(tcp))
                        : bind(o->listener, &local, sizeof(local.sa_family))) != 0 ||
        listen(o->listener, 2 * SHARDS_MAX) != 0 ||
        getsockname(o->listener, (struct sockaddr *)&got, &n) != 0 || n > sizeof(o->said.address)) {
        return ERR_IO;
    }
    memcpy(o->said.address, &got, n);
    o->said.address_len = n;
    return getrandom(o->said.secret, RING_SECRET_LEN, 0) == RING_SECRET_LEN ? OK : ERR_IO;
}

enum err offer_make(struct offer *o, uint32_t shards)
{
    o->h.shards = shards;
    o->said = (struct ring_offer){.version = RING_VERSION, .shards = shards};
    TRY(o->dir != NULL ? create_rings(o) : OK);
    TRY(map(o));
    TRY(o->dir != NULL ? create_arenas(o) : OK);
    TRY(listen_for_bells(o));
    ((struct ring_page *)(void *)o->h.memory)->offer = o->said;
    return OK;
}

/* Any process of the machine can connect, but only the replica can read the secret. */
static bool take_bell(struct offer *o, int fd)
{
    const struct timeval timeout = {.tv_sec = HELLO_S};
    struct handover_hello hello;
    const int on = 1;
    int *bell;

    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) != 0 ||
        TEMP_FAILURE_RETRY(recv(fd, &hello, sizeof(hello), MSG_WAITALL)) != sizeof(hello) ||
        memcmp(hello.secret, o->said.secret, RING_SECRET_LEN) != 0 || hello.bell > o->h.shards) {
        return false;
    }
    bell = hello.bell < o->h.shards ? &o->h.bell_shard[hello.bell] : &o->h.bell_streams;
    if (*bell >= 0 || fcntl(fd, F_SETFL, O_NONBLOCK) != 0) {
        return false;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)); /* fails for a Unix socket */
    *bell = fd;
    return true;
}

enum err offer_accept(struct offer *o, int gone)
{
    for (uint32_t missing = o->h.shards + 1; missing > 0;) {
        struct pollfd fds[] = {{o->listener, POLLIN, 0}, {gone, POLLIN, 0}};
        int fd;

        if (TEMP_FAILURE_RETRY(poll(fds, 2, -1)) < 0) {
            return ERR_IO;
        }
        if (fds[1].revents != 0) {
            errno = ECANCELED;
            return ERR_IO;
        }
        fd = accept4(o->listener, NULL, NULL, SOCK_CLOEXEC);
        if (fd < 0 && errno != ECONNABORTED && errno != EINTR) {
            return ERR_IO;
        }
        if (fd >= 0 && take_bell(o, fd)) {
            missing--;
        } else if (fd >= 0) {
            (void)close(fd);
        }
    }
    offer_withdraw(o);
    return OK;
}

void offer_withdraw(struct offer *o)
{
    if (o->dir != NULL && o->fd >= 0) {
        remove_files(o->dir, o->name);
    }
    if (o->fd >= 0) {
        (void)close(o->fd);
    }
    if (o->listener >= 0) {
        (void)close(o->listener);
    }
    o->fd = o->listener = -1;
}
