// SPDX-License-Identifier: Apache-2.0
/* CHK-12: shows a gateway the keys of some prefixes that have changed, or all of them. */
#include "trusted/replica/replica_access.h"
#include "trusted/replica/replica_flush.h"
#include "trusted/replica/replica_internal.h"
#include "trusted/store/store_names.h"
#include "trusted/wire/prefix_wire.h"

/* Leaves room for the key's state, whose search would end a walk. False: the page is full. */
static bool add_key(struct writer *w, struct bytes key)
{
    if (w->to.n - w->len < 2 + key.n + LOOK_VALUE_ITEM_LEN) {
        return false;
    }
    put_u16(w, (uint16_t)key.n);
    put_bytes(w, key);
    w->len += LOOK_ITEM_LEN;
    return true;
}

static void fill_states(const struct replica_group *g, struct mbytes items)
{
    struct bytes rest = {items.p, items.n}, key;
    uint8_t head[LOOK_VALUE_ITEM_LEN];

    while (look_prefix_next(&rest, &key)) {
        const struct look_item item = abd_show_version(g->abd, key, &(uint64_t){0});

        memcpy(items.p + (items.n - rest.n), head, look_item_encode_head(&item, false, 0, head));
        rest = (struct bytes){rest.p + LOOK_ITEM_LEN, rest.n - LOOK_ITEM_LEN};
    }
}

/* All groups of a shard share the names. */
static bool is_asked_for(const struct replica_group *g, struct bytes prefixes, struct bytes key)
{
    for (struct bytes prefix; look_prefix_next(&prefixes, &prefix);) {
        if (prefix_covers(prefix, key)) {
            return !replica_checks_slots(g->replica) ||
                   replica_place_of(g->replica, key).group == g->number;
        }
    }
    return false;
}

static enum err add_changes(struct replica_group *g, const struct prefix_request *q,
                            struct prefix_page *page, struct writer *w)
{
    const uint64_t now_us = g->replica->now_ns / 1000;
    const uint64_t cursor = store_take_cursor(g->store, now_us);
    struct bytes rest = q->prefixes, key;

    while (look_prefix_next(&rest, &key)) {
        if (!store_follow_prefix(g->store, key)) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    /* A commit that holds a key may have been answered already, and no list has that write. */
    if (q->since == 0) {
        store_note_holds(g->store);
    }
    page->since = q->since != 0 ? q->since : cursor;
    page->until = q->until != 0 ? q->until : store_take_cursor(g->store, now_us);
    struct store_name_walk walk = {.since = page->since, .until = page->until};

    if (!store_has_names(g->store, &walk)) {
        return ERR_NOT_FOUND;
    }
    for (uint32_t n = 0; !page->has_more && store_next_name(g->store, &walk, &key);) {
        page->has_more = is_asked_for(g, q->prefixes, key) && n++ >= q->skipped && !add_key(w, key);
    }
    return OK;
}

static enum err add_keys_of(struct replica_group *g, struct bytes prefix, struct bytes after,
                            struct prefix_page *page, struct writer *w)
{
    struct store_walk walk;
    enum err err = OK;

    store_walk_begin(bytes_compare(after, prefix) > 0 ? after : prefix, (struct bytes){}, false,
                     &walk);
    while (!page->has_more && (err = store_walk_next(g->store, &walk)) == OK &&
           prefix_begins(prefix, walk.key)) {
        if (key_space_of(walk.key) != key_space_of(prefix)) {
            store_walk_begin(key_spaces_end(), (struct bytes){}, false, &walk);
        } else if (prefix_covers(prefix, walk.key) && !bytes_equal(walk.key, after)) {
            page->has_more = !add_key(w, walk.key);
        }
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

static enum err add_keys(struct replica_group *g, const struct prefix_request *q,
                         struct prefix_page *page, struct writer *w)
{
    for (struct bytes rest = q->prefixes, prefix; look_prefix_next(&rest, &prefix);) {
        TRY(add_keys_of(g, prefix, q->after, page, w));
    }
    return OK;
}

static enum err admit(const struct replica *r, const struct rpc_event *e, struct bytes body,
                      struct prefix_request *ret)
{
    TRY(r->members.level < LEVEL_0_9 ? ERR_MALFORMED : prefix_request_decode(body, ret));
    for (struct bytes rest = ret->prefixes, prefix; look_prefix_next(&rest, &prefix);) {
        if (!replica_access_may_watch(r, e->session, prefix, true)) { /* CHK-9 */
            return ERR_POLICY;
        }
    }
    return OK;
}

void replica_check_prefixes(struct replica_group *g, const struct rpc_event *e, struct bytes body)
{
    struct replica *r = g->replica;
    struct prefix_request q;
    struct prefix_page page = {};
    enum err err = admit(r, e, body, &q);

    if (err != OK) {
        const uint8_t lacks = err == ERR_POLICY ? ACCESS_READ | ACCESS_SCAN : 0;

        replica_respond(r, e->request, &(struct client_response){.status = err, .lacks = lacks});
        return;
    }
    const size_t head_at = 1 + replica_introduce(g, r->look + 1);
    const size_t items_at = head_at + PREFIX_PAGE_HEAD_LEN;
    struct writer head = {.to = {r->look + head_at, PREFIX_PAGE_HEAD_LEN}};
    struct writer items = {.to = {r->look + items_at, sizeof(r->look) - items_at}};

    abd_set_time(g->abd, r->now_ns);
    err =
        q.step == PREFIX_LIST ? add_keys(g, &q, &page, &items) : add_changes(g, &q, &page, &items);
    fill_states(g, (struct mbytes){items.to.p, items.len});
    r->look[0] = (uint8_t)err;
    put_u64(&head, page.since);
    put_u64(&head, page.until);
    put_u8(&head, page.has_more);
    if (items.len == 0) { /* It tells nothing that a power cut could undo. */
        replica_hold_for_nothing(r);
    }
    replica_respond(
        r, e->request,
        &(struct client_response){.value = {r->look, err == OK ? items_at + items.len : 1}});
    replica_hold_for_all(r);
}
