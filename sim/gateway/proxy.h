// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_PROXY_H
#define SIM_GATEWAY_PROXY_H

/*
 * One gateway process in virtual time. Its engine, its driver and the calls of libavocado are those
 * of production. This module takes the place of gateway/server: it runs the turns of the event
 * loop, and its sessions have buffers instead of sockets.
 */

#include "gateway/engine/session.h"
#include "gateway/resp/reply.h"
#include "sim/run.h"

struct proxy;

/* Chances are in 1/1000, and are drawn at a turn until the network heals. */
struct proxy_faults {
    uint32_t stall_chance; /* The next steps of transactions are put off. */
    uint32_t cut_chance;   /* The gateway loses its link to one host for a while. */
    uint64_t stall_ns;
};

struct proxy_config {
    uint8_t end; /* The endpoint of its user's client. */
    struct gateway_habits habits;
    size_t sessions_n;
    unsigned plants;
    uint64_t seed;
    size_t page_bytes;
    uint32_t sweep_ms; /* 0: there is no sweep for pages. */
    struct proxy_faults faults;
    void (*after_turn)(struct run *r, struct proxy *p); /* It may take replies. NULL is allowed. */
};

struct proxy *proxy_open(struct run *r, const struct proxy_config *config);
/* Ends the process as if it were killed: nothing more is sent. Its cores must then be discarded. */
void proxy_close(struct proxy *p);

/* Something has happened to the core at one of its endpoints. */
void proxy_notice(struct proxy *p, uint8_t end);
/* Takes an EVENT_GATEWAY. The gateway may be NULL. */
void proxy_event(struct proxy *p, const struct event *e);
bool proxy_is_cut(const struct proxy *p, uint8_t host);

const struct engine_counters *proxy_counters(const struct proxy *p);
/* Whether none of its transactions has anything left to do. */
bool proxy_is_idle(const struct proxy *p);
/* Lets it remove the records of its transactions, as a client does that closes. */
void proxy_retire_records(struct proxy *p);
/* Whether a scan has found that the cluster holds no page. If not, another scan begins. */
bool proxy_sees_no_pages(struct proxy *p);
void proxy_end_sweep(struct proxy *p);
void proxy_set_timeout(struct proxy *p, uint32_t ms);

/* Add requests to this with proxy_command or reply.h, and then send them in one write. */
struct reply *proxy_requests(struct proxy *p);
void proxy_command(struct proxy *p, const struct bytes *words, size_t n);
void proxy_send(struct proxy *p, size_t session);
/* The replies that the caller has not dropped. */
struct buffer *proxy_replies(struct proxy *p, size_t session);

enum { PROXY_LEAVES_MAX = 64 };

/* One reply, with its arrays flattened. */
struct proxy_reply {
    size_t length;
    struct bytes error; /* The text of an error that is the whole reply. */
    bool is_null_array;
    size_t leaves_n;
    struct bytes leaves[PROXY_LEAVES_MAX]; /* The first ones. Only bulk strings have bytes. */
};

/* False: `output` does not begin with a whole reply. */
bool proxy_parse(struct bytes output, struct proxy_reply *ret);

#endif
