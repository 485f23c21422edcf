// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_QUORUM_H
#define ADMIN_QUORUM_H

/* What the health of the CAS says about the members of its group, and the keys that recover it. */

#include "trusted/config/cluster.h"

#include <jansson.h>

enum { HOLDERS_MAX = 9 }; /* of recovery keys */

/* How many members of the CAS answer, by its health. False for a CAS that is alone. */
bool quorum_voters(const json_t *health, struct explain *ret);
/* One line about the members of the CAS in its health; none for a CAS that is alone. */
void quorum_print(const json_t *health);
/* The public recovery keys in a file, of which `need` are to be needed, as PEM; heap. USAGE */
enum err quorum_read_keys(const char *path, uint64_t need, char **ret_pem, struct explain *why);

#endif
