// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_IDENTITY_RENEW_H
#define CLIENT_IDENTITY_RENEW_H

/*
 * A new key and certificate in the files of a client.yaml, for the library and for `avocado renew`.
 * Whatever ends this half-way, the next call goes on: the new key is on disk, as KEY_FILE.next,
 * before it is certified, and the CAS certifies the same key again (CAS-42).
 */

#include "client/profile.h"
#include "trusted/https/https.h"

/* Beside the CA's file: the CA under which only gateways are valid (GW-52). */
#define REDIS_CA_FILE "redis-ca.crt"

struct renew_order {
    uint32_t timeout_ms;
    bool only_if_due;
    bool only_if_ca_changed; /* if another CA issues than that of the certificate, CAS-45 */
    /* The owner's key certifies a client also after its certificate has ended. NULL: none. */
    EVP_PKEY *owner_key;
    X509 *owner_cert;
    const char *invite; /* So does the secret of an invite, also after a revocation. NULL: none. */
};

/* Asks p->cas. BUSY: another process is at it; USAGE, IO: the files; else as the CAS answers. */
enum err renew_files(const struct profile *p, const struct renew_order *o, struct explain *why);

/* Writes a file that nobody ever sees half-written. IO */
enum err renew_replace(const char *path, mode_t mode, const char *text, struct explain *why);

/* Unix times; zeros if the certificate cannot be read. */
struct renew_dates {
    uint64_t due_s; /* half-way from when its file was written to its end */
    uint64_t until_s;
};
struct renew_dates renew_dates_of(const struct profile *p);

/* False also if the certificate cannot be read. */
bool renew_is_client_only(const struct profile *p);

#endif
