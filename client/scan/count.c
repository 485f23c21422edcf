// SPDX-License-Identifier: Apache-2.0
/*
 * Asks every replica of every part for its key counters, and compares them (SCAN-12). Replicas
 * differ while writes are under way, so it asks in rounds until a majority has the same keys. If
 * that never happens, either writers keep the keys changing, and any recent figure will do, or a
 * replica has missed writes, and only a scan can tell which one is right.
 */
#include "client/count.h"

#include "client/calls.h"
#include "client/core/core_intent.h"
#include "common/plant.h"
#include "os/clock.h"
#include "trusted/wire/count_wire.h"
#include "trusted/wire/view_wire.h"

#include <stdlib.h>

enum {
    PAUSE_DOUBLINGS = 5, /* The pause between two rounds grows from 1 ms to 32 ms. */
    ESTIMATE_ROUND = 6,  /* By then the writes of a caller that has stopped have spread. */
    SCAN_ROUND = 10,
    PLACE_BITS = 5,
};

_Static_assert(CLUSTER_MAX <= 1 << PLACE_BITS, "a call names its part and its place");

/* The last complete answer of a replica, and how it differs from the one before. */
struct source {
    struct look_witness witness;
    struct count_answer answer;
    uint64_t changes[KEY_SPACE_DATABASES];
    uint32_t settling; /* databases whose intents have become fewer */
    uint32_t walks;
};

struct part {
    uint32_t shard, group;
    uint32_t open;           /* databases without a result */
    uint32_t due, asked;     /* places of nodes */
    uint32_t known, current; /* sources with an answer, and with one in this round */
    struct source sources[NODES_MAX];
};

struct client_count {
    struct avo_client *client; /* NULL: it was closed */
    struct client_tie tie;
    struct key_counts *counts;
    uint32_t parts_n, round;
    uint64_t progress_ms, next_round_ms; /* The latter is 0 while a round is under way. */
    struct part parts[] __attribute__((counted_by(parts_n)));
};

/* ---- rounds ---- */

static void take_answer(struct source *s, const struct count_answer *m)
{
    s->settling = 0;
    for (unsigned d = 0; d < KEY_SPACE_DATABASES; d++) {
        const uint64_t *was = s->answer.of[d], *is = m->of[d];

        s->changes[d] = s->answer.is_complete && is[COUNT_CHANGES] > was[COUNT_CHANGES]
                            ? is[COUNT_CHANGES] - was[COUNT_CHANGES]
                            : 0;
        s->settling |= (uint32_t)(is[COUNT_INTENTS] < was[COUNT_INTENTS]) << d;
    }
    s->answer = *m;
}

static void on_answer(void *owner, uint32_t which, const struct core_completion *done)
{
    struct client_count *n = owner;
    struct part *p = &n->parts[which >> PLACE_BITS];
    const uint32_t place = 1U << which % (1 << PLACE_BITS);
    struct reader r = {.rest = done->value};
    struct look_witness witness;
    struct count_answer m;
    struct source *s;

    p->asked &= ~place;
    if (done->status != OK || get_u8(&r) != OK || look_witness_decode(&r.rest, &witness) != OK ||
        count_answer_decode(r.rest, &m) != OK) {
        return;
    }
    s = &p->sources[witness.place];
    if (m.is_complete) {
        s->witness = witness;
        s->witness.gc = 0; /* Tombstones are not counted, so their collection does not matter. */
        take_answer(s, &m);
        p->known |= 1U << witness.place;
        p->current |= 1U << witness.place;
    } else if (m.walks > s->walks) { /* Otherwise other prefixes keep displacing this one. */
        s->walks = m.walks;
        p->due |= place;
        n->progress_ms = clock_now_ms();
    }
}

static void ask(struct client_count *n, struct part *p)
{
    const struct view_request m = {
        .step = VIEW_COUNT, .flags = VIEW_PREFIX, .low = n->counts->prefix};
    uint8_t body[VIEW_REQUEST_MAX];
    struct core_request q = {.op = CLIENT_VIEW,
                             .timeout_ms = n->client->options.timeout_ms / 2 + 1,
                             .shard = p->shard,
                             .group = p->group,
                             .value = {body, view_request_encode(&m, body)}};

    for (uint32_t left = p->due & ~p->asked; left != 0; left &= left - 1) {
        q.place = (uint32_t)__builtin_ctz(left);
        if (client_call(n->client, &q, n, on_answer,
                        (uint32_t)(p - n->parts) << PLACE_BITS | q.place) == AVO_OK) {
            p->asked |= 1U << q.place;
            p->due &= ~(1U << q.place);
        }
    }
}

static void begin_round(struct client_count *n)
{
    const struct core *core = n->client->core;

    n->progress_ms = clock_now_ms();
    n->next_round_ms = 0;
    for (struct part *p = n->parts; p < n->parts + n->parts_n; p++) {
        p->due = p->open == 0 ? 0 : core_voters(core, p->group) & core_places_up(core);
        p->current = 0;
    }
}

/* ---- comparison ---- */

typedef bool comparison(const struct source *a, const struct source *b, unsigned database);

static bool is_any(const struct source *a, const struct source *b, unsigned database)
{
    (void)a, (void)b, (void)database;
    return true;
}

/* Whether a key with an intent exists depends on its transaction. */
static bool is_same(const struct source *a, const struct source *b, unsigned database)
{
    const uint64_t *x = a->answer.of[database], *y = b->answer.of[database];

    return x[COUNT_INTENTS] == 0 && memcmp(x, y, COUNT_CHANGES * sizeof(*x)) == 0;
}

/* Both keep changing, by enough to explain their difference. */
static bool is_close(const struct source *a, const struct source *b, unsigned database)
{
    const uint64_t x = a->answer.of[database][COUNT_KEYS], y = b->answer.of[database][COUNT_KEYS];

    return a->changes[database] != 0 && b->changes[database] != 0 &&
           (x > y ? x - y : y - x) <= a->changes[database] + b->changes[database];
}

static bool all_match(const struct part *p, uint32_t set, comparison *matches, unsigned database)
{
    for (uint32_t i = set; i != 0; i &= i - 1) {
        for (uint32_t k = i; k != 0; k &= k - 1) {
            const struct source *a = &p->sources[__builtin_ctz(i)];
            const struct source *b = &p->sources[__builtin_ctz(k)];

            if (!matches(a, b, database) ||
                (a != b && !look_witnesses_agree(&a->witness, &b->witness))) {
                return false;
            }
        }
    }
    return true;
}

/* A member of a majority within `among` whose sources all match each other, or NULL. */
static const struct source *find_majority(const struct part *p, uint32_t among, comparison *matches,
                                          unsigned database)
{
    for (uint32_t set = among; set != 0; set = (set - 1) & among) {
        const struct source *s = &p->sources[__builtin_ctz(set)];

        if (__builtin_popcount(set) == s->witness.majority &&
            all_match(p, set, matches, database)) {
            return s;
        }
    }
    return NULL;
}

static void add_to(struct database_count *sum, const struct source *s, unsigned database)
{
    sum->keys += s->answer.of[database][COUNT_KEYS];
    sum->expiring += s->answer.of[database][COUNT_EXPIRING];
    sum->with_expiring_fields += s->answer.of[database][COUNT_DEADLINES];
}

static void take_matching(struct client_count *n, struct part *p, uint32_t among,
                          comparison *matches)
{
    for (uint32_t left = p->open; left != 0 && among != 0; left &= left - 1) {
        const unsigned d = (unsigned)__builtin_ctz(left);
        const struct source *s = planted(core_plants(n->client->core), CORE_PLANT_COUNT_ONE_REPLICA)
                                     ? &p->sources[__builtin_ctz(among)]
                                     : find_majority(p, among, matches, d);

        if (s != NULL) {
            add_to(&n->counts->of[d], s, d);
            p->open &= ~(1U << d);
        }
    }
}

/* Leaves a database to a scan if that is short, or if more rounds will not help. Returns true if
 * it stays open because a transaction is still settling its intents. */
static bool review(struct client_count *n, unsigned d)
{
    struct database_count sum = n->counts->of[d];
    bool is_open = false, is_settling = false;

    for (const struct part *p = n->parts; p < n->parts + n->parts_n; p++) {
        for (uint32_t left = (p->open >> d & 1) != 0 ? p->current : 0; left != 0;
             left &= left - 1) {
            const struct source *s = &p->sources[__builtin_ctz(left)];

            add_to(&sum, s, d); /* The sum is an upper bound, whichever replica is right. */
            is_open = true;
            is_settling |= (s->settling >> d & 1) != 0 && s->changes[d] == 0;
        }
    }
    if (!is_open || (sum.keys > n->counts->scan_max && (is_settling || n->round < SCAN_ROUND))) {
        return is_settling;
    }
    n->counts->of[d] = sum;
    n->counts->needs_scan |= 1U << d;
    for (struct part *p = n->parts; p < n->parts + n->parts_n; p++) {
        p->open &= ~(1U << d);
    }
    return false;
}

static void end_round(struct client_count *n)
{
    const uint32_t pause_ms = 1U << (n->round < PAUSE_DOUBLINGS ? n->round : PAUSE_DOUBLINGS);
    bool is_settling = false;

    for (struct part *p = n->parts; p < n->parts + n->parts_n && n->round >= ESTIMATE_ROUND; p++) {
        take_matching(n, p, p->current, is_close);
    }
    for (unsigned d = 0; d < KEY_SPACE_DATABASES && n->round > 0; d++) {
        is_settling |= review(n, d);
    }
    n->round += !is_settling || n->round < ESTIMATE_ROUND;
    n->next_round_ms = clock_now_ms() + pause_ms;
}

/* Counters include expired keys until they are deleted, and a scan does not. */
static void finish(struct key_counts *counts)
{
    for (unsigned d = 0; d < KEY_SPACE_DATABASES; d++) {
        if (counts->of[d].expiring != 0 && counts->of[d].keys <= counts->scan_max) {
            counts->needs_scan |= 1U << d;
        }
    }
}

/* ---- the interface ---- */

enum avo_status client_count_open(struct avo_client *c, struct key_counts *counts,
                                  struct client_count **ret)
{
    const uint32_t parts_n = core_parts(c->core);
    struct client_count *n;

    if (counts->prefix.n > COUNT_PREFIX_MAX || key_space_of(counts->prefix) != 0) {
        return AVO_USAGE;
    }
    if ((n = calloc(1, sizeof(*n) + parts_n * sizeof(*n->parts))) == NULL) {
        return AVO_NO_MEMORY;
    }
    client_tie(c, &n->tie, &n->client);
    n->counts = counts;
    n->parts_n = parts_n;
    for (uint32_t i = 0; i < parts_n; i++) {
        struct part *p = &n->parts[i];

        p->open = core_part(c->core, i, &p->shard, &p->group) ? counts->wanted : 0;
    }
    counts->needs_scan = 0;
    memset(counts->of, 0, sizeof(counts->of));
    begin_round(n);
    *ret = n;
    return AVO_OK;
}

enum avo_status client_count_step(struct client_count *n)
{
    bool is_open = false, has_round_ended = true;

    if (n->client == NULL || client_is_dead(n->client)) {
        return AVO_USAGE;
    }
    client_run(n->client, &(bool){true}, 0);
    if (n->client->core == NULL || core_parts(n->client->core) != n->parts_n) {
        return AVO_USAGE;
    }
    if (n->next_round_ms != 0 && clock_now_ms() >= n->next_round_ms) {
        begin_round(n);
    }
    for (struct part *p = n->parts; p < n->parts + n->parts_n; p++) {
        take_matching(n, p, p->known, is_same);
        if (p->open == 0) {
            continue;
        }
        is_open = true;
        ask(n, p);
        if (find_majority(p, p->current, is_any, 0) != NULL) {
            continue;
        }
        has_round_ended = false;
        if ((p->due | p->asked) == 0 ||
            clock_now_ms() - n->progress_ms > n->client->options.timeout_ms / 2) {
            return AVO_USAGE;
        }
    }
    if (!is_open) {
        finish(n->counts);
        return AVO_OK;
    }
    if (has_round_ended && n->next_round_ms == 0) {
        end_round(n);
    }
    return AVO_BUSY;
}

void client_count_close(struct client_count *n)
{
    if (n != NULL && n->client != NULL) {
        client_calls_forget(n->client, n);
        client_untie(&n->tie);
    }
    free(n);
}
