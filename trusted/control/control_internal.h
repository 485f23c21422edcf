// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_CONTROL_INTERNAL_H
#define TRUSTED_CONTROL_CONTROL_INTERNAL_H

/*
 * Inside the control machine:
 *
 *   control_start.c    start and end
 *   control.c          streams: bytes in and out, time, dialing
 *   control_admit.c    who may have sessions: the checks after a handshake, CTL-3 and CTL-4
 *   control_config.c   another configuration, CTL-13
 *   control_names.c    our renewed certificate, the access list, CTL-11 and CTL-12
 *   control_floor.c    gateways whose access list is too old, ACL-16 and ACL-18
 *   control_queue.c    actions that wait for control_next, and the bound on log lines
 *   index_pool.c       connection indices of one shard
 *
 * A stream is OPENING until its peer is through (proven, greeted, admitted), then LIVE, then
 * CLOSING until what was written has been handed out.
 */

#include "common/arithmetic.h"
#include "common/prng.h"
#include "trusted/control/control.h"
#include "trusted/control/dialer.h"
#include "trusted/control/frames.h"

enum {
    NO_MEMBER = 0xff,
    STREAM_SLOT_BITS = 13,
    LOG_BURST = 20, /* lines that strangers can cause at once; then one per LOG_REFILL_NS */
};
static const uint64_t LOG_REFILL_NS = UINT64_C(100000000);
/* What is under way over a former stream's sessions when the next one stands. */
static const uint64_t FORMER_NS = UINT64_C(2000000000);

_Static_assert(CONTROL_STREAMS_MAX == 1 << STREAM_SLOT_BITS, "a stream id is generation and slot");

/* ---- index_pool.c ---- */

/* Slots are reused in the order in which they were given back, each time under the next generation
 * (12 bits, never 0; with a key 4 bits, and 8 of check): a late datagram of a former session finds
 * nobody. CTL-7. */
struct index_pool {
    uint32_t slots_n, free_n;
    uint32_t key;
    uint32_t shard_bits; /* of every index (index_shard.h); the owner of the pool sets them */
    uint32_t *free;      /* heap: ring of slots, free_n from `first` */
    uint32_t first;
    uint16_t *generation; /* heap */
};

bool index_pool_init(struct index_pool *p, uint32_t slots_n, uint32_t key);
void index_pool_fini(struct index_pool *p);
/* The pool must not be empty. */
uint32_t index_pool_take(struct index_pool *p);
void index_pool_give(struct index_pool *p, uint32_t index);

/* ---- the machine ---- */

enum stream_phase {
    STREAM_OPENING = 1,
    STREAM_LIVE,
    STREAM_CLOSING,
};

struct stream {
    uint64_t mark_told;
    struct acl_floor floor_told, floor_heard; /* members */
    uint64_t floor_due_ns; /* The member must have confirmed floor_told by then; 0: it has. */
    uint64_t gateway_list; /* by the client's own word; 0: it has named none */
    char gateway_name[ACL_GATEWAY_NAME_LEN + 1];
    uint32_t id;
    enum stream_phase phase;
    bool is_dialed;
    bool has_indices;  /* index[] is taken from the pools */
    bool has_sessions; /* SESSION_OPEN was queued for them */
    bool owes_report;
    bool is_hybrid;          /* Its key exchange was post-quantum; known once it is admitted. */
    uint64_t clock_error_ms; /* of a client, by its own word (CTL-19) */
    bool is_watcher;         /* a client that wants no sessions, CTL-9 */
    bool is_former;          /* the next one with this member stands; ends at due_at_ns */
    bool is_doubted;         /* made under a CA that is retired; likewise */
    uint8_t member;          /* the other end's place; NO_MEMBER while unknown, and for clients */
    enum control_role role;
    uint64_t opened_serial; /* grows from stream to stream */
    uint64_t live_ns;       /* clients: when they were through, */
    uint64_t heard_ns;      /* and when they last said something */
    struct tls *tls;        /* accepted */
    struct frames frames;   /* accepted */
    struct dialer *dialer;  /* dialed */
    uint32_t index_n;       /* sessions: one for each shard */
    uint32_t index[SHARDS_MAX];
};

enum dial_state {
    DIAL_NEVER = 0, /* the other end dials */
    DIAL_WAIT,      /* until dial_at_ns; the stream before may be live, and gets new keys then */
    DIAL_ASKED,     /* the driver connects */
    DIAL_STREAM,    /* stream `dialed` is not through yet */
};

struct member {
    bool is_pinned;
    uint8_t boot[BOOT_ID_LEN]; /* CTL-4 */
    uint32_t live;             /* stream id, 0: none */
    enum dial_state dial;
    uint32_t dialed; /* stream id */
    uint64_t dial_at_ns, pause_ns;
};

struct queued {
    enum control_action_kind kind;
    uint32_t stream, shard, index;
    uint8_t member, cluster_shard;
    enum control_role role;
    struct access access;
    enum log_access log_access;
    struct rpc_session_params params;
    bool with_keys;
    char *text; /* heap; LOG */
};

struct queue {
    struct queued *ring; /* heap */
    size_t first, n, cap;
};

struct control {
    struct control_config c;
    struct cluster cluster; /* in force; c.cluster points here */
    char *config;           /* heap: its signed text, */
    size_t config_n;
    uint8_t config_sig[CONTROL_SIGNATURE_MAX];
    size_t config_sig_n;
    char *ca_pem; /* heap */
    size_t ca_pem_n;
    bool fenced;
    uint8_t self;     /* our place among the members */
    uint32_t threads; /* Each has a pool of indices. */
    struct abi_addr addr[CLUSTER_MAX];
    struct member members[CLUSTER_MAX];
    struct index_pool pools[SHARDS_MAX];
    struct stream *streams[CONTROL_STREAMS_MAX];
    uint32_t streams_end; /* no slot from here on is taken */
    /* By slot. OPENING: closed by then; LIVE: clients, when their certificate ends, and former
     * streams. UINT64_MAX: never, or free. One beside the other, for they are looked at often. */
    uint64_t due_at_ns[CONTROL_STREAMS_MAX];
    /* By slot, as far as an id has bits for it: it begins anew, and nobody keeps an id for longer
     * than its stream and what was asked there. */
    uint32_t generation[CONTROL_STREAMS_MAX];
    uint64_t dirty[CONTROL_STREAMS_MAX / 64]; /* may have something to write, or to close */
    uint32_t streams_n, unproven_n, clients_n, watchers_n;
    uint64_t serial;
    struct prng jitter;
    bool has_time;
    uint64_t first_ns, now_ns;
    uint64_t first_s;       /* Unix time at first_ns: that of the identity's loading */
    uint64_t date_ms;       /* of the host; it is only passed on (CTL-19) */
    struct acl *acl;        /* NULL until the CAS has told one */
    struct acl_floor floor; /* It never falls. */
    struct lagging_gateway {
        char name[ACL_GATEWAY_NAME_LEN + 1];
        uint64_t until_ns; /* It is reported until then. */
    } lagging[ACL_LAGGING_MAX];
    struct marks marks;
    struct queue queue;
    uint32_t log_tokens, log_left_out;
    uint64_t log_refilled_ns;
    struct control_counters counters;
    uint8_t out[CONTROL_WRITE_MAX]; /* WRITE borrows from here */
};

/* ---- control_floor.c ---- */

void control_raise_floor(struct control *c, struct acl_floor floor);
/* Returns false if it has refused this client, as a gateway below the floor. */
bool control_check_gateway(struct control *c, struct stream *s);
void control_on_gateway(struct control *c, struct stream *s, const struct control_message *m);
/* The other end has this floor. That counts once it has been admitted as a member. */
void control_on_floor(struct control *c, struct stream *s, struct acl_floor floor);
/* Ends the streams of members whose confirmation is overdue; and when the next one will be. */
void control_floor_tick(struct control *c);
uint64_t control_floor_deadline(const struct control *c);

/* ---- control_marks.c ---- */

void control_on_mark(struct control *c, const struct stream *s, uint64_t mark);

/* ---- control_queue.c ---- */

struct queued *control_queue_add(struct control *c, enum control_action_kind kind);
/* Moves the oldest action to *ret and wipes it here; false when there is none. */
bool control_queue_take(struct control *c, struct control_action *ret);
void control_queue_fini(struct control *c);
/* A line about us, the members and the owner's configuration. */
__attribute__((format(printf, 2, 3))) void control_say(struct control *c, const char *fmt, ...);
void control_say_connected(struct control *c, const struct stream *s, const char *name,
                           bool is_again);
/* A line that anybody who reaches the port can cause: bounded in number. `stream` may be 0. */
__attribute__((format(printf, 3, 4))) void control_say_bounded(struct control *c, uint32_t stream,
                                                               const char *fmt, ...);

/* ---- control.c, for the others ---- */

/* The host's clock may stand still; it does not run backwards for us. */
void control_set_time(struct control *c, uint64_t now_ns);
void control_on_get_date(struct control *c, struct stream *s, uint64_t clock_error_ms);
/* Unix time: that of the identity's loading and what has passed since. */
uint64_t control_unix_time(const struct control *c);

/* Ends a stream of a peer that has proven who it is: log line, BYE with the same text, close. */
__attribute__((format(printf, 4, 5))) void control_refuse(struct control *c, struct stream *s,
                                                          enum err err, const char *fmt, ...);
void control_due(struct control *c, const struct stream *s, uint64_t at_ns);
/* The stream may have something to write. */
void control_touch(struct control *c, const struct stream *s);
/* Ends a stream: closes its sessions, hands out what is still to be written, then closes. */
void control_end(struct control *c, struct stream *s);
struct stream *control_stream(struct control *c, uint32_t id);
void control_stream_free(struct control *c, struct stream *s);
/* Takes an index of every shard for a stream; false when a pool would go below `reserve`. */
/* The thread that has this session of the stream. */
static inline uint32_t control_shard_of(const struct control *c, const struct stream *s, uint32_t i)
{
    return i * c->threads / s->index_n;
}

bool control_take_indices(struct control *c, struct stream *s, uint32_t reserve);

/* ---- control_config.c ---- */

/* Copies what is signed; CHECKs memory. */
void control_keep_config(struct control *c, struct bytes text, struct bytes sig);
/* Addresses and dials for the members of c->cluster; MALFORMED when one is no address. */
enum err control_meet_members(struct control *c, struct explain *why);
/* LVL-5. POLICY: this build cannot be a member at the level of that configuration. */
enum err control_check_level(const struct cluster *cluster, struct explain *why);
/* The configuration in force, to the other end of an accepted stream. */
void control_tell_config(struct control *c, struct stream *s);
void control_tell_clients(struct control *c);
/* A CONFIG message came. */
void control_on_config(struct control *c, struct stream *s, const struct control_message *m);

/* ---- control_names.c ---- */

/* When the certificate of the stream's peer is over, by our clock; UINT64_MAX: not in our time. */
uint64_t control_expiry(const struct control *c, const struct stream *s);

/* ---- control_silence.c ---- */

/* Sets when a live client's stream is to be looked at next. */
void control_attend(struct control *c, struct stream *s);
/* Then: it ends, or is looked at again. */
void control_client_due(struct control *c, struct stream *s);

/* ---- control_admit.c ---- */

void control_ask_report(struct control *c, const struct stream *s, bool with_keys);
/* An accepted stream whose peer is proven said HELLO: sessions and WELCOME, or a refusal. */
void control_admit(struct control *c, struct stream *s, const struct control_message *hello);
/* A dialed stream got its WELCOME: sessions, or the end of it. */
void control_admit_dialed(struct control *c, struct stream *s);
/* "node 2 (incarnation 12)", "client alice" */
/* CTL-20. Returns false if the stream is refused. */
bool control_check_key_exchange(struct control *c, struct stream *s);
void control_name(const struct identity_name *n, char to[static 96]);

#endif
