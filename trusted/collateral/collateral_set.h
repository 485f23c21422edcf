// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_COLLATERAL_COLLATERAL_SET_H
#define TRUSTED_COLLATERAL_COLLATERAL_SET_H

/*
 * A collateral folder holds one set of files for each Intel machine family, AMD product and AMD
 * chip. A set's name says what to fetch, so an empty set is a request. Nothing in the folder is
 * trusted. ATT-50
 */

#include "trusted/attest/attest.h"
#include "trusted/evidence/evidence.h"

enum {
    COLLATERAL_NAME_MAX = 160,
    COLLATERAL_STATEMENTS_N = 2,
    COLLATERAL_DATED_N = COLLATERAL_STATEMENTS_N + 2,
    COLLATERAL_DAY_S = 86400,
    COLLATERAL_WARN_DAYS = 14,
};

/* The subfolder that has Intel's sets again, with the early statements. They refuse nobody,
 * and only announce what the standard ones will say (ROS-3). */
#define COLLATERAL_EARLY "early"

enum collateral_scope {
    COLLATERAL_NONE,
    COLLATERAL_FAMILY,  /* sgx/FMSPC-platform, tdx/FMSPC-processor */
    COLLATERAL_PRODUCT, /* snp/Milan-vcek, snp/Milan-vlek */
    COLLATERAL_CHIP,    /* snp/CHIPID-TCB */
};

struct collateral_set {
    char name[COLLATERAL_NAME_MAX]; /* its path below the folder */
    enum collateral_scope scope;
    enum attest_kind kind;
    char fmspc[13];              /* FAMILY */
    bool is_platform_ca;         /* FAMILY */
    enum attest_product product; /* PRODUCT */
    bool is_vlek;                /* PRODUCT */
};

/* False, with a scope of NONE, unless `name` has one of the forms above. */
bool collateral_set_parse(const char *name, struct collateral_set *ret);
struct collateral_set collateral_set_of_product(enum attest_product product, bool is_vlek);

/* The sets of a folder, chips last, as a heap array. */
size_t collateral_list(const char *dir, struct collateral_set **ret);
/* A number that changes when a file of the set does. */
uint64_t collateral_stamp(const char *dir, const struct collateral_set *set);

/* Reads what is there. In the place of evidence, *ret has the file by which the others are checked:
 * a chip's report, or the issuers of a family's PCK revocation list. */
void collateral_read(const char *dir, const struct collateral_set *set, struct evidence *ret);
/* Makes the set, and replaces each given file atomically. IO */
enum err collateral_write(const char *dir, const struct collateral_set *set,
                          const struct evidence *files, struct explain *why);
/* Makes the set if it is not there. `report` is for a chip, whose request may push out the oldest
 * other one. IO */
enum err collateral_request(const char *dir, const struct collateral_set *set, struct bytes report,
                            struct explain *why);
/* Removes the request for a chip. A set with a certificate stays. */
void collateral_withdraw(const char *dir, const struct collateral_set *set);

struct collateral_dates {
    uint64_t from_s, until_s;              /* all files hold in between */
    uint64_t issued_s[COLLATERAL_DATED_N]; /* of each statement, then of each list */
    uint32_t evaluation;
};

struct collateral_folder {
    const char *dir;
    const struct attest_roots *roots; /* NULL: the vendors' */
};

/* Checks that the files are complete, signed under a pinned root, and what the name says. Dates are
 * returned and not judged. AUTH */
enum err collateral_check(const struct collateral_folder *f, const struct collateral_set *set,
                          const struct evidence *files, struct collateral_dates *ret,
                          struct explain *why);
/* The same for the files in the folder. *ret is zero on failure. */
enum err collateral_inspect(const struct collateral_folder *f, const struct collateral_set *set,
                            struct collateral_dates *ret, struct explain *why);

#endif
