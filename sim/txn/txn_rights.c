// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_rights.h"

#include "sim/grow.h"
#include "sim/replicas.h"

/* As for other writes (sim/check/once.c), and the time between two looks at the stores. */
static const uint64_t END_NS = UINT64_C(7000000000);

/* User words of the cheat's requests; a key is added to the first. */
enum { CHEAT_ASKS = TXN_WORKERS_MAX, CHEAT_SETTLES = CHEAT_ASKS + SERIAL_SEARCH_KEYS };

struct access txn_rights_of(uint32_t place)
{
    struct access a = {0};

    if (place >= TXN_READER) {
        CHECK(access_add(&a, "read,scan:t") == OK);
    }
    if (place == TXN_TENANT) {
        CHECK(access_add(&a, "write:t%00") == OK && access_add(&a, "write:t%01") == OK);
    }
    return a;
}

/* Whether the newest value that any replica holds of the key is an intent. */
static bool find_intent(struct run *r, uint32_t key, struct txn_notice *ret)
{
    const struct sim_key name = job_key(key);
    const struct bytes k = {name.b, SIM_KEY_LEN};
    struct store *holder = NULL;
    struct tag newest = {0};
    struct store_entry e;
    uint8_t value[16384];

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, run_group_of(r, k));

        if (store != NULL && store_find(store, k, &e) == OK && tag_compare(e.tag, newest) > 0) {
            newest = e.tag;
            holder = store;
        }
    }
    if (holder == NULL || store_read(holder, k, (struct mbytes){value, sizeof(value)}, &e) != OK ||
        !e.headed || !value_is_intent(value)) {
        return false;
    }
    txn_notice_get(&(struct reader){.rest = txn_intent_notice((struct bytes){value, e.value_len})},
                   ret);
    return true;
}

/* ---- the cheat ---- */

static void send_step(struct run *r, const struct txn_client *cheat, struct bytes key,
                      const struct txn_step *step, uint64_t user)
{
    uint8_t bytes[TXN_PLACE_LEN];
    const struct core_request q = {.op = CLIENT_RMW,
                                   .rmw = CLIENT_RMW_TXN,
                                   .timeout_ms = 100,
                                   .user = user,
                                   .key = key,
                                   .value = txn_step_encode(step, bytes)};

    /* Its worker needs room for its own requests. */
    if (core_in_flight(cheat->core) < 8) {
        CHECK(core_submit(cheat->core, r->world.now_ns, &q) == OK);
    }
}

static void settle(struct run *r, const struct txn_rights *t, const struct txn_client *cheat,
                   uint32_t key, uint64_t proof)
{
    const struct sim_key name = job_key(key);
    const struct txn_step step = {.kind = TXN_SETTLE,
                                  .flags = proof == 0 ? TXN_FORCED : 0,
                                  .notice = t->targets[key],
                                  .proof = proof};

    send_step(r, cheat, (struct bytes){name.b, SIM_KEY_LEN}, &step, CHEAT_SETTLES);
}

/* It knows the notice, as every reader of the key does. It settles by force, or with the proof that
 * it gets for another record, another number or another ticket. */
void txn_cheat(struct run *r, struct txn_rights *t, const struct txn_client *cheat, uint32_t key,
               uint64_t way)
{
    struct txn_step step = {.kind = TXN_ABORT};
    uint8_t record[TXN_RECORD_KEY_LEN];

    if (!find_intent(r, key, &step.notice)) {
        return;
    }
    t->targets[key] = step.notice;
    step.notice.number += way % 4 == 2;
    step.notice.ticket += way % 4 == 3;
    if (way % 4 == 0) {
        settle(r, t, cheat, key, 0);
    } else {
        send_step(r, cheat, txn_record_key(step.notice.record + (way % 4 == 1), record), &step,
                  CHEAT_ASKS + key);
    }
}

bool txn_cheat_takes(struct run *r, const struct txn_rights *t, const struct txn_client *client,
                     const struct core_completion *done)
{
    if (done->user >= CHEAT_ASKS && done->user < CHEAT_SETTLES && done->status == OK) {
        settle(r, t, client, (uint32_t)(done->user - CHEAT_ASKS),
               get_u64(&(struct reader){.rest = done->value}));
    }
    return done->user >= CHEAT_ASKS;
}

/* ---- late intents ---- */

static struct txn_attempt *attempt_of(const struct txn_rights *t, uint64_t ticket)
{
    for (size_t i = t->attempts_n; i-- > 0;) {
        if (t->attempts[i].ticket == ticket) {
            return &t->attempts[i];
        }
    }
    return NULL;
}

void txn_watch_worker(struct run *r, struct txn_rights *t, const struct worker *w)
{
    const uint64_t ticket = w->is_busy && w->txn != NULL ? txn_ticket(w->txn) : 0;
    struct txn_attempt *a = attempt_of(t, ticket);

    if (a == NULL) {
        t->attempts = grow(t->attempts, t->attempts_n, &t->attempts_cap, sizeof(*a));
        a = &t->attempts[t->attempts_n++];
        *a = (struct txn_attempt){.ticket = ticket};
    }
    a->until_ns = r->world.now_ns + w->job.timeout_ms * UINT64_C(1000000);
}

void txn_watch_stores(struct run *r, struct txn_rights *t)
{
    for (uint32_t key = 0; key < r->swarm.txn.keys_n; key++) {
        struct txn_notice notice;
        struct txn_attempt *a = find_intent(r, key, &notice) ? attempt_of(t, notice.ticket) : NULL;

        if (a == NULL || (a->seen >> key & 1) != 0) {
            continue;
        }
        a->seen |= 1U << key;
        if (r->world.now_ns > a->until_ns + END_NS) {
            run_fault(r, VERDICT_WRONG, "an intent was placed %.1f s after its deadline",
                      (double)(r->world.now_ns - a->until_ns) / 1e9);
        }
    }
}
