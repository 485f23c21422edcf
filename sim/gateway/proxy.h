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

/* The true date at which a run begins, in seconds since 1970. */
enum { PROXY_START_DATE = 1800000000 };

/* Computing takes no virtual time, except when a script hashes this text. The process then handles
 * no event until that time has passed. Counting a script's work instead would make runs differ,
 * because Lua's collector depends on addresses. */
#define PROXY_SLOW_TEXT "a slow computation"

/* Chances are in 1/1000, and are drawn at a turn until the network heals. */
struct proxy_faults {
    uint32_t stall_chance; /* The next steps of transactions are put off. */
    uint32_t cut_chance;   /* The gateway loses its link to one host for a while. */
    uint64_t stall_ns;
    uint32_t pause_chance; /* The whole process stands still, as after SIGSTOP. */
    uint64_t pause_ns;
    uint64_t skew_us; /* Its date is off by up to so much, and is set anew with each pause. */
};

struct proxy_config {
    uint8_t end; /* The endpoint of its user's client. */
    struct gateway_habits habits;
    size_t sessions_n;
    unsigned plants;
    uint64_t seed;
    size_t page_bytes, large_bytes;
    uint32_t lease_ms;
    uint32_t sweep_ms;     /* 0: there is no sweep for pages. */
    bool skips_scrub;      /* As in struct engine. */
    size_t memory_max;     /* 0: the default. */
    uint32_t computing_us; /* Hashing PROXY_SLOW_TEXT takes so long. */
    uint32_t request_us;   /* Each request to the replicas takes so long when it ends. */
    const struct gateway_options *options; /* NULL: the defaults. */
    bool never_forwards;      /* As a gateway of release 0.3, or one with `--forwarding off`. */
    bool has_leaving_clients; /* Only then do its writes leave notes (GW-76). */
    uint32_t move_chance;     /* in 1/1000: a session changes its engine after a turn. */
    struct proxy_faults faults;
    void (*before_turn)(struct proxy *p);               /* NULL is allowed. */
    void (*after_turn)(struct run *r, struct proxy *p); /* It may take replies. NULL is allowed. */
};

struct proxy *proxy_open(struct run *r, const struct proxy_config *config);
/* Ends the process as if it were killed: nothing more is sent. Its cores must then be discarded. */
void proxy_close(struct proxy *p);

/* Makes a new proxy without sessions the extra engine of a new gateway. It is closed first. */
void proxy_add_engine(struct proxy *p, struct proxy *extra);
/* Sends the session to the other engine, as soon as it can go there. */
void proxy_move_session(struct proxy *p, size_t session);
bool proxy_is_at_extra_engine(const struct proxy *p, size_t session);

/* Something has happened to the core at one of its endpoints. */
void proxy_notice(struct proxy *p, uint8_t end);
/* Takes an EVENT_GATEWAY. The gateway may be NULL. */
void proxy_event(struct proxy *p, const struct event *e);
/* What it sends to these hosts is lost until this time. Each host has a bit. */
void proxy_cut(struct proxy *p, uint32_t hosts, uint64_t until_ns);
bool proxy_is_cut(const struct proxy *p, uint8_t host);
/* Stops the process until this time, as SIGSTOP and SIGCONT do. */
void proxy_pause(struct proxy *p, uint64_t until_ns);
/* Stops it within its next turn, before it sends its requests. */
void proxy_stall(struct proxy *p, uint64_t ns);
/* The process handles no event before this time. */
uint64_t proxy_paused_until(const struct proxy *p);
/* The same for its client of the replicas, which after a long pause waits longer (GW-58). */
uint64_t proxy_client_runs_at(struct proxy *p);

const struct engine *proxy_engine(const struct proxy *p);
const struct engine_counters *proxy_counters(const struct proxy *p);
size_t proxy_memory_used(const struct proxy *p);
/* Whether a step of another gateway waits for a key in the middle of its evaluation. */
bool proxy_has_suspended_remote(const struct proxy *p);
/* Whether none of its transactions has anything left to do. */
bool proxy_is_idle(const struct proxy *p);
/* Lets it remove the records of its transactions, as a client does that closes. */
void proxy_retire_records(struct proxy *p);
/* Whether a scan has found that the cluster holds no page. If not, another scan begins. */
bool proxy_sees_no_pages(struct proxy *p);
void proxy_set_sweep(struct proxy *p, uint32_t ms); /* 0 ends the sweep for pages. */
void proxy_set_skew(struct proxy *p, int64_t us);   /* Its date is ahead by so much. */
/* So many nodes have told their dates, each of which is ahead by its skew (GW-48). */
void proxy_tell_node_dates(struct proxy *p, const int64_t *skews_ms, size_t n);
void proxy_set_timeout(struct proxy *p, uint32_t ms);
/* Changes the rights of its user. As for a user of the access list, replicas do not judge them. */
void proxy_set_rights(struct proxy *p, const struct access *rights);

/* Add requests to this with proxy_command or reply.h, and then send them in one write. */
struct reply *proxy_requests(struct proxy *p);
void proxy_command(struct proxy *p, const struct bytes *words, size_t n);
void proxy_send(struct proxy *p, size_t session);
/* As a socket would, this passes on only what the session has room for. Returns that length. */
size_t proxy_offer(struct proxy *p, size_t session, struct bytes input);
/* The replies that the caller has not dropped. */
struct buffer *proxy_replies(struct proxy *p, size_t session);
/* The client has read them all, so a streamed reply goes on. */
void proxy_drop_replies(struct proxy *p, size_t session);
/* In place of those two, for a client that reads as from a socket: appends up to `most` bytes to
 * `to`, and returns their number. It also ends a session that the engine has given up. */
size_t proxy_read(struct proxy *p, size_t session, struct buffer *to, size_t most);
bool proxy_has_closed(const struct proxy *p, size_t session);
uint64_t proxy_client_id(const struct proxy *p, size_t session);
/* The client closes its sending side, and can still read replies. */
void proxy_hang_up(struct proxy *p, size_t session);
/* Replaces the session with a new one if it is over, and returns whether it was. */
bool proxy_reconnect(struct proxy *p, size_t session);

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
