// SPDX-License-Identifier: Apache-2.0
/* What clients whose certificates have rules may ask. docs/internals/protocol/access.md */
#include "trusted/replica/replica_access.h"

#include "common/check.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/key_space.h"
#include "trusted/wire/prefix_wire.h"

_Static_assert((int)ACCESS_RIGHTS == (int)CLIENT_RIGHTS, "rights travel as they are");

enum { SLOT_MASK = RPC_SESSIONS_MAX - 1 }; /* of a connection index */

enum err replica_access_keep(struct replica *r, uint32_t session, const struct access *a)
{
    uint32_t slot = session & SLOT_MASK;
    struct replica_access *copy;

    if (r->access == NULL) { /* nobody had rules before */
        r->access = heap_zalloc(r->heap, r->sessions_max * sizeof(struct replica_access *));
    }
    if (r->access == NULL || slot >= r->sessions_max) {
        return ERR_ENCLAVE_MEMORY;
    }
    copy = heap_alloc(r->heap, sizeof(*copy));
    if (copy == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    *copy = (struct replica_access){.session = session, .rules = *a};
    if (r->access[slot] != NULL) {
        replica_access_drop(r, r->access[slot]->session);
    }
    r->access[slot] = copy;
    return OK;
}

/* A session stays marked when its rules are lifted, for its requests under way are. */
enum err replica_session_set_rules(struct replica *r, uint32_t index, const struct access *rules)
{
    if (rpc_session_mark(r->rpc, index, 0)) {
        TRY(replica_access_keep(r, index, rules));
        (void)rpc_session_mark(r->rpc, index, REPLICA_HAS_RULES);
        replica_watches_judge(r, index);
    }
    return OK;
}

void replica_session_set_log_access(struct replica *r, uint32_t index, enum log_access access)
{
    rpc_session_unmark(r->rpc, index, REPLICA_READS_LOG | REPLICA_WRITES_LOG);
    (void)rpc_session_mark(r->rpc, index,
                           (access >= LOG_ACCESS_READ ? REPLICA_READS_LOG : 0) |
                               (access == LOG_ACCESS_WRITE ? REPLICA_WRITES_LOG : 0));
}

bool replica_access_scans_log(const struct client_request *m)
{
    struct scan_ask ask;

    return scan_ask_decode(m->value, false, &ask) == OK && key_is_of_access_log(ask.low) &&
           key_is_of_access_log(ask.high);
}

unsigned replica_access_judge_log(uint64_t user, const struct client_request *m)
{
    if (m->op == CLIENT_GET || m->op == CLIENT_SCAN) {
        return (user & REPLICA_READS_LOG) != 0 ? 0 : ACCESS_READ;
    }
    /* The items of a commit are not judged here, so no transaction may name such a key. */
    if (m->rmw == CLIENT_RMW_TXN || m->rmw == CLIENT_RMW_COMMIT) {
        return ACCESS_WRITE;
    }
    return (user & REPLICA_WRITES_LOG) != 0 ? 0 : ACCESS_WRITE;
}

const struct access *replica_session_rules(void *replica, uint32_t session)
{
    static const struct access all = {0};
    struct replica *r = replica;
    const struct replica_access *kept;

    if (!rpc_session_mark(r->rpc, session, 0)) {
        return NULL;
    }
    kept = r->access == NULL ? NULL : r->access[session & SLOT_MASK];
    return kept != NULL && kept->session == session ? &kept->rules : &all;
}

void replica_access_drop(struct replica *r, uint32_t session)
{
    uint32_t slot = session & SLOT_MASK;

    if (r->access != NULL && slot < r->sessions_max && r->access[slot] != NULL &&
        r->access[slot]->session == session) {
        heap_free(r->heap, r->access[slot], sizeof(struct replica_access));
        r->access[slot] = NULL;
    }
}

void replica_access_fini(struct replica *r)
{
    for (uint32_t i = 0; r->access != NULL && i < r->sessions_max; i++) {
        heap_free(r->heap, r->access[i], sizeof(struct replica_access));
    }
    heap_free(r->heap, r->access, r->sessions_max * sizeof(struct replica_access *));
}

bool replica_access_may_read(const struct replica *r, uint64_t user, uint32_t session,
                             struct bytes key)
{
    const struct replica_access *kept;

    if (key_is_of_access_log(key)) {
        return false;
    }
    if ((user & REPLICA_HAS_RULES) == 0) {
        return true;
    }
    kept = r->access[session & SLOT_MASK];
    CHECK(kept != NULL && kept->session == session);
    return access_lacks_key(&kept->rules, ACCESS_READ, key) == 0;
}

/* The first key above all that have the prefix; empty if there is none. */
static struct bytes end_of_prefix(struct bytes prefix, uint8_t to[static KEY_MAX])
{
    while (prefix.n > 0 && prefix.p[prefix.n - 1] == 0xff) {
        prefix.n--;
    }
    bytes_copy(to, prefix);
    if (prefix.n > 0) {
        to[prefix.n - 1]++;
    }
    return (struct bytes){to, prefix.n};
}

bool replica_access_may_watch(const struct replica *r, uint32_t session, struct bytes key,
                              bool is_prefix)
{
    const struct replica_access *kept = r->access == NULL ? NULL : r->access[session & SLOT_MASK];
    const unsigned rights = ACCESS_READ | ACCESS_SCAN;
    uint8_t end[KEY_MAX], owner_min;

    if (key_is_of_access_log(key)) {
        return false;
    }
    if (kept == NULL || kept->session != session) {
        return true;
    }
    if (!is_prefix) {
        return access_lacks_key(&kept->rules, ACCESS_READ, key) == 0;
    }
    if (key_space_of(key) == 0) {
        return access_lacks_range(&kept->rules, rights, key, end_of_prefix(key, end)) == 0;
    }
    return access_lacks_spaces(&kept->rules, rights, key, end_of_prefix(key, end), &owner_min) ==
               0 &&
           owner_min == 0;
}

/* ACL-4: all of a batch, or nothing of it. */
static enum err judge_list(const struct access *a, unsigned rights, unsigned fields,
                           const struct client_request *m, unsigned *ret)
{
    struct batch_list list;
    struct batch_item item;

    *ret = 0;
    TRY(batch_list_decode(m->value, fields, BATCH_TOMBSTONE + 1, &list));
    while (batch_list_next(&list, &item)) {
        *ret |= access_lacks_key(a, rights, item.key);
    }
    return OK;
}

static enum err judge_scan(const struct access *a, struct client_request *m, unsigned *ret)
{
    struct scan_ask ask;
    unsigned rights;

    TRY(scan_ask_decode(m->value, false, &ask));
    rights = ACCESS_SCAN | (ask.values ? ACCESS_READ : 0U);
    *ret = ask.spaces ? access_lacks_spaces(a, rights, ask.low, ask.high, &m->owner_min)
                      : access_lacks_range(a, rights, ask.low, ask.high);
    return OK;
}

/* SNAP-1: a read view needs what a scan of its range does. */
static enum err judge_view(const struct access *a, const struct client_request *m, unsigned *ret)
{
    struct view_request q;
    unsigned rights;
    uint8_t owner_min = 0;

    /* These judge each question (GW-76) or prefix (CHK-12) by themselves. */
    if (overwrite_is_request(m->value) || prefix_is_request(m->value)) {
        *ret = 0;
        return OK;
    }
    TRY(view_request_decode(m->value, &q));
    if (q.step == VIEW_FLUSH) {
        *ret = access_lacks(a, ACCESS_WRITE);
        return OK;
    }
    rights = ACCESS_SCAN | ((q.flags & VIEW_VALUES) != 0 ? ACCESS_READ : 0U);
    if ((q.flags & VIEW_PREFIX) != 0) {
        *ret = access_lacks_key(a, rights, q.low);
        return OK;
    }
    *ret = (q.flags & VIEW_SPACES) != 0 ? access_lacks_spaces(a, rights, q.low, q.high, &owner_min)
                                        : access_lacks_range(a, rights, q.low, q.high);
    *ret = owner_min != 0 ? rights : *ret; /* A view cannot leave pages out. */
    return OK;
}

/* TXN-15. A step that is left out here proves its right by a secret, a ticket or a proof. */
static unsigned step_lacks(const struct replica *r, const struct access *a,
                           const struct client_request *m)
{
    struct txn_step step;

    txn_step_decode(m->value, &step);
    if (step.kind <= TXN_HOLD) {
        return access_lacks_key(a, ACCESS_READ | ACCESS_WRITE, m->key);
    }
    if (step.kind == TXN_OPEN) {
        return access_lacks(a, ACCESS_WRITE);
    }
    if (step.flags == TXN_FORCED && !planted(r->plants, REPLICA_PLANT_READERS_FORCE)) {
        return step.kind == TXN_SETTLE
                   ? access_lacks_key(a, ACCESS_WRITE, m->key)
                   : access_lacks_range(a, ACCESS_WRITE, (struct bytes){0}, (struct bytes){0});
    }
    return 0;
}

/* A commit needs the same rights as its reads and intents would (TXN-15). */
static unsigned commit_lacks(const struct access *a, struct bytes items)
{
    struct reader r = {.rest = items};
    unsigned lacks = 0;

    for (struct commit_item m; commit_item_next(&r, &m);) {
        lacks |= access_lacks_key(
            a, ACCESS_READ | (commit_item_has(&m, COMMIT_WRITES) ? ACCESS_WRITE : 0U), m.key);
    }
    return lacks;
}

enum err replica_access_judge(const struct replica *r, uint32_t session, struct client_request *m,
                              unsigned *ret_lacks)
{
    const struct replica_access *kept = r->access[session & SLOT_MASK];
    const struct access *a;

    CHECK(kept != NULL && kept->session == session);
    a = &kept->rules;
    switch (m->op) {
    case CLIENT_GET:
        *ret_lacks = access_lacks_key(a, ACCESS_READ, m->key);
        return OK;
    case CLIENT_PUT:
    case CLIENT_DELETE:
        *ret_lacks = access_lacks_key(a, ACCESS_WRITE, m->key);
        return OK;
    case CLIENT_RMW: /* its answers tell of the old value */
        if (m->rmw == CLIENT_RMW_COMMIT) {
            *ret_lacks = commit_lacks(a, m->value);
            return OK;
        }
        *ret_lacks = m->rmw == CLIENT_RMW_TXN
                         ? step_lacks(r, a, m)
                         : access_lacks_key(a, ACCESS_READ | ACCESS_WRITE, m->key);
        return OK;
    case CLIENT_SCAN:
        return judge_scan(a, m, ret_lacks);
    case CLIENT_VIEW:
        return judge_view(a, m, ret_lacks);
    case CLIENT_MGET:
        return judge_list(a, ACCESS_READ, BATCH_MGET, m, ret_lacks);
    case CLIENT_MPUT:
        return judge_list(a, ACCESS_WRITE, BATCH_MPUT, m, ret_lacks);
    case CLIENT_CHANNEL: /* The broker judges each message (PUB-7). */
    case CLIENT_TUNNEL:  /* Both ends must have the same rules (FWD-2). */
    case CLIENT_WATCH:   /* Each subscription is judged by itself (WCH-8). */
    case CLIENT_CLOCK:
        *ret_lacks = 0;
        return OK;
    case CLIENT_LOOK: /* its keys are judged one by one */
        break;
    }
    *ret_lacks = ACCESS_RIGHTS; /* an operation that nobody has thought about */
    return OK;
}
