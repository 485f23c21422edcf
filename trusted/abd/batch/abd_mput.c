// SPDX-License-Identifier: Apache-2.0
/* Puts of many keys: their tags, and the plans of those that have names (ONCE-14). */
#include "common/reached.h"
#include "trusted/abd/batch/abd_batch.h"

/* ABD-4. An item without a name is stored here, and a named one is only planned (ONCE-3). */
static enum err mint(struct abd *a, struct abd_batch *b, uint32_t number, struct abd_out *out)
{
    struct abd_item *m = &b->items[number];
    const struct bytes key = item_key(b, m), value = item_value(b, m);
    struct write_plan plan = {
        .kind = PLAN_PUT, .form = (uint8_t)FORM_OF(&m->vote), .has_data = true};

    TRY(abd_admit(a, store_admit(a->store, key, m->vote.tombstone, m->vote.value_len), false,
                  m->vote.value_len, b->expires_at_ns));
    m->vote.holders = b->name.use == NAME_TAKE ? 0 : a->self_bit;
    if (!is_named(&b->name)) {
        return abd_mint(a, key, FORM_OF(&m->vote), value, &m->vote.tag, out);
    }
    TRY(abd_next_tag(a, key, &m->vote.tag));
    plan.tag = m->vote.tag;
    m->vote.origin = name_of_item(b->name, number);
    return abd_plan_accept(a, &m->vote.origin, key, &plan, value);
}

void abd_mput_mint(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (is_named(&b->name)) { /* PUSH goes to learners, too, whose votes make no majority. */
        b->name.use = abd_needs_one_peer(a) && a->quorum.voters == a->all ? NAME_TAKE : NAME_PLAN;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        enum err err = b->items[i].closed ? OK : mint(a, b, i, out);

        if (err != OK) {
            close_item(&b->items[i], err); /* nothing was sent: nothing happened */
        }
    }
    if (abd_all_closed(b)) {
        abd_batch_finish(a, b, out);
    } else if (abd_push(a, b, out) != OK) {
        abd_batch_fail(a, b, ERR_INDETERMINATE, out); /* They stand here, or their plans do. */
    }
}

/* ONCE-14: every peer that was asked has refused the item for lack of memory, and was asked once.
 * So only this replica has its plan. A repetition would finish that plan from the reserve. */
static bool is_refused_by_all(const struct abd_batch *b, const struct abd_item *m)
{
    return m->no_room == b->round.asked && b->round.repeated == 0 &&
           abd_vote_is_hopeless(&m->vote, b->quorum);
}

bool abd_mput_is_planning(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool waits = false;

    for (uint32_t i = 0; i < b->items_n && b->name.use != NAME_ORIGIN; i++) {
        struct abd_item *m = &b->items[i];

        if (m->closed) {
            continue;
        }
        if (is_refused_by_all(b, m)) {
            close_item(m,
                       b->refused_by == ERR_ENCLAVE_MEMORY ? ERR_ENCLAVE_MEMORY : ERR_HOST_MEMORY);
        } else if (b->name.use == NAME_TAKE) {
            if (m->vote.holders != 0 && m->vote.origin.use == NAME_TAKE) {
                abd_item_hold_here(a, b, m, out);
            }
        } else if (m->is_overtaken || abd_vote_is_hopeless(&m->vote, b->quorum)) {
            close_item(m, ERR_INDETERMINATE);
        } else {
            waits = waits || !abd_vote_is_held(&m->vote, b->quorum);
        }
    }
    if (b->name.use != NAME_PLAN || abd_all_closed(b)) {
        return false;
    }
    if (!waits) {
        b->name.use = NAME_ORIGIN;
        abd_push_again(a, b, out);
    }
    return true;
}

enum err abd_mput_start(struct abd *a, struct abd_batch *b, struct bytes body, struct abd_out *out)
{
    struct batch_list list;
    struct batch_item m;
    struct abd_item *i;

    if (batch_list_decode(body, BATCH_MPUT, BATCH_TOMBSTONE + 1, &list) != OK) {
        return ERR_USAGE;
    }
    /* PUSH carries a tag for each: what does not fit there must not be minted. */
    if (list.n > 1 && body.n + list.n * (size_t)TAG_WIRE_LEN > LIST_BYTES) {
        return ERR_TOO_BIG;
    }
    a->counters.batch_puts += list.n;
    REACHED("multi-put");
    b->kind = BATCH_KIND_MPUT;
    TRY(abd_buffer_room(a, &b->bytes, body.n, out));
    while (batch_list_next(&list, &m)) {
        if ((m.state == BATCH_TOMBSTONE && m.value.n != 0) || txn_is_record_key(m.key) ||
            key_is_of_access_log(m.key)) {
            return ERR_USAGE;
        }
        if (is_named(&b->name)) {
            const struct write_name name = name_of_item(b->name, b->items_n);
            struct abd_note *note;

            TRY(abd_attempt_begin(a, &name, m.key, &note));
        }
        TRY(abd_batch_add(a, b, m.key, out, &i));
        i->vote.tombstone = m.state == BATCH_TOMBSTONE;
        i->value_at = b->bytes.n;
        i->vote.value_len = (uint32_t)m.value.n;
        i->vote.voted = a->self_bit;
        if (m.value.n > a->config.value_max) {
            close_item(i, ERR_TOO_BIG);
            i->vote.value_len = 0;
        } else if (m.value.n != 0) {
            TRY(abd_buffer_room(a, &b->bytes, m.value.n, out));
            memcpy(b->bytes.p + b->bytes.n, m.value.p, m.value.n);
            b->bytes.n += i->vote.value_len;
        }
    }
    if (abd_all_closed(b)) {
        abd_batch_finish(a, b, out);
        return OK;
    }
    abd_batch_enter(a, b, BATCH_TAGS_ROUND, out);
    /* What PUSH will take: from the tags on it must not fail for want of memory. */
    TRY(abd_buffer_room(a, &b->body, body.n + list.n * (TAG_WIRE_LEN + name_len(&b->name)), out));
    TRY(abd_many_write_list(a, b, out));
    abd_batch_pursue(a, b, out);
    if (abd_is_quorum(b->quorum, a->self_bit)) {
        abd_mput_mint(a, b, out);
    }
    return OK;
}
