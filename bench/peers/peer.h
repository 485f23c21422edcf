// SPDX-License-Identifier: Apache-2.0
#ifndef BENCH_PEERS_PEER_H
#define BENCH_PEERS_PEER_H

/*
 * Other stores as targets of the benchmark, for fair comparisons: same loops, keys, histograms.
 *
 *   redis://HOST:PORT[,HOST:PORT...][?ca=FILE][&wait=R|&waitaof=R][&every=N][&as=WORD,WORD...]
 *       Commands go to the first server, the primary. With wait=R a SET counts as done when WAIT R
 *       has answered, which is sent once for every N of them on a connection (default 1). That R
 *       replicas have a value does not make it linearizable. With as=HSET,KEY,field,VALUE that
 *       command is sent instead of each SET or GET, with their key and value. waitaof=R is like
 *       wait=R, but sends WAITAOF 1 R, which waits for the disks of the primary and R replicas.
 *   memcached://HOST:PORT[,...][?ca=FILE]
 *       Keys are spread over the servers; nothing is replicated.
 *   etcd://HOST:PORT[,...][?ca=FILE]
 *       Clients are spread over the members and speak gRPC, as its own clients do.
 *
 * ca=FILE: TLS, and the servers' certificates must be of that CA.
 * identity=FILE: a certificate and its key, for servers that ask for one.
 */

#include "bench/bench_target.h"

#include <stddef.h>
#include <stdint.h>

enum { PEER_SERVERS_MAX = 9 };

struct peer_buffer {
    uint8_t *p;
    size_t at, n, room; /* p[at..n) is there */
};
/* False: no memory. */
bool peer_buffer_add(struct peer_buffer *b, const void *p, size_t n);
bool peer_buffer_text(struct peer_buffer *b, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void peer_buffer_free(struct peer_buffer *b);

struct peer_url {
    char text[1024];
    const char *hosts[PEER_SERVERS_MAX], *ports[PEER_SERVERS_MAX];
    size_t servers_n;
    const char *ca, *identity, *as; /* or NULL */
    uint64_t wait, every;
    bool waits_for_disks;
    bool is_http2;
};
/* False: `why` says what is wrong. The strings point into ret->text. */
bool peer_url_parse(const char *url, struct peer_url *ret, char *why, size_t why_size);

/* ---- a connection ---- */

struct peer_stream;

/* Connects and, with `ca`, shakes hands; blocks up to timeout_ms. NULL: `why` says the reason. */
struct peer_stream *peer_stream_open(const struct peer_url *url, size_t server, uint64_t timeout_ms,
                                     char *why, size_t why_size);
void peer_stream_close(struct peer_stream *s);
int peer_stream_fd(const struct peer_stream *s);
/* What is to be sent. */
struct peer_buffer *peer_stream_out(struct peer_stream *s);
/* What has come; the reader moves `at`. */
struct peer_buffer *peer_stream_in(struct peer_stream *s);
struct peer_moved {
    bool blocked; /* there is more to send, but not now */
    bool more;    /* there may be more to receive, now */
};
/* Sends and receives what goes without waiting. False: the connection is over. */
bool peer_stream_move(struct peer_stream *s, struct peer_moved *ret);

/* ---- a protocol ---- */

struct peer_reply {
    enum avo_status status;
    const uint8_t *value; /* in the buffer */
    size_t value_len, used;
    uint64_t number; /* of replicas, in the reply to WAIT or WAITAOF */
};

struct peer_protocol {
    const char *name;
    bool (*request)(struct peer_buffer *out, const struct avo_rmw *op);
    /* 1: *ret; 0: it is not complete yet; -1: this is no reply. */
    int (*reply)(const uint8_t *p, size_t n, struct peer_reply *ret);
};

/* The `look` of all these targets. */
enum avo_status peer_look(struct bench *b, char *why, size_t why_size);

/* The request for the option `as`. */
bool peer_redis_request_as(struct peer_buffer *out, const char *words, const struct avo_rmw *op);

extern const struct peer_protocol peer_redis, peer_memcached;
extern const struct bench_target bench_redis, bench_memcached, bench_etcd;

#endif
