// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_DISCOVERY_NODE_CACHE_H
#define CLIENT_DISCOVERY_NODE_CACHE_H

/*
 * CLI-50: the newest signed configuration that a client has seen, kept for the addresses in it. The
 * file is CA_FILE.nodes, or CLUSTER_ID.nodes in $AVOCADO_CACHE_DIR: the signature in hex on the
 * first line, then the configuration. It is only a hint, so no failure here is an error. Profiles
 * that name no CAS have none.
 */

#include "client/profile.h"

enum { NODE_CACHE_SIGNATURE_MAX = 128 };

struct node_cache {
    uint8_t signature[NODE_CACHE_SIGNATURE_MAX];
    size_t signature_len;
    struct bytes text; /* points into the file */
};

/* Checks only the form of the first line. */
bool node_cache_parse(struct bytes file, struct node_cache *ret);
/* False unless the file is there, of this cluster, and signed by the profile's CA. */
bool node_cache_read(const struct profile *p, struct cluster *ret);
/* Does nothing if the configuration would not be read back, or the file has one that is as new. */
void node_cache_write(const struct profile *p, struct bytes text, struct bytes signature);

#endif
