// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ACCESS_ROTATE_H
#define CLI_ACCESS_ROTATE_H

/* The parts of `avocado rotate`. Each can be interrupted anywhere and run again. */

#include "admin/owner.h"
#include "admin/owner_key.h"

struct rotate {
    const struct cli *cli;
    struct cas_link cas;
    char folder[PATH_MAX];    /* for new key files */
    char owner_key[PATH_MAX]; /* where the owner's next key belongs */
    const char *holders;      /* --keys */
    uint64_t need;
    struct owner_key_options next; /* --new-key and --passphrase */
    bool wants_plain;              /* --no-passphrase */
    bool is_hurried;
    bool is_of_all;     /* `rotate all`, until it has given its last order */
    bool has_new_owner; /* An interrupted rotation of the owner's key was completed. */
    uint64_t until_ms;
    json_t *state; /* the last answer of the CAS */
    struct explain shown;
};

/* ---- rotate_cas.c ---- */

/* Its "rotation". */
const json_t *rotate_facts(const struct rotate *r);
/* Fetches r->state, once. POLICY: we do not show the owner's key. */
enum err rotate_refresh(struct rotate *r, struct explain *why);
/* Pauses between two attempts. False: the time is over. */
bool rotate_rest(const struct rotate *r);
/* Repeats an order until the CAS answers. Takes `body` over. */
enum err rotate_order(struct rotate *r, const char *path, json_t *body, struct explain *why);
/* Until `is_done`, which otherwise says what it waits for. UNAVAILABLE: the time is over. */
enum err rotate_wait(struct rotate *r,
                     bool (*is_done)(const json_t *state, const void *arg, struct explain *ret),
                     const void *arg, struct explain *why);
/* Whether the CAS hears from this node. */
bool rotate_is_live(const json_t *state, int64_t node);
/* A line for people. */
__attribute__((format(printf, 2, 3))) void rotate_say(const struct rotate *r, const char *format,
                                                      ...);
/* Completes a rotation that is under way, if any. r->is_hurried must be set. */
enum err rotate_finish_ca(struct rotate *r, struct explain *why);
enum err rotate_ca(struct rotate *r, struct explain *why);

/* ---- rotate_journals.c ---- */

enum err rotate_journals(struct rotate *r, struct explain *why);

/* ---- rotate_keys.c ---- */

/* The first rotate_refresh. It finds the new key of an interrupted rotate_owner. */
enum err rotate_begin(struct rotate *r, struct explain *why);
enum err rotate_owner(struct rotate *r, struct explain *why);
/* Changes nothing, and says whether rotate_recovery would be refused. */
enum err rotate_check_recovery(const struct rotate *r, struct explain *why);
enum err rotate_recovery(struct rotate *r, struct explain *why);
/* Puts `text` before what a file of the folder holds. IO */
enum err rotate_prepend(const struct rotate *r, const char *name, unsigned mode, const char *text,
                        struct explain *why);

#endif
