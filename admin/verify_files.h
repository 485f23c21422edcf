// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_VERIFY_FILES_H
#define ADMIN_VERIFY_FILES_H

/* What `avocado verify --out` leaves of a CAS that held: CA, key, certificate or request,
 * client.yaml. */

#include "client/login/invite.h"
#include "trusted/https/https.h"

#include <jansson.h>

struct verify_wishes {
    const char *out;       /* path of client.yaml; the others go beside it */
    const char *client;    /* name */
    const char *owner_key; /* file; NULL: the owner will sign later, or `pass` is given */
    const char *pass;      /* of a member of the CAS, for the client `backup` (BAK-24); or NULL */
    const char *request;   /* file of a request by somebody else; NULL: a new key */
    const char *cas; /* address for client.yaml, so that the client renews by itself; or NULL */
    /* Of the CAS that was verified: */
    const char *ca_pem;
    const struct https_peer *peer;
    uint32_t timeout_ms;
};

/* Paths that were written; "" for what was not. */
struct verify_written {
    char ca[4096], key[4096], request[4096], cert[4096], yaml[4096];
};

/* IO, USAGE (there is a file already, or one that is wrong); POLICY, UNAVAILABLE, AUTH: what the
 * CAS says to the order. Whatever was written before stays. */
enum err verify_files_write(const struct verify_wishes *w, struct verify_written *ret,
                            struct explain *why);
void verify_files_print(const struct verify_written *w);
void verify_files_json(const struct verify_written *w, json_t *to);

/* The cluster's fingerprint for `verify --fingerprint`: the pin of its CA, as in invites. `ca_pem`
 * is the CAS's answer or its ca.crt, of which the first certificate counts. Returns `to`. */
const char *verify_fingerprint(const char *ca_pem, char to[static INVITE_PIN_LEN + 1]);

/* A PEM file as a string; heap. IO */
enum err verify_files_read(const char *path, char **ret, struct explain *why);

#endif
