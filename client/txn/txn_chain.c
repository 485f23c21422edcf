// SPDX-License-Identifier: Apache-2.0
/*
 * STG-60: a transaction that follows another one reads that one's writes before they are committed,
 * and sends its own commit behind it. It assumes the versions that those writes will get. A rival's
 * write would get the same ones, so it must never be sent without its list of ancestors unless all
 * of them have committed.
 */
#include "client/txn/txn_internal.h"
#include "common/check.h"
#include "trusted/wire/commit_wire.h"

static const uint64_t MS = UINT64_C(1000000);

static size_t count_ancestors(const struct txn *t)
{
    size_t n = 0;

    for (const struct txn *p = t->parent; p != NULL; p = p->parent) {
        n++;
    }
    return n;
}

void txn_follow(struct txn *t, struct txn *parent)
{
    CHECK(t->keys == NULL && t->parent == NULL && t != parent);
    if (parent->is_committed) {
        return;
    }
    if (parent->state != TXN_STAGING || parent->writes_n == 0 || parent->child != NULL ||
        !parent->may_get_child || parent->is_orphan || t->holds ||
        (parent->rank.is_plain && core_has_plain_commits(t->txns->config.core)) ||
        count_ancestors(parent) == COMMIT_ANCESTORS_MAX) {
        txn_spoil(t, ERR_CONFLICT);
        return;
    }
    t->parent = parent;
    parent->child = t;
}

void txn_expect_child(struct txn *t)
{
    t->may_get_child = true;
}

/* ---- reading ---- */

/* The newest write of the key in *t or an ancestor, to which *t is moved. NULL: there is none. */
static const struct txn_key *find_write(const struct txn **t, struct bytes key)
{
    for (; *t != NULL; *t = (*t)->parent) {
        const struct txn_key *k = txn_find_key(*t, key);

        if (k != NULL && k->is_written) {
            return k;
        }
    }
    return NULL;
}

/* Returns false if the time to live after that write is not known, or may be over. */
static bool find_time_left(const struct txn *t, const struct txn_key *k, uint64_t *ret_ms)
{
    uint64_t ttl_ms, passed_ms;

    while (k != NULL && k->write.keeps_ttl && !k->knows_ttl) {
        t = t->parent;
        k = find_write(&t, k->write.key);
    }
    if (k == NULL) {
        return false;
    }
    ttl_ms = k->write.keeps_ttl ? k->ttl_ms : k->write.ttl_ms;
    /* Each link passes the time on to the next. Rounding the difference would add up errors. */
    passed_ms = t->txns->now_ns / MS - (k->write.keeps_ttl ? k->ttl_read_at_ns : t->staged_ns) / MS;
    *ret_ms = ttl_ms == 0 ? 0 : ttl_ms - passed_ms;
    return ttl_ms == 0 || passed_ms < ttl_ms;
}

/* STG-3: a write without a base gets a version that only the partner chooses. The replicas answer a
 * read of such a key when the write is decided. */
bool txn_chain_read(const struct txn *t, const struct txn_key *k, struct core_completion *ret)
{
    const struct txn *writer = t->parent;
    const struct txn_key *written = find_write(&writer, k->write.key);

    if (written == NULL || !written->is_read || written->seen.writer == 0) {
        return false;
    }
    *ret = (struct core_completion){.status = written->write.is_delete ? ERR_NOT_FOUND : OK,
                                    .is_near = true,
                                    .kind = written->write.kind,
                                    .tag = tag_after(written->seen, 1),
                                    .value = written->write.value};
    return !k->asks_ttl || find_time_left(writer, written, &ret->ttl_ms);
}

/* ---- committing ---- */

size_t txn_chain_len(const struct txn *t)
{
    return t->parent == NULL ? 0 : COMMIT_ANCESTORS_HEAD_LEN + count_ancestors(t) * COMMIT_NAME_LEN;
}

enum err txn_chain_prepare(struct txn *t, struct writer *w)
{
    const struct txn *parent = t->parent;

    t->staged_ns = t->txns->now_ns;
    if (t->link.is_void) {
        return ERR_CONFLICT;
    }
    t->link = (struct core_link){0};
    if (parent == NULL) {
        return OK;
    }
    /* A commit that has little time left would easily end with an unknown outcome. */
    if (!is_named(&parent->link.name) ||
        parent->deadline_at_ns < t->staged_ns + t->timeout_ms * MS / 2) {
        return ERR_CONFLICT;
    }
    t->deadline_at_ns = parent->deadline_at_ns;
    t->link = (struct core_link){
        .name.end_ms = parent->link.name.end_ms, .home = parent->link.home, .is_link = true};
    put_u8(w, 0);
    put_u8(w, (uint8_t)count_ancestors(t));
    for (; parent != NULL; parent = parent->parent) {
        commit_name_put(w, &parent->link.name);
    }
    return OK;
}

/* If the outcome is unknown, a link that has left may still commit, as only the replicas can
 * tell. */
static void fail_descendants(struct txn *t, enum err status)
{
    while (t->child != NULL) {
        struct txn *child = t->child;

        t->child = child->parent = NULL;
        child->is_orphan = true;
        child->link.is_void = status != ERR_INDETERMINATE || !child->link.is_link;
        txn_spoil(child, ERR_CONFLICT);
        t = child;
    }
}

void txn_chain_leave(struct txn *t, enum err status)
{
    if (t->parent != NULL) {
        t->parent->child = NULL;
        t->parent = NULL;
    }
    if (t->child != NULL && status == OK) {
        t->child->parent = NULL;
        t->child = NULL;
    }
    fail_descendants(t, status);
}
