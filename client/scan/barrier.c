// SPDX-License-Identifier: Apache-2.0
/* TXN-34: asks all voters of all parts for the barrier, in rounds. A round counts once a majority
 * of every part has agreed to every prefix. */
#include "client/barrier.h"

#include "client/calls.h"
#include "client/core/core_intent.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"
#include "trusted/wire/count_wire.h"
#include "trusted/wire/view_wire.h"

#include <stdlib.h>

enum {
    RENEWAL_MS = 500,
    ROUND_MS = 2000, /* A round that does not count by then is given up. */
    /* Any voter may coordinate a request, so the first round waits so long for the slower ones. */
    PATIENCE_MS = 200,
    MARGIN_MS = 1000, /* for clocks that differ in their rates, and for deletes on their way */
};

struct barrier_part {
    uint32_t shard, group, voters;
    uint8_t sent[CLUSTER_MAX], agreed[CLUSTER_MAX]; /* prefixes, by place */
};

struct client_barrier {
    struct avo_client *client; /* null: it was closed */
    struct client_tie tie;
    uint64_t id;
    uint64_t round_ms;   /* when the present round began */
    uint64_t renewed_ms; /* when the last one that counts began, or when it was opened */
    bool stands, has_counted, has_failed;
    uint32_t databases, parts_n, asked_n, prefixes_n;
    struct bytes prefixes[BARRIER_PREFIXES_MAX];
    uint8_t room[BARRIER_PREFIXES_MAX][COUNT_PREFIX_MAX];
    struct barrier_part parts[PARTS_MAX];
};

static void on_answer(void *owner, uint32_t which, const struct core_completion *done)
{
    struct client_barrier *b = owner;

    b->asked_n--;
    if (done->status == OK && done->value.n > 0 && done->value.p[0] == OK) {
        b->parts[which / CLUSTER_MAX].agreed[which % CLUSTER_MAX]++;
    }
}

static void begin_round(struct client_barrier *b)
{
    const struct core *core = b->client->core;

    client_calls_forget(b->client, b);
    b->asked_n = 0;
    b->has_counted = false;
    b->round_ms = clock_now_ms();
    b->parts_n = 0;
    for (uint32_t i = 0; i < core_parts(core); i++) {
        struct barrier_part p = {};

        if (core_part(core, i, &p.shard, &p.group)) {
            p.voters = core_voters(core, p.group);
            b->parts[b->parts_n++] = p;
        }
    }
}

/* False: the client takes no further request at present. */
static bool ask(struct client_barrier *b, uint32_t part, uint32_t place)
{
    struct barrier_part *p = &b->parts[part];
    uint8_t body[VIEW_REQUEST_MAX];

    for (; p->sent[place] < b->prefixes_n; p->sent[place]++, b->asked_n++) {
        const struct view_request m = {.step = VIEW_BAR,
                                       .flags = VIEW_PREFIX,
                                       .id = b->id,
                                       .taken = b->databases,
                                       .low = b->prefixes[p->sent[place]]};
        const struct core_request q = {.op = CLIENT_VIEW,
                                       .timeout_ms = ROUND_MS,
                                       .shard = p->shard,
                                       .group = p->group,
                                       .place = place,
                                       .value = {body, view_request_encode(&m, body)}};

        if (client_call(b->client, &q, b, on_answer, part * CLUSTER_MAX + place) != AVO_OK) {
            return false;
        }
    }
    return true;
}

/* False: some voters that are connected have yet to be asked. */
static bool ask_all(struct client_barrier *b)
{
    const uint32_t up = core_places_up(b->client->core);

    for (uint32_t i = 0; i < b->parts_n; i++) {
        for (uint32_t left = b->parts[i].voters & up; left != 0; left &= left - 1) {
            if (!ask(b, i, (uint32_t)__builtin_ctz(left))) {
                return false;
            }
        }
    }
    return true;
}

static bool has_majorities(const struct client_barrier *b)
{
    for (const struct barrier_part *p = b->parts; p < b->parts + b->parts_n; p++) {
        int agreed_n = 0;

        for (uint32_t left = p->voters; left != 0; left &= left - 1) {
            agreed_n += p->agreed[__builtin_ctz(left)] == b->prefixes_n;
        }
        if (2 * agreed_n <= __builtin_popcount(p->voters)) {
            return false;
        }
    }
    return true;
}

struct client_barrier *client_barrier_open(struct avo_client *c, uint32_t databases,
                                           const struct bytes *prefixes, size_t n)
{
    struct client_barrier *b = calloc(1, sizeof(*b));

    CHECK(c->level >= LEVEL_0_9 && databases != 0 && n <= BARRIER_PREFIXES_MAX);
    if (b == nullptr) {
        return nullptr;
    }
    client_tie(c, &b->tie, &b->client);
    entropy_fill(&b->id, sizeof(b->id));
    b->databases = databases;
    for (; b->prefixes_n < n; b->prefixes_n++) {
        const struct bytes prefix = prefixes[b->prefixes_n];

        CHECK(prefix.n <= COUNT_PREFIX_MAX);
        bytes_copy(b->room[b->prefixes_n], prefix);
        b->prefixes[b->prefixes_n] = (struct bytes){b->room[b->prefixes_n], prefix.n};
    }
    begin_round(b);
    b->renewed_ms = b->round_ms;
    return b;
}

static bool has_core(const struct client_barrier *b)
{
    return b->client != nullptr && !client_is_dead(b->client) && b->client->core != nullptr;
}

enum avo_status client_barrier_step(struct client_barrier *b)
{
    const uint64_t now_ms = clock_now_ms();
    bool has_asked_all;

    b->has_failed |= !has_core(b) ||
                     now_ms - b->renewed_ms >
                         (b->stands ? BARRIER_LEASE_MS - MARGIN_MS : b->client->options.timeout_ms);
    if (b->has_failed) {
        return AVO_UNAVAILABLE;
    }
    if (now_ms - b->round_ms > (b->has_counted || b->asked_n == 0 ? RENEWAL_MS : ROUND_MS)) {
        begin_round(b);
    }
    has_asked_all = ask_all(b);
    client_run(b->client, &(bool){true}, 0);
    if (!b->has_counted && has_majorities(b) &&
        (b->stands || (has_asked_all && b->asked_n == 0) || now_ms - b->round_ms > PATIENCE_MS)) {
        b->stands = b->has_counted = true;
        b->renewed_ms = b->round_ms;
    }
    return b->stands ? AVO_OK : AVO_BUSY;
}

void client_barrier_close(struct client_barrier *b)
{
    if (b != nullptr && has_core(b)) {
        b->databases = 0;
        begin_round(b);
        (void)ask_all(b); /* Where that fails, the lease ends it. */
    }
    if (b != nullptr && b->client != nullptr) {
        client_calls_forget(b->client, b);
        client_untie(&b->tie);
    }
    free(b);
}
