// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/twins.h"

#include "gateway/engine/group.h"
#include "gateway/engine/leftovers.h"
#include "gateway/server/directory.h"

#include <stdlib.h>

enum {
    TWINS_MAX = 8, /* of one engine; each takes sessions at every node */
    CONNECT_MS = 2000,
    UNUSED_MS = 3000,
};

/* The main engine alone listens to channels and announces the gateway. */
static void on_connected(struct driver_user *d)
{
    (void)d;
}

static const struct driver_hooks hooks = {on_connected, account_fetch_usage,
                                          account_is_clock_checked};

static struct account *original_of(const struct account *twin)
{
    return (struct account *)twin->driver.user.original;
}

static void close_twin(struct account *twin)
{
    (void)group_take_notices(&twin->gateway->main->engine); /* They name the original. */
    original_of(twin)->driver.user.references--;
    account_free(twin);
}

/* NULL: out of memory or descriptors. */
static struct account *open_twin(struct gateway *g, struct account *original)
{
    struct account *a = calloc(1, sizeof(*a));
    struct explain why;

    if (a == NULL) {
        return NULL;
    }
    a->gateway = g;
    a->description = original->description;
    a->identity = original->identity;
    a->opened_ms = a->used_ms = g->engine.now_ms;
    a->driver.user.name = a->description.name;
    a->driver.user.habits = a->description.habits;
    a->driver.user.original = &original->driver.user;
    a->driver.keeps_commands = true;
    original->driver.user.references++;
    driver_add_user(&g->engine, &a->driver, &hooks);
    TAILQ_INSERT_TAIL(&g->accounts, a, link);
    if (account_connect(a, NULL, &why) != OK) {
        gateway_complain(g->main, a->driver.user.name, why.text);
        close_twin(a);
        return NULL;
    }
    client_ask_dates(a->driver.client, 0);
    directory_apply_timeout(a);
    a->directory_changes = g->main->directory_changes;
    return a;
}

static bool has_room(const struct gateway *g)
{
    const struct account *a;
    size_t n = 0;

    TAILQ_FOREACH (a, &g->accounts, link) {
        n++;
    }
    return n < TWINS_MAX;
}

enum twin_state twins_provide(struct gateway *extra, struct user *original)
{
    struct account *a = (struct account *)original;
    struct account *twin = (struct account *)group_find_twin(&extra->engine, original);

    if (!account_is_open(a) || a->driver.readiness == AVO_UNAVAILABLE ||
        original->quorum != QUORUM_PRESENT) {
        return TWIN_UNAVAILABLE;
    }
    if (twin == NULL && (!has_room(extra) || (twin = open_twin(extra, a)) == NULL)) {
        return TWIN_UNAVAILABLE;
    }
    if (twin->driver.user.takes_connections) {
        twin->used_ms = extra->engine.now_ms;
        return TWIN_READY;
    }
    return extra->engine.now_ms - twin->opened_ms < CONNECT_MS ? TWIN_CONNECTING : TWIN_UNAVAILABLE;
}

static void check_readiness(struct account *twin)
{
    struct driver_user *d = &twin->driver;

    d->readiness = avo_ready(d->client, 0);
    if (client_is_refused(d->client)) {
        d->readiness = AVO_REFUSED;
    }
    d->is_due = true;
}

static void update(struct account *twin, bool is_in_use)
{
    const struct account *original = original_of(twin);
    const struct gateway *main = original->gateway;
    struct user *u = &twin->driver.user;
    const bool has_identity = client_update_twin(twin->driver.client, original->driver.client);

    twin->identity = original->identity;
    if (twin->directory_changes != main->directory_changes) {
        twin->directory_changes = main->directory_changes;
        directory_apply_timeout(twin);
        directory_declare(twin);
    }
    if (twin->driver.readiness != AVO_OK && !engine_is_resuming(twin->driver.engine)) {
        check_readiness(twin);
    }
    u->takes_connections = is_in_use && has_identity && account_is_open(original) &&
                           twin->driver.readiness == AVO_OK && u->replicas != 0 &&
                           u->quorum == QUORUM_PRESENT;
    /* A twin that can get no connections starts no work in the background either. */
    u->is_leaving =
        original->driver.user.is_leaving ||
        (u->connections_n == 0 && (!is_in_use || group_needs_one_engine(main->engine.group)));
}

void twins_update(struct gateway *extra, bool is_in_use)
{
    struct account *twin;

    TAILQ_FOREACH (twin, &extra->accounts, link) {
        update(twin, is_in_use);
    }
}

void twins_tick(struct gateway *extra)
{
    struct account *twin;

    TAILQ_FOREACH (twin, &extra->accounts, link) {
        directory_check_age(twin);
        check_readiness(twin);
        account_check_clock(twin);
        client_trim(twin->driver.client);
    }
}

void twins_close_unused(struct gateway *extra)
{
    const uint64_t now_ms = extra->engine.now_ms;

    for (struct account *a = TAILQ_FIRST(&extra->accounts), *next; a != NULL; a = next) {
        struct user *u = &a->driver.user;

        next = TAILQ_NEXT(a, link);
        if (u->connections_n > 0) {
            a->used_ms = now_ms;
        } else if (u->references == 0 &&
                   (u->original->is_leaving || now_ms - a->used_ms > UNUSED_MS)) {
            close_twin(a);
        }
    }
}
