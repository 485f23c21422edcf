// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GATEWAY_PROXY_INTERNAL_H
#define SIM_GATEWAY_PROXY_INTERNAL_H

/* What proxy.c shares with proxy_engines.c and proxy_pages.c. */

#include "gateway/driver/driver.h"
#include "sim/gateway/proxy.h"
#include "sim/gateway/sim_client.h"
#include "trusted/wire/key_space.h"

struct page_search {
    struct scan scan; /* It comes first, so that the scan leads back here. */
    uint8_t start[KEY_SPACE_HEAD_LEN];
    bool is_running, has_found, is_empty;
};

struct proxy {
    struct run *run;
    struct proxy_config config;
    struct sim_client_system system;
    struct prng prng;
    struct engine engine;
    struct driver_user user;
    struct session *sessions;
    struct memory memory;
    struct reply requests;
    struct page_search pages;
    uint64_t turn_at_ns, tick_at_ns;
    uint64_t cut_until_ns;
    uint32_t cut_hosts;
    uint64_t paused_until_ns;
    uint64_t computed_ns; /* It has computed for so long in the present turn. */
    uint64_t stall_ns;    /* The next turn takes so long before it sends its requests. */
    uint64_t completed;   /* requests whose time it has spent */
    int64_t skew_us;
    struct proxy *main, *extra; /* At most one of them is set (proxy_add_engine). */
};

/* proxy.c */
void proxy_read_clock(struct proxy *p, uint64_t now_ns);
void proxy_wake_at(struct proxy *p, uint64_t at_ns);

/* proxy_engines.c. The first returns the one whose engine has the session at present. */
struct proxy *proxy_of_session(struct proxy *p, size_t session);
/* For the main one, after a change that the extra one has to follow. */
void proxy_share(struct proxy *p);
/* For either, at the end of its event. */
void proxy_end_group_turn(struct proxy *p);
/* For an extra one that ends: returns the sessions that are ready to the main one. */
void proxy_return_sessions(struct proxy *extra);
/* When it has no user any more. */
void proxy_leave_group(struct proxy *extra);

#endif
