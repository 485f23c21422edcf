// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_CMD_QUORUM_H
#define CLI_CMD_QUORUM_H

/* What other commands need of `avocado quorum`. */

#include "trusted/config/cluster.h"

/* The public recovery keys in a file, of which `need` are to be needed, as PEM; heap. USAGE */
RESULT quorum_read_keys(const char *path, uint64_t need, char **ret_pem, struct explain *why);

#endif
