// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_LOCAL_UP_GATEWAY_H
#define ADMIN_SUPERVISOR_LOCAL_UP_GATEWAY_H

/* The gateway of `avocado up`: the command starts it, and the supervisor keeps it running. */

#include "admin/gateways.h"
#include "admin/supervisor/supervision.h"

struct up_gateway {
    const char *wish;    /* --redis: a port, "any", "no" or NULL */
    const char *options; /* --gateway-options; NULL: those of the last time */
    const char *bind, *password_file;
    bool has_no_password;
    bool is_required;                /* `up` fails without it, also if no port was asked for. */
    uint64_t timeout_ms;             /* for its start */
    char password[PASSWORD_MAX + 1]; /* of the user `default`; "": none */
    bool is_password_drawn;
    uint16_t port;       /* at which it listens; 0: there is none */
    struct explain note; /* why there is none although one was wanted */
};

#define UP_GATEWAY_OPTIONS(g)                                                                      \
    TEXT_OPTION("redis", "PORT|any|no", &(g)->wish,                                                \
                "port for Redis clients (default 6379 if it is free)"),                            \
        TEXT_OPTION("redis-bind", "IP", &(g)->bind,                                                \
                    "accept Redis clients at this address, with a password but without TLS"),      \
        TEXT_OPTION("redis-password-file", "FILE", &(g)->password_file,                            \
                    "file with the password for --redis-bind (default: print a random one)"),      \
        FLAG_OPTION("redis-no-password", &(g)->has_no_password,                                    \
                    "give full access to anyone who reaches the port"),                            \
        TEXT_OPTION("gateway-options", "WORDS", &(g)->options,                                     \
                    "further options of avocado-gateway, which are remembered")

/* Before anything is started in the folder at `path`. USAGE; UNAVAILABLE: the port is taken. */
enum err up_gateway_check(struct up_gateway *g, const char *path, struct explain *why);
/* Starts, moves or stops the gateway of a running cluster. False if that failed and was asked for:
 * a gateway that nobody asked for must not fail the scripts that were written before it. */
bool up_gateway_arrange(struct up_gateway *g, int dir);

/* Notes the --poll with which the cluster starts, for each start of its gateway. */
void up_gateway_remember_poll(int dir, const char *poll);

/* True also if the cluster has no gateway. */
bool up_gateway_is_ready(int dir);

/* ---- up_access.c: who may use it ---- */

#define UP_GATEWAY_USERS "gateway.yaml"

/* Completes the options from the environment, and reads the password. USAGE */
enum err up_access_check(struct up_gateway *g, struct explain *why);
/* Writes the file of users. False: g->note says why not. */
bool up_access_write_users(struct up_gateway *g, int dir);
/* Writes the value of the gateway's --listen, and returns `to`. */
const char *up_access_listen(const struct up_gateway *g, uint16_t port,
                             char to[static GATEWAYS_ADDRESS_MAX]);
/* Whether the options ask for more than clients of our own Unix user. */
bool up_access_is_given(const struct up_gateway *g);
void up_access_print(const struct up_gateway *g);

/* Starts a gateway again that has ended without being stopped. */
enum err gateway_duty(struct supervision *v, void *unused, struct explain *why);
/* Has the gateway end, so that the next supervisor starts its own release's. */
void gateway_exchange(int dir);

#endif
