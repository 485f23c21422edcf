// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_CONTROL_H
#define TRUSTED_CONTROL_CONTROL_H

/*
 * The control channel of a replica as a machine: byte streams and time in, actions out. It accepts
 * clients and replicas, dials the replicas with a greater node number (so that each pair has one
 * connection), checks names, epoch, incarnation and boot id, and turns each good handshake into one
 * data session per shard. The session lives as long as its stream.
 *
 * CTL-4: the first boot id seen for an incarnation is the only one ever accepted for it. A second
 * process under the same incarnation (a restart without memory, a clone) gets no session.
 *
 * No socket, no clock, no thread. Ordinary heap (OpenSSL); not the data path.
 * docs/internals/protocol/control.md
 */

#include "common/marks.h"
#include "trusted/config/cluster.h"
#include "trusted/control/acl.h"
#include "trusted/control/identity.h"
#include "trusted/rpc/rpc.h"

struct control;

enum {
    CONTROL_STREAMS_MAX = 8192,
    CONTROL_UNPROVEN_MAX = 128, /* accepted streams that are not through; then the oldest goes */
    CONTROL_WATCHERS_MAX = 64,  /* clients without sessions, for reports alone */
    CONTROL_CLIENTS_MAX =
        CONTROL_STREAMS_MAX - CONTROL_UNPROVEN_MAX - CONTROL_WATCHERS_MAX - 4 * CLUSTER_MAX,
    CONTROL_WRITE_MAX = 16384,
    CONTROL_REPORT_MAX = CONTROL_MESSAGE_MAX - 1, /* longest text of control_report */
};
/* Pauses between dials double from redial_ns up to this. */
static const uint64_t CONTROL_REDIAL_MAX_NS = UINT64_C(5000000000);
/* CTL-17: no keys are older than an hour where peers can be reached. New ones are made when a
 * connection has stood for CONTROL_RENEW_NS, and a time up to CONTROL_RENEW_SPREAD_NS that is drawn
 * so that members do not renew together; what is left is for trying again. */
static const uint64_t CONTROL_RENEW_NS = UINT64_C(2400000000000);
static const uint64_t CONTROL_RENEW_SPREAD_NS = UINT64_C(900000000000);

struct control_config {
    const struct cluster *cluster; /* to begin with; copied */
    /* Its signed text, and the CA's certificate that judges others; copied. Empty in tests: no
     * configuration is told or taken. */
    struct bytes config, config_sig, ca_pem;
    const struct identity *identity; /* borrowed */
    uint8_t boot[BOOT_ID_LEN];
    uint64_t handshake_timeout_ns; /* a stream that is not through by then is closed */
    uint64_t redial_ns;            /* pause before a lost or refused peer is dialled again */
    uint32_t sessions_max;         /* of one shard, members and clients; 0: RPC_SESSIONS_MAX */
    uint32_t clients_max;          /* 0: as enclave memory permits, CTL-5 */
    uint32_t index_key; /* of the host: how it knows indexes of ours (CTL-7); 0: it does not */
    uint32_t port_bits; /* INDEX_SHARED_PORT and INDEX_PARCELS, where they apply */
};

enum control_action_kind {
    /* Send `bytes` on `stream`, in order, all of them. Who does not read is closed by the driver:
     * control_closed() once more than 4 * CONTROL_MESSAGE_MAX bytes wait. */
    CONTROL_ACT_WRITE = 1,
    CONTROL_ACT_CLOSE, /* send what was written, then close `stream`; it is gone for us */
    CONTROL_ACT_DIAL,  /* connect to members[member]; then control_dialed(stream) or _failed */
    /* Give `params` to shard `shard`; wipe params.send and .recv after. Comes before the WRITE that
     * tells the peer. */
    CONTROL_ACT_SESSION_OPEN,
    CONTROL_ACT_SESSION_CLOSE, /* shard `shard`: close session `index` */
    CONTROL_ACT_SESSION_RULES, /* shard `shard`: session `index` has the rules `access` now */
    /* A newer configuration is in force: control_cluster(). Sessions with members were closed by
     * the actions before, new ones open by actions after this one. */
    CONTROL_ACT_RECONFIGURE,
    CONTROL_ACT_FENCED, /* we are no member any more (MEM-10): stop; `why` */
    CONTROL_ACT_REPORT, /* the owner of `stream` asks for the node's state: control_report() */
    /* One line for the log in `why`, without secrets or keys of users. It may be about `stream`,
     * and has a `role` if it tells who has connected. */
    CONTROL_ACT_LOG,
};

struct control_action {
    enum control_action_kind kind;
    uint32_t stream;
    /* DIAL, SESSION_OPEN of a replica: place among the cluster's members. SESSION_OPEN of a client:
     * a hash of its name. */
    uint8_t member;
    bool with_keys;             /* REPORT: the owner asks for the hot keys, too */
    uint32_t shard, index;      /* `shard` counts our threads, which may be fewer (GROW-20). */
    uint8_t cluster_shard;      /* SESSION_OPEN: the shard of the cluster that the session is for */
    enum control_role role;     /* SESSION_OPEN */
    struct access access;       /* SESSION_OPEN of a client: what it may do */
    enum log_access log_access; /* wherever `access` is set */
    struct rpc_session_params params;
    struct bytes bytes; /* WRITE: valid until the next call */
    struct explain why; /* LOG */
};

struct control_counters {
#define CONTROL_COUNTER(name, ...) uint64_t name;
#include "common/counters.def"
};

enum err control_init(const struct control_config *k, struct control **ret, struct explain *why);
void control_fini(struct control *c); /* NULL is allowed */

/* Of two streams that are open at the same time no two have the same. */
static inline uint32_t control_slot(uint32_t stream)
{
    return stream % CONTROL_STREAMS_MAX;
}

/* A TCP connection came in: a new stream id (never 0), or FULL (close it). */
enum err control_accepted(struct control *c, uint64_t now_ns, uint32_t *ret_stream);
/* The outcome of a DIAL. FULL, USAGE (was not asked for): close the connection. */
enum err control_dialed(struct control *c, uint64_t now_ns, uint8_t member, uint32_t *ret_stream);
void control_dial_failed(struct control *c, uint64_t now_ns, uint8_t member);
void control_received(struct control *c, uint64_t now_ns, uint32_t stream, struct bytes bytes);
void control_closed(struct control *c, uint64_t now_ns, uint32_t stream);
/* The answer to REPORT, at most CONTROL_REPORT_MAX bytes; copied. Unknown streams are ignored. */
void control_report(struct control *c, uint32_t stream, struct bytes text);
/* Which sessions of a shard were heard lately (bit: place of their index, as rpc_heard says): say
 * so every minute or sooner, or clients are taken for silent. */
void control_heard(struct control *c, uint64_t now_ns, uint32_t shard, const uint64_t *places);
/* Which sessions of a shard found no memory, named likewise. Their streams are ended, so that they
 * are dialled again (STORE-37). */
void control_unopened(struct control *c, uint64_t now_ns, uint32_t shard, const uint64_t *places);
void control_tick(struct control *c, uint64_t now_ns);
uint64_t control_deadline(const struct control *c);

/* A renewed certificate of ours: for every handshake from now on; those that are through keep their
 * sessions. `id` is borrowed, the former one is not needed any more. POLICY unless it is of the
 * same node and incarnation. CTL-11 */
enum err control_set_identity(struct control *c, uint64_t now_ns, const struct identity *id);
/* The certificates of the CAs that are trusted from now on, for configurations of others, and their
 * signature of the configuration in force (`text`: ignored if it is another). Copied. CTL-11 */
void control_set_trust(struct control *c, struct bytes ca_pem, struct bytes text, struct bytes sig);
/* Clients are judged by this list from now on, also those that are connected. Takes it over.
 * CTL-12 */
void control_set_acl(struct control *c, uint64_t now_ns, struct acl *list);

/* ACL-17. Returns true while the CAS is waiting for these figures to change. */
bool control_gateways(const struct control *c, struct acl_gateways *ret);

/* DUR-6: sends the mark of our journal to the members that lack it. */
void control_tell_mark(struct control *c, uint64_t mark);
/* The marks that members have sent. */
const struct marks *control_marks(const struct control *c);

/* Next thing to do; false when there is none. Drain after every call above. */
bool control_next(struct control *c, struct control_action *ret);

/* A configuration from elsewhere (CTL-13). AUTH, MALFORMED, POLICY (another cluster); EPOCH: not
 * newer than the one in force. */
enum err control_configure(struct control *c, uint64_t now_ns, struct bytes text, struct bytes sig,
                           struct explain *why);
/* The one in force, and our place in it. */
const struct cluster *control_cluster(const struct control *c);
uint8_t control_self(const struct control *c);

/* The connected clients that have sessions. */
uint32_t control_clients(const struct control *c);
/* The Unix time at which the first certificate of a connected client expires; 0 without clients. */
uint64_t control_first_client_expiry(const struct control *c);
/* CTL-20: names the peer of each connection with sessions whose key exchange was classical. */
void control_each_classical(const struct control *c, void (*on)(void *arg, const char *peer),
                            void *arg);
/* Which members have a live control stream with us (bit = place; our own bit is set). */
uint32_t control_members_up(const struct control *c);
/* CTL-19: the host's Unix time, which clients are told. Set it before control_received. */
void control_set_date(struct control *c, uint64_t date_ms);
/* The greatest error that a connected client has reported of its clock, or 0. */
uint64_t control_worst_clock_ms(const struct control *c);
const struct control_counters *control_counters(const struct control *c);
/* Who we are, since the last renewal. */
const struct identity *control_identity(const struct control *c);

#endif
