// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-15: a sender's ledgers, from the creation of their leases to the deletion of their keys. It
 * has one for each tunnel, prefix of its rules and part of the store that its steps use. So a
 * ledger needs no further rights, and does not keep a commit from being staged (STG-1).
 */
#include "common/arithmetic.h"
#include "gateway/engine/blocking/blocking.h"
#include "gateway/forward/internal.h"

enum {
    LEASE_TIMES = 12, /* of the engine's lease_ms: two minutes, which outlast a stall (GW-57) */
    /* A renewal would fail the commits that are under way, so a ledger is replaced instead. Its
     * successor is created after the first of these parts of its life, and it takes no new steps
     * after the second. */
    SUCCESSOR_SHARE = 4,
    USABLE_SHARE = 2,
    RETRY_MS = 1000, /* after a lease was refused */
    SLOTS_MIN = 8,
    PLACEMENT_TRIES = 8 * SLOTS_N,
    RIGHTS = ACCESS_READ | ACCESS_WRITE,
};

uint64_t lease_life_ms(const struct forwarding *f)
{
    return LEASE_TIMES * f->engine->lease_ms;
}

static uint64_t age_ms(const struct lease_ledger *l)
{
    const struct forwarding *f = l->forwarding;

    return (f->engine->now_us - l->created_us) / 1000;
}

/* ---- requests ---- */

void lease_send(struct lease_ledger *l, struct ledger_ask *a, const struct avo_request *request,
                void (*done)(struct ask *a, const struct avo_result *result))
{
    struct forwarding *f = l->forwarding;

    a->ledger = l;
    a->ask = (struct ask){.done = done, .since_ms = l->since_ms, .request = *request};
    if (request->key == NULL) {
        a->ask.request.key = l->ledger.lease_key;
    }
    a->ask.request.key_len = l->ledger.key_len;
    l->awaited++;
    f->user->references++;
    STAILQ_INSERT_TAIL(&f->user->asks, &a->ask, link);
}

struct lease_ledger *lease_note_answer(struct ask *a)
{
    struct lease_ledger *l = ((struct ledger_ask *)a)->ledger;

    l->awaited--;
    l->forwarding->user->references--;
    if (l->tunnel != NULL) {
        tunnel_wake(&l->tunnel->tunnel);
    }
    return l;
}

bool lease_take_slot_asks(struct lease_ledger *l)
{
    const uint32_t n = ledger_slots_n(&l->ledger);

    if (l->slot_asks != NULL || n == 0) {
        return true;
    }
    l->slot_asks = memory_take(&l->memory, n * sizeof(*l->slot_asks));
    for (uint32_t i = 0; l->slot_asks != NULL && i < n; i++) {
        l->slot_asks[i] = (struct slot_ask){.entries.memory = &l->memory};
        (void)ledger_slot_key(&l->ledger, ledger_slot(&l->ledger, i)->serial, l->slot_asks[i].key);
    }
    return l->slot_asks != NULL;
}

/* ---- the end ---- */

void lease_free(struct lease_ledger *l)
{
    struct forwarding *f = l->forwarding;
    const uint32_t n = ledger_slots_n(&l->ledger);

    for (uint32_t i = 0; l->slot_asks != NULL && i < n; i++) {
        buffer_clear(&l->slot_asks[i].entries);
    }
    memory_give(&l->memory, l->slot_asks, n * sizeof(*l->slot_asks));
    buffer_clear(&l->ledger.slots);
    CHECK(l->memory.used == 0);
    f->user->references -= l->awaited;
    LIST_REMOVE(l, link);
    memory_give(&f->engine->memory, l, sizeof(*l));
}

static void on_deleted(struct ask *a, const struct avo_result *result)
{
    struct lease_ledger *l = lease_note_answer(a);

    (void)result; /* The lease expires, and the scrub then frees the slots (OBJ-8). */
    if (l->awaited == 0) {
        lease_free(l);
    }
}

void lease_delete(struct lease_ledger *l)
{
    CHECK(l->awaited == 0 && l->steps_n == 0);
    if (planted(l->forwarding->engine->plants, GATEWAY_PLANT_RERUNS_UNCLOSED)) {
        lease_free(l);
        return;
    }
    LIST_REMOVE(l, link);
    LIST_INSERT_HEAD(&l->forwarding->ended_ledgers, l, link);
    l->tunnel = NULL;
    l->since_ms = l->forwarding->engine->now_ms;
    lease_send(l, &l->lease_ask, &(struct avo_request){.op = AVO_DELETE}, on_deleted);
    for (uint32_t i = 0; i < ledger_slots_n(&l->ledger); i++) {
        if (ledger_slot(&l->ledger, i)->number != 0 && lease_take_slot_asks(l)) {
            lease_send(l, &l->slot_asks[i].ask,
                       &(struct avo_request){.op = AVO_DELETE, .key = l->slot_asks[i].key},
                       on_deleted);
        }
    }
}

static bool takes_steps(const struct lease_ledger *l)
{
    return l->state == LEDGER_OPEN && !l->has_successor &&
           age_ms(l) < lease_life_ms(l->forwarding) / USABLE_SHARE;
}

void leases_drop_unused(struct outgoing *o)
{
    for (struct lease_ledger *l = LIST_FIRST(&o->ledgers), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        if (l->state == LEDGER_CREATING || l->steps_n > 0 || takes_steps(l)) {
            continue;
        }
        if (l->is_announced) {
            const size_t at = tunnel_begin_record(&o->tunnel, RECORD_LEDGER_END);

            append_u32(&o->tunnel.log, l->ledger.id);
            tunnel_end_record(&o->tunnel, at);
        }
        lease_delete(l);
    }
}

/* ---- the beginning ---- */

static bool has_home(const struct lease_ledger *l, struct ledger_home home)
{
    return l->home.rule == home.rule && l->home.part == home.part;
}

static void on_created(struct ask *a, const struct avo_result *result)
{
    struct lease_ledger *l = lease_note_answer(a);
    struct forwarding *f = l->forwarding;
    bool is_first = true;

    if (result->status != AVO_OK) {
        f->create_at_ms = f->engine->now_ms + RETRY_MS;
        lease_free(l);
        return;
    }
    l->state = LEDGER_OPEN;
    l->ledger.version = result->version;
    for (struct lease_ledger *old = LIST_NEXT(l, link); old != NULL; old = LIST_NEXT(old, link)) {
        is_first &= !has_home(old, l->home);
        old->has_successor |= has_home(old, l->home);
    }
    if (is_first) {
        blocking_note_executor(f->engine);
    }
}

/* Prefers the shortest prefix of the step's first key. Returns false if the user has no prefix
 * under which it may both read and write. */
static bool find_home(const struct user *u, const struct call *c, struct ledger_home *ret)
{
    const struct bytes key = c->uses_n > 0 ? key_in_store(c->uses[0].key) : word_of("");
    size_t best = SIZE_MAX;

    *ret = (struct ledger_home){.part = key.n > 0 ? partitioning_part_of(&u->parts, key) : 0};
    for (uint32_t rule = 0; rule < u->copied.access.rules_n; rule++) {
        const struct bytes prefix = rule_prefix(&u->copied.access, rule);
        const size_t rank = prefix.n + (key_space_has_prefix(key, prefix) ? 0 : KEY_MAX);

        if (rank < best && access_lacks_key(&u->copied.access, RIGHTS, prefix) == 0) {
            best = rank;
            ret->rule = rule;
        }
    }
    return u->copied.access.rules_n == 0 || best != SIZE_MAX;
}

/* The owner is the prefix and a zero byte, so only clients with rights on the whole prefix reach
 * the ledger. A nonce behind that selects the part, unless the prefix has a hash tag. */
static void name_lease(struct lease_ledger *l)
{
    struct forwarding *f = l->forwarding;
    const struct bytes prefix = rule_prefix(&f->user->copied.access, l->home.rule);
    const uint64_t id = forwarding_draw(f) | 1;
    uint8_t owner[LEDGER_OWNER_MAX] = {0};

    bytes_copy(owner, prefix);
    for (uint32_t nonce = 0; nonce < PLACEMENT_TRIES; nonce++) {
        size_t n = prefix.n + 1;

        for (uint32_t rest = nonce; rest > 0; rest /= 10) {
            owner[n++] = (uint8_t)('0' + rest % 10);
        }
        l->ledger.key_len = owned_key(KEY_SPACE_PAGES, (struct bytes){owner, n}, id,
                                      PAGE_SERIAL_LEASE, l->ledger.lease_key)
                                .n;
        if (partitioning_part_of(&f->user->parts, ledger_lease_key(&l->ledger)) == l->home.part) {
            return;
        }
    }
}

static void create(struct outgoing *o, struct ledger_home home)
{
    struct forwarding *f = o->tunnel.forwarding;
    struct engine *e = f->engine;
    struct lease_ledger *l =
        e->now_ms >= f->create_at_ms ? memory_take(&e->memory, sizeof(*l)) : NULL;

    if (l == NULL) {
        return;
    }
    *l = (struct lease_ledger){.ledger.id = ++o->ledgers_made,
                               .forwarding = f,
                               .tunnel = o,
                               .memory = {.allocator = &e->allocator, .limit = SIZE_MAX},
                               .home = home,
                               .created_us = e->now_us,
                               .since_ms = e->now_ms};
    l->ledger.slots.memory = &l->memory;
    e->relay_driver->draw_secret(l->ledger.secret);
    name_lease(l);
    LIST_INSERT_HEAD(&o->ledgers, l, link);
    lease_send(l, &l->lease_ask,
               &(struct avo_request){.op = AVO_PUT,
                                     .kind = (enum avo_kind)PAGE_KIND_GUARDED,
                                     .ttl_ms = lease_life_ms(f)},
               on_created);
}

static struct lease_ledger *next_at(struct lease_ledger *l, struct ledger_home home)
{
    while (l != NULL && !has_home(l, home)) {
        l = LIST_NEXT(l, link);
    }
    return l;
}

struct lease_ledger *leases_find_for_step(struct outgoing *o, const struct call *c)
{
    const struct forwarding *f = o->tunnel.forwarding;
    struct lease_ledger *newest;
    struct ledger_home home;

    if (!find_home(f->user, c, &home)) {
        return NULL;
    }
    newest = next_at(LIST_FIRST(&o->ledgers), home);
    if (newest == NULL ||
        (newest->state == LEDGER_OPEN && age_ms(newest) >= lease_life_ms(f) / SUCCESSOR_SHARE)) {
        create(o, home);
        newest = next_at(LIST_FIRST(&o->ledgers), home);
    }
    for (struct lease_ledger *l = newest; l != NULL; l = next_at(LIST_NEXT(l, link), home)) {
        if (takes_steps(l)) {
            return l;
        }
    }
    return newest != NULL && newest->state == LEDGER_CREATING ? newest : NULL;
}

/* ---- telling the executor ---- */

static void announce(struct lease_ledger *l)
{
    struct tunnel *t = &l->tunnel->tunnel;
    const size_t at = tunnel_begin_record(t, RECORD_LEDGER);

    append_u32(&t->log, l->ledger.id);
    append_field(&t->log, ledger_lease_key(&l->ledger));
    append_u64(&t->log, l->ledger.version.ts);
    append_u32(&t->log, l->ledger.version.writer);
    append_u32(&t->log, l->ledger.version.rmwc);
    buffer_append(&t->log, (struct bytes){l->ledger.secret, sizeof(l->ledger.secret)});
    tunnel_end_record(t, at);
    l->is_announced = true;
}

/* The next serial number whose page lies in the part of the lease. */
static uint32_t next_serial(struct lease_ledger *l)
{
    const struct partitioning *parts = &l->forwarding->user->parts;
    const uint32_t part = partitioning_part_of(parts, ledger_lease_key(&l->ledger));
    uint8_t key[LEDGER_KEY_MAX];

    for (uint32_t i = 0; i < PLACEMENT_TRIES; i++) {
        if (partitioning_part_of(parts, ledger_slot_key(&l->ledger, ++l->last_serial, key)) ==
            part) {
            break;
        }
    }
    return l->last_serial;
}

/* Each slot in use has a step that is not answered yet, or whose reply is being acknowledged by
 * the message that has this record. So the executor needs no more slots than there are steps. */
void lease_add_steps(struct lease_ledger *l, size_t n)
{
    struct tunnel *t = &l->tunnel->tunnel;
    size_t wanted, at;

    l->steps_n += n;
    if (!l->is_announced) {
        announce(l);
    }
    if (ledger_slots_n(&l->ledger) >= lesser(l->steps_n, LEDGER_SLOTS_MAX)) {
        return;
    }
    wanted = lesser(greater(l->steps_n + l->steps_n / 2, SLOTS_MIN), LEDGER_SLOTS_MAX);
    at = tunnel_begin_record(t, RECORD_SLOTS);
    append_u32(&t->log, l->ledger.id);
    while (ledger_slots_n(&l->ledger) < wanted && ledger_add_slot(&l->ledger, next_serial(l))) {
        append_u32(&t->log, l->last_serial);
    }
    tunnel_end_record(t, at);
}

struct lease_ledger *leases_find(const struct outgoing *o, uint32_t id)
{
    struct lease_ledger *l = LIST_FIRST(&o->ledgers);

    while (l != NULL && l->ledger.id != id) {
        l = LIST_NEXT(l, link);
    }
    return l;
}
