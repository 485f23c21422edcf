// SPDX-License-Identifier: Apache-2.0
#include "host/net/handover.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

struct handover handover_none(void)
{
    struct handover h = {.bell_streams = -1};

    for (size_t i = 0; i < SHARDS_MAX; i++) {
        h.bell_shard[i] = h.arena[i] = -1;
    }
    return h;
}

bool handover_arena_path(const char *dir, const char *name, uint32_t shard,
                         char to[static PATH_MAX])
{
    const char *id = strrchr(name, '-');

    return snprintf(to, PATH_MAX, "%s/avocado-arena%s-%u", dir, id != NULL ? id : "", shard) <
           PATH_MAX;
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        (void)close(fd);
    }
}

void handover_close(struct handover *h)
{
    if (h->memory != NULL) {
        (void)munmap(h->memory, ring_memory_bytes(h->shards));
    }
    close_if_open(h->bell_streams);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        close_if_open(h->bell_shard[i]);
        close_if_open(h->arena[i]);
    }
    *h = handover_none();
}

static enum err failed(const char *what, char why[static HANDOVER_WHY])
{
    (void)snprintf(why, HANDOVER_WHY, "%.300s: %s", what, strerror(errno));
    return ERR_IO;
}

static enum err refused(const char *what, char why[static HANDOVER_WHY])
{
    (void)snprintf(why, HANDOVER_WHY, "%s", what);
    return ERR_BOUNDARY;
}

/* RING-5. The host's offer is copied once, and the copy says how much to map. */
static enum err map(int fd, struct handover *h, struct ring_offer *ret,
                    char why[static HANDOVER_WHY])
{
    struct stat st;
    void *p;

    if (fstat(fd, &st) != 0) {
        return failed("cannot use their file", why);
    }
    if (st.st_size < RING_PAGE) {
        return refused("their file is too short; use avocado-hostd of this release", why);
    }
    /* The whole file, because hugetlbfs cannot unmap a single small page. */
    p = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED) {
        return failed("cannot map their file", why);
    }
    *ret = ((const volatile struct ring_page *)p)->offer;
    (void)munmap(p, (size_t)st.st_size);
    if (ret->version != RING_VERSION) {
        return refused("they have another version; use avocado-hostd of this release", why);
    }
    if (ret->shards == 0 || ret->shards > SHARDS_MAX || ret->address_len > sizeof(ret->address) ||
        (uint64_t)st.st_size < ring_memory_bytes(ret->shards)) {
        return refused("their first page is invalid, or their file is too short", why);
    }
    p = mmap(NULL, ring_memory_bytes(ret->shards), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED) {
        return failed("cannot map their file", why);
    }
    h->memory = p;
    h->shards = ret->shards;
    return OK;
}

static enum err connect_bells(struct handover *h, const struct ring_offer *offer,
                              char why[static HANDOVER_WHY])
{
    struct sockaddr_storage to = {0};
    struct handover_hello hello = {0};
    const int on = 1;

    memcpy(&to, offer->address, offer->address_len);
    memcpy(hello.secret, offer->secret, sizeof(hello.secret));
    for (; hello.bell <= h->shards; hello.bell++) {
        int fd = socket(h->is_enclave ? AF_INET : AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

        *(hello.bell < h->shards ? &h->bell_shard[hello.bell] : &h->bell_streams) = fd;
        if (fd < 0 || connect(fd, (struct sockaddr *)&to, offer->address_len) != 0 ||
            (h->is_enclave && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0) ||
            send(fd, &hello, sizeof(hello), MSG_NOSIGNAL) != sizeof(hello) ||
            fcntl(fd, F_SETFL, O_NONBLOCK) != 0) {
            return failed("cannot connect a doorbell", why);
        }
    }
    return OK;
}

static enum err finish(enum err err, int fd, struct handover *h, struct handover *ret)
{
    close_if_open(fd);
    if (err != OK) {
        handover_close(h);
    }
    *ret = *h;
    return err;
}

enum err handover_take(int fd, struct handover *ret, char why[static HANDOVER_WHY])
{
    struct handover h = handover_none();
    struct ring_offer offer;
    enum err err = map(fd, &h, &offer, why);
    int seals = fcntl(fd, F_GET_SEALS);

    if (err == OK && (seals < 0 || (seals & F_SEAL_SHRINK) == 0)) {
        err = refused("their memory is not sealed, and could be taken away later", why);
    }
    return finish(err == OK ? connect_bells(&h, &offer, why) : err, fd, &h, ret);
}

enum err handover_take_file(const char *dir, const char *name, struct handover *ret,
                            char why[static HANDOVER_WHY])
{
    struct handover h = handover_none();
    struct ring_offer offer;
    char path[PATH_MAX];
    enum err err;
    int fd;

    h.is_enclave = true;
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        (void)snprintf(why, HANDOVER_WHY,
                       "cannot open %.200s: %s; --arena-dir must be the same folder for "
                       "avocado-hostd and the replica",
                       path, strerror(errno));
        return finish(ERR_IO, fd, &h, ret);
    }
    err = map(fd, &h, &offer, why);
    /* The host removes the names once the doorbells are connected. */
    for (uint32_t i = 0; err == OK && i < h.shards; i++) {
        h.arena[i] = handover_arena_path(dir, name, i, path) ? open(path, O_RDWR | O_CLOEXEC) : -1;
        err = h.arena[i] >= 0 ? OK : failed(path, why);
    }
    return finish(err == OK ? connect_bells(&h, &offer, why) : err, fd, &h, ret);
}

bool handover_is_host_gone(const struct handover *h)
{
    struct pollfd end = {.fd = h->bell_streams, .events = POLLRDHUP};

    return poll(&end, 1, 0) > 0 && end.revents != 0;
}

bool handover_is_interrupted(const struct handover *h)
{
    return h->is_enclave &&
           ((const volatile struct ring_page *)(const void *)h->memory)->interrupted != 0;
}
