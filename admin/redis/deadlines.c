// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/deadlines.h"

#include "admin/redis/rewrite.h"
#include "common/binary_heap.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

/* Each entry of a batch may need a SELECT, and all replies must fit into the child's window. */
constexpr size_t BATCH_ENTRIES = CHILD_WINDOW / 2 - 1;
constexpr size_t BATCH_NAME_BYTES = 256 << 10;
constexpr int64_t LEASE_MS = DEADLINES_MARGIN_MS + 15000;
/* Entries that are due within this time are served together. It also covers the difference between
 * this machine's clock and the cluster's timers. */
constexpr int64_t SLACK_MS = 1000;

struct deadline {
    struct hash_node node;            /* first */
    struct deadline *hash;            /* of a field; nullptr for a key */
    struct deadline *next, *previous; /* a ring of a key and its fields */
    int64_t date_ms;
    int64_t due_ms; /* DEADLINES_MARGIN_MS before what is stored, on this machine's clock */
    size_t index;   /* in its queue */
    uint32_t name_len;
    uint16_t source, uncertainty_ms;
    uint8_t tag;
    enum deadline_queue queue;
    bool is_held;
    uint8_t name[] __attribute__((counted_by(name_len)));
};

static struct bytes name_of(const struct deadline *e)
{
    return (struct bytes){e->name, e->name_len};
}

static int64_t now_ms(void)
{
    return (int64_t)clock_wall_ms();
}

/* What turns a date of this machine into one of a key or field. */
static int64_t offset_of(const struct deadlines *d, bool is_field)
{
    return is_field ? d->child->cluster_skew_ms : 0;
}

/* ---- the queues ---- */

static bool is_due_before(void *owner, size_t i, size_t k)
{
    const struct deadline_heap *h = owner;

    return h->at[i]->due_ms < h->at[k]->due_ms;
}

static void swap_entries(void *owner, size_t i, size_t k)
{
    struct deadline_heap *h = owner;
    struct deadline *first = h->at[i];

    h->at[i] = h->at[k];
    h->at[k] = first;
    h->at[i]->index = i;
    h->at[k]->index = k;
}

static const struct heap_order by_due = {is_due_before, swap_entries};

static void fail_for_memory(const struct deadlines *d)
{
    (void)outcome_fail(d->child->outcome, AVO_NO_MEMORY,
                       "there is no memory to remember %zu keys that expire", d->table.n);
}

static void dequeue(struct deadlines *d, struct deadline *e)
{
    if (e->queue == DEADLINE_QUEUES) {
        return;
    }
    struct deadline_heap *h = &d->queues[e->queue];
    const size_t index = e->index;

    swap_entries(h, index, --h->n);
    if (index < h->n) {
        binary_heap_fix(by_due, h, index, h->n);
    }
    e->queue = DEADLINE_QUEUES;
}

static void enqueue(struct deadlines *d, struct deadline *e, enum deadline_queue queue)
{
    struct deadline_heap *h = &d->queues[queue];

    CHECK(e->queue == DEADLINE_QUEUES);
    if (h->n == h->capacity) {
        const size_t capacity = 2 * h->capacity + BATCH_ENTRIES;
        struct deadline **all = reallocarray(h->at, capacity, sizeof(struct deadline *));

        if (all == nullptr) {
            fail_for_memory(d);
            return;
        }
        h->at = all;
        h->capacity = capacity;
    }
    e->queue = queue;
    e->index = h->n;
    h->at[h->n++] = e;
    (void)binary_heap_up(by_due, h, e->index);
    if (queue != QUEUE_UNWRITTEN && e->due_ms < d->earliest_due_ms) {
        d->earliest_due_ms = e->due_ms;
    }
}

static enum deadline_queue queue_of(const struct deadline *e)
{
    return e->is_held ? QUEUE_HELD : QUEUE_RELEASED;
}

static void note_stored(const struct deadlines *d, struct deadline *e, int64_t stored_ms)
{
    e->is_held = stored_ms != e->date_ms;
    e->due_ms = date_shift(stored_ms, -offset_of(d, e->hash != nullptr) - DEADLINES_MARGIN_MS);
}

static int64_t first_due_ms(const struct deadlines *d, enum deadline_queue queue)
{
    return d->queues[queue].n == 0 ? INT64_MAX : d->queues[queue].at[0]->due_ms;
}

/* ---- the table ---- */

static void *take_buckets(void *owner, size_t n)
{
    (void)owner;
    return malloc(n);
}

static void give_buckets(void *owner, void *p, size_t n)
{
    (void)owner;
    (void)n;
    free(p);
}

static const struct hash_memory bucket_memory = {take_buckets, give_buckets, nullptr};

static uint64_t hash_of(const struct deadlines *d, const struct deadline *hash, uint8_t tag,
                        struct bytes name)
{
    return siphash(d->seed, name.n == 0 ? word_of("") : name) +
           (hash != nullptr ? hash->node.hash : tag);
}

static struct deadline *find_in(const struct deadlines *d, const struct deadline *hash, uint8_t tag,
                                struct bytes name)
{
    for (struct hash_node *node = hash_table_find(&d->table, hash_of(d, hash, tag, name));
         node != nullptr; node = hash_node_next(node)) {
        struct deadline *e = (struct deadline *)node;

        if (e->hash == hash && e->tag == tag && bytes_equal(name_of(e), name)) {
            return e;
        }
    }
    return nullptr;
}

static struct deadline *find(const struct deadlines *d, struct deadline_name name)
{
    if (name.database >= KEY_SPACE_DATABASES || d->table.n == 0) {
        return nullptr;
    }
    struct deadline *key = find_in(d, nullptr, d->tags[name.database], name.key);

    return key != nullptr && name.is_field ? find_in(d, key, key->tag, name.field) : key;
}

/* Returns nullptr after it has failed the outcome. */
static struct deadline *provide_in(struct deadlines *d, struct deadline *hash, uint8_t tag,
                                   struct bytes name)
{
    struct deadline *e = find_in(d, hash, tag, name);

    if (e != nullptr) {
        return e;
    }
    e = malloc(sizeof(*e) + name.n);
    if (e == nullptr) {
        fail_for_memory(d);
        return nullptr;
    }
    *e = (struct deadline){.node.hash = hash_of(d, hash, tag, name),
                           .hash = hash,
                           .next = hash != nullptr ? hash->next : e,
                           .previous = hash != nullptr ? hash : e,
                           .name_len = (uint32_t)name.n,
                           .tag = tag,
                           .queue = DEADLINE_QUEUES};
    e->next->previous = e->previous->next = e;
    bytes_copy(e->name, name);
    hash_table_add(&d->table, bucket_memory, &e->node);
    return e;
}

/* Returns the entry, which is then in no queue, or nullptr after it has failed the outcome. */
static struct deadline *provide(struct deadlines *d, struct deadline_name name)
{
    CHECK(name.database < KEY_SPACE_DATABASES);
    struct deadline *e = provide_in(d, nullptr, d->tags[name.database], name.key);

    if (e != nullptr && name.is_field) {
        e = provide_in(d, e, e->tag, name.field);
    }
    if (e != nullptr) {
        dequeue(d, e);
    }
    return e;
}

/* The caller takes the entry out of its ring, or destroys the whole ring. */
static void destroy(struct deadlines *d, struct deadline *e)
{
    dequeue(d, e);
    hash_table_remove(&d->table, &e->node);
    free(e);
}

/* The entry of a key stays while its fields need it. A date of 0 says that it has no deadline. */
static void drop(struct deadlines *d, struct deadline *e)
{
    struct deadline *key = e->hash != nullptr ? e->hash : e;

    if (e == key) {
        dequeue(d, e);
        e->date_ms = 0;
    } else {
        e->previous->next = e->next;
        e->next->previous = e->previous;
        destroy(d, e);
    }
    if (key->date_ms == 0 && key->next == key) {
        destroy(d, key);
    }
}

static void destroy_with_fields(struct deadlines *d, struct deadline *key)
{
    for (struct deadline *field = key->next, *next; field != key; field = next) {
        next = field->next;
        destroy(d, field);
    }
    destroy(d, key);
}

void deadlines_init(struct deadlines *d, struct gateway_child *child)
{
    *d = (struct deadlines){.child = child, .earliest_due_ms = INT64_MAX};
    entropy_fill(d->seed, sizeof(d->seed));
    for (size_t i = 0; i < KEY_SPACE_DATABASES; i++) {
        d->tags[i] = (uint8_t)i;
    }
}

/* This is part of the pause, so it neither keeps the queues in order nor unlinks the fields. */
void deadlines_clear(struct deadlines *d)
{
    for (struct hash_node *node = hash_table_walk(&d->table, nullptr), *next; node != nullptr;
         node = next) {
        next = hash_table_walk(&d->table, node);
        hash_table_remove(&d->table, node);
        free(node);
    }
    hash_table_trim(&d->table, bucket_memory);
    for (struct deadline_heap *h = d->queues; h < d->queues + DEADLINE_QUEUES; h++) {
        free(h->at);
        *h = (struct deadline_heap){};
    }
}

/* ---- what is written ---- */

/* A lease grows by a millisecond for each one that is held, so that renewals never take more than
 * about a thousand writes a second. */
int64_t deadlines_stored_ms(const struct deadlines *d, int64_t date_ms, bool is_field)
{
    const int64_t at_ms = now_ms() + offset_of(d, is_field);

    if (date_ms > at_ms + DEADLINES_MARGIN_MS + 2 * SLACK_MS) {
        return date_ms;
    }
    return at_ms + LEASE_MS + (int64_t)(d->queues[QUEUE_HELD].n + d->queues[QUEUE_UNWRITTEN].n);
}

void deadlines_set(struct deadlines *d, struct deadline_name name, int64_t date_ms,
                   int64_t stored_ms, int64_t uncertainty_ms)
{
    struct deadline *e = provide(d, name);

    CHECK(date_ms > 0 && uncertainty_ms >= 0);
    if (e != nullptr) {
        e->date_ms = date_ms;
        e->source = d->source;
        e->uncertainty_ms = (uint16_t)(uncertainty_ms < UINT16_MAX ? uncertainty_ms : UINT16_MAX);
        note_stored(d, e, stored_ms);
        enqueue(d, e, d->is_loading ? QUEUE_UNWRITTEN : queue_of(e));
    }
}

int64_t deadlines_load(struct deadlines *d, struct deadline_name name, int64_t date_ms)
{
    date_ms = date_shift(date_ms, 0);
    const int64_t stored_ms = deadlines_stored_ms(d, date_ms, name.is_field);

    deadlines_set(d, name, date_ms, stored_ms, 0);
    return stored_ms;
}

void deadlines_end_key(struct deadlines *d)
{
    const struct deadline_heap *h = &d->queues[QUEUE_UNWRITTEN];

    while (h->n > 0) {
        struct deadline *e = h->at[h->n - 1];

        dequeue(d, e);
        enqueue(d, e, queue_of(e));
    }
}

void deadlines_forget(struct deadlines *d, struct deadline_name name)
{
    struct deadline *e = find(d, name);

    if (e != nullptr && name.is_field) {
        drop(d, e);
    } else if (e != nullptr) {
        destroy_with_fields(d, e);
    }
}

static void copy_entry(struct deadlines *d, const struct deadline *from, struct deadline_name to)
{
    struct deadline *e = from->date_ms == 0 ? nullptr : provide(d, to);

    if (e != nullptr) {
        e->date_ms = from->date_ms;
        e->due_ms = from->due_ms;
        e->source = from->source;
        e->uncertainty_ms = from->uncertainty_ms;
        e->is_held = from->is_held;
        enqueue(d, e, queue_of(e));
    }
}

void deadlines_copy(struct deadlines *d, struct deadline_name from, struct deadline_name to,
                    bool moves)
{
    struct deadline *key = find(d, from);

    if (key == find(d, to)) {
        return;
    }
    deadlines_forget(d, to);
    if (key == nullptr) {
        return;
    }
    copy_entry(d, key, to);
    for (const struct deadline *field = key->next; field != key; field = field->next) {
        copy_entry(d, field, (struct deadline_name){to.database, to.key, name_of(field), true});
    }
    if (moves) {
        destroy_with_fields(d, key);
    }
}

void deadlines_swap_databases(struct deadlines *d, uint64_t a, uint64_t b)
{
    const uint8_t tag = d->tags[a];

    d->tags[a] = d->tags[b];
    d->tags[b] = tag;
}

/* What the cluster stores is then not the date, so each entry counts as held, and is due. */
void deadlines_shift(struct deadlines *d, uint16_t source, int64_t by_ms)
{
    const int64_t at_ms = now_ms();

    for (struct hash_node *node = hash_table_walk(&d->table, nullptr); node != nullptr;
         node = hash_table_walk(&d->table, node)) {
        struct deadline *e = (struct deadline *)node;
        const bool is_unwritten = e->queue == QUEUE_UNWRITTEN;

        if (e->source == source && e->date_ms != 0) {
            dequeue(d, e);
            e->date_ms = date_shift(e->date_ms, by_ms);
            e->due_ms = at_ms;
            e->is_held = true;
            enqueue(d, e, is_unwritten ? QUEUE_UNWRITTEN : QUEUE_HELD);
        }
    }
}

/* ---- what is asked ---- */

bool deadlines_find(const struct deadlines *d, struct deadline_name name, int64_t *ret_date_ms)
{
    const struct deadline *e = find(d, name);

    if (e == nullptr || e->date_ms == 0) {
        return false;
    }
    *ret_date_ms = e->date_ms;
    return true;
}

int64_t deadlines_real_ms(const struct deadlines *d, struct deadline_name name, int64_t stored_ms)
{
    const struct deadline *e = stored_ms > 0 ? find(d, name) : nullptr;

    return e != nullptr && e->date_ms != 0 && e->is_held ? e->date_ms : stored_ms;
}

bool deadlines_has_passed(const struct deadlines *d, struct deadline_name name, int64_t at_ms)
{
    const struct deadline *e = find(d, name);

    return e != nullptr && e->date_ms != 0 &&
           e->date_ms - e->uncertainty_ms <= at_ms + offset_of(d, name.is_field);
}

/* ---- holding and releasing ---- */

/* The key may have got another type since, so errors are caught. Both return a number that is
 * positive if the field had a deadline. */
static const char MOVE_FIELD[] =
    "return redis.pcall('hpexpireat', KEYS[1], ARGV[2], 'xx', 'fields', 1, ARGV[1])[1] or 0";
static const char READ_FIELD[] =
    "return redis.pcall('hpexpiretime', KEYS[1], 'fields', 1, ARGV[1])[1] or 0";

/* Returns whether it has sent a SELECT first. */
static bool send_deadline(const struct deadlines *d, const struct deadline *e, int64_t stored_ms)
{
    const uint8_t *tag = memchr(d->tags, e->tag, sizeof(d->tags));
    uint8_t digits[WORD_INTEGER_MAX];
    const struct bytes date = word_from_integer(stored_ms, digits);

    CHECK(tag != nullptr);
    const bool selects = d->child->database != (uint64_t)(tag - d->tags);

    if (selects) {
        child_select(d->child, (uint64_t)(tag - d->tags));
    }
    if (e->hash == nullptr) {
        child_send(d->child, WORDS(word_of("PEXPIREAT"), name_of(e), date, word_of("XX")));
    } else {
        child_send(d->child, WORDS(word_of("EVAL"), word_of(MOVE_FIELD), word_of("1"),
                                   name_of(e->hash), name_of(e), date));
    }
    return selects;
}

static bool is_reply_positive(struct gateway_child *g)
{
    struct reader r = child_reply(g);

    return token_next(&r).number > 0;
}

void deadlines_abandon(struct deadlines *d, struct deadline_name name)
{
    struct deadline *e = find(d, name);

    if (e != nullptr && e->date_ms != 0) {
        (void)send_deadline(d, e, e->date_ms);
        drop(d, e);
    }
}

void deadlines_drop_stale_fields(struct deadlines *d, struct deadline_name name,
                                 const struct bytes *fields, size_t n)
{
    name.is_field = true;
    for (size_t at = 0; at < n;) {
        struct bytes asked[CHILD_SCAN_KEYS];
        size_t asked_n = 0;

        for (size_t bytes = 0; at < n && bytes < BATCH_NAME_BYTES; at++) {
            name.field = fields[at];
            if (find(d, name) != nullptr) {
                asked[asked_n++] = name.field;
                bytes += name.key.n + name.field.n;
                child_send(d->child, WORDS(word_of("EVAL_RO"), word_of(READ_FIELD), word_of("1"),
                                           name.key, name.field));
            }
        }
        for (size_t i = 0; i < asked_n; i++) {
            name.field = asked[i];
            if (!is_reply_positive(d->child)) {
                deadlines_forget(d, name);
            }
        }
    }
}

/* Stores anew one batch of the entries that are due by `at_ms`. */
static void store_batch(struct deadlines *d, enum deadline_queue queue, int64_t at_ms,
                        bool releases)
{
    struct deadline *entries[BATCH_ENTRIES];
    bool selects[BATCH_ENTRIES];
    size_t n = 0;

    for (size_t bytes = 0; n < BATCH_ENTRIES && bytes < BATCH_NAME_BYTES &&
                           d->queues[queue].n > 0 && first_due_ms(d, queue) <= at_ms;
         n++) {
        struct deadline *e = entries[n] = d->queues[queue].at[0];
        const int64_t stored_ms =
            releases ? e->date_ms : deadlines_stored_ms(d, e->date_ms, e->hash != nullptr);

        dequeue(d, e);
        note_stored(d, e, stored_ms);
        selects[n] = send_deadline(d, e, stored_ms);
        bytes += e->name_len + (e->hash != nullptr ? e->hash->name_len : 0);
    }
    for (size_t i = 0; i < n; i++) {
        if (selects[i]) {
            (void)child_reply(d->child);
        }
        /* A release can delete the hash of a field. The entries stay to explain late removals. */
        if (is_reply_positive(d->child) || (releases && entries[i]->hash != nullptr)) {
            enqueue(d, entries[i], queue_of(entries[i]));
        } else {
            drop(d, entries[i]);
        }
    }
}

static enum deadline_queue most_urgent(const struct deadlines *d)
{
    return first_due_ms(d, QUEUE_HELD) < first_due_ms(d, QUEUE_RELEASED) ? QUEUE_HELD
                                                                         : QUEUE_RELEASED;
}

/* Even if no entry is overdue now, a command since the last check may have met a key that had
 * expired, and replaced its entry. */
static void note_lapse(struct deadlines *d)
{
    d->has_lapsed |= now_ms() + SLACK_MS - DEADLINES_MARGIN_MS >= d->earliest_due_ms;
    d->earliest_due_ms = first_due_ms(d, most_urgent(d));
}

void deadlines_serve(struct deadlines *d)
{
    const uint64_t database = d->child->database;
    const int64_t at_ms = now_ms();

    if (at_ms < d->earliest_due_ms) {
        return;
    }
    while (child_drain(d->child)) {
        note_lapse(d);
        if (d->earliest_due_ms > at_ms + SLACK_MS) {
            break;
        }
        store_batch(d, most_urgent(d), at_ms + SLACK_MS, false);
    }
    if (d->child->database != database) {
        child_select(d->child, database);
        (void)child_drain(d->child);
    }
}

void deadlines_release_all(struct deadlines *d)
{
    while (d->queues[QUEUE_HELD].n > 0 && child_drain(d->child)) {
        store_batch(d, QUEUE_HELD, INT64_MAX, true);
    }
}
