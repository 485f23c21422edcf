// SPDX-License-Identifier: Apache-2.0
/* Gets and puts of many keys in one round: each key has a vote of its own (abd_vote.h). */
#include "common/check.h"
#include "common/reached.h"
#include "trusted/abd/batch/abd_batch.h"

bool abd_all_closed(const struct abd_batch *b)
{
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (!b->items[i].closed) {
            return false;
        }
    }
    return true;
}

/* ---- questions ---- */

static struct batch_item wire_of(const struct abd_batch *b, const struct abd_item *i)
{
    struct batch_item m = {.key = item_key(b, i), .tag = i->vote.tag};

    if (b->phase == BATCH_LOOK_ROUND) {
        m.tag = abd_vote_asks_with(&i->vote);
    }
    if (b->phase == BATCH_PUSH_ROUND) {
        m.name = i->vote.origin;
        m.state = (uint8_t)FORM_OF(&i->vote);
        m.value = i->vote.tombstone ? (struct bytes){0} : item_value(b, i);
    }
    return m;
}

static unsigned fields_of(const struct abd_batch *b)
{
    if (b->phase == BATCH_TAGS_ROUND) {
        return BATCH_TAGS;
    }
    return b->phase == BATCH_LOOK_ROUND ? BATCH_LOOK : BATCH_PUSH;
}

/* The body of the round under way: the open items. What has no room is not done (BUSY): a scan goes
 * on there with its next page, a client asks again. */
enum err abd_many_write_list(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    unsigned fields = fields_of(b);
    size_t bytes = 2, names = 0, n_max = BATCH_KEYS_MAX;
    uint16_t n = 0;
    struct writer w = {0};

    if (b->kind == BATCH_KIND_COLLECT) {
        n_max = batch_keys_max(fields);
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];
        struct batch_item wire = wire_of(b, m);
        size_t len = batch_item_len(fields, &wire);

        names += m->closed ? 0 : name_len(&wire.name);
        m->asked = !m->closed && n < n_max && (n == 0 || bytes + len <= LIST_BYTES + names);
        if (m->asked) {
            bytes += len;
            n++;
        } else if (!m->closed) {
            CHECK(b->kind !=
                  BATCH_KIND_MPUT); /* they stand here by now: abd_mput_start() counted */
            close_item(m, ERR_BUSY);
        }
    }
    TRY(abd_buffer_room(a, &b->body, bytes, out));
    w.to = (struct mbytes){b->body.p, bytes};
    put_u16(&w, n);
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (b->items[i].asked) {
            struct batch_item wire = wire_of(b, &b->items[i]);

            batch_item_put(&w, fields, &wire);
        }
    }
    CHECK(!w.failed && w.len == bytes);
    b->body.n = (uint32_t)bytes;
    return OK;
}

/* ---- PUSH: W2 and R2 ---- */

static void check_pushed(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (is_named(&b->name) && abd_mput_is_planning(a, b, out)) {
        return;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        if (m->closed) {
            continue;
        }
        if (abd_vote_is_held(&m->vote, b->quorum)) {
            close_item(m, b->kind == BATCH_KIND_MPUT ? OK : abd_vote_status(&m->vote));
        } else if (m->is_overtaken) { /* ONCE-6: the client asks again. */
            close_item(m, b->kind == BATCH_KIND_MPUT ? ERR_INDETERMINATE : ERR_BUSY);
        } else if (abd_vote_is_hopeless(&m->vote, b->quorum)) {
            /* ABD-10: too many said no; a write stands here at least. */
            close_item(m, b->kind == BATCH_KIND_MPUT ? ERR_INDETERMINATE : b->refused_by);
        }
    }
    if (abd_all_closed(b)) {
        abd_batch_finish(a, b, out);
    }
}

enum err abd_push(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    abd_batch_enter(a, b, BATCH_PUSH_ROUND, out);
    TRY(abd_many_write_list(a, b, out));
    abd_batch_pursue(a, b, out);
    check_pushed(a, b, out);
    return OK;
}

/* ---- LOOK: R1 ---- */

/* Reads what stands here behind the other bytes of the batch. */
static enum err read_own(struct abd *a, struct abd_batch *b, struct abd_item *i,
                         struct abd_out *out)
{
    enum err err = ERR_TOO_BIG;

    for (size_t n = ABD_READ_ROOM; err == ERR_TOO_BIG; n = i->vote.value_len) {
        TRY(abd_buffer_room(a, &b->bytes, n, out));
        err =
            abd_vote_read_own(a, &i->vote, item_key(b, i),
                              (struct mbytes){b->bytes.p + b->bytes.n, b->bytes.cap - b->bytes.n});
    }
    if (err == OK) {
        i->value_at = b->bytes.n;
        b->bytes.n += i->vote.value_len;
    }
    return err;
}

enum err abd_many_read(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        if (!m->closed && bytes > BATCH_BYTES) {
            close_item(m, ERR_BUSY);
        } else if (!m->closed) {
            TRY(read_own(a, b, m, out));
            bytes += m->vote.value_len;
        }
    }
    abd_batch_enter(a, b, BATCH_LOOK_ROUND, out);
    TRY(abd_many_write_list(a, b, out));
    for (uint32_t i = 0; i < b->items_n && !b->round.wide; i++) {
        if (b->items[i].asked && b->items[i].vote.damaged) {
            abd_round_widen(a, &b->round);
        }
    }
    abd_batch_pursue(a, b, out);
    if (abd_is_quorum(b->quorum, a->self_bit)) {
        abd_many_check(a, b, out);
    }
    return OK;
}

/* Makes this replica hold the maximum too; that is its own vote. */
void abd_item_hold_here(struct abd *a, struct abd_batch *b, struct abd_item *i, struct abd_out *out)
{
    enum err err;

    if (b->kind == BATCH_KIND_SYNC && abd_has_plant(a, ABD_PLANT_SYNC_AS_WRITE)) {
        err = abd_mint(a, item_key(b, i), FORM_OF(&i->vote),
                       i->vote.tombstone ? (struct bytes){0} : item_value(b, i), &i->vote.tag, out);
        i->vote.holders = a->self_bit;
    } else {
        err = abd_vote_hold_here(a, &i->vote, item_key(b, i), item_value(b, i), out);
    }
    if (err != OK) {
        i->vote.refused |= abd_own_refusal(a, err);
        i->is_overtaken |= err == ERR_REPLAY;
        b->refused_by = err == ERR_REPLAY ? b->refused_by : (uint8_t)err;
    }
}

void abd_push_again(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    enum err err;

    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        if (!m->closed) {
            m->vote.holders = m->vote.refused = 0;
            abd_item_hold_here(a, b, m, out);
        }
    }
    err = abd_push(a, b, out);
    if (err != OK) {
        abd_batch_fail(a, b, b->kind == BATCH_KIND_MPUT ? ERR_INDETERMINATE : err, out);
    }
}

/* True when the item has all the votes it needs, or is closed. */
static bool has_votes(const struct abd *a, struct abd_batch *b, struct abd_item *i, bool exhausted)
{
    if (i->closed) {
        return true;
    }
    const enum abd_read_state state = abd_vote_read_state(a, &i->vote, b->quorum, true);

    if (state == ABD_READ_KNOWN) {
        return true;
    }
    if (state == ABD_READ_DESTROYED) {
        close_item(i, ERR_INTEGRITY); /* ABD-12 */
        return true;
    }
    if (exhausted) {
        close_item(i, ERR_BUSY); /* somebody had no room to answer for this key */
        return true;
    }
    return false;
}

static void check_looked(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool exhausted = abd_batch_exhausted(a, b);
    bool push = false, complete = true;
    enum err err = OK;

    for (uint32_t i = 0; i < b->items_n; i++) {
        complete = has_votes(a, b, &b->items[i], exhausted) && complete;
    }
    if (!complete) {
        if (abd_is_quorum(b->quorum, b->answered | a->self_bit)) {
            abd_round_widen(a, &b->round);
            abd_batch_pursue(a, b, out);
        }
        return;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        struct abd_item *m = &b->items[i];

        if (m->closed) {
            continue;
        }
        if ((m->vote.holders & a->self_bit) == 0) {
            abd_item_hold_here(a, b, m, out);
        }
        if (abd_vote_is_held(&m->vote, b->quorum) ||
            (abd_has_plant(a, ABD_PLANT_NO_WRITE_BACK) && b->kind != BATCH_KIND_SYNC)) {
            close_item(m, abd_vote_status(&m->vote));
        } else {
            a->counters.write_backs++;
            push = true;
        }
    }
    if (push) {
        err = abd_push(a, b, out);
    } else {
        abd_batch_finish(a, b, out);
    }
    if (err != OK) {
        abd_batch_fail(a, b, err, out);
    }
}

/* ---- answers ---- */

static struct abd_held held_of(const struct batch_item *m)
{
    return (struct abd_held){.holds = (enum peer_holds)(m->state & (BATCH_LOOKED_TOMBSTONE - 1)),
                             .tombstone = (m->state & BATCH_LOOKED_TOMBSTONE) != 0,
                             .headed = (m->state & BATCH_LOOKED_HEADED) != 0,
                             .due = (m->state & BATCH_LOOKED_DUE) != 0,
                             .tag = m->tag,
                             .value = m->value,
                             .origin = m->name};
}

/* The peer had no room to answer for this key. */
static bool is_skipped(const struct batch_item *m)
{
    return m->state == BATCH_LOOKED_SKIPPED && m->value.n == 0;
}

static enum err vote_looked(struct abd *a, struct abd_batch *b, struct abd_item *i, uint8_t bit,
                            const struct batch_item *m, struct abd_out *out)
{
    const struct abd_held held = held_of(m);

    if (is_skipped(m) || i->closed) {
        return OK;
    }
    if (m->value.n != 0 && abd_vote_wants_value(&i->vote, &held)) {
        TRY(abd_buffer_room(a, &b->bytes, m->value.n, out));
        i->value_at = b->bytes.n;
        memcpy(b->bytes.p + b->bytes.n, m->value.p, m->value.n);
        b->bytes.n += (uint32_t)m->value.n;
    }
    abd_vote_take(a, &i->vote, bit, &held);
    return OK;
}

static enum err vote_item(struct abd *a, struct abd_batch *b, struct abd_item *i, uint8_t bit,
                          const struct batch_item *m, struct abd_out *out)
{
    if (b->phase == BATCH_LOOK_ROUND) {
        return vote_looked(a, b, i, bit, m, out);
    }
    if (b->phase == BATCH_TAGS_ROUND) {
        (void)abd_vote_take_tag(&i->vote, bit, m->tag, false);
    } else if (m->state == OK) {
        i->vote.holders |= bit;
    } else {
        i->vote.refused |= bit;
        i->no_room |= m->state == ERR_HOST_MEMORY || m->state == ERR_ENCLAVE_MEMORY ? bit : 0;
        i->is_overtaken |= m->state == ERR_REPLAY;
        if (m->state != ERR_REPLAY) {
            b->refused_by = (uint8_t)abd_status_from_peer((enum err)m->state);
        }
    }
    return OK;
}

static bool item_makes_sense(struct abd *a, const struct abd_batch *b, const struct abd_item *i,
                             const struct batch_item *m)
{
    if (b->phase == BATCH_LOOK_ROUND) {
        const struct abd_held held = held_of(m);

        return is_skipped(m) || abd_vote_makes_sense(a, &i->vote, item_key(b, i), &held);
    }
    return b->phase != BATCH_TAGS_ROUND || abd_seen_plausible(a, item_key(b, i), m->tag);
}

static enum err decode_answer(const struct abd_batch *b, struct bytes body, struct batch_list *ret)
{
    if (b->phase == BATCH_LOOK_ROUND) {
        return batch_list_decode(body, BATCH_LOOKED, 2 * BATCH_LOOKED_DUE, ret);
    }
    if (b->phase == BATCH_TAGS_ROUND) {
        return batch_list_decode(body, BATCH_TAGGED, 1, ret);
    }
    return batch_list_decode(body, BATCH_PUSHED, ERR_N, ret);
}

/* The answer speaks of the items in the order in which they were asked. */
static struct abd_item *next_asked(struct abd_batch *b, uint32_t *at)
{
    while (*at < b->items_n && !b->items[*at].asked) {
        (*at)++;
    }
    return *at < b->items_n ? &b->items[(*at)++] : NULL;
}

bool abd_many_answer(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                     struct abd_out *out)
{
    struct batch_list list, again;
    struct batch_item wire;
    struct abd_item *i;
    uint32_t at = 0;

    if (decode_answer(b, m->value, &list) != OK) {
        return false;
    }
    again = list;
    while (batch_list_next(&list, &wire)) {
        i = next_asked(b, &at);
        if (i == NULL || !item_makes_sense(a, b, i, &wire)) {
            return false;
        }
    }
    if (next_asked(b, &at) != NULL) {
        return false;
    }
    at = 0;
    while (batch_list_next(&again, &wire)) {
        i = next_asked(b, &at);
        CHECK(i != NULL);
        if (vote_item(a, b, i, bit, &wire, out) != OK) {
            abd_batch_fail(a, b, ERR_ENCLAVE_MEMORY, out);
            return true;
        }
    }
    b->answered |= bit;
    abd_many_check(a, b, out);
    return true;
}

void abd_many_check(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    if (b->phase == BATCH_LOOK_ROUND) {
        check_looked(a, b, out);
    } else if (b->phase == BATCH_PUSH_ROUND) {
        check_pushed(a, b, out);
    } else if (abd_is_quorum(b->quorum, b->answered | a->self_bit)) {
        abd_mput_mint(a, b, out);
    }
}

/* ---- requests ---- */

enum err abd_mget_start(struct abd *a, struct abd_batch *b, struct bytes body, struct abd_out *out)
{
    struct batch_list list;
    struct batch_item m;
    struct abd_item *i;

    if (batch_list_decode(body, BATCH_MGET, 1, &list) != OK) {
        return ERR_USAGE;
    }
    a->counters.batch_gets += list.n;
    REACHED("multi-get");
    b->kind = BATCH_KIND_MGET;
    abd_prefetch(a, list);
    while (batch_list_next(&list, &m)) {
        if (txn_is_record_key(m.key) || key_is_of_access_log(m.key)) {
            return ERR_USAGE;
        }
        TRY(abd_batch_add(a, b, m.key, out, &i));
    }
    return abd_many_read(a, b, out);
}
