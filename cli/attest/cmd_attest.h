// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_CMD_ATTEST_H
#define CLI_ATTEST_CMD_ATTEST_H

/* The files that `avocado attest` reads and writes. */

#include "admin/cli.h"
#include "trusted/attest/attest.h"
#include "trusted/collateral/collateral_fetch.h"
#include "trusted/collateral/collateral_find.h"
#include "trusted/config/explain.h"

enum { ATTEST_FILES_N = 13 };

/* What was read; attest_files_free gives it back, also after a failure. */
struct attest_files {
    uint8_t *evidence, *policy_text;
    uint8_t *collateral[ATTEST_FILES_N];
    struct collateral_found sets;
};

/* IO: unreadable or too big. *ret->evidence is the caller's. */
enum err attest_files_evidence(const char *path, struct attest_files *to, struct bytes *ret,
                               struct explain *why);
/* Every file of a collateral folder that is there; the names are those of ATT-2. */
enum err attest_files_collateral(const char *dir, struct attest_files *to,
                                 struct attest_collateral *ret, struct explain *why);
/* Every .pem, .der, .crt and .cer of a folder: at least one, all of them certificates. */
enum err attest_files_roots(const char *dir, struct attest_roots *ret, struct explain *why);
enum err attest_files_policy(const char *path, struct attest_files *to, struct attest_policy *ret,
                             struct explain *why);
void attest_files_free(struct attest_files *f);

/* Seconds since 1970 of an RFC 3339 time, with Z or an offset. MALFORMED */
enum err attest_files_time(const char *text, uint64_t *ret);

/* The options that name a piece of evidence; `roots` and `at` may be NULL. */
struct attest_options {
    const char *kind, *evidence, *collateral, *roots, *at;
};
/* The time of --at, or now. Returns 0, or the exit code after cli_fail. */
int attest_options_time(const struct cli *c, const struct attest_options *o, uint64_t *ret_s);
/* Fills all of `to` but the policy. Roots that it has already serve for software evidence. Returns
 * 0, or the exit code after cli_fail. */
int attest_options_load(const struct cli *c, const struct attest_options *o,
                        struct attest_files *files, struct attest_input *to);

struct attest_fetch_wishes {
    const struct attest_options *of; /* `evidence` may be NULL */
    struct collateral_sources sources;
    const char *set; /* to be added by its name, or NULL */
    bool only_lists;
};
/* avocado attest fetch and list; returns the exit code. */
int attest_fetch(const struct cli *c, const struct attest_fetch_wishes *w);

struct attest_agent {
    const char *source, *role, *socket;
};
/* avocado attest serve. Returns only after a failure, with the exit code. */
int attest_serve(const struct cli *c, const struct attest_agent *agent);

/* avocado attest make; `report_data` is in hex, or NULL for zeros. Returns the exit code. */
int attest_make(const struct cli *c, const char *source, const struct attest_options *o,
                const char *report_data);

struct attest_found_wishes {
    uint32_t days; /* how long certificates and statements hold */
    bool renew;    /* everything anew under the root that is there */
};
/* Writes root/root_ca.pem (for --roots), platform/ (for --collateral and for processes that make
 * evidence) and root_key.pem into `dir`. POLICY: there is a root already; IO; USAGE. */
enum err attest_found(const char *dir, const struct attest_found_wishes *w, bool *ret_renewed,
                      struct explain *why);

#endif
