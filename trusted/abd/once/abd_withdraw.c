// SPDX-License-Identifier: Apache-2.0
/*
 * ONCE-22: a client has withdrawn a named write, because nobody waits for it any more.
 *
 * A coordinator that is cut off from the others keeps trying, and keeps its plan. When the network
 * heals, it would complete the write, perhaps long after the application has gone on elsewhere. So
 * it stops trying, and whoever settles the write prefers a majority that has no plan of it.
 *
 * Neither rule affects safety. An operation may end at any time, and any majority may decide.
 */
#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/once/abd_once.h"

/* Members return one after the other when a network heals. One that is really gone delays the
 * verdict by WAITS_MAX pauses. */
enum { WAITS_MAX = 40, PAUSE_MS = 100, RECENT_MS = 150 };

/* A settlement has no client, and goes on. */
static void end_operations(struct abd *a, const struct client_request *r)
{
    for (uint16_t i = 0; i < a->used_n; i++) {
        struct abd_op *op = &a->ops[i];

        if (op->phase != ABD_PHASE_FREE && is_same_write(&op->name, &r->name) &&
            bytes_equal(abd_key(op), r->key) &&
            (op->repeat == NULL || op->repeat->request.op != 0)) {
            abd_op_expire_soon(a, op);
        }
    }
}

/* The keys of a multi-put have neighbouring lanes (ONCE-14). */
static void end_multi_put(struct abd *a, const struct write_name *name)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];
        uint64_t item;

        if (b == NULL || b->kind != BATCH_KIND_MPUT || !is_named(&b->name)) {
            continue;
        }
        item = (name->lane - b->name.lane) / 2;
        if (item >= b->items_n || b->name.number != name->number) {
            continue;
        }
        b->expires_at_ns = lesser(b->expires_at_ns, a->now_ns);
        if (abd_round_is_tail(&b->round)) {
            continue; /* It has been answered, and has freed its keys. */
        }
        for (uint32_t k = 0; k < b->items_n; k++) {
            const struct write_name of_item = name_of_item(b->name, k);
            struct abd_note *n = notes_find(&a->once.notes, &of_item, item_key(b, &b->items[k]));

            if (n != NULL) {
                n->is_withdrawn = true;
            }
        }
    }
}

void abd_withdraw(struct abd *a, const struct client_request *r)
{
    struct abd_note *n = notes_find(&a->once.notes, &r->name, r->key);

    if (n == NULL || n->is_withdrawn || abd_has_plant(a, ABD_PLANT_PURSUES_WITHDRAWN)) {
        return;
    }
    n->is_withdrawn = true;
    end_operations(a, r);
    end_multi_put(a, &r->name);
}

/* Whether a member that has promised has stored the write, which has then happened. */
static bool has_passed(const struct abd *a, const struct abd_repeat *r)
{
    for (uint8_t i = 0; i < a->config.members_n; i++) {
        if ((r->promised & abd_bit(i)) != 0 && !tag_is_zero(r->passed[i])) {
            return true;
        }
    }
    return false;
}

/* A plan this recent has not outlasted a stall, so its write is no later than any slow write. The
 * missing member has then probably just failed, and a wait for it would delay the whole batch. */
static bool is_recent(const struct abd *a, const struct abd_note *n)
{
    const uint32_t age_ms = (uint32_t)(a->now_ns / ABD_MS) - n->planned_ms;

    return n->plan.kind != PLAN_NONE && age_ms < RECENT_MS;
}

bool abd_withdrawal_awaits_promises(struct abd *a, struct abd_op *op, struct abd_note *n,
                                    struct abd_out *out)
{
    const struct abd_repeat *r = op->repeat;

    CHECK(abd_is_quorum(a->quorum, r->promised));
    CHECK(!abd_is_quorum(a->quorum, r->without_plan) && (r->without_plan & ~r->promised) == 0);
    if (n == NULL || !n->is_withdrawn || n->waits_n == WAITS_MAX || is_recent(a, n) ||
        !plan_is_attempt(&r->best.plan) || has_passed(a, r) ||
        abd_has_plant(a, ABD_PLANT_FINISHES_WITHDRAWN) ||
        !abd_is_quorum(a->quorum, r->without_plan | (uint8_t)~r->promised)) {
        return false;
    }
    n->waits_n++;
    op->repeat->claims_n = 0; /* The next claim is no sign of a rival. */
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                        PAUSE_MS * ABD_MS + 2 * a->pace.round_trip_ns);
    return true;
}
