// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_REDIS_COMMAND_H
#define CLI_DATA_REDIS_COMMAND_H

/* The part of `avocado import` and `check` that handles the files and servers of Redis. */

#include "admin/redis/redis.h"

// clang-format off
#define REDIS_OPTIONS(o) \
    FLAG_OPTION("once", &(o)->once, "redis://: copy the server once, and do not follow it"), \
    FLAG_OPTION("merge", &(o)->merges, "Redis: allow that the cluster has other keys"), \
    FLAG_OPTION("dry-run", &(o)->is_dry_run, "Redis: only list unsupported keys"), \
    FLAG_OPTION("skip-unsupported", &(o)->skips_unsupported, "Redis: skip unsupported keys"), \
    FLAG_OPTION("no-verify", &(o)->skips_verification, "Redis: do not compare at the end"), \
    FLAG_OPTION("scan", &(o)->scans, "redis://: read it once by SCAN and DUMP"), \
    FLAG_OPTION("all-primaries", &(o)->wants_all_primaries, \
                "redis://: follow a whole Redis Cluster despite --merge"), \
    TEXT_OPTION("tls-ca", "FILE", &(o)->tls_ca, "rediss://: trust these CAs, not the system's"), \
    TEXT_OPTION("tls-cert", "FILE", &(o)->tls_cert, "rediss://: the client certificate"), \
    TEXT_OPTION("tls-key", "FILE", &(o)->tls_key, "rediss://: its key")
// clang-format on

/* Whether this is a matter for redis_transfer: by an option, a URL, or the first bytes of a file.
 * Those are not consumed. A pipe becomes standard input, and its operand "-". */
bool redis_is_meant(const char **operand, const struct redis_options *o);
/* Returns the exit code. */
int redis_transfer(const struct cli *c, const char *operand, const struct redis_options *o,
                   bool is_check);

#endif
