// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_EMBED_H
#define CLIENT_EMBED_H

/* What the programs of this tree need of a client beyond avocado.h. It is not exported. */

#include "client/avocado.h"
#include "trusted/control/identity.h"

/* What client.yaml and its files would say, for a key that must not be written to a file. */
struct client_papers {
    const struct cluster *cluster;
    const char *ca_pem;
    struct identity *identity; /* taken over in any case */
};

/* As avo_open. The caller renews the certificate, and hands it over with client_take_papers. */
enum avo_status client_open_with(const struct client_papers *papers,
                                 const struct avo_options *options, struct avo_client **ret,
                                 struct explain *why);
/* Connections move to the new identity as in CLI-17. False: out of memory. */
bool client_take_papers(struct avo_client *c, const struct client_papers *papers);

/* No node is connected, and some refuse this identity: it is revoked, or has expired. */
bool client_is_refused(const struct avo_client *c);
/* How many replicas keep each key; 0 until a node has answered. */
uint32_t client_replication_factor(const struct avo_client *c);

/* When the last entry of a scan with AVO_SCAN_TTL expires, on clock_now_ms; 0: never. The time
 * counts from when its page was asked for, so a slow reader does not prolong it. */
uint64_t client_scan_expires_ms(const struct avo_scan *s);

/* Whether the last AVO_HOST_MEMORY was for lack of disk space. */
bool client_are_disks_full(const struct avo_client *c);
/* What the last AVO_UNAVAILABLE has waited for, until the next call. NULL: for a majority. */
const char *client_wait_text(struct avo_client *c);
/* As avo_status_text, but it says that, and whether disks or memory are full. */
const char *client_status_text(struct avo_client *c, enum avo_status status);

/* A sweep that clears, and txns_records_left (txn.h). The result comes through avo_collect. */
enum avo_status client_start_sweep(struct avo_client *c);
uint32_t client_records_left(const struct avo_client *c);

#endif
