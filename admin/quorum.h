// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_QUORUM_H
#define ADMIN_QUORUM_H

/* What other commands need of `avocado quorum`. */

#include "trusted/config/cluster.h"

#include <jansson.h>

/* One line about the members of the CAS in its health; none for a CAS that is alone. */
void quorum_print(const json_t *health);
/* The public recovery keys in a file, of which `need` are to be needed, as PEM; heap. USAGE */
RESULT quorum_read_keys(const char *path, uint64_t need, char **ret_pem, struct explain *why);

#endif
