// SPDX-License-Identifier: Apache-2.0
/* Notes as other replicas see them: answers to claims and verdicts, and pages for new members. */
#include "common/check.h"
#include "trusted/abd/gc/abd_listed.h"
#include "trusted/abd/once/abd_plan.h"

const struct abd_note *abd_commit_parent_note(const struct abd *a, struct bytes data)
{
    struct reader rest = {.rest = data};
    const struct write_name own = commit_name_get(&rest);
    struct reader names = commit_ancestors_read(commit_ancestors_take(&rest.rest));
    const struct write_name name = commit_name_get(&names), derived = commit_note_name(&name);
    const struct abd_note *n = names.failed || !is_named(&own)
                                   ? NULL
                                   : notes_find(&a->once.notes, &derived, abd_commit_key(a));

    return n != NULL && is_accepted_commit(n) ? n : NULL;
}

/* LOST (ABD-20), HELD. */
static enum err describe(struct abd *a, const struct abd_note *n, enum hold_rule holds,
                         struct write_note *ret, struct tag *ret_held)
{
    struct store_entry e;

    TRY(abd_find_with(a, note_key(n), holds, &e));
    *ret_held = e.tag;
    ret->name = n->name;
    ret->plan = n->plan;
    ret->passed = n->is_durable ? n->plan.tag : n->passed; /* STG-13 */
    ret->is_collected = !n->is_hearsay && tag_compare(e.tag, n->passed) < 0;
    ret->follows_parent = false;
    ret->key = (struct bytes){0};
    ret->data = (struct bytes){n->data, n->data_len};
    return OK;
}

enum err abd_promise(struct abd *a, const struct write_name *name, struct bytes key,
                     struct write_note *ret, struct tag *ret_held)
{
    uint32_t promised = name->end_ms <= a->once.clock.agreed ? CLAIM_LATE : 0;
    struct abd_note *n;

    if (name->end_ms <= a->once.clock.ended) {
        return ERR_TIMEOUT;
    }
    TRY(notes_need(&a->once.notes, name, key, (uint32_t)a->config.epoch, false, &n));
    promised = n->name.claim > promised ? n->name.claim : promised;
    if (name->claim <= promised) {
        ret->name.claim = promised;
        return ERR_MISMATCH;
    }
    n->name.claim = name->claim;
    n->is_urgent = false;
    n->age = 0;
    abd_note_changed(a, n);
    TRY(describe(a, n, HOLDS_RESPECTED, ret, ret_held));
    if (name->end_ms <= a->once.clock.barred && n->plan.claim < CLAIM_LATE) { /* ONCE-11 */
        ret->plan = (struct write_plan){.kind = PLAN_NOTHING, .claim = CLAIM_LATE};
        ret->data.n = 0;
    }
    return OK;
}

void abd_on_claim(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct write_note note = {0};
    struct writer w = {0};
    struct tag held = {0};
    enum err err = abd_promise(a, &in->ask->name, in->ask->key, &note, &held);

    if (err == ERR_MISMATCH) {
        out->answer = (struct peer_answer){
            .kind = PEER_INSTANCE, .instance = PEER_OUTBID, .ballot = note.name.claim};
        return;
    }
    w.to.n = note_len(&note);
    w.to.p = err == OK ? abd_alloc(a, w.to.n, out) : NULL;
    if (w.to.p == NULL) {
        abd_refuse(out, err == OK ? ERR_ENCLAVE_MEMORY : err);
        return;
    }
    put_note(&w, &note);
    abd_lend(a, w.to.p, w.to.n);
    out->answer = (struct peer_answer){.kind = PEER_NOTE, .tag = held, .value = {w.to.p, w.len}};
}

void abd_note_verdict(struct abd *a, struct abd_note *n, const struct write_plan *verdict,
                      uint8_t accepted)
{
    if (n != NULL && (verdict->kind >= PLAN_REFUSED || is_commit_key(note_key(n))) &&
        !is_convoy(&n->name) &&
        (abd_is_quorum(a->quorum, accepted) || abd_has_plant(a, ABD_PLANT_ACCEPTED_IS_DECIDED))) {
        n->fate = FATE_DECIDED;
    }
}

void abd_on_verdict(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct write_note m;
    enum err err = ERR_MALFORMED;

    if (note_decode(in->ask->value, &m) == OK && m.plan.kind >= PLAN_NOTHING) {
        err = abd_plan_accept(a, &m.name, in->ask->key, &m.plan, m.data);
    }
    if (err == OK) { /* A coordinator accepts its verdict before it sends it. */
        abd_note_verdict(a, notes_find(&a->once.notes, &m.name, in->ask->key), &m.plan,
                         a->self_bit | abd_bit(in->peer));
    }
    out->answer = (struct peer_answer){.kind = err == OK ? PEER_APPLIED : PEER_REFUSED, .err = err};
}

/* ---- copies (ONCE-12) ---- */

enum { PAGE_HEAD_LEN = CLOCK_MARKS_LEN + 8, PAGE_LANES = 1024 };

void abd_log_commit_note(struct abd *a, struct write_note *m, bool may_wait)
{
    uint8_t head[PAGE_HEAD_LEN + NOTE_HEAD_LEN + TXN_RECORD_KEY_LEN];
    struct writer w = {.to = {head, sizeof(head)}};
    const struct clock_marks marks = abd_clock_marks(a);

    if (a->disk == NULL || !abd_level_has_stages(a)) {
        return;
    }
    put_clock_marks(&w, &marks);
    put_u64(&w, 0);
    if (m != NULL) {
        CHECK(is_commit_key(m->key));
        put_note_head(&w, m);
    }
    a->disk->commit(a->disk_ctx, DISK_NOTES, (struct bytes){head, w.len},
                    m != NULL ? m->data : (struct bytes){0}, may_wait);
}

void abd_log_commit_plan(struct abd *a, const struct abd_note *n)
{
    if ((n->plan.claim != 0 || is_convoy(&n->name)) && is_commit_key(note_key(n))) {
        abd_log_commit_note(a,
                            &(struct write_note){.name = n->name,
                                                 .key = note_key(n),
                                                 .plan = n->plan,
                                                 .data = {n->data, n->data_len}},
                            false);
    }
}

/* What began in this configuration is at a majority of this configuration. The note of a
 * convoy also speaks for the earlier ones of its lane (RMW-25). */
static bool is_copied(const struct abd *a, const struct abd_note *n)
{
    return (n->epoch != a->config.epoch || is_convoy(&n->name)) &&
           !abd_has_plant(a, ABD_PLANT_NOTES_UNCOPIED);
}

struct abd_notes_page abd_notes_page(const struct abd *a, uint64_t after, size_t room)
{
    struct abd_notes_page page = {.after = after, .end = after, .bytes = PAGE_HEAD_LEN};

    for (int i = 0; i < PAGE_LANES && !page.is_last; i++) {
        const struct abd_note *n = notes_next_lane(&a->once.notes, &after);
        size_t bytes = page.bytes;

        page.is_last = n == NULL;
        for (; n != NULL; n = notes_next_in_lane(n)) {
            bytes += is_copied(a, n) ? (size_t)NOTE_HEAD_LEN + n->key_len + n->data_len : 0;
        }
        if (bytes > room && page.bytes > PAGE_HEAD_LEN) {
            break;
        }
        page.bytes = bytes;
        page.end = after;
    }
    return page;
}

enum err abd_notes_export(struct abd *a, const struct abd_notes_page *page, struct writer *w)
{
    const struct clock_marks marks = abd_clock_marks(a);

    put_clock_marks(w, &marks);
    put_u64(w, page->end);
    for (uint64_t at = page->after; at != page->end;) {
        for (const struct abd_note *n = notes_next_lane(&a->once.notes, &at); n != NULL;
             n = notes_next_in_lane(n)) {
            struct write_note m;
            struct tag held;

            if (is_copied(a, n)) {
                TRY(describe(a, n, HOLDS_BYPASSED, &m, &held));
                m.key = note_key(n);
                m.follows_parent =
                    is_commit_note(&n->name, m.key) &&
                    abd_commit_parent_note(a, (struct bytes){n->data, n->data_len}) != NULL;
                put_note(w, &m);
            }
        }
    }
    CHECK(!w->failed);
    return OK;
}

/* SPC-7: a return records the commits that others have accepted. It may use the space that is
 * left for deletions. */
static bool fits_journal(const struct abd *a, const struct write_note *m)
{
    const struct store_write w = {.key = m->key, .value.n = m->data.n, .form = VALUE_TOMBSTONE};

    return a->disk == NULL || !is_commit_key(m->key) || store_allows(a->store, &w) ||
           abd_has_plant(a, ABD_PLANT_NOTES_IGNORE_SPACE);
}

static enum err import_plan(struct abd *a, struct abd_note *n, const struct write_note *m)
{
    struct mbytes copy = {.n = m->data.n};

    if (plan_compare(&m->plan, &n->plan) < (m->plan.has_data && !n->plan.has_data ? 0 : 1)) {
        return OK;
    }
    if (!fits_journal(a, m)) {
        return ERR_HOST_MEMORY;
    }
    if (copy.n != 0) {
        copy.p = heap_alloc(a->heap, copy.n);
        if (copy.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        memcpy(copy.p, m->data.p, copy.n);
    }
    abd_plan_set(a, n, &m->plan, copy, copy.n);
    return OK;
}

/* Of two tags the later attempt's counts. A value that stands here keeps its name until then. */
static enum err import_passed(struct abd *a, struct abd_note *n, const struct write_note *m)
{
    struct store_entry e;

    if (tag_is_zero(m->passed) || (!n->is_hearsay && plan_leads_to(&n->plan, n->passed)) ||
        (tag_compare(m->passed, n->passed) <= 0 && !plan_leads_to(&n->plan, m->passed))) {
        return OK;
    }
    TRY(abd_find(a, m->key, &e));
    if (n->is_unconfirmed && tag_compare(e.tag, n->passed) == 0) {
        return OK;
    }
    n->is_hearsay = !m->is_collected && tag_compare(e.tag, m->passed) < 0 &&
                    !abd_gc_is_dead(a, m->key, m->passed);
    notes_set_passed(&a->once.notes, n, m->passed, true);
    return OK;
}

static enum err import_note(struct abd *a, const struct write_note *m)
{
    const bool is_commit = is_commit_note(&m->name, m->key);
    struct abd_note *n;
    enum err err;

    /* STG-14: only a return decides on the commits that others have accepted. One that is known to
     * be decided outlasts its name. */
    if ((is_commit && !a->once.stages.are_paused) ||
        (m->name.end_ms <= a->once.clock.ended && !(is_commit && m->plan.claim != 0))) {
        return OK;
    }
    /* STG-64: the sender may fail before it has sent the parent's note. */
    if (m->follows_parent && m->name.end_ms > a->once.clock.ended &&
        abd_commit_parent_note(a, m->data) == NULL) {
        a->once.stages.notes_put_off++;
        return OK;
    }
    err = notes_need(&a->once.notes, &m->name, m->key, 0, false, &n);
    if (err != OK) {
        return err == ERR_REPLAY ? OK : err;
    }
    n->name.claim = m->name.claim > n->name.claim ? m->name.claim : n->name.claim;
    TRY(import_plan(a, n, m));
    TRY(import_passed(a, n, m));
    abd_note_changed(a, n);
    return OK;
}

uint64_t abd_notes_put_off(const struct abd *a)
{
    return a->once.stages.notes_put_off;
}

enum err abd_notes_import(struct abd *a, struct bytes page, uint64_t *ret_end)
{
    struct reader r = {.rest = page};
    struct clock_marks marks;

    get_clock_marks(&r, &marks);
    *ret_end = get_u64(&r);
    if (r.failed) {
        return ERR_MALFORMED;
    }
    abd_clock_import(a, &marks);
    /* The verdicts of names that have ended are not copied. */
    abd_log_commit_note(a, NULL, false);
    while (r.rest.n != 0) {
        struct write_note m;

        get_note(&r, &m);
        if (r.failed || m.key.n == 0) {
            return ERR_MALFORMED;
        }
        TRY(import_note(a, &m));
    }
    return OK;
}
