// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/collect_wire.h"

enum { VOTE_MARK = 0xffff }; /* No list is so long. */

static void put_vote(struct writer *w, struct collect_vote vote)
{
    put_u64(w, vote.ballot);
    put_u8(w, vote.finishes);
}

static enum err get_vote(struct reader *r, struct collect_vote *ret)
{
    const uint64_t ballot = get_u64(r);
    const uint8_t finishes = get_u8(r);

    if (finishes > 1 || (finishes == 1 && (ballot == 0 || ballot == COLLECT_BALLOT_DECIDED))) {
        return ERR_MALFORMED;
    }
    *ret = (struct collect_vote){ballot, finishes == 1};
    return OK;
}

void collect_ask_put_head(struct writer *w, const struct collect_ask *m, uint16_t n)
{
    put_u8(w, (uint8_t)m->step);
    put_u64(w, m->round);
    put_u32(w, m->gc);
    put_u16(w, n);
}

void collect_answer_put_head(struct writer *w, const struct collect_answer *m, uint16_t n)
{
    put_u8(w, (uint8_t)m->status);
    put_u32(w, m->gc);
    if (m->has_vote) {
        put_vote(w, m->vote);
    }
    put_u16(w, n);
}

void collect_copy_put_head(struct writer *w, const struct collect_copy *m, uint16_t n)
{
    put_u32(w, m->gc);
    put_u32(w, m->stamp);
    put_u64(w, m->floor);
    if (m->has_vote && n != 0) {
        put_u16(w, VOTE_MARK);
        put_vote(w, m->vote);
    }
    put_u16(w, n);
}

/* A list is in the order of keys, each once: it is searched by halves. */
static enum err get_listed(struct reader *r, struct batch_list *ret)
{
    struct batch_list list;
    struct batch_item m;
    struct bytes last = {0};

    TRY(batch_list_get(r, BATCH_LOOK, 1, true, &list));
    *ret = list;
    while (batch_list_next(&list, &m)) {
        if (tag_is_zero(m.tag) || (last.n != 0 && bytes_compare(last, m.key) >= 0)) {
            return ERR_MALFORMED;
        }
        last = m.key;
    }
    return OK;
}

enum err collect_ask_decode(struct bytes from, struct collect_ask *ret)
{
    struct reader r = {.rest = from};
    struct collect_ask m = {.step = (enum collect_step)get_u8(&r)};

    m.round = get_u64(&r);
    m.gc = get_u32(&r);
    TRY(get_listed(&r, &m.list));
    if (m.step < COLLECT_DRAIN || m.step >= COLLECT_STEPS_END || m.round == 0 ||
        (m.list.n != 0 && !collect_step_lists(m.step) && m.step != COLLECT_DROP)) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}

enum err collect_answer_decode(struct bytes from, enum collect_step step,
                               struct collect_answer *ret)
{
    struct reader r = {.rest = from};
    struct collect_answer m = {.status = (enum err)get_u8(&r)};

    m.gc = get_u32(&r);
    if (m.status != OK && m.status != ERR_BUSY && m.status != ERR_EPOCH &&
        m.status != ERR_ENCLAVE_MEMORY &&
        !(collect_step_resolves(step) &&
          (m.status == COLLECT_WENT_BACK || m.status == COLLECT_FINISHED))) {
        return ERR_MALFORMED;
    }
    m.has_vote = collect_step_resolves(step);
    if (m.has_vote) {
        TRY(get_vote(&r, &m.vote));
    }
    if (collect_step_lists(step)) {
        TRY(batch_list_get(&r, BATCH_STATES, COLLECT_STATES_END, true, &m.list));
    } else {
        TRY(get_listed(&r, &m.list));
        if (m.list.n != 0 && step != COLLECT_DRAIN) {
            return ERR_MALFORMED;
        }
    }
    *ret = m;
    return OK;
}

enum err collect_copy_decode(struct bytes from, struct collect_copy *ret)
{
    struct reader r = {.rest = from};
    struct collect_copy m = {.gc = get_u32(&r)};
    struct reader ahead;

    m.stamp = get_u32(&r);
    m.floor = get_u64(&r);
    ahead = r;
    m.has_vote = get_u16(&ahead) == VOTE_MARK;
    if (m.has_vote) {
        r = ahead;
        TRY(get_vote(&r, &m.vote));
    }
    TRY(get_listed(&r, &m.list));
    if (stamp_is_before(m.stamp, m.gc) || (m.has_vote && (m.list.n == 0 || m.gc == 0))) {
        return ERR_MALFORMED;
    }
    *ret = m;
    return OK;
}
