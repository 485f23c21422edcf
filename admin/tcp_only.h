// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_TCP_ONLY_H
#define ADMIN_TCP_ONLY_H

/* Remembers the cluster that this process reaches through a jump host, which carries no UDP. */

#include <stdbool.h>

/* `dir` is the owner's folder of that cluster. */
void tcp_only_set(const char *dir);
/* Whether this client.yaml is of that cluster. */
bool tcp_only_applies(const char *client);

#endif
