// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_LOGIN_CLIENT_YAML_H
#define CLIENT_LOGIN_CLIENT_YAML_H

/* The client.yaml of a cluster folder: where the replicas are, and the client's own identity beside
 * it. Heap string, the caller frees; NULL: no memory. docs/internals/protocol/client.md */

#include "trusted/config/cluster.h"

/* `ca_file`: relative to it. `cas`: HOST:PORT at which the client renews by itself, or NULL. */
char *client_yaml_format(const struct cluster *c, const char *ca_file, const char *cas);

#endif
