// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_DRIVER_DRIVER_H
#define GATEWAY_DRIVER_DRIVER_H

/*
 * The driver carries the engine's requests, scans, watches and messages to libavocado, and the
 * results back. It has no sockets, timers or clock of its own, so the server and the simulator run
 * the same code. Every user of a driven engine is the first member of a `struct driver_user`.
 */

#include "gateway/engine/engine.h"

struct driver_user;

/* What the driver needs from the program around it. */
struct driver_hooks {
    /* The user's client has reached the cluster, and has not started a request yet. */
    void (*connected)(struct driver_user *d);
    /* The driver calls this while the user `wants_usage`, until usage_finish has been called. */
    void (*fetch_usage)(struct driver_user *d);
    /* Whether the user may begin, because its cluster_clock is as good as it will be (GW-48). The
     * driver calls this after each of the client's turns until it has begun. */
    bool (*is_clock_checked)(struct driver_user *d);
};

/* The limit on a user's requests under way (window.c). */
struct window {
    size_t size, used, peak; /* in slots; the peak is that since period_ms */
    size_t result_bytes;     /* a moving sum */
    uint64_t period_ms, turn_ms;
    uint64_t moved_ms;      /* when a request last began or ended */
    uint64_t slow_until_ms; /* for a timeout after one has ended late */
    uint64_t answered_ms;   /* when one last got an answer */
    uint64_t busy_ms;       /* Overload may explain the failure of requests that began before. */
    uint64_t stalled_ms;    /* when a stall last ended, or 0 */
    bool has_failed;        /* The last request has got no answer. */
};

/* The groups that lack a majority (quorum.c). */
struct silent_groups {
    uint64_t silent; /* Each group has a bit. */
    uint64_t check_ms;
    uint64_t silent_since_ms[GROUPS_MAX];
};

/* A user with a client of its own at the replicas. */
struct driver_user {
    struct user user; /* It comes first, so that the user leads back here. */
    struct engine *engine;
    const struct driver_hooks *hooks;
    struct avo_client *client;
    struct client_channels *channels;     /* This is NULL until the user needs the broker. */
    struct client_tunnels *tunnels;       /* This is NULL until the user may forward. */
    struct client_overwrites *overwrites; /* This is NULL until the user writes. */
    size_t exchanges_n;                   /* that it has under way */
    uint64_t next_notes_ms;               /* Notes wait for each other until then. */
    size_t returned_n; /* So many asks, the first in the queue, are gets whose check has failed. */
    struct window window;
    struct silent_groups quorum;
    STAILQ_HEAD(, ask) multi_puts;  /* These have started. */
    struct client_barrier *barrier; /* It stands for the user's, or is null. */
    bool is_barrier_awaited;
    /* The request for a long key that is being started, and its value. */
    struct avo_request translated;
    struct buffer translated_value;
    bool keeps_commands;       /* See driver_allow_forwarding. */
    bool leaves_no_notes;      /* Simulator only: its clients never leave (GW-76). */
    enum avo_status readiness; /* The program keeps the last result of avo_ready here. */
    uint64_t heartbeats_heard; /* This is the last value of client_heartbeats_heard. */
    bool is_due;               /* The program sets this when the client has work to do. */
    bool is_blocked;           /* The client takes no more requests for now. */
};

/* The value for the engine's `watch_driver`. */
extern const struct watch_driver driver_watches;

/* Adds a user whose name and options are filled in. It needs a client before driver_serve. */
void driver_add_user(struct engine *e, struct driver_user *d, const struct driver_hooks *hooks);
/* The client must have been opened with `no_wait`, and not been used. The caller closes it. */
void driver_set_client(struct driver_user *d, struct avo_client *client);
/* Changes the user's `timeout_ms`, for commands that start from now on. */
void driver_set_timeout(struct driver_user *d, uint32_t ms);
/* While it is not allowed, the user neither forwards commands nor runs those of other gateways. */
void driver_allow_forwarding(struct driver_user *d, bool is_allowed);
/* Removes a user that has no references any more. */
void driver_remove_user(struct driver_user *d);

/* Starts what the engine asks of the store, and hands it the results. */
void driver_serve(struct engine *e);
/* When driver_serve must be called even if no event comes. */
enum backlog { BACKLOG_NONE, BACKLOG_SOON, BACKLOG_NOW };
enum backlog driver_backlog(const struct engine *e);
/* Lets the user follow the settings that gateways share, and if it `announces`, the list of
 * gateways. The program calls this about twice a second. */
void driver_tick(struct driver_user *d, bool announces);

#endif
