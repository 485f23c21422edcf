// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/deadlines.h"

#include "admin/redis/rewrite.h"
#include "common/binary_heap.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

enum {
    /* Each key of a batch may need a SELECT, and all replies must fit into the child's window. */
    BATCH_KEYS = CHILD_WINDOW / 2,
    BATCH_KEY_BYTES = 256 << 10,
    BATCHES_PER_SERVICE = 16,
    CLOCK_SLACK_MS = 2000, /* between this machine and the cluster */
};

struct deadline {
    struct hash_node node; /* first */
    int64_t due_ms;
    size_t index; /* in its queue */
    uint32_t key_len;
    uint8_t tag, queue;
    uint8_t key[] __attribute__((counted_by(key_len)));
};

static struct bytes key_of(const struct deadline *e)
{
    return (struct bytes){e->key, e->key_len};
}

static int64_t now_ms(void)
{
    return (int64_t)clock_wall_ms();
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

static void dequeue(struct deadlines *d, const struct deadline *e)
{
    struct deadline_heap *h = &d->queues[e->queue];
    const size_t index = e->index;

    swap_entries(h, index, --h->n);
    if (index < h->n) {
        binary_heap_fix(by_due, h, index, h->n);
    }
}

/* The entry must be in no queue. */
static void forget(struct deadlines *d, struct deadline *e)
{
    hash_table_remove(&d->table, &e->node);
    free(e);
}

static void enqueue(struct deadlines *d, struct deadline *e, enum deadline_queue queue,
                    int64_t due_ms)
{
    struct deadline_heap *h = &d->queues[queue];

    if (h->n == h->capacity) {
        const size_t capacity = 2 * h->capacity + BATCH_KEYS;
        struct deadline **all = reallocarray(h->at, capacity, sizeof(struct deadline *));

        if (all == NULL) {
            fail_for_memory(d);
            forget(d, e);
            return;
        }
        h->at = all;
        h->capacity = capacity;
    }
    e->queue = (uint8_t)queue;
    e->due_ms = due_ms;
    e->index = h->n;
    h->at[h->n++] = e;
    (void)binary_heap_up(by_due, h, e->index);
    if (queue == QUEUE_RELEASED && due_ms + DEADLINES_MARGIN_MS < d->earliest_ms) {
        d->earliest_ms = due_ms + DEADLINES_MARGIN_MS;
    }
}

static bool has_due(const struct deadlines *d, enum deadline_queue queue, int64_t at_ms)
{
    return d->queues[queue].n > 0 && d->queues[queue].at[0]->due_ms <= at_ms;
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

static const struct hash_memory bucket_memory = {take_buckets, give_buckets, NULL};

struct name {
    uint64_t database;
    struct bytes key;
    enum held kind;
};

static uint64_t hash_of(const struct deadlines *d, struct name name)
{
    return siphash(d->seed, name.key) + 2 * (uint64_t)d->tags[name.database] +
           (name.kind == HELD_FIELDS);
}

/* The hash tells the databases and kinds of one key apart. */
static struct deadline *find(const struct deadlines *d, struct name name)
{
    struct hash_node *node = hash_table_find(&d->table, hash_of(d, name));

    while (node != NULL && !bytes_equal(key_of((struct deadline *)node), name.key)) {
        node = hash_node_next(node);
    }
    return (struct deadline *)node;
}

static void put(struct deadlines *d, struct name name, enum deadline_queue queue, int64_t due_ms)
{
    struct deadline *e = find(d, name);

    if (e != NULL) {
        dequeue(d, e);
    } else {
        e = malloc(sizeof(*e) + name.key.n);
        if (e == NULL) {
            fail_for_memory(d);
            return;
        }
        *e = (struct deadline){.node.hash = hash_of(d, name),
                               .key_len = (uint32_t)name.key.n,
                               .tag = d->tags[name.database]};
        bytes_copy(e->key, name.key);
        hash_table_add(&d->table, bucket_memory, &e->node);
    }
    enqueue(d, e, queue, due_ms);
}

void deadlines_init(struct deadlines *d, struct gateway_child *child)
{
    *d = (struct deadlines){.child = child, .earliest_ms = INT64_MAX};
    entropy_fill(d->seed, sizeof(d->seed));
    for (size_t i = 0; i < KEY_SPACE_DATABASES; i++) {
        d->tags[i] = (uint8_t)i;
    }
}

void deadlines_clear(struct deadlines *d)
{
    for (struct deadline_heap *h = d->queues; h < d->queues + DEADLINE_QUEUES; h++) {
        while (h->n > 0) {
            forget(d, h->at[--h->n]);
        }
        free(h->at);
        *h = (struct deadline_heap){0};
    }
    hash_table_trim(&d->table, bucket_memory);
}

/* ---- what is written ---- */

void deadlines_note_held(struct deadlines *d, enum held kind, uint64_t database, struct bytes key)
{
    put(d, (struct name){database, key, kind}, kind == HELD_KEYS ? QUEUE_HELD : QUEUE_FIELDS,
        ++d->sequence);
}

static void note_deadline(struct deadlines *d, uint64_t database, struct bytes key,
                          const struct command_deadline *deadline)
{
    const struct name name = {database, key, HELD_KEYS};

    if (!deadline->is_held) {
        put(d, name, QUEUE_RELEASED, deadline->date_ms - DEADLINES_MARGIN_MS);
    } else if (d->is_started && deadline->kind == HELD_KEYS && deadline->date_ms != 0) {
        put(d, name, QUEUE_HELD, deadline->date_ms + DEADLINES_MARGIN_MS);
    } else {
        deadlines_note_held(d, deadline->kind, database, key);
    }
}

static void note_deletion(struct deadlines *d, uint64_t database, struct bytes key)
{
    for (enum held kind = HELD_KEYS; kind <= HELD_FIELDS; kind++) {
        struct deadline *e = find(d, (struct name){database, key, kind});

        if (e != NULL) {
            dequeue(d, e);
            forget(d, e);
        }
    }
}

static void note_copy(struct deadlines *d, struct name from, struct name to)
{
    for (enum held kind = HELD_KEYS; kind <= HELD_FIELDS; kind++) {
        const struct deadline *e;

        from.kind = to.kind = kind;
        e = find(d, from);
        if (e != NULL) {
            put(d, to, (enum deadline_queue)e->queue, e->due_ms);
        }
    }
}

static bool parse_database(struct bytes word, uint64_t *ret)
{
    int64_t n;

    if (!word_to_integer(word, &n) || n < 0 || n >= KEY_SPACE_DATABASES) {
        return false;
    }
    *ret = (uint64_t)n;
    return true;
}

/* Follows the commands that take a deadline to another key or database. */
static void note_movement(struct deadlines *d, uint64_t database, const struct bytes *argv,
                          size_t argc)
{
    const struct name from = {.database = database, .key = argv[1]};
    struct name to = {.database = database, .key = argv[2]};
    uint64_t a, b;

    if (IS_ONE_OF(argv[0], "rename", "renamenx", "copy")) {
        for (size_t i = 3; i + 1 < argc; i++) {
            if (word_is(argv[i], "db")) {
                (void)parse_database(argv[i + 1], &to.database);
            }
        }
        note_copy(d, from, to);
    } else if (word_is(argv[0], "move") && parse_database(argv[2], &to.database)) {
        to.key = from.key;
        note_copy(d, from, to);
    } else if (word_is(argv[0], "swapdb") && parse_database(argv[1], &a) &&
               parse_database(argv[2], &b)) {
        const uint8_t tag = d->tags[a];

        d->tags[a] = d->tags[b];
        d->tags[b] = tag;
    }
}

void deadlines_note_command(struct deadlines *d, uint64_t database, struct bytes *argv,
                            size_t *argc, uint8_t room[static WORD_INTEGER_MAX])
{
    const int64_t far_ms = d->is_started ? now_ms() + DEADLINES_MARGIN_MS : INT64_MAX;
    const struct command_deadline deadline = hold_command(argv, argc, far_ms, room);
    int64_t keys_n;

    CHECK(database < KEY_SPACE_DATABASES);
    if (deadline.kind != HELD_NOTHING && word_is(argv[0], "msetex") &&
        word_to_integer(argv[1], &keys_n)) {
        for (size_t i = 0; i < (uint64_t)keys_n && 2 + 2 * i < *argc; i++) {
            note_deadline(d, database, argv[2 + 2 * i], &deadline);
        }
    } else if (deadline.kind != HELD_NOTHING) {
        note_deadline(d, database, argv[1], &deadline);
    } else if (IS_ONE_OF(argv[0], "del", "unlink")) {
        for (size_t i = 1; i < *argc; i++) {
            note_deletion(d, database, argv[i]);
        }
    } else if (*argc > 2) {
        note_movement(d, database, argv, *argc);
    }
}

/* ---- holding and releasing ---- */

struct batch {
    struct deadline *entries[BATCH_KEYS];
    size_t n;
};

static uint64_t database_of(const struct deadlines *d, const struct deadline *e)
{
    const uint8_t *tag = memchr(d->tags, e->tag, sizeof(d->tags));

    CHECK(tag != NULL);
    return (uint64_t)(tag - d->tags);
}

/* Returns whether it has sent a SELECT. */
static bool select_for(const struct deadlines *d, const struct deadline *e)
{
    if (d->child->database == database_of(d, e)) {
        return false;
    }
    child_select(d->child, database_of(d, e));
    return true;
}

static void take_due(struct deadlines *d, enum deadline_queue queue, int64_t at_ms,
                     struct batch *ret)
{
    size_t bytes = 0;

    for (ret->n = 0; ret->n < BATCH_KEYS && bytes < BATCH_KEY_BYTES && has_due(d, queue, at_ms);) {
        struct deadline *e = d->queues[queue].at[0];

        dequeue(d, e);
        ret->entries[ret->n++] = e;
        bytes += e->key_len;
    }
}

/* Holds the key's deadline if it lies before `far_ms`, and releases it otherwise. */
static void adjust(struct deadlines *d, struct deadline *e, int64_t stored_ms, int64_t far_ms)
{
    const int64_t real_ms = unhold_ms(stored_ms);
    const int64_t wanted_ms = real_ms < far_ms ? hold_ms(real_ms) : real_ms;
    uint8_t digits[WORD_INTEGER_MAX];

    if (hold_ms(real_ms) == real_ms) { /* The key is gone, or has no deadline that matters. */
        forget(d, e);
        return;
    }
    if (wanted_ms != stored_ms) {
        (void)select_for(d, e);
        child_send(d->child,
                   WORDS(word_of("PEXPIREAT"), key_of(e), word_from_integer(wanted_ms, digits)));
    }
    if (wanted_ms == real_ms) {
        enqueue(d, e, QUEUE_RELEASED, real_ms - DEADLINES_MARGIN_MS);
    } else {
        enqueue(d, e, QUEUE_HELD, far_ms + DEADLINES_MARGIN_MS);
    }
}

/* Adjusts one batch of the entries that are due by `at_ms`. */
static void adjust_due(struct deadlines *d, enum deadline_queue queue, int64_t at_ms,
                       int64_t far_ms)
{
    int64_t stored_ms[BATCH_KEYS];
    bool selects[BATCH_KEYS];
    struct batch b;

    (void)child_drain(d->child);
    take_due(d, queue, at_ms, &b);
    for (size_t i = 0; i < b.n; i++) {
        selects[i] = select_for(d, b.entries[i]);
        child_send(d->child, WORDS(word_of("PEXPIRETIME"), key_of(b.entries[i])));
    }
    for (size_t i = 0; i < b.n; i++) {
        struct reader r;

        if (selects[i]) {
            (void)child_reply(d->child);
        }
        r = child_reply(d->child);
        stored_ms[i] = r.failed ? -1 : token_next(&r).number;
    }
    for (size_t i = 0; i < b.n; i++) {
        adjust(d, b.entries[i], stored_ms[i], far_ms);
    }
}

void deadlines_start(struct deadlines *d)
{
    d->is_started = true;
}

/* The slack keeps a key whose deadline was rounded from being due again at once. */
static int64_t far_from(int64_t at_ms)
{
    return at_ms + DEADLINES_MARGIN_MS + CLOCK_SLACK_MS;
}

static void hold_near_ones(struct deadlines *d)
{
    const struct deadline_heap *released = &d->queues[QUEUE_RELEASED];
    const int64_t at_ms = now_ms();

    while (has_due(d, QUEUE_RELEASED, at_ms) && outcome_is_good(d->child->outcome)) {
        adjust_due(d, QUEUE_RELEASED, at_ms, far_from(now_ms()));
        (void)child_drain(d->child);
        d->has_lapsed |= now_ms() + CLOCK_SLACK_MS >= d->earliest_ms;
        d->earliest_ms =
            released->n == 0 ? INT64_MAX : released->at[0]->due_ms + DEADLINES_MARGIN_MS;
    }
}

bool deadlines_serve(struct deadlines *d)
{
    const struct deadline_heap *released = &d->queues[QUEUE_RELEASED];

    if (!d->is_started) {
        return false;
    }
    /* The commands since the last service may have met a key that had expired, and renewed it. */
    d->has_lapsed |= now_ms() + CLOCK_SLACK_MS >= d->earliest_ms;
    d->earliest_ms = released->n == 0 ? INT64_MAX : released->at[0]->due_ms + DEADLINES_MARGIN_MS;
    hold_near_ones(d);
    for (int i = 0; i < BATCHES_PER_SERVICE && has_due(d, QUEUE_HELD, now_ms()); i++) {
        adjust_due(d, QUEUE_HELD, now_ms(), far_from(now_ms()));
        hold_near_ones(d);
    }
    return child_drain(d->child) && has_due(d, QUEUE_HELD, now_ms());
}

static void release_fields(struct deadlines *d)
{
    struct deadline_heap *h = &d->queues[QUEUE_FIELDS];

    for (uint64_t database = 0; database < KEY_SPACE_DATABASES; database++) {
        struct bytes keys[CHILD_SCAN_KEYS];
        size_t n = 0, bytes = 0;

        for (size_t i = 0; i < h->n; i++) {
            if (database_of(d, h->at[i]) == database) {
                keys[n] = key_of(h->at[i]);
                bytes += keys[n++].n;
            }
            if (n == CHILD_SCAN_KEYS || bytes > BATCH_KEY_BYTES || (n > 0 && i + 1 == h->n)) {
                child_select(d->child, database);
                (void)child_drain(d->child);
                hold_release_fields(d->child, keys, n);
                n = bytes = 0;
            }
        }
    }
}

void deadlines_release_all(struct deadlines *d)
{
    while (d->queues[QUEUE_HELD].n > 0 && outcome_is_good(d->child->outcome)) {
        adjust_due(d, QUEUE_HELD, INT64_MAX, 0);
    }
    release_fields(d);
    d->is_started = false;
}
