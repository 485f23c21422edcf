// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_REDIS_REDIS_H
#define CLI_REDIS_REDIS_H

/* `avocado import` and `export` for the data of Redis: RDB files, and running servers. */

#include "admin/cli.h"

struct redis_options {
    bool once, merges;
    const char *tls_ca, *tls_cert, *tls_key;
};

// clang-format off
#define REDIS_OPTIONS(o) \
    FLAG_OPTION("once", &(o)->once, "redis://: copy the server once, and do not follow it"), \
    FLAG_OPTION("merge", &(o)->merges, "redis://: follow it although the cluster has keys"), \
    TEXT_OPTION("tls-ca", "FILE", &(o)->tls_ca, "rediss://: trust these CAs, not the system's"), \
    TEXT_OPTION("tls-cert", "FILE", &(o)->tls_cert, "rediss://: show this certificate"), \
    TEXT_OPTION("tls-key", "FILE", &(o)->tls_key, "rediss://: its key")
// clang-format on

/* Whether this is a matter for redis_import: by an option, a URL, or the first bytes of a regular
 * file or of standard input. Those are not consumed. */
bool redis_is_meant(const char *operand, const struct redis_options *o);
/* These return the exit code. */
int redis_import(const struct cli *c, const char *operand, const struct redis_options *o);
int redis_export(const struct cli *c, const char *prefix);

/* SIGINT or SIGTERM has come during an import. */
bool redis_is_interrupted(void);

#endif
