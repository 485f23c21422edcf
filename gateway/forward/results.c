// SPDX-License-Identifier: Apache-2.0
/*
 * The entries of a slot, and of RESULTS:
 *
 *   entry    kind u8 | sequence u32 | the step's index u32 | one of the following
 *   reply    failure u8 | sharing u8 | shared uses u32 | the step's reply, a field |
 *            has evaluated u8 | a field, in which an EXEC that has evaluated has a field for each
 *            of its steps
 *   effect   its index in `portable_effects` u8 | its data, a field
 */
#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/transaction.h"
#include "gateway/forward/internal.h"
#include "gateway/lua/scripts.h"
#include "gateway/pubsub/events.h"

#include <stdcountof.h>

enum { ENTRY_REPLY = 1, ENTRY_EFFECT };

/* FWD-10. The other effects are those of tracking connections, which forward nothing. */
static call_effect *const portable_effects[] = {pubsub_publish_after_commit,
                                                notify_publish_after_commit};
enum { PORTABLE_EFFECTS_N = countof(portable_effects) };

/* ---- at the executor ---- */

static void encode_head(struct buffer *to, uint8_t kind, const struct call *step)
{
    append_u8(to, kind);
    append_u32(to, remote_of(step)->id);
    append_u32(to, step->position);
}

void results_encode_reply(struct buffer *to, const struct call *c)
{
    const bool has_evaluated = c->multi != NULL && c->multi->has_evaluated &&
                               c->failure == AVO_OK && buffer_length(&c->reply.buffer) == 0;
    const struct call *first = has_evaluated ? TAILQ_FIRST(&c->multi->queued) : NULL, *queued;
    size_t queued_bytes = 0;

    for (queued = first; queued != NULL; queued = TAILQ_NEXT(queued, step_link)) {
        queued_bytes += sizeof(uint32_t) + buffer_length(&queued->reply.buffer);
    }
    encode_head(to, ENTRY_REPLY, c);
    append_u8(to, c->failure);
    append_u8(to, c->sharing);
    append_u32(to, c->shared_uses);
    append_field(to, buffer_bytes(&c->reply.buffer));
    append_u8(to, has_evaluated);
    append_u32(to, (uint32_t)queued_bytes);
    for (queued = first; queued != NULL; queued = TAILQ_NEXT(queued, step_link)) {
        append_field(to, buffer_bytes(&queued->reply.buffer));
    }
}

void results_encode_effect(struct buffer *to, const struct effect *effect, struct bytes data)
{
    for (size_t i = 0; i < PORTABLE_EFFECTS_N; i++) {
        if (effect->run == portable_effects[i]) {
            encode_head(to, ENTRY_EFFECT, effect->owner);
            append_u8(to, (uint8_t)i);
            append_field(to, data);
        }
    }
}

/* ---- at the sender ---- */

void results_fail_in_doubt(struct forwarded *q, uint32_t index)
{
    struct call *c = q->steps[index];

    call_fail(c, c->writes ? AVO_INDETERMINATE : AVO_UNAVAILABLE); /* GW-6 */
    sender_finish_step(q, index);
}

/* `replies` has the fields of the queued commands. False: they do not fit the MULTI. */
static bool answer_exec(struct call *exec, bool has_evaluated, struct reader replies)
{
    struct call *c;

    TAILQ_FOREACH (c, &exec->multi->queued, step_link) {
        if (has_evaluated && call_is_step(c)) {
            buffer_clear(&c->reply.buffer);
            buffer_append(&c->reply.buffer, get_field(&replies));
            script_note_reply(c);
        }
    }
    if (!reader_done(&replies)) {
        return false;
    }
    exec->multi->has_evaluated = has_evaluated;
    transaction_answer(exec);
    return true;
}

/* `q` is NULL if the step has been answered or taken back. */
static bool apply_reply(struct forwarded *q, uint32_t index, struct reader *r, uint64_t proof)
{
    const uint8_t failure = get_u8(r), sharing = get_u8(r);
    const uint32_t shared_uses = get_u32(r);
    const struct bytes reply = get_field(r);
    const bool has_evaluated = get_u8(r) != 0;
    const struct reader queued = {.rest = get_field(r)};
    struct call *c = q == NULL ? NULL : q->steps[index];

    if (r->failed || c == NULL) {
        return !r->failed;
    }
    /* BLK-7: the executor does not know that it has waited, which makes some errors no reply. */
    if (call_has_waited(c) && failure != AVO_INDETERMINATE &&
        word_has_prefix(reply, word_of("-"))) {
        sender_take_back(q, ROUTE_LOCAL);
        return true;
    }
    buffer_clear(&c->reply.buffer);
    if (failure != AVO_OK) {
        call_fail(c, (enum avo_status)failure);
    } else {
        buffer_append(&c->reply.buffer, reply);
        script_note_reply(c);
        if (c->multi != NULL ? !answer_exec(c, has_evaluated, queued) : reply.n == 0) {
            return false;
        }
        tracking_note_forwarded(c);
    }
    for (size_t i = 0; i < c->uses_n && c->writes && proof != 0; i++) {
        c->session->engine->relay_driver->note_commit(c->session->user, proof, c->uses[i].key);
    }
    c->sharing = sharing;
    c->shared_uses = shared_uses;
    contention_note_reply(c);
    sender_finish_step(q, index);
    return true;
}

bool results_apply(struct outgoing *o, struct bytes entries, uint64_t proof)
{
    struct reader r = {.rest = entries};
    bool is_well_formed = true;

    while (is_well_formed && r.rest.n > 0) {
        const uint8_t kind = get_u8(&r);
        struct forwarded *q = sender_find(o, get_u32(&r));
        const uint32_t index = get_u32(&r);

        if (q != NULL && index >= q->n) {
            return false;
        }
        if (kind == ENTRY_REPLY) {
            is_well_formed = apply_reply(q, index, &r, proof);
        } else {
            const uint8_t effect = get_u8(&r);
            const struct bytes data = get_field(&r);

            is_well_formed = kind == ENTRY_EFFECT && !r.failed && effect < PORTABLE_EFFECTS_N;
            if (is_well_formed && q != NULL && q->steps[index] != NULL) {
                portable_effects[effect](q->steps[index], data);
            }
        }
    }
    return is_well_formed;
}
