// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_LINK_H
#define CLIENT_LINK_H

/*
 * The control connection with one node: dial, handshake, stay, dial again after a growing pause.
 * Non-blocking; every state has a deadline. CLI-12.
 *
 *    RESTING --wake--> CONNECTING --connected--> SHAKING --welcome--> STANDING
 *       ^                  |                        |                     |
 *       +------------------+----- failed, late -----+------- ended -------+
 */

#include "client/core/core.h"
#include "client/profile.h"
#include "common/prng.h"
#include "trusted/control/dialer.h"

enum link_state {
    LINK_RESTING = 0,
    LINK_CONNECTING,
    LINK_SHAKING,
    LINK_STANDING,
};

enum link_news {
    LINK_NOTHING = 0,
    LINK_UP,   /* WELCOME came: open the sessions */
    LINK_DOWN, /* it stood and ended: end the sessions */
};

/* What all links of a client share. */
struct link_env {
    int epoll;             /* our events carry the place in data.u32 */
    struct tenant *tenant; /* may be NULL */
    const struct identity *identity;
    uint32_t identity_serial; /* which of those that were read; never more than a few behind */
    const struct profile *profile;
    bool reports_only;       /* without sessions */
    bool wants_dates;        /* A link asks for its node's time as soon as it stands. */
    uint64_t clock_error_ms; /* It tells this with each such request. */
    uint8_t boot[BOOT_ID_LEN];
    struct prng prng; /* jitter of the pauses */
};

struct link {
    enum link_state state;
    uint32_t place;
    int fd;
    struct tenant *watcher; /* whose loop waits for fd, or NULL */
    uint32_t generation; /* of the receive indices, 11 bits of it: a late datagram has other keys */
    uint32_t identity;   /* serial of that which the connection was made with */
    uint64_t renew_at_ns; /* standing: its keys have served long enough then (CTL-17) */
    uint32_t failures;    /* in a row */
    uint64_t wake_at_ns;  /* end of the pause, or of our patience; UINT64_MAX: never */
    struct dialer *dialer;
    bool awaits_config;  /* It stands, but has no sessions yet. */
    bool is_port_closed; /* Nothing has listened there, and it has not stood since. */
    bool wants_out;
    bool wants_hot_keys;
    bool wants_report; /* asked for, not yet come */
    /* CTL-19. The last answer outlasts its connection. Its times are 0 until there is one. */
    uint64_t date_asked_ns;
    struct link_date {
        uint64_t date_ms, asked_ns, heard_ns;
    } date;
    uint8_t out[4096];
    size_t out_n, out_at;
    enum err err;       /* of the last failure; OK if there was none */
    struct explain why; /* of the last failure: one line that names the node */
};

void link_init(struct link *l, uint32_t place);
void link_fini(struct link *l);

/* Does what is due. `ready`: epoll named it. */
enum link_news link_step(struct link *l, struct link_env *env, uint64_t now_ns, bool ready);
/* If it rests because the node was away, it forgets that and dials at the next step. */
void link_retry(struct link *l, uint64_t now_ns);
/* Says goodbye on a standing connection, which is of no use afterwards. */
void link_leave(struct link *l, const struct link_env *env, enum err err, const char *why);
/* Ends a standing connection that is of no more use, and dials again soon. */
void link_drop(struct link *l, struct link_env *env, uint64_t now_ns, enum err err,
               const char *why);

/* As client_tell_acl_version. */
void link_tell_acl_version(struct link *l, const struct link_env *env, uint64_t now_ns);
/* Asks a standing link's node for its time, if that is possible now. */
void link_ask_date(struct link *l, struct link_env *env);
/* Asks the node for its state. CLOSED unless standing. */
enum err link_ask_report(struct link *l, struct link_env *env, uint64_t now_ns);
/* The answer, once; NULL until then. Valid until the next call. */
const char *link_report(struct link *l, size_t *ret_n);

#endif
