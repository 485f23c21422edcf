// SPDX-License-Identifier: Apache-2.0
/* The stopwatch that this replica keeps for each lease that it holds. That of an intent also
 * measures how long the intent has stood, because a lease that its commit begins counts from the
 * placement (TXN-30). */
#include "trusted/abd/expiry/abd_stopwatch.h"

#include "trusted/abd/expiry/abd_intent_watch.h"

/* Rounded up, so that no lease is shorter than it says. */
static uint64_t end_after(const struct abd *a, uint64_t ms)
{
    return (a->now_ns + ABD_MS - 1) / ABD_MS + a->expiry.ahead_ms + ms;
}

static uint64_t excess(uint64_t x, uint64_t y)
{
    return x > y ? x - y : 0;
}

void abd_set_date_offset(struct abd *a, int64_t offset_ms)
{
    a->expiry.date_offset_ms = offset_ms;
}

/* EXP-15: how long the write of this value has been on its way at least. */
static uint64_t waited_ms(const struct abd *a, const struct value_head *h)
{
    const uint64_t sent_ms = stopwatch_sent_date(&h->watch);
    const int64_t date_ms = (int64_t)(a->now_ns / ABD_MS) + a->expiry.date_offset_ms;

    if (sent_ms == 0 || a->expiry.date_offset_ms == 0 || date_ms < 0 ||
        abd_has_plant(a, ABD_PLANT_WAIT_UNCOUNTED)) {
        return 0;
    }
    return excess((uint64_t)date_ms, sent_ms);
}

/* The date of an intent is that of the lease which its commit begins. Any other value keeps its
 * date, for a replica that gets the value from this one. */
static struct stopwatch start(const struct abd *a, const struct value_head *h)
{
    const uint64_t wait_ms = waited_ms(a, h);
    uint64_t age_ms = a->expiry.commit_age_ms;
    struct stopwatch w = {0};

    if (h->is_intent) {
        w.heard_ms = intent_watch_pack((struct intent_watch){.age_ms = wait_ms}, end_after(a, 0));
    } else if (h->ttl_ms != 0) {
        w = stopwatch_sent_at(stopwatch_sent_date(&h->watch));
        age_ms = greater(age_ms, lesser(wait_ms, h->ttl_ms));
    }
    w.ends_ms = h->ttl_ms == 0 ? ABD_NEVER : end_after(a, h->ttl_ms) - age_ms;
    return w;
}

/* For any other value than an intent, only lease_lead_ms is set. */
static struct intent_watch unpack(const struct abd *a, const struct value_head *h)
{
    if (h->is_intent) {
        return intent_watch_unpack(h->watch.heard_ms, end_after(a, 0));
    }
    return (struct intent_watch){
        .lease_lead_ms = h->watch.witnesses == 0 ? 0 : excess(h->watch.ends_ms, h->watch.heard_ms)};
}

static void pack(const struct abd *a, struct intent_watch w, struct value_head *h)
{
    if (h->watch.witnesses == 0) {
        h->watch.copy = 0; /* What follows is no date. */
    }
    if (h->is_intent) {
        h->watch.heard_ms = intent_watch_pack(w, end_after(a, 0));
    } else {
        h->watch.heard_ms = h->watch.witnesses == 0 ? 0 : excess(h->watch.ends_ms, w.lease_lead_ms);
    }
}

uint64_t abd_intent_age_ms(const struct abd *a, const struct value_head *intent)
{
    return unpack(a, intent).age_ms;
}

/* The end of a lease that the commit of this intent begins. */
static uint64_t end_after_commit(const struct abd *a, const struct value_head *intent,
                                 uint64_t ttl_ms)
{
    const uint64_t age_ms = abd_has_plant(a, ABD_PLANT_TXN_TTL_LATE) ? 0 : unpack(a, intent).age_ms;

    return excess(end_after(a, ttl_ms), age_ms);
}

uint64_t abd_time_left_after_commit(struct abd *a, struct bytes key, struct tag intent,
                                    uint64_t ttl_ms)
{
    struct value_head h;
    struct tag tag;

    if (store_head(a->store, key, &tag, &h) != OK || tag_compare(tag, intent) != 0) {
        return ttl_ms;
    }
    return lesser(ttl_ms, excess(end_after_commit(a, &h, ttl_ms), abd_timer_now(a)));
}

uint64_t abd_time_left(const struct abd *a, const struct value_head *h)
{
    uint64_t now_ms = abd_timer_now(a);

    return h->watch.ends_ms > now_ms ? h->watch.ends_ms - now_ms : 0;
}

uint64_t abd_timer_after(const struct abd *a, uint64_t now_ns)
{
    return now_ns / ABD_MS + 1 + a->expiry.ahead_ms;
}

uint64_t abd_time_left_at(const struct value_head *h, uint64_t at_ms)
{
    return excess(h->watch.ends_ms, at_ms);
}

uint64_t abd_commit_time_left_at(const struct abd *a, const struct value_head *intent,
                                 uint64_t ttl_ms, uint64_t at_ms)
{
    return lesser(ttl_ms, excess(end_after_commit(a, intent, ttl_ms), at_ms));
}

bool abd_is_due(struct abd *a, struct bytes key, enum hold_rule holds)
{
    struct value_head h;
    struct tag tag;

    return store_head_with(a->store, key, holds, &tag, &h) == OK && abd_time_left(a, &h) == 0 &&
           !abd_has_plant(a, ABD_PLANT_DUE_UNTOLD);
}

uint64_t abd_show_time_left(struct abd *a, struct bytes key)
{
    struct store_entry e;
    struct value_head h = {0};
    uint64_t left_ms;

    if (abd_find(a, key, &e) != OK || (e.headed && store_head(a->store, key, &e.tag, &h) != OK)) {
        return LOOK_TIME_UNKNOWN;
    }
    left_ms = abd_time_left(a, &h);
    left_ms = left_ms == 0 ? 1 : left_ms;
    return left_ms < h.ttl_ms ? left_ms : h.ttl_ms;
}

bool abd_walk_head_is_due(struct abd *a, struct store_walk *w, struct value_head *ret)
{
    return store_walk_head(a->store, w, ret) != OK || ret->is_intent || abd_time_left(a, ret) == 0;
}

bool abd_walk_is_due(struct abd *a, struct store_walk *w)
{
    struct value_head h;

    return w->entry.headed && abd_walk_head_is_due(a, w, &h);
}

static bool find_lease(struct abd *a, struct bytes key, struct tag lease, struct value_head *ret)
{
    struct tag tag;

    return store_head(a->store, key, &tag, ret) == OK && ret->ttl_ms != 0 &&
           tag_compare(value_lease(tag, ret), lease) == 0;
}

uint64_t abd_lease_left(struct abd *a, struct bytes key, struct tag lease)
{
    struct value_head h;
    struct store_entry e;

    if (find_lease(a, key, lease, &h)) {
        return abd_time_left(a, &h);
    }
    return abd_find(a, key, &e) == OK && !e.damaged && tag_compare(e.tag, lease) > 0
               ? PEER_LEFT_REPLACED
               : PEER_LEFT_UNKNOWN;
}

/* Returns true if the stopwatch of `h` is one that has already run for the value that is held. */
static bool continue_stopwatch(struct abd *a, const struct store_write *w, struct value_head *h,
                               bool *ret_is_known)
{
    const struct tag lease = value_lease(w->tag, h);
    struct value_head held;
    struct tag held_tag;

    /* A plain put always begins a lease of its own. */
    if (h->ttl_ms == 0 || !tag_may_be_of_rmw(w->tag) ||
        store_head_with(a->store, w->key, w->holds, &held_tag, &held) != OK) {
        return false;
    }
    if (held.ttl_ms != 0 && tag_compare(value_lease(held_tag, &held), lease) == 0) { /* EXP-5 */
        h->watch = held.watch;
        pack(a, (struct intent_watch){.lease_lead_ms = unpack(a, &held).lease_lead_ms}, h);
        *ret_is_known = abd_time_left(a, h) != 0 && !abd_has_plant(a, ABD_PLANT_LEASE_RESTARTS);
        return !abd_has_plant(a, ABD_PLANT_LEASE_RESTARTS);
    }
    if (held.is_intent && tag_compare(tag_after(held_tag, 1), lease) == 0) { /* TXN-30 */
        h->watch = held.watch;
        h->watch.ends_ms = end_after_commit(a, &held, h->ttl_ms);
        pack(a, (struct intent_watch){.lease_lead_ms = unpack(a, &held).age_lead_ms}, h);
        return true;
    }
    return false;
}

/* A journal records the passing of time only while a timer runs (DUR-21). */
static void note_intent(struct abd *a, struct bytes value)
{
    struct txn_step step;
    uint64_t end_ms;

    txn_step_decode(value_body(true, value), &step);
    end_ms = end_after(a, lesser(step.ttl_ms, INTENT_AGE_MS_MAX));
    if (step.ttl_ms != 0 && end_ms > a->expiry.intents_end_ms) {
        a->expiry.intents_end_ms = end_ms;
    }
}

/* The timers as durations, which mean the same on every clock. */
static struct stopwatch export_stopwatch(const struct abd *a, const struct value_head *h)
{
    struct stopwatch w = {.ends_ms = abd_time_left(a, h)};

    if (!abd_has_plant(a, ABD_PLANT_TXN_AGE_UNCOPIED)) {
        w.heard_ms = excess(unpack(a, h).age_ms, 1); /* The age was rounded up. */
    }
    return w;
}

/* Only the timers are recorded. The head of an intent would not parse without the intent, and
 * neither would one in which nothing is set. */
static void tell_disk(const struct abd *a, struct bytes key, struct tag tag,
                      const struct value_head *own)
{
    const struct value_head h = {.watch = export_stopwatch(a, own),
                                 .since = own->since,
                                 .ttl_ms = own->ttl_ms,
                                 .undone = own->ttl_ms == 0};
    uint8_t head[VALUE_HEAD_LEN];

    if (a->disk != NULL && !abd_has_plant(a, ABD_PLANT_COPIED_TIME_UNRECORDED)) {
        value_head_encode(&h, head);
        a->disk->timer_set(a->disk_ctx, &(struct copy_entry){.tag = tag,
                                                             .headed = true,
                                                             .key = key,
                                                             .value = {head, sizeof(head)}});
    }
}

void abd_log_timer(struct abd *a, struct bytes key)
{
    struct value_head h;
    struct tag tag;

    if (store_head_with(a->store, key, HOLDS_BYPASSED, &tag, &h) == OK && h.ttl_ms != 0) {
        tell_disk(a, key, tag, &h);
    }
}

enum err abd_keep_headed(struct abd *a, struct store_write *w)
{
    struct value_head h = value_head_decode(w->value.p);
    const bool has_waited = waited_ms(a, &h) != 0;
    bool is_known = false; /* to the reaper */

    if (!continue_stopwatch(a, w, &h, &is_known) &&
        (!abd_has_plant(a, ABD_PLANT_FOREIGN_STOPWATCH) || h.watch.ends_ms == 0)) {
        h.watch = start(a, &h); /* EXP-1 */
    }
    TRY(store_write_headed(a->store, w, &h));
    if (w->applied && !is_known) {
        abd_timer_add(a, w->key, w->tag, &h, abd_key_size(w->key, w->value.n));
    }
    if (w->applied && has_waited && w->is_logged) {
        a->expiry.has_unlogged_wait = true; /* The record of its commit may still be to come. */
    } else if (w->applied && has_waited) {
        tell_disk(a, w->key, w->tag, &h); /* A replay knows no date. */
    }
    if (h.is_intent) {
        note_intent(a, w->value);
    }
    return OK;
}

/* If the value does not open, the store marks it, and its repair starts the stopwatch anew. */
static void save(struct abd *a, struct bytes key, const struct value_head *h)
{
    struct store_entry e;

    if (store_set_stopwatch(a->store, key, h) == OK &&
        store_find_with(a->store, key, HOLDS_BYPASSED, &e) == OK) {
        abd_timer_add(a, key, e.tag, h, abd_key_size(key, e.value_len));
    }
}

void abd_restart_stopwatch(struct abd *a, struct bytes key)
{
    struct value_head h;
    struct tag tag;

    if (store_head_with(a->store, key, HOLDS_BYPASSED, &tag, &h) == OK) {
        h.watch = start(a, &h);
        save(a, key, &h);
    }
}

/* By how much the timers that a page or a journal has `said` for the value `tag` are ahead of those
 * here, which go to *ret_held and *ret_tag. Both leads are zero if there is nothing to compare. */
static struct intent_watch find_leads(struct abd *a, struct bytes key, struct tag tag,
                                      const struct value_head *said, struct value_head *ret_held,
                                      struct tag *ret_tag)
{
    struct intent_watch leads = {0};

    if (store_head(a->store, key, ret_tag, ret_held) != OK) {
        return leads;
    }
    if (ret_held->ttl_ms != 0 && said->watch.ends_ms < abd_time_left(a, ret_held) &&
        tag_compare(value_lease(*ret_tag, ret_held), value_lease(tag, said)) == 0) {
        leads.lease_lead_ms = excess(ret_held->watch.ends_ms, end_after(a, said->watch.ends_ms));
    }
    if (ret_held->is_intent && tag_compare(*ret_tag, tag) == 0) {
        leads.age_lead_ms = excess(said->watch.heard_ms, unpack(a, ret_held).age_ms);
    }
    return leads;
}

static bool has_lead(struct intent_watch leads)
{
    return leads.lease_lead_ms != 0 || leads.age_lead_ms != 0;
}

/* Moves the timers ahead by these leads, and forgets the witnesses. */
static void catch_up(const struct abd *a, struct intent_watch leads, struct value_head *h)
{
    const uint64_t age_ms = unpack(a, h).age_ms + lesser(leads.age_lead_ms, INTENT_AGE_MS_MAX);

    h->watch = (struct stopwatch){.ends_ms = h->watch.ends_ms - leads.lease_lead_ms};
    pack(a, (struct intent_watch){.age_ms = age_ms}, h);
}

void abd_shorten_timer(struct abd *a, struct bytes key, struct tag tag,
                       const uint8_t head[static VALUE_HEAD_LEN])
{
    const struct value_head said = value_head_decode(head);
    struct value_head h;
    struct tag held_tag;
    const struct intent_watch leads = find_leads(a, key, tag, &said, &h, &held_tag);

    if (has_lead(leads)) {
        catch_up(a, leads, &h);
        save(a, key, &h);
    }
}

/* The ticket stands at the end of an intent. Of one that does not fit into `room`, only that end is
 * read, so that a commit validates a long value as cheaply as a short one (TXN-3). */
static void show_ticket(struct abd *a, struct bytes key, bool is_read, struct mbytes room,
                        struct store_entry e, struct look_item *ret)
{
    uint8_t step[TXN_PLACE_LEN];
    const bool fits = e.value_len <= room.n;
    const struct mbytes to =
        fits ? (struct mbytes){room.p, e.value_len} : (struct mbytes){step, sizeof(step)};
    struct txn_notice notice;

    if (is_read || store_tail(a->store, key, to) == OK) {
        txn_notice_get(&(struct reader){.rest = txn_intent_notice((struct bytes){to.p, to.n})},
                       &notice);
        *ret = (struct look_item){.state = LOOK_INTENT, .tag.ts = notice.ticket};
    }
}

/* EXP-4, TXN-1, TXN-7 */
uint32_t abd_show_headed(struct abd *a, const struct store_burst *keys, uint32_t i,
                         struct mbytes room, struct store_entry e, struct look_item *ret)
{
    const bool values = keys->with_values;
    const struct bytes value = {room.p, e.value_len};
    struct value_head h;

    *ret = (struct look_item){.state = LOOK_ASK};
    if (values) {
        h = value_head_decode(value.p);
    } else if (store_burst_head(a->store, keys, i, &h) != OK) {
        return 0;
    }
    if (h.is_intent) {
        show_ticket(a, keys->keys[i], values, room, e, ret);
        return 0;
    }
    if (abd_time_left(a, &h) == 0 && (values || !abd_has_plant(a, ABD_PLANT_DUE_UNTOLD))) {
        return 0;
    }
    e.tag = tag_before(e.tag, h.undone);
    *ret = (struct look_item){.state = LOOK_LIVE,
                              .kind = h.kind,
                              .tag = e.tag,
                              .left_ms = lesser(abd_time_left(a, &h), h.ttl_ms)};
    if (!values) {
        return 0;
    }
    memmove(room.p, value.p + VALUE_HEAD_LEN, value.n - VALUE_HEAD_LEN);
    return e.value_len - VALUE_HEAD_LEN;
}

/* ---- EXP-6: copying ---- */

uint16_t abd_copy_number(struct abd *a)
{
    return ++a->expiry.copies;
}

void abd_copy_out_head(const struct abd *a, uint8_t head[static VALUE_HEAD_LEN])
{
    struct value_head h = value_head_decode(head);

    h.watch = export_stopwatch(a, &h);
    value_head_encode(&h, head);
}

void abd_copy_in_timer(struct abd *a, const struct abd_copied *m)
{
    const struct value_head sent = value_head_decode(m->value.p);
    struct intent_watch leads;
    struct value_head h;
    struct tag tag;

    if (m->witness == 0 || abd_has_plant(a, ABD_PLANT_COPY_RESTARTS)) {
        return;
    }
    leads = find_leads(a, m->key, m->tag, &sent, &h, &tag);
    if (!has_lead(leads)) {
        return;
    }
    if (h.watch.copy == m->copy && h.watch.witnesses != 0) {
        leads.lease_lead_ms = lesser(leads.lease_lead_ms, unpack(a, &h).lease_lead_ms);
        leads.age_lead_ms = lesser(leads.age_lead_ms, unpack(a, &h).age_lead_ms);
    } else {
        h.watch.copy = m->copy;
        h.watch.witnesses = 0;
    }
    h.watch.witnesses |= m->witness;
    if (abd_set_n(h.watch.witnesses) >= m->witnesses_needed ||
        abd_has_plant(a, ABD_PLANT_COPY_ONE_WITNESS)) {
        catch_up(a, leads, &h);
        tell_disk(a, m->key, tag, &h);
    } else {
        leads.age_ms = unpack(a, &h).age_ms;
        pack(a, leads, &h);
    }
    save(a, m->key, &h);
}

void abd_take_time_left(struct abd *a, struct bytes key, struct tag lease, uint64_t left_ms)
{
    struct intent_watch leads = {0};
    struct value_head h;
    struct tag tag;

    if (store_head(a->store, key, &tag, &h) != OK || h.ttl_ms == 0 ||
        tag_compare(value_lease(tag, &h), lease) != 0) {
        return;
    }
    leads.lease_lead_ms = excess(h.watch.ends_ms, end_after(a, left_ms));
    if (has_lead(leads)) {
        catch_up(a, leads, &h);
        tell_disk(a, key, tag, &h);
        save(a, key, &h);
    }
}

enum err abd_copy_in_headed(struct abd *a, const struct abd_copied *m, bool *ret_applied)
{
    struct store_write w = {.tag = m->tag, .key = m->key, .value = m->value, .form = VALUE_HEADED};

    TRY(abd_keep_headed(a, &w));
    *ret_applied = w.applied;
    abd_copy_in_timer(a, m);
    return OK;
}
