// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_PROXY_H
#define SIM_GATEWAY_PROXY_H

/* The gateway's real engine on a simulated client. This file stands in for gateway/server. */

#include "client/txn/txn.h"
#include "gateway/engine/session.h"
#include "gateway/resp/reply.h"

struct proxy;

struct proxy_config {
    struct core *core;
    struct txns *txns;
    const uint64_t *now_ns;
    struct gateway_habits habits;
    size_t sessions_n;
    unsigned plants;
    uint64_t secret;
    size_t page_bytes;
    uint32_t sweep_ms, groups_n; /* 0: no sweep for pages */
};

struct proxy *proxy_open(const struct proxy_config *config);
/* As if the process were killed: nothing more is sent. Call it right before txns_fini. */
void proxy_close(struct proxy *p);
const struct engine_counters *proxy_counters(const struct proxy *p);
/* How often its sweep has found that the cluster holds no page. */
uint64_t proxy_empty_passes(const struct proxy *p);
void proxy_end_sweep(struct proxy *p);
void proxy_set_timeout(struct proxy *p, uint32_t ms);

/* Add requests to this with proxy_command or reply.h, and then send them in one write. */
struct reply *proxy_requests(struct proxy *p);
void proxy_command(struct proxy *p, const struct bytes *words, size_t n);
void proxy_send(struct proxy *p, size_t session);
/* The replies that the caller has not dropped. */
struct buffer *proxy_replies(struct proxy *p, size_t session);

/* Runs the engine, and submits what it asks for. Returns whether there was anything to do. */
bool proxy_serve(struct proxy *p);
/* These return false for what no proxy has asked for. */
bool proxy_takes_completion(const struct core_completion *done);
bool proxy_takes_event(const struct txn_event *e);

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
