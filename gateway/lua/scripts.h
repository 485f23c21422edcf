// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_LUA_SCRIPTS_H
#define GATEWAY_LUA_SCRIPTS_H

/* What a gateway keeps for the scripts of one user. Users share nothing of it (LUA-1). */

#include "gateway/engine/call.h"

enum {
    SCRIPTS_MAX = 1 << 14,
    SCRIPTS_BYTES_MAX = 32 << 20,
    SHA1_DIGITS = ENGINE_SHA1_TEXT - 1,
};

/* A script in the cache. A run that holds it keeps it alive beyond its eviction. */
struct script {
    struct hash_node node; /* first, so that the node leads back to the script */
    TAILQ_ENTRY(script) age_link;
    size_t references;
    bool was_loaded; /* by SCRIPT LOAD, and so is evicted last */
    bool was_used;   /* since the engines were last paused */
    unsigned flags;
    char sha1[ENGINE_SHA1_TEXT];
    size_t n, shebang_n;
    uint8_t text[];
};

struct user_scripts {
    struct memory memory; /* of the cache and all interpreters */
    struct hash_table by_sha1;
    struct hash_memory buckets;
    TAILQ_HEAD(scripts_by_age, script) by_age[2]; /* by was_loaded; the least recently used first */
    size_t scripts_n, scripts_bytes;

    TAILQ_HEAD(interpreters, interpreter) idle; /* the most recently used first */
    LIST_HEAD(, run) slow;
    size_t slow_n;
    uint64_t runs_n;
    /* Scripts of one batch that follow each other in one turn of the loop share a time slice. */
    uint64_t slice_batch; /* Its number. A later batch may have the same address. */
    uint64_t slice_turn_us, slice_used_us;
};

/* For INFO. */
struct script_usage {
    size_t scripts_n, scripts_bytes, interpreter_bytes;
};
struct script_usage scripts_usage(const struct user *u);

/* ---- for forwarding (FWD-11); each takes any command ---- */

/* False if it is an EVALSHA whose script the cache lacks. */
bool script_is_at_hand(const struct call *c);
/* For a command that has its reply from the executor. The client's next EVALSHA expects the script
 * of an EVAL in this gateway's cache. */
void script_note_reply(struct call *c);
/* For an EVALSHA whose script is cached: gives the first two words of the same EVAL. */
bool script_as_eval(const struct call *c, struct bytes ret[static 2]);

/* ---- within this module ---- */

/* NULL: it has replied. */
struct user_scripts *scripts_of(struct call *c);
void scripts_end_user(struct engine *e, struct user *u);
/* The cache of each twin is a part of its original's. */
void scripts_share(struct engine *e, struct engine *extra);

/* The digits may be in either case. */
struct script *cache_find(struct user_scripts *u, struct bytes sha1);
/* These two return a reference. NULL: out of memory. */
struct script *script_new(struct user_scripts *u, const char *sha1, struct bytes text);
struct script *script_hold(struct script *s);
void script_release(struct user_scripts *u, struct script *s);
/* Adds the script unless the cache has its like, which then counts as just used. */
void cache_keep(struct user_scripts *u, struct script *s, bool is_loaded);
void cache_flush(struct user_scripts *u);

#endif
