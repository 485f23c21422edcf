// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_CAS_LINK_H
#define ADMIN_CAS_LINK_H

/*
 * Questions to the CAS of a cluster on this machine, by its owner: the folder has the address
 * (cas/address), the CA that must have certified who answers (ca/ca.crt), and the owner's key.
 * Blocking, with the deadline of cas_link_wait_ms. docs/internals/protocol/cas.md
 */

#include "trusted/https/cas_call.h"

enum { CAS_ADDRESS_MAX = HTTPS_HOST_MAX + 9 };

struct cas_link {
    struct https_peer at;
    char address[CAS_ADDRESS_MAX]; /* of the folder, as a text */
    char *ca_pem;
    EVP_PKEY *key;
    X509 *cert;                       /* shows the key */
    struct cas_link_witness *witness; /* NULL unless cas_link_refuse_rollbacks was called */
    uint64_t retry_ms;                /* for cas_link_call_retrying; 0: it tries once */
};

/* UNAVAILABLE: the CAS has not left its CA yet; IO, MALFORMED. */
enum err cas_link_open(int dir, struct cas_link *ret, struct explain *why);
/* The same of files below `dir`, or elsewhere. */
struct cas_link_files {
    const char *address; /* NULL: what cas/address says */
    const char *ca;
    const char *key; /* NULL: none is shown */
};
enum err cas_link_open_files(int dir, const struct cas_link_files *f, struct cas_link *ret,
                             struct explain *why);
/* The same for regular questions over *line (https_peer.line). The key is read only while there is
 * no line, because that costs as much as a handshake. */
enum err cas_link_open_kept(int dir, const struct cas_link_files *f, struct https_line **line,
                            struct cas_link *ret, struct explain *why);
void cas_link_close(struct cas_link *l); /* of one that was never opened, too */
/* For the owner's commands. From now on calls fail with POLICY if the CAS has an older state than
 * the record in `folder` knows (policy_witness.h). Closes the link if it fails. FULL */
enum err cas_link_refuse_rollbacks(struct cas_link *l, const char *folder, struct explain *why);

/* A request that is sent once waits for the whole timeout of the command. One that is repeated, or
 * that the command can do without, has a bound of its own too. */
enum { CAS_LINK_TIMEOUT = 0, CAS_LINK_POLL_MS = 10000 };
/* Sets the --timeout for all links of this process. 0: none was given. */
void cas_link_set_timeout(uint64_t ms);
/* How long a request with this bound, or with CAS_LINK_TIMEOUT, waits for its answer. */
uint32_t cas_link_wait_ms(uint32_t bound_ms);

struct cas_link_ask {
    const char *method, *path;
    json_t *body;      /* taken over in any case; NULL: none */
    uint32_t bound_ms; /* for cas_link_wait_ms */
};
/* cas_call with the owner's key. */
enum err cas_link_call(const struct cas_link *l, const struct cas_link_ask *ask, json_t **ret,
                       struct explain *why);
/* The same, but repeated for up to l->retry_ms while the CAS is slow or has no leader. Only for a
 * new policy, and for requests that may arrive twice. */
enum err cas_link_call_retrying(const struct cas_link *l, const struct cas_link_ask *ask,
                                json_t **ret, struct explain *why);

/* Only the address, for those who have no more; "" if there is none. */
void cas_link_address(int dir, char to[static CAS_ADDRESS_MAX]);
/* The same, parsed. Without one, *why says what the folder has lost. */
enum err cas_link_peer(int dir, char address[static CAS_ADDRESS_MAX], struct https_peer *ret,
                       struct explain *why);

#endif
