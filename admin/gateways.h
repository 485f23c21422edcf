// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_GATEWAYS_H
#define ADMIN_GATEWAYS_H

/*
 * The gateways that belong to a cluster of machines (GW-50). The owner turns them on in the policy,
 * and each node's supervisor then runs one (supervisor/machine/machine_gateway.c).
 */

#include "admin/cas_link.h"
#include "os/password.h"

/* In the owner's folder: the first password of the user `default`. */
#define GATEWAYS_PASSWORD "gateway.password"

enum { GATEWAYS_PORT = 6379, GATEWAYS_ADDRESS_MAX = 272, GATEWAYS_REPLY_MAX = 64 };
enum { GATEWAYS_URL_MAX = 3 * PASSWORD_MAX + GATEWAYS_ADDRESS_MAX + 32 };

/* Zero and NULL leave a setting as it is in the policy. */
struct gateways_settings {
    uint64_t port;
    const char *names;    /* for the certificates, separated by commas */
    const char *accepted; /* rules of evidence; software mode needs none */
};

/* ---- gateways.c: the owner's requests. `dir`, unless -1, gets a copy of the policy. ---- */

enum err gateways_check_names(const char *names, struct explain *why); /* USAGE */
enum err gateways_enable(const struct cas_link *cas, const struct gateways_settings *s, int dir,
                         struct explain *why);
enum err gateways_disable(const struct cas_link *cas, int dir, struct explain *why);
/* The name for a URL; "" if the policy has none. */
enum err gateways_first_name(const struct cas_link *cas, char ret[static GATEWAYS_ADDRESS_MAX],
                             struct explain *why);
/* Adds the user `default` with all rights, unless the CAS knows that name, even as revoked. */
enum err gateways_add_default_user(const struct cas_link *cas, const char *password,
                                   bool *ret_added, struct explain *why);
/* Reads a file of one line, or standard input for "-". Draws a password if `path` is NULL. USAGE */
enum err gateways_read_password(int dir, const char *path, char ret[static PASSWORD_MAX + 1],
                                struct explain *why);

/* ---- gateways_health.c ---- */

/* Of a node in an answer of the CAS: "serving", "starting", "unknown", or a failure. */
const char *gateways_state(const json_t *node);
/* The cause and its remedy, to follow "the gateway". NULL if the state is no failure. */
const char *gateways_failure(const char *state);
/* Writes HOST:PORT, with brackets for IPv6, and returns `to`. */
const char *gateways_address(const char *host, int64_t port, char to[static GATEWAYS_ADDRESS_MAX]);
const char *gateways_address_of(const json_t *node, char to[static GATEWAYS_ADDRESS_MAX]);
/* The URL of the user `default`; without user and password if that is "". */
void gateways_url(const char *password, const char *address, char to[static GATEWAYS_URL_MAX]);

struct gateways_probe {
    const char *address;  /* IP:PORT */
    const char *ca_pem;   /* NULL: plain TCP */
    const char *password; /* NULL: send PING in place of AUTH */
    /* May be NULL. Set if the gateway closed the connection unasked, as it does at its limit. */
    bool *ret_is_full;
};
/* Sends one command, and returns the first word of the reply in `to`; "" if none came in time. */
const char *gateways_probe(const struct gateways_probe *p, char to[static GATEWAYS_REPLY_MAX]);
/* Whether that reply to PING is of a gateway that takes logins. */
bool gateways_reply_is_ready(const char *reply);

#endif
