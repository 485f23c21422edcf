// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_REDIS_H
#define ADMIN_REDIS_REDIS_H

/* `avocado import`, `check` and `export` for the data of Redis: files and running servers. */

#include "admin/cli.h"

struct redis_options {
    bool once, merges, scans, wants_all_primaries, is_dry_run, skips_unsupported,
        skips_verification;
    const char *tls_ca, *tls_cert, *tls_key;
};

bool redis_is_url(const char *operand);

#endif
