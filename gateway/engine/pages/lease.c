// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/pages/lease.h"

#include "gateway/engine/pages/sweep.h"
#include "trusted/wire/page_keys.h"

enum { RENEWALS_PER_TTL = 5 };

enum lease_state {
    LEASE_CREATING,
    LEASE_MARKING,
    LEASE_HELD,
    LEASE_FROZEN,
    LEASE_ABANDONED, /* Its key will be deleted next. */
    LEASE_DELETING,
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

    if (l->purpose == LEASE_FOR_STAGING && l->state == LEASE_CREATING) {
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
    if (l->state == LEASE_HELD && l->engine->now_ms >= l->renewal_ms) {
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

static void on_answer(struct ask *a, const struct avo_result *result)
{
    struct lease *l = (struct lease *)a;
    struct batch *waiter = l->waiter;

    l->is_in_flight = false;
    if (l->state == LEASE_CREATING && l->purpose == LEASE_FOR_STAGING && result->status == AVO_OK) {
        l->state = LEASE_MARKING;
        send_request(l, l->marker, &(struct avo_request){.op = AVO_PUT, .when = AVO_IF_ABSENT});
        return;
    }
    if (l->state == LEASE_ABANDONED || l->state == LEASE_DELETING) {
        advance(l);
        return;
    }
    if (l->state == LEASE_RELEASED && waiter != NULL) {
        (void)sweep_await(waiter);
    }
    if (l->state == LEASE_CREATING || l->state == LEASE_MARKING ||
        (l->state == LEASE_HELD && result->status == AVO_NOT_FOUND)) {
        l->status = result->status;
        l->state = result->status == AVO_OK ? LEASE_HELD : LEASE_FROZEN;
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

void lease_release(struct lease *l)
{
    if (l != NULL) {
        l->state = LEASE_RELEASED;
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
