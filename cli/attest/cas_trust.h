// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_CAS_TRUST_H
#define CLI_ATTEST_CAS_TRUST_H

/* The options by which `verify` and `login` say what a CAS must run. */

#include "admin/cli.h"
#include "client/login/cas_proof.h"

struct cas_trust {
    const char *measurement, *policy, *software;
};

/* Fills policy and roots. Returns 0, or the exit code after cli_fail. */
int cas_trust_read(const struct cli *c, const struct cas_trust *t, struct cas_proof *to);
/* The same for the root of software evidence alone. `path` may be NULL. */
int cas_trust_read_root(const struct cli *c, const char *path, struct cas_proof *to);

#endif
