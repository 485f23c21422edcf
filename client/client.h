// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

/*
 * Inside of struct avo_client: one core, one UDP socket, one control connection a node, and the
 * loop that moves bytes between them. Only client/ includes this.
 */

#include "client/avocado.h"
#include "client/core/core.h"
#include "client/core/core_read.h"
#include "client/discovery/finder.h"
#include "client/identity/renewer.h"
#include "client/life.h"
#include "client/link.h"
#include "client/net.h"
#include "client/profile.h"
#include "client/txn/txn.h"
#include "os/courtesy.h"
#include "os/stamp.h"

/* data.u32 of epoll's events; below CLUSTER_MAX: the link of that place. */
enum {
    CLIENT_EVENT_NET = CLUSTER_MAX,
    CLIENT_EVENT_TIMER,
    CLIENT_EVENTS_MAX,
};

/* A caller that never waits looks at control connections so often, or once in a timer's grain. */
enum { CLIENT_LINKS_EVERY_MS = 5 };

/* The rule of avocado.h: an out-parameter is zero unless the call has something to return. */
#define CLEAR_OUT(ret)                                                                             \
    do {                                                                                           \
        if ((ret) != NULL) {                                                                       \
            *(ret) = (__typeof__(*(ret))){0};                                                      \
        }                                                                                          \
    } while (0)

/* What changes even in calls that promise not to change the client. */
struct client_watch {
    bool external;       /* avo_fd was asked for: its timer must be kept */
    bool has_news;       /* a batch or scan got an answer since the last avo_next_ms */
    bool needs_relay;    /* There is no timerfd, and the timer is an eventfd for relay.h. */
    struct relay *relay; /* from the first avo_fd on */
};

/* The files of our identity, as they were when they were read. */
struct client_stamp {
    struct file_stamp at[3];
};

/* follow.c */
struct client_follow {
    uint64_t at_ns;        /* when client_follow is due */
    struct finder *finder; /* NULL: the CAS is not being asked for the nodes */
    uint32_t doublings;    /* of the pause between two questions */
    bool has_asked;        /* since the client last had its nodes */
    bool is_cached;        /* node_cache.h has the addresses that are in use, or cannot have them */
    /* By place, until a configuration has come: the address that is not being tried, and the link's
     * failures when the two were last exchanged. */
    struct profile_member other[CLUSTER_MAX];
    uint32_t failures[CLUSTER_MAX];
};

struct avo_client {
    uint64_t life; /* life.h: of the process that opened it */
    struct profile profile;
    struct avo_options options; /* with defaults filled in */
    struct identity *identity;
    struct client_stamp stamp; /* of its files */
    uint64_t look_at_ns;       /* when they are looked at again */
    uint64_t doubted_ns;       /* when the CA last seemed to have changed; 0: never */
    uint32_t moving; /* place whose connection goes over to a newer identity; CLUSTER_MAX: none */
    uint64_t move_by_ns;     /* patience ends */
    struct renewer *renewer; /* NULL: the profile names no CAS */
    char *ca_pem;            /* ca_file as it was last read */
    size_t ca_pem_len;
    uint64_t generation;  /* avo_generation */
    uint64_t passed_over; /* idle turns of batches and scans while results waited for collection */
    struct aead *aead;
    struct heap *heap;
    struct client_memory *memory; /* behind the heap */
    bool lacks_memory;            /* for its core or its sessions, at the last attempt */
    uint32_t links_ready;         /* places (bits) whose sockets have had events */
    uint64_t trim_completed;      /* operations that had ended at the last client_trim */
    struct core *core;            /* NULL until the first WELCOME */
    struct txns *txns;            /* NULL until the first transaction */
    bool awaits_txn;              /* A snapshot has said AVO_BUSY, and wants news of its commit. */
    bool shows_tombstones;
    bool extends_timeouts;   /* as in core_config */
    uint32_t datagram_bytes; /* what the core sends */
    uint64_t epoch;          /* of the newest WELCOME */
    uint64_t map_epoch;      /* of the configuration that the core goes by; 0: none yet */
    uint32_t factor;         /* of replication, in that configuration */
    uint32_t level;          /* of that configuration */
    uint32_t slots_max;      /* of a session, by the enclave memory in that configuration */
    struct net *net;
    struct link_env env;
    struct link links[CLUSTER_MAX];
    int epoll, timer;
    struct courtesy courtesy;  /* of client_wait() */
    uint64_t timer_grain_ns;   /* by how much the timer may be late */
    uint64_t timer_completed;  /* operations that had ended when the grain was chosen */
    uint64_t timer_at_ns;      /* when the timer is set to ring; UINT64_MAX: it is not */
    uint64_t links_at_ns;      /* when links were last looked at */
    uint64_t clogged_at_ns;    /* when the kernel took no more datagrams; 0: it does */
    uint32_t empty_turns_n;    /* of an event loop, since a datagram or a look at the links */
    uint32_t unsent;           /* submitted since the last transmission */
    struct client_call *calls; /* batches under way (calls.h) */
    struct client_tie *ties;   /* who holds a pointer to us (calls.h) */
    uint32_t calls_n;
    struct client_watch *watch;
    struct client_follow follow;
    char wait_text[4 * CORE_KEY_SHOWN + 96]; /* of client_wait_text */
    char last_error[640];
};

/* The stack of a thread that asks the CAS; 0: the default. */
static inline size_t client_stack_bytes(const struct avo_client *c)
{
    return c->env.tenant != NULL && !__has_feature(address_sanitizer) ? 256 << 10 : 0;
}

/* Takes the configuration that the node of a link has sent, if it is signed and newer than ours.
 * Places of nodes that stay do not change; a place without a node has number 0.
 * False: the node has sent none. */
bool client_take_config(struct avo_client *c, struct link *l, uint64_t now_ns);

/* Takes the members' addresses, and nothing else. The second also forgets all other nodes. */
void client_add_nodes(struct avo_client *c, const struct cluster *k, uint64_t now_ns);
void client_set_nodes(struct avo_client *c, const struct cluster *k, uint64_t now_ns);
bool client_is_same_member(const struct profile_member *a, const struct profile_member *b);

/* Before the first attempt to connect: takes the addresses that an earlier client has kept. */
void client_recall_nodes(struct avo_client *c);
/* After the links were served: asks the CAS if too few nodes answer, and takes its answer. */
void client_follow(struct avo_client *c, uint64_t now_ns);

enum err client_read_ca(struct avo_client *c, struct explain *why);
enum err client_read_identity(const struct profile *p, struct identity **ret, struct explain *why);

/* Waits until a node has let us in and has sent the configuration. */
enum avo_status client_connect(struct avo_client *c, uint32_t timeout_ms, struct explain *why);
/* Whether this process can open no further file; only then `why` is written. */
bool client_lacks_descriptors(struct explain *why);
enum avo_status client_admit_slowly(struct avo_client *c, uint32_t timeout_ms);

/* Whatever starts an operation asks this first; after AVO_OK there is a core and a configuration.
 * A client that has never been connected (no_wait) gets timeout_ms for that. Sets last_error. */
static inline enum avo_status client_admit(struct avo_client *c, uint32_t timeout_ms)
{
    if (c == NULL) {
        return AVO_USAGE;
    }
    if (life_goes_on(c->life) && !c->env.reports_only && c->map_epoch != 0) {
        return AVO_OK;
    }
    return client_admit_slowly(c, timeout_ms);
}

/* Moves everything that can move now. */
void client_serve(struct avo_client *c, uint64_t now_ns);
/* Sleeps until something came, something is due, or `until_ns`. */
void client_wait(struct avo_client *c, uint64_t now_ns, uint64_t until_ns);
/* Seals and sends what the core has. */
void client_transmit(struct avo_client *c, uint64_t now_ns);
/* When client_serve is due; UINT64_MAX: never. */
uint64_t client_deadline(const struct avo_client *c);
/* When the application is to call: also for what waits to be sent or collected. */
uint64_t client_due(const struct avo_client *c, uint64_t now_ns);
/* core_submit, with the reason of a failure in last_error. */
enum avo_status client_submit(struct avo_client *c, const struct core_request *q);
/* The same for a read-modify-write whose value is `expect` followed by q->value. */
enum avo_status client_submit_expecting(struct avo_client *c, struct core_request *q,
                                        struct bytes expect);
/* We are in a child of the process that opened the client: it is dead here; last_error says so. */
bool client_is_dead(struct avo_client *c);
/* The failure to tell about when no node can be reached: one line. */
const char *client_first_why(const struct avo_client *c);
/* Adds to last_error a UDP port that does not answer, if there is one. */
void client_name_silent_udp(struct avo_client *c);
/* Returns `status`; `what` is the reason. */
enum avo_status client_refuse(struct avo_client *c, enum avo_status status, const char *what);
/* The same, for a key or a value beyond the limits; `expect_len` bytes of the value are a
 * compare's. */
enum avo_status client_refuse_big(struct avo_client *c, size_t key_len, size_t value_len,
                                  size_t expect_len);
/* The same, for a request that the core calls illegal: names what is wrong with it. */
enum avo_status client_refuse_illegal(struct avo_client *c, const struct core_request *q);
/* last_error says which rights (access.h) our certificate lacks for `op`. */
void client_refuse_lacking(struct avo_client *c, const char *op, unsigned lacks);
/* Reads the identity's files; on failure the one before stays. As identity_from_files. */
enum err client_load_identity(struct avo_client *c, struct explain *why);
/* The same if one of them has changed. Before each attempt to connect. */
void client_refresh_identity(struct avo_client *c);
/* A node seems to be of another CA than our certificate: has that renewed if so (CAS-45). */
void client_doubt_ca(struct avo_client *c, uint64_t now_ns);
/* Takes it over. */
void client_set_identity(struct avo_client *c, struct identity *id);
/* While connections stand: looks for a newer identity now and then, and moves them over one by one.
 */
void client_rotate(struct avo_client *c, uint64_t now_ns);
/* When that is due. */
uint64_t client_rotate_at(const struct avo_client *c);
/* client_admit for a blocking call, which is refused while operations are in flight. */
enum avo_status client_admit_blocking(struct avo_client *c);
/* Sets the timer behind avo_fd, if anybody looks at it. */
void client_arm(struct avo_client *c, uint64_t now_ns);

/* What is wrong with the request; NULL if nothing is. */
const char *client_request_fault(const struct avo_request *r);

/* transaction.c. The next result of a transaction, of a client that has `txns`. */
bool client_take_txn_result(struct avo_client *c, struct avo_result *ret);
/* Before closing: settles intents and removes records, for a second at most. */
void client_end_txns(struct avo_client *c);

static inline bool client_has_results(const struct avo_client *c)
{
    return core_done(c->core) > 0 || core_read_peek(c->core) != NULL ||
           (c->txns != NULL && txns_have_event(c->txns));
}

/* write_id.c. Returns false unless the id was made for this key of this cluster. */
bool client_name_of(const struct avo_client *c, const struct avo_write_id *id, struct bytes key,
                    struct write_name *ret);

#endif
