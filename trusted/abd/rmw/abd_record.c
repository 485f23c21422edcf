// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/rmw/abd_record.h"

#include "common/siphash.h"

struct abd_acceptor {
    struct record *heads[ABD_RECORD_HEADS];
    struct record *oldest, *newest;
    uint64_t floors[ABD_FLOORS], greatest_floor;
};

/* ---- life ---- */

enum err abd_acceptor_need(struct abd *a)
{
    TRY(abd_memory_init(a));
    if (a->rmw.acceptor == NULL) {
        a->rmw.acceptor = heap_zalloc(a->heap, sizeof(*a->rmw.acceptor));
    }
    return a->rmw.acceptor == NULL ? ERR_ENCLAVE_MEMORY : OK;
}

static void set_value(struct abd *a, struct record *r, uint8_t *value, uint32_t n)
{
    if (r->value != NULL && r->value != r->small) {
        heap_free(a->heap, r->value, r->value_len);
    }
    r->value = value;
    r->value_len = n;
}

static void unlink_age(struct abd_acceptor *q, struct record *r)
{
    *(r->older == NULL ? &q->oldest : &r->older->newer) = r->newer;
    *(r->newer == NULL ? &q->newest : &r->newer->older) = r->older;
}

static void make_newest(struct abd_acceptor *q, struct record *r)
{
    r->older = q->newest;
    r->newer = NULL;
    *(q->newest == NULL ? &q->oldest : &q->newest->newer) = r;
    q->newest = r;
}

static void unlink_record(struct abd *a, struct record *r)
{
    struct record **at = &a->rmw.acceptor->heads[r->hash % ABD_RECORD_HEADS];

    while (*at != r) {
        at = &(*at)->next;
    }
    *at = r->next;
    unlink_age(a->rmw.acceptor, r);
    a->counters.rmw_records--;
}

static void link_record(struct abd *a, struct record *r)
{
    r->next = a->rmw.acceptor->heads[r->hash % ABD_RECORD_HEADS];
    a->rmw.acceptor->heads[r->hash % ABD_RECORD_HEADS] = r;
    make_newest(a->rmw.acceptor, r);
    a->counters.rmw_records++;
}

void record_drop(struct abd *a, struct record *r)
{
    unlink_record(a, r);
    set_value(a, r, NULL, 0);
    heap_free(a->heap, r, sizeof(*r) + r->key_len);
}

void abd_acceptor_drop_all(struct abd *a)
{
    while (a->rmw.acceptor != NULL && a->rmw.acceptor->oldest != NULL) {
        record_drop(a, a->rmw.acceptor->oldest);
    }
}

void abd_acceptor_fini(struct abd *a)
{
    struct abd_acceptor *q = a->rmw.acceptor;

    abd_memory_fini(a);
    if (q == NULL) {
        return;
    }
    abd_acceptor_drop_all(a);
    heap_free(a->heap, q, sizeof(*q));
}

/* ---- records ---- */

/* Keyed, so that nobody outside can aim at one head. */
uint32_t abd_key_hash(const struct abd *a, struct bytes key)
{
    uint8_t seed[SIPHASH_KEY_LEN] = {0};

    memcpy(seed, &a->config.seed, sizeof(a->config.seed));
    return (uint32_t)siphash(seed, key);
}

/* ONCE-8, ONCE-16. The value stays, for an answer may borrow it. */
static void review(const struct abd *a, struct record *r)
{
    if (r->ballot == 0 || !is_named(&r->name)) {
        return;
    }
    if (abd_clock_is_of_former_founding(a, r->name.end_ms)) {
        r->name.lane = 0;
    } else if (abd_plan_is_void(a, &r->name, (struct bytes){r->key, r->key_len}, r->base)) {
        r->ballot = 0;
    }
}

struct record *record_find(const struct abd *a, struct bytes key, uint32_t hash)
{
    struct record *r = a->rmw.acceptor->heads[hash % ABD_RECORD_HEADS];

    while (r != NULL &&
           (r->hash != hash || !bytes_equal((struct bytes){r->key, r->key_len}, key))) {
        r = r->next;
    }
    if (r != NULL) {
        review(a, r);
    }
    return r;
}

void record_withdraw(struct abd *a, struct bytes key, struct tag base, uint64_t ballot)
{
    struct record *r = record_find(a, key, abd_key_hash(a, key));

    if (r != NULL && r->promised == ballot && r->ballot == 0 && tag_compare(r->base, base) == 0) {
        record_drop(a, r);
    }
}

static uint64_t *floor_of(const struct abd *a, uint32_t hash)
{
    return &a->rmw.acceptor->floors[hash / ABD_RECORD_HEADS % a->limits.floors];
}

/* RMW-5: forgets a promise, which lives on as a floor. */
static void fold(const struct abd *a, const struct record *r)
{
    uint64_t *floor = floor_of(a, r->hash);

    *floor = r->promised > *floor ? r->promised : *floor;
    a->rmw.acceptor->greatest_floor = greater(a->rmw.acceptor->greatest_floor, *floor);
}

void abd_acceptor_forget(struct abd *a, struct bytes key, struct tag tag)
{
    struct record *r = a->rmw.acceptor == NULL ? NULL : record_find(a, key, abd_key_hash(a, key));

    if (r != NULL && !abd_has_plant(a, ABD_PLANT_RECORD_SURVIVES)) {
        if (tag_compare(r->base, tag) == 0) {
            fold(a, r); /* the tombstone may come back (COL-8), and with it this instance */
        }
        record_drop(a, r);
    }
}

static bool is_closed(struct abd *a, const struct record *r)
{
    struct store_entry e;

    return abd_find(a, (struct bytes){r->key, r->key_len}, &e) == OK &&
           tag_compare(e.tag, r->base) > 0;
}

/* A record goes when its instance is closed here (RMW-3), or when it holds nothing but a promise.
 */
static bool may_drop(struct abd *a, const struct record *r)
{
    if (is_closed(a, r)) {
        return true;
    }
    if (r->ballot == 0) {
        if (!abd_has_plant(a, ABD_PLANT_PROMISE_FORGOTTEN)) {
            fold(a, r);
        }
        return true;
    }
    return false;
}

/* Some looks at the oldest for each new one: what can go goes, the others stand in line again. */
static void tidy(struct abd *a)
{
    for (uint32_t i = 0;
         i < a->limits.records_tidied && a->counters.rmw_records > a->limits.records_soft; i++) {
        struct record *r = a->rmw.acceptor->oldest;

        review(a, r);
        if (may_drop(a, r)) {
            record_drop(a, r);
        } else {
            unlink_age(a->rmw.acceptor, r);
            make_newest(a->rmw.acceptor, r);
        }
    }
}

static enum err create(struct abd *a, struct bytes key, uint32_t hash, struct tag base,
                       struct record **ret)
{
    struct record *r;

    tidy(a);
    if (a->counters.rmw_records >= a->limits.records_max) {
        return ERR_BUSY;
    }
    r = heap_zalloc(a->heap, sizeof(*r) + key.n);
    if (r == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    r->hash = hash;
    r->base = base;
    r->promised = *floor_of(a, hash);
    r->key_len = (uint16_t)key.n;
    memcpy(r->key, key.p, key.n);
    link_record(a, r);
    *ret = r;
    return OK;
}

enum err record_open(struct abd *a, struct bytes key, uint32_t hash, struct tag base,
                     struct record **ret)
{
    struct record *r = record_find(a, key, hash);

    if (r != NULL && tag_compare(r->base, base) != 0) {
        record_drop(a, r);
        r = NULL;
    }
    if (r == NULL) {
        return create(a, key, hash, base, ret);
    }
    unlink_age(a->rmw.acceptor, r);
    make_newest(a->rmw.acceptor, r);
    *ret = r;
    return OK;
}

static struct abd_rmw_item item_of(const struct record *r)
{
    return (struct abd_rmw_item){.base = r->base,
                                 .op = r->op,
                                 .name = r->name,
                                 .ballot = r->ballot,
                                 .tombstone = r->tombstone,
                                 .headed = r->headed,
                                 .key = {r->key, r->key_len},
                                 .value = {r->value_len == 0 ? NULL : r->value, r->value_len}};
}

static void tell_disk(const struct abd *a, const struct record *r)
{
    if (a->disk != NULL) {
        const struct abd_rmw_item item = item_of(r);

        a->disk->accepted(a->disk_ctx, &item);
    }
}

enum err record_accept(struct abd *a, struct record *r, const struct peer_ask *ask,
                       struct abd_out *out)
{
    struct abd_note *n;
    uint8_t *copy = NULL;

    if (a->disk != NULL &&
        !store_allows(a->store, &(struct store_write){
                                    .key = ask->key, .value = ask->value, .form = FORM_OF(ask)})) {
        return ERR_HOST_MEMORY; /* SPC-5 */
    }
    if (is_named(&ask->name)) {
        TRY(abd_plan_accept_rmw(a, ask, &n));
    }
    if (ask->value.n != 0) {
        copy =
            ask->value.n <= sizeof(r->small) ? r->small : abd_alloc_lasting(a, ask->value.n, out);
        if (copy == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        memcpy(copy, ask->value.p, ask->value.n);
    }
    if (r->ballot != 0 && (r->op.number != ask->op.number || r->op.writer != ask->op.writer)) {
        abd_remember_superseded(a, r->op);
    }
    set_value(a, r, copy, (uint32_t)ask->value.n);
    r->promised = r->ballot = ask->ballot;
    r->op = ask->op;
    r->name = ask->name;
    r->tombstone = ask->tombstone;
    r->headed = ask->headed;
    tell_disk(a, r);
    return OK;
}

bool abd_instance_is_untouched(const struct abd *a, struct bytes key, struct tag base)
{
    const struct record *r;
    uint32_t hash;

    if (a->rmw.acceptor->oldest == NULL &&
        !abd_ballot_is_current(a->rmw.acceptor->greatest_floor, a->config.epoch)) {
        return true;
    }
    hash = abd_key_hash(a, key);
    r = record_find(a, key, hash);
    return r != NULL && tag_compare(r->base, base) == 0
               ? record_is_untouched(a, r)
               : !abd_ballot_is_current(*floor_of(a, hash), a->config.epoch);
}

uint64_t abd_next_ballot(const struct abd *a, struct bytes key, struct tag base, uint64_t outbid)
{
    uint32_t hash = abd_key_hash(a, key);
    const struct record *r = record_find(a, key, hash);
    uint64_t promised =
        r != NULL && tag_compare(r->base, base) == 0 ? r->promised : *floor_of(a, hash);

    uint64_t above = outbid > promised ? outbid : promised;
    uint64_t round;

    if (above >> 32 != a->config.epoch) {
        return abd_first_ballot(a);
    }
    round = ((uint32_t)above >> ABD_PLACE_BITS) + UINT64_C(1);
    return round > a->limits.rounds_max
               ? 0
               : a->config.epoch << 32 | round << ABD_PLACE_BITS | a->config.self;
}

bool abd_accepted_value(struct abd *a, struct bytes key, struct tag *ret_tag, bool *ret_tombstone,
                        struct bytes *ret_value)
{
    const struct record *r =
        a->rmw.acceptor == NULL ? NULL : record_find(a, key, abd_key_hash(a, key));
    struct store_entry e;

    if (r == NULL || r->ballot == 0 || abd_find(a, key, &e) != OK ||
        tag_compare(e.tag, r->base) > 0) {
        return false;
    }
    *ret_tag = abd_successor(r->base, r->op);
    *ret_tombstone = r->tombstone;
    *ret_value = (struct bytes){.p = r->value_len == 0 ? NULL : r->value, .n = r->value_len};
    return true;
}

/* ---- a change of members (RMW-16, RMW-17) ---- */

void abd_acceptor_reconfigure(struct abd *a)
{
    struct abd_acceptor *q = a->rmw.acceptor;

    if (q == NULL) {
        return;
    }
    for (struct record *r = q->oldest; r != NULL; r = r->newer) {
        r->op.owner = RMW_ORPHAN;
    }
    abd_memory_clear(a);
}

void abd_acceptor_move(struct abd *to, struct abd *from, const struct slot_range *slots)
{
    struct record *r = from->rmw.acceptor == NULL ? NULL : from->rmw.acceptor->oldest;

    for (struct record *next; r != NULL; r = next) {
        const struct bytes key = {r->key, r->key_len};

        next = r->newer;
        if (slot_range_has(slots, key)) {
            unlink_record(from, r);
            r->hash = abd_key_hash(to, key);
            link_record(to, r);
        }
    }
}

uint64_t abd_key_class(struct bytes key)
{
    static const uint8_t seed[SIPHASH_KEY_LEN];

    return UINT64_C(1) << siphash(seed, key) % 64;
}

uint64_t abd_leftovers(struct abd *a)
{
    uint64_t classes = 0;

    for (struct record *r = a->rmw.acceptor == NULL ? NULL : a->rmw.acceptor->oldest; r != NULL;
         r = r->newer) {
        review(a, r);
        if (r->ballot != 0 && !abd_ballot_is_current(r->ballot, a->config.epoch) &&
            !is_closed(a, r)) {
            classes |= abd_key_class((struct bytes){r->key, r->key_len});
        }
    }
    return classes;
}

bool abd_rmw_accepted(const struct abd *a, struct bytes key, struct tag base,
                      struct abd_rmw_item *ret)
{
    const struct record *r =
        a->rmw.acceptor == NULL ? NULL : record_find(a, key, abd_key_hash(a, key));

    if (r == NULL || r->ballot == 0 || tag_compare(r->base, base) != 0) {
        return false;
    }
    *ret = item_of(r);
    return true;
}

/* By head, then by key: an order in which records that come and go disturb nobody. */
static bool is_behind(const struct record *r, uint32_t hash, struct bytes key)
{
    return key.n == 0 || bytes_compare((struct bytes){r->key, r->key_len}, key) > 0 ||
           r->hash % ABD_RECORD_HEADS != hash % ABD_RECORD_HEADS;
}

/* RMW-16: a record of the zero tag speaks of a key that is absent, and is dead where the key has
 * been written since. It is not sent then: a tombstone may go while it is on its way, and the dead
 * would decide what follows in the next life of the key. */
static bool follows_absence(const struct abd *a, const struct record *r)
{
    struct store_entry e;

    return r->ballot != 0 && tag_is_zero(r->base) &&
           store_find_with(a->store, (struct bytes){r->key, r->key_len}, HOLDS_BYPASSED, &e) ==
               ERR_NOT_FOUND;
}

bool abd_rmw_absent(const struct abd *a, struct bytes after, struct abd_rmw_item *ret)
{
    uint32_t hash = after.n == 0 ? 0 : abd_key_hash(a, after);
    const struct record *best = NULL;

    if (a->rmw.acceptor == NULL) {
        return false;
    }
    for (uint32_t head = hash % ABD_RECORD_HEADS; head < ABD_RECORD_HEADS && best == NULL; head++) {
        for (const struct record *r = a->rmw.acceptor->heads[head]; r != NULL; r = r->next) {
            struct bytes key = {r->key, r->key_len};

            if (is_behind(r, hash, after) &&
                (best == NULL ||
                 bytes_compare(key, (struct bytes){best->key, best->key_len}) < 0) &&
                follows_absence(a, r)) {
                best = r;
            }
        }
    }
    if (best != NULL) {
        *ret = item_of(best);
    }
    return best != NULL;
}

static bool is_item(struct abd *a, const struct abd_rmw_item *item)
{
    return item->key.n != 0 && item->key.n <= KEY_MAX &&
           value_is_legal(FORM_OF(item), item->value, a->config.value_max) && item->ballot != 0 &&
           item->ballot >> 32 <= a->config.epoch &&
           abd_has_successors(item->base, 1U + item->op.skipped) && abd_is_rmw_id(a, item->op) &&
           abd_tag_plausible(a, item->key, item->base);
}

enum err abd_rmw_import(struct abd *a, const struct abd_rmw_item *item)
{
    uint8_t *copy = NULL;
    struct record *r;
    struct store_entry e;
    int c;

    if (!is_item(a, item)) {
        return ERR_MALFORMED;
    }
    TRY(abd_acceptor_need(a));
    TRY(abd_find(a, item->key, &e));
    c = tag_compare(e.tag, item->base);
    if (c != 0) {
        return c < 0 ? ERR_MISMATCH : OK; /* the key comes first; closed */
    }
    TRY(record_open(a, item->key, abd_key_hash(a, item->key), item->base, &r));
    if (!abd_ballot_outranks(a, item->ballot, r->ballot)) {
        return OK;
    }
    if (item->value.n != 0) {
        copy = heap_alloc(a->heap, item->value.n);
        if (copy == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        memcpy(copy, item->value.p, item->value.n);
    }
    set_value(a, r, copy, (uint32_t)item->value.n);
    r->ballot = item->ballot;
    r->promised = r->promised > item->ballot ? r->promised : item->ballot;
    r->op = item->op; /* RMW-16: its owner may be at work, and ask what became of it */
    if (abd_has_plant(a, ABD_PLANT_COPY_LOSES_NAME)) {
        r->op.owner = RMW_ORPHAN;
    }
    r->tombstone = item->tombstone;
    r->headed = item->headed;
    r->name = item->name;
    tell_disk(a, r);
    return OK;
}
