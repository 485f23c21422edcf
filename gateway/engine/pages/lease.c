// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/pages/lease.h"

#include "common/level.h"
#include "gateway/engine/pages/readers.h"
#include "gateway/engine/pages/sweep.h"
#include "trusted/wire/page_keys.h"

enum { RENEWALS_PER_TTL = 5, LIST_ATTEMPTS = 2 * READERS_MAX };

enum lease_state {
    LEASE_CREATING,
    LEASE_MARKING,
    LEASE_HELD,
    LEASE_FROZEN,
    LEASE_ABANDONED, /* Its key will be deleted next. */
    LEASE_DELETING,
    LEASE_LEAVING, /* Its reader will be taken off the list next. */
    LEASE_RELEASED,
};

/* A lease has at most one request in flight, and may outlive its batch. */
struct lease {
    struct ask ask; /* first, so that the ask leads back to the lease */
    LIST_ENTRY(lease) link;
    struct engine *engine;
    struct user *user;
    struct batch *waiter; /* or NULL */
    enum lease_purpose purpose;
    enum lease_state state;
    enum avo_status status;
    bool is_in_flight;
    uint64_t renewal_ms;
    struct bytes key, marker; /* Their bytes follow. */

    /* A reader is listed in the lease's value, which it reads and replaces. */
    bool is_listed, has_root;
    bool writes_leave; /* The write in flight takes it off the list. */
    unsigned attempts;
    uint64_t joined;
    uint8_t list[READERS_BYTES_MAX];
};

static void on_answer(struct ask *a, const struct avo_result *result);

static void send_request(struct lease *l, struct bytes key, const struct avo_request *request)
{
    l->ask = (struct ask){.done = on_answer, .since_ms = l->engine->now_ms, .kind = ASK_REQUEST};
    l->ask.request = *request;
    l->ask.request.key = key.p;
    l->ask.request.key_len = key.n;
    l->is_in_flight = true;
    STAILQ_INSERT_TAIL(&l->user->asks, &l->ask, link);
}

/* Readers share one key. The lease of a staged write must never return once it has expired. */
static void write_lease(struct lease *l)
{
    struct avo_request request = {
        .op = AVO_PUT, .kind = (enum avo_kind)PAGE_KIND_GUARDED, .ttl_ms = l->engine->lease_ms};

    if (l->is_listed) {
        request = (struct avo_request){.op = AVO_GET, .flags = AVO_ANY_KIND | AVO_RETURN_TTL};
    } else if (l->purpose == LEASE_FOR_STAGING && l->state == LEASE_CREATING) {
        request.when = AVO_IF_ABSENT;
    } else if (l->purpose == LEASE_FOR_STAGING) {
        request = (struct avo_request){.op = AVO_EXPIRE, .ttl_ms = l->engine->lease_ms};
    }
    l->renewal_ms = l->engine->now_ms + l->engine->lease_ms / RENEWALS_PER_TTL;
    send_request(l, l->key, &request);
}

static void free_lease(struct lease *l)
{
    LIST_REMOVE(l, link);
    l->user->references--;
    memory_give(&l->engine->memory, l, sizeof(*l) + 2 * l->key.n);
}

/* Sends the request that is due, if there is one. It may free the lease. */
static void advance(struct lease *l)
{
    if (l->is_in_flight) {
        return;
    }
    if (l->state == LEASE_LEAVING ||
        (l->state == LEASE_HELD && l->engine->now_ms >= l->renewal_ms)) {
        write_lease(l);
    } else if (l->state == LEASE_HELD) {
        engine_wake_at(l->engine, l->renewal_ms);
    } else if (l->state == LEASE_ABANDONED) {
        l->state = LEASE_DELETING;
        send_request(l, l->key, &(struct avo_request){.op = AVO_DELETE});
    } else if (l->state == LEASE_DELETING) {
        /* If the lease had expired, the sweep may have removed the marker before the last put. */
        l->state = LEASE_RELEASED;
        send_request(l, l->marker, &(struct avo_request){.op = AVO_PUT});
    } else if (l->state == LEASE_RELEASED) {
        free_lease(l);
    }
}

/* ---- the list of readers (OBJ-17) ---- */

/* Adds, renews or removes this reader. False: it is no longer listed. */
static bool edit_list(struct lease *l, struct readers *list)
{
    struct listed_reader *own = l->state == LEASE_CREATING
                                    ? readers_join(list, prng_u64(&l->engine->prng))
                                    : readers_find(list, l->joined);

    /* A full list replaces a reader by an anonymous one. */
    own = own != NULL ? own : readers_find(list, READER_ANONYMOUS);
    if (own == NULL || (l->state == LEASE_LEAVING && own->joined == READER_ANONYMOUS)) {
        return false;
    }
    l->joined = own->joined;
    l->writes_leave = l->state == LEASE_LEAVING;
    own->left_ms = (uint32_t)l->engine->lease_ms;
    if (l->writes_leave) {
        readers_remove(list, own);
    } else if (l->has_root && own->joined != READER_ANONYMOUS && own->rooted == UINT64_MAX) {
        own->rooted = ++list->clock;
    }
    return true;
}

/* Replaces the list that was read. The last reader deletes the lease. False: as for edit_list. */
static bool write_list(struct lease *l, const struct avo_result *read)
{
    struct avo_request request = {.op = AVO_DELETE, .flags = AVO_ANY_KIND, .when = AVO_IF_ABSENT};
    struct readers list = {0};

    if (read->status == AVO_OK) {
        readers_decode(result_value(read), &list);
        readers_age(&list, read->ttl_ms);
        request.when = AVO_IF_VERSION;
        request.version = read->version;
    }
    if (!edit_list(l, &list)) {
        return false;
    }
    if (list.n > 0) {
        request.op = AVO_PUT;
        request.flags = 0;
        request.kind = (enum avo_kind)PAGE_KIND_GUARDED;
        request.ttl_ms = readers_ttl_ms(&list);
        request.value = l->list;
        request.value_len = readers_encode(&list, l->list).n;
    }
    send_request(l, l->key, &request);
    return true;
}

/* Takes an answer about the list. Returns true if another request has followed it, and otherwise
 * sets the outcome. A reader that cannot leave the list ages out of it. */
static bool continue_listing(struct lease *l, const struct avo_result *result, enum avo_status *ret)
{
    const bool is_read = l->ask.request.op == AVO_GET;

    *ret = result->status;
    if (is_read && (*ret == AVO_OK || *ret == AVO_NOT_FOUND)) {
        if (write_list(l, result)) {
            return true;
        }
        *ret = AVO_NOT_FOUND;
    } else if (!is_read && (*ret == AVO_MISMATCH || *ret == AVO_NOT_FOUND)) {
        if (++l->attempts < LIST_ATTEMPTS) {
            write_lease(l);
            return true;
        }
        *ret = AVO_BUSY;
    }
    l->attempts = 0;
    if (l->state == LEASE_LEAVING && (is_read || l->writes_leave)) {
        l->state = LEASE_RELEASED;
    }
    return false;
}

/* ---- answers ---- */

static void on_answer(struct ask *a, const struct avo_result *result)
{
    struct lease *l = (struct lease *)a;
    struct batch *waiter = l->waiter;
    enum avo_status status = result->status;

    l->is_in_flight = false;
    if (l->is_listed && l->state != LEASE_RELEASED && continue_listing(l, result, &status)) {
        return;
    }
    if (l->state == LEASE_CREATING && l->purpose == LEASE_FOR_STAGING && status == AVO_OK) {
        l->state = LEASE_MARKING;
        send_request(l, l->marker, &(struct avo_request){.op = AVO_PUT, .when = AVO_IF_ABSENT});
        return;
    }
    if (l->state == LEASE_ABANDONED || l->state == LEASE_DELETING) {
        advance(l);
        return;
    }
    /* A batch that ends has handed its steps back, and makes no further attempt. */
    if (l->state == LEASE_RELEASED && waiter != NULL && waiter->state != BATCH_ENDING) {
        (void)sweep_await(waiter);
    }
    if (l->state == LEASE_CREATING || l->state == LEASE_MARKING ||
        (l->state == LEASE_HELD && status == AVO_NOT_FOUND)) {
        l->status = status;
        l->state = status == AVO_OK ? LEASE_HELD : LEASE_FROZEN;
    }
    l->waiter = NULL;
    advance(l);
    if (waiter != NULL) {
        batch_note_answer(waiter, AVO_OK);
    }
}

struct lease *lease_acquire(struct batch *b, struct user *user, enum lease_purpose purpose,
                            struct bytes owner, uint64_t id)
{
    struct engine *e = b->engine;
    const size_t key_len = owned_key_len(owner);
    struct lease *l = memory_take(&e->memory, sizeof(*l) + 2 * key_len);

    if (l == NULL) {
        return NULL;
    }
    *l = (struct lease){.engine = e, .user = user, .waiter = b, .purpose = purpose};
    l->key = owned_key(KEY_SPACE_PAGES, owner, id, PAGE_SERIAL_LEASE, (uint8_t *)(l + 1));
    l->marker = owned_key(KEY_SPACE_MARKERS, owner, id, 0, (uint8_t *)(l + 1) + key_len);
    l->is_listed = purpose == LEASE_FOR_READING;
    user->references++;
    LIST_INSERT_HEAD(&e->leases, l, link);
    write_lease(l);
    batch_expect_answer(b);
    (void)evaluation_wait(b);
    return l;
}

enum avo_status lease_status(const struct lease *l)
{
    return l->status;
}

void lease_freeze(struct lease *l, struct batch *b)
{
    l->state = LEASE_FROZEN;
    if (l->is_in_flight) {
        l->waiter = b;
        batch_expect_answer(b);
    }
}

void lease_note_root(struct lease *l)
{
    if (l->is_listed) {
        l->has_root = true;
        l->renewal_ms = 0;
        advance(l);
    }
}

void lease_release(struct lease *l)
{
    if (l != NULL) {
        const bool leaves = l->is_listed && l->state == LEASE_HELD &&
                            !planted(l->engine->plants, GATEWAY_PLANT_READER_STAYS);

        l->state = leaves ? LEASE_LEAVING : LEASE_RELEASED;
        advance(l);
    }
}

void lease_abandon(struct lease *l, struct batch *waiter)
{
    l->waiter = waiter;
    if (waiter != NULL) {
        batch_expect_answer(waiter);
    }
    l->state = LEASE_ABANDONED;
    advance(l);
}

static void tick(struct engine *e)
{
    for (struct lease *l = LIST_FIRST(&e->leases), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        advance(l);
    }
}

/* The requests of this user will get no more answers. */
static void end_user(struct engine *e, struct user *u)
{
    for (struct lease *l = LIST_FIRST(&e->leases), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        if (l->user == u) {
            free_lease(l);
        }
    }
}

const struct family leases_family = {.group = "generic", .tick = tick, .end_user = end_user};
