// SPDX-License-Identifier: Apache-2.0
/*
 * OpenSSL's heap in enclave memory: the TLS private key, the keys of every connection and all the
 * scratch of big numbers. OpenSSL's own secure heap would take in a handful of private numbers and
 * leave expanded keys and connection states on the ordinary heap
 * (ADR 112).
 */
#include "trusted/crypto/key.h"
#include "trusted/mem/heap.h"
#include "trusted/port/port.h"
#include "trusted/port/port_internal.h"

#include <malloc.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* Libraries and certificates need 1 MiB, a connection in the middle of a handshake 100 KiB. */
    REGION_BYTES = 64 << 20,
    /* OpenSSL takes and frees several small blocks for each record that it writes. */
    SMALL_BYTES = 48,
    SPARES_MAX = 4,
};

/* Before each block of the region; OpenSSL does not say how large what it frees was. */
struct head {
    _Alignas(16) size_t bytes;
};

static struct {
    pthread_mutex_t lock;
    struct heap *heap;
    uint8_t *region;
    _Atomic uint64_t spilled;
    pthread_key_t thread_end;
} openssl = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Small blocks that this thread has freed and wiped. It takes them again without the lock. */
static thread_local struct {
    struct head *blocks[SPARES_MAX];
    unsigned n;
    bool are_registered; /* for the end of the thread */
} spares __attribute__((tls_model("initial-exec")));

static void give_back(struct head *h)
{
    (void)pthread_mutex_lock(&openssl.lock);
    heap_free(openssl.heap, h, sizeof(*h) + h->bytes);
    (void)pthread_mutex_unlock(&openssl.lock);
}

/* OpenSSL's own destructors may free more afterwards, and that registers this one again. */
static void give_back_spares(void *)
{
    while (spares.n > 0) {
        give_back(spares.blocks[--spares.n]);
    }
    spares.are_registered = false;
}

static bool may_keep(const struct head *h)
{
    return h->bytes == SMALL_BYTES && spares.n < SPARES_MAX &&
           (spares.are_registered ||
            (spares.are_registered = pthread_setspecific(openssl.thread_end, &spares) == 0));
}

/* Peers can fill the region with connections: that must not end those there are. malloc knows the
 * size of its blocks, and a head on each would add a tenth to a connection. */
static void *spill(size_t n)
{
    void *p = malloc(n);

    if (p != NULL) {
        atomic_fetch_add(&openssl.spilled, malloc_usable_size(p));
    }
    return p;
}

static bool is_spilled(const void *p)
{
    return (uintptr_t)p - (uintptr_t)openssl.region >= REGION_BYTES;
}

static size_t size_of(void *p)
{
    return is_spilled(p) ? malloc_usable_size(p) : ((struct head *)p - 1)->bytes;
}

static void *allocate(size_t n, const char *file, int line)
{
    struct head *h;

    (void)file;
    (void)line;
    if (n == 0 || n > SIZE_MAX / 2) {
        return NULL;
    }
    if (n <= SMALL_BYTES && spares.n > 0) {
        return spares.blocks[--spares.n] + 1;
    }
    n = n < SMALL_BYTES ? SMALL_BYTES : n;
    (void)pthread_mutex_lock(&openssl.lock);
    h = heap_alloc(openssl.heap, sizeof(*h) + n);
    (void)pthread_mutex_unlock(&openssl.lock);
    if (h == NULL) {
        return spill(n);
    }
    h->bytes = n;
    return h + 1;
}

static void release(void *p, const char *file, int line)
{
    struct head *h;

    (void)file;
    (void)line;
    if (p == NULL) {
        return;
    }
    /* CRY-7: OpenSSL does not wipe the secrets of a connection. One that is not busy frees 33 KiB
     * of buffers for each command, for which OPENSSL_cleanse would take ten times as long. */
    wipe(p, size_of(p));
    if (is_spilled(p)) {
        atomic_fetch_sub(&openssl.spilled, size_of(p));
        free(p);
        return;
    }
    h = (struct head *)p - 1;
    if (may_keep(h)) {
        spares.blocks[spares.n++] = h;
    } else {
        give_back(h);
    }
}

static void *resize(void *p, size_t n, const char *file, int line)
{
    size_t had = p == NULL ? 0 : size_of(p);
    void *q;

    if (n == 0) {
        release(p, file, line);
        return NULL;
    }
    if (p != NULL && n <= had && n > had / 2) {
        return p;
    }
    q = allocate(n, file, line);
    if (q != NULL && p != NULL) {
        memcpy(q, p, had < n ? had : n);
        release(p, file, line);
    }
    return q;
}

bool port_openssl_init(void)
{
    openssl.region = port_memory_map(REGION_BYTES);
    return openssl.region != NULL && heap_init(openssl.region, REGION_BYTES, &openssl.heap) == OK &&
           pthread_key_create(&openssl.thread_end, give_back_spares) == 0 &&
           CRYPTO_set_mem_functions(allocate, resize, release) == 1;
}

uint64_t port_memory_spilled(void)
{
    return atomic_load(&openssl.spilled);
}
