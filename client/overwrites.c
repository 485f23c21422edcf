// SPDX-License-Identifier: Apache-2.0
#include "client/overwrites.h"

#include "client/calls.h"
#include "common/arithmetic.h"
#include "os/clock.h"

#include <stdlib.h>

enum {
    /* A round that lacks its majority after so long is repeated, so no verdict is older. */
    ROUND_MS = 500,
    ROUND_TRIPS = 4,
    CALLS_MAX = 32, /* at each node, so that a silent one costs little memory */
    PLACE_BITS = 5,
};

static_assert(CLUSTER_MAX <= 1 << PLACE_BITS, "a call names its round and its place");

struct client_overwrites {
    struct avo_client *client;
    TAILQ_HEAD(, overwrite_exchange) exchanges;
    uint32_t rounds_n;
    uint8_t calls_n[CLUSTER_MAX];
    uint8_t body[1 + OVERWRITE_ITEMS_MAX];
};

struct client_overwrites *client_overwrites_open(struct avo_client *c)
{
    struct client_overwrites *o = calloc(1, sizeof(*o));

    if (o != nullptr) {
        o->client = c;
        TAILQ_INIT(&o->exchanges);
    }
    return o;
}

static void end(struct client_overwrites *o, struct overwrite_exchange *x, enum avo_status status)
{
    TAILQ_REMOVE(&o->exchanges, x, link);
    x->done(x, status);
}

void client_overwrites_close(struct client_overwrites *o)
{
    if (o == nullptr) {
        return;
    }
    while (!TAILQ_EMPTY(&o->exchanges)) {
        end(o, TAILQ_FIRST(&o->exchanges), AVO_UNAVAILABLE);
    }
    client_calls_forget(o->client, o);
    free(o);
}

void client_overwrites_start(struct client_overwrites *o, struct overwrite_exchange *x)
{
    TAILQ_INSERT_TAIL(&o->exchanges, x, link);
}

static void on_answer(void *owner, uint32_t which, const struct core_completion *done)
{
    struct client_overwrites *o = owner;
    const uint32_t place = which % (1 << PLACE_BITS);
    struct overwrite_exchange *x = TAILQ_FIRST(&o->exchanges);

    o->calls_n[place]--;
    while (x != nullptr && x->round != which >> PLACE_BITS) {
        x = TAILQ_NEXT(x, link);
    }
    if (x == nullptr) {
        return;
    }
    x->is_refused |= done->status == ERR_POLICY;
    if (done->status == OK && done->value.n == 1 + x->round_n) {
        x->answered |= 1U << place;
        for (size_t i = 0; i < x->round_n; i++) {
            x->verdicts[i] |= done->value.p[1 + i];
        }
    }
}

static void begin_round(struct client_overwrites *o, struct overwrite_exchange *x, uint64_t now_ms)
{
    struct reader questions = {.rest = {x->items.p, lesser(x->items.n, OVERWRITE_ITEMS_MAX)}};

    o->rounds_n = o->rounds_n % (UINT32_MAX >> PLACE_BITS) + 1;
    x->round = o->rounds_n;
    x->round_ends_ms =
        now_ms + ROUND_MS + ROUND_TRIPS * core_round_trip_ns(o->client->core) / 1000000;
    x->asked = x->answered = 0;
    x->round_n = 0;
    x->round_bytes = x->step == OVERWRITE_NOTE ? questions.rest.n : 0;
    while (x->step == OVERWRITE_ASK) {
        const size_t key_len = overwrite_question_get(&questions).key.n;

        if (questions.failed) {
            break;
        }
        x->round_bytes += OVERWRITE_QUESTION_HEAD_LEN + key_len;
        x->round_n++;
    }
}

/* Returns whether it has made a request. */
static bool ask(struct client_overwrites *o, struct overwrite_exchange *x, uint32_t places)
{
    const uint32_t asked_before = x->asked;
    struct core_request q = {.op = CLIENT_VIEW,
                             .timeout_ms = (uint32_t)lesser(o->client->options.timeout_ms, 2000),
                             .value = {o->body, 1 + x->round_bytes}};

    for (uint32_t left = places & ~x->asked; left != 0; left &= left - 1) {
        q.place = (uint32_t)__builtin_ctz(left);
        if (o->calls_n[q.place] == CALLS_MAX) {
            continue;
        }
        o->body[0] = x->step;
        memcpy(o->body + 1, x->items.p, x->round_bytes);
        if (client_call(o->client, &q, o, on_answer, x->round << PLACE_BITS | q.place) == AVO_OK) {
            o->calls_n[q.place]++;
            x->asked |= 1U << q.place;
        }
    }
    return x->asked != asked_before;
}

static void finish_round(struct overwrite_exchange *x)
{
    x->items = (struct bytes){x->items.p + x->round_bytes, x->items.n - x->round_bytes};
    if (x->step == OVERWRITE_ASK) {
        x->verdicts += x->round_n;
    }
    x->round = 0;
}

bool client_overwrites_step(struct client_overwrites *o)
{
    const uint64_t now_ms = clock_now_ms();
    const uint32_t voters = core_voters(o->client->core, 0);
    const uint32_t places = voters & core_places_up(o->client->core);
    bool has_asked = false;

    for (struct overwrite_exchange *x = TAILQ_FIRST(&o->exchanges), *next; x != nullptr; x = next) {
        next = TAILQ_NEXT(x, link);
        if (x->round != 0 && now_ms >= x->round_ends_ms) {
            x->round = 0;
        } else if (x->round != 0 &&
                   2 * __builtin_popcount(x->answered & voters) > __builtin_popcount(voters)) {
            finish_round(x);
        }
        if (x->items.n == 0) {
            end(o, x, AVO_OK);
        } else if (x->is_refused || now_ms >= x->until_ms) {
            end(o, x, x->is_refused ? AVO_REFUSED : AVO_UNAVAILABLE);
        } else if (now_ms >= x->from_ms) {
            if (x->round == 0) {
                begin_round(o, x, now_ms);
            }
            has_asked |= ask(o, x, places);
        }
    }
    return has_asked;
}
