// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_GATEWAY_H
#define GATEWAY_SERVER_GATEWAY_H

/* The event loop around an engine. That of the main engine is also the process, with its listeners
 * and users. Extra engines and the I/O of clients (threads.h), and slow jobs (worker.h), run on
 * other threads. */

#include "gateway/commands/cluster/gateways.h"
#include "gateway/engine/engine.h"
#include "gateway/server/fine_timer.h"
#include "os/courtesy.h"
#include "os/net/networks.h"
#include "trusted/config/explain.h"

#include <event2/event.h>
#include <openssl/ssl.h>

enum requirement { REQUIREMENT_UNKNOWN, REQUIREMENT_OFF, REQUIREMENT_ON };

/* What an engine has done in one turn. */
struct turn_load {
    uint64_t busy_ns;
    uint32_t requests_n;    /* reads of a connection that have brought bytes */
    uint32_t connections_n; /* of those, the first of their connection in this period */
};

struct gateway {
    struct gateway_options options;
    struct engine engine;
    struct gateway *main; /* itself, unless its engine is an extra one */
    struct event_base *base;
    struct event *soon, *due;
    uint64_t armed_ms;        /* the time for which `due` was last set */
    struct fine_timer resume; /* for the engine's resume_us */
    struct courtesy courtesy;
    TAILQ_HEAD(, account) accounts;
    LIST_HEAD(, connection) holding; /* those whose replies wait for more of them */
    /* GW-48: the date less now_ms when it last stepped, and until when the nodes are awaited. */
    int64_t date_offset_ms;
    uint64_t awaits_dates_until_ms;
    struct io_thread *io;
    struct rings *rings;     /* NULL: the gateway has its own sockets */
    uint8_t *receive_buffer; /* which the clients of all accounts share */
    size_t cached_bytes;     /* of the roots that those have cached */
    bool watches_clients; /* The loop waits for their sockets and deadlines, and not for avo_fd. */
    bool has_news;        /* an event has come in this turn */
    bool has_sockets_waiting;
    bool has_new_input; /* since hangups_begin_turn */
    uint64_t hangups_checked_ms;
    struct turn_load turn;
    uint32_t period; /* threads.h */

    /* The rest is only for the main engine. */
    struct threads *threads; /* NULL: it has only one. */
    SSL_CTX *tls;            /* for new connections */
    struct hangups *hangups;
    LIST_HEAD(, listener) listeners;
    struct networks proxies; /* of --proxy-from */
    LIST_HEAD(, arrival) arrivals, readable_arrivals;
    uint32_t arrivals_n;
    uint32_t surplus_n; /* connections beyond the limit (GW-56) */
    struct passwords *passwords;
    struct log_keeper *log_keeper; /* NULL until the access log is first turned on */
    struct address_check *address_check;
    struct health *health;
    struct metrics_port *health_port;
    struct files *files;
    struct attested *attested;
    struct acl_poll *acl_poll;   /* with files */
    struct directory *directory; /* NULL until the CAS has told it */
    uint64_t directory_changes;
    enum requirement post_quantum, post_quantum_at_cas; /* post_quantum.h */
    bool is_behind; /* Replicas refuse our access list as too old (ACL-16). */
    bool is_ending;
    uint64_t next_complaint_ms;
};

/* Makes the engine and the event loop. NULL: out of memory. */
struct gateway *gateway_new(const struct gateway_options *options);
/* Serves until SIGTERM or SIGINT, and then until every connection has its answers. */
enum err gateway_run(struct gateway *g, struct explain *why);
void gateway_free(struct gateway *g);

/* An extra engine, on another thread's loop. NULL: out of memory. */
struct gateway *gateway_new_extra(struct gateway *main, struct event_base *base,
                                  struct io_thread *io);
void gateway_free_extra(struct gateway *g); /* when it has no accounts */

/* Waits for events, and serves them. */
void gateway_turn(struct gateway *g);
/* Frees the engine's spare memory. */
void gateway_trim(struct gateway *g);
void gateway_read_clocks(struct gateway *g);
/* Every callback of an event calls this first. The first call of a turn reads the clocks. */
void gateway_awake(struct gateway *g);
/* Logs why a connection was ended, but at most one line a minute, since anybody can cause it. */
void gateway_complain(struct gateway *g, const char *peer, const char *why);

#endif
