// SPDX-License-Identifier: Apache-2.0
/* GW-22: FLUSHDB and FLUSHALL. A flush is one transaction if it can be. Otherwise it deletes the
 * keys one by one, behind a barrier that keeps all other requests away from them (GW-75). */
#include "common/arithmetic.h"
#include "common/level.h"
#include "gateway/commands/keys/keyspace.h"
#include "gateway/engine/batch.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/overwrites.h"
#include "gateway/pubsub/events.h"

enum { SINGLE_DELETES_MIN = 8, SINGLE_DELETES_MAX = 512 }; /* under way at a time */
enum { NAME_ENDS_MS = 1000 }; /* after the deadline of its write (ONCE-2) */
/* Only writes that were under way when the barrier rose can need a further pass. */
enum { PASSES_MAX = 4 };

/* ---- what a flush covers ---- */

/* The rules may change while it runs, so it has copies of their prefixes. */
struct scope {
    uint32_t databases; /* Each has a bit, and the definitions of indexes go with database 0. */
    size_t prefixes_n, room_used;
    struct bytes prefixes[2 * ACCESS_RULES_MAX];
    uint8_t room[2 * ACCESS_PREFIXES_MAX];
};

static bool scope_covers(const struct scope *scope, struct bytes key)
{
    for (size_t i = 0; i < scope->prefixes_n; i++) {
        if (word_has_prefix(key, scope->prefixes[i])) {
            return true;
        }
    }
    return false;
}

static void add_prefixes(struct scope *scope, const struct session *s, const struct access *rules,
                         size_t length)
{
    for (uint32_t i = 0; i < greater(rules->rules_n, 1U); i++) {
        const struct bytes prefix = rule_prefix(rules, i);

        if (prefix.n == length && session_may(s, ACCESS_WRITE | ACCESS_SCAN, prefix) &&
            !scope_covers(scope, prefix)) {
            bytes_copy(scope->room + scope->room_used, prefix);
            scope->prefixes[scope->prefixes_n++] =
                (struct bytes){scope->room + scope->room_used, prefix.n};
            scope->room_used += prefix.n;
        }
    }
}

/* The shorter prefixes come first, so that none lies within another. */
static void scope_init(struct scope *scope, const struct call *c)
{
    const struct session *s = c->session;

    *scope = (struct scope){.databases = (c->command->flags & COMMAND_VARIANT_A) != 0
                                             ? (1U << KEY_SPACE_DATABASES) - 1
                                             : 1U << c->database};
    scope->databases |= (scope->databases & 1) << KEY_SPACE_INDEXES;
    for (size_t length = 0; length <= ACCESS_PREFIXES_MAX; length++) {
        add_prefixes(scope, s, &s->user->copied.access, length);
        if (s->user == s->peer_user) {
            add_prefixes(scope, s, &s->peer_access, length);
        }
    }
}

static bool walk_scope(struct call *c, const struct scope *scope, struct walk_progress *progress,
                       key_visitor *visit, void *arg)
{
    for (unsigned database = 0; scope->databases >> database != 0; database++) {
        for (size_t i = 0; (scope->databases >> database & 1) != 0 && i < scope->prefixes_n; i++) {
            if (!walk_keys_with(
                    c, (struct key_scan){.database = database, .prefix = scope->prefixes[i]},
                    progress, visit, arg)) {
                return false;
            }
        }
    }
    return true;
}

/* ---- without a transaction ---- */

/* The keys of one scan are deleted by a multi-put while the next scan runs. */
struct flush {
    struct multi_put put; /* first */
    struct batch *batch;
    struct buffer keys, items; /* a list of stored keys, and their struct avo_item */
    struct call *call;
    struct walk_progress progress;
    struct barrier barrier;
    uint64_t deleted_n;
    uint64_t doubts_end_ms; /* Until then a delete of unknown outcome may still begin. */
    size_t singles_max;
    bool has_sent;
};

struct single_delete {
    struct side_ask ask; /* first */
    struct avo_item *item;
};

static void on_multi_put(struct ask *a, const struct avo_result *result)
{
    const struct flush *f = (struct flush *)a;

    for (size_t i = 0; result->status != AVO_OK && i < f->put.n; i++) {
        f->put.items[i].status = result->status;
    }
    batch_note_answer(f->batch, AVO_OK);
}

static void on_barrier(struct ask *a, const struct avo_result *result)
{
    batch_note_answer(a->batch, result->status);
}

/* Once the barrier may have lapsed, a key could be newer than the deletes that others have seen. */
static bool may_delete(const struct flush *f)
{
    if (f->barrier.has_lapsed) {
        batch_fail(f->batch, AVO_UNAVAILABLE);
    }
    return !call_has_failed(f->call);
}

static enum avo_status on_deleted(struct side_ask *a, const struct avo_result *result)
{
    ((struct single_delete *)a)->item->status = result->status;
    return AVO_OK;
}

/* Takes the results of the last `n` items. Those that have failed stay, and trade places with the
 * first ones, so that others get their turn. Returns the status of one of them, or AVO_OK. */
static enum avo_status take_results(struct flush *f, size_t n)
{
    const struct session *s = f->call->session;
    struct avo_item *items = f->put.items;
    enum avo_status status = AVO_OK;
    size_t kept = f->put.n - n;

    for (size_t i = kept, front = 0; i < f->put.n; i++) {
        const struct avo_item item = items[i];

        if (item.status == AVO_OK) {
            f->deleted_n++;
            s->user->flushed_keys++;
            walk_note_progress(f->call, &f->progress);
            continue;
        }
        if (item.status == AVO_INDETERMINATE) {
            f->doubts_end_ms = s->engine->now_ms + NAME_ENDS_MS;
        }
        status = item.status;
        items[kept++] = items[front];
        items[front++] = item;
    }
    f->put.n = kept;
    return status;
}

/* A full or busy store refuses a multi-put sooner than single deletes, and many of those sooner
 * than a few. */
static void delete_singly(struct flush *f, struct single_delete *asks)
{
    const size_t n = lesser(f->put.n, f->singles_max), left_n = f->put.n;
    enum avo_status status;

    batch_restart_timeout(f->batch);
    for (size_t i = 0; i < n; i++) {
        struct avo_item *item = &f->put.items[left_n - n + i];

        asks[i].item = item;
        asks[i].ask.ask.request =
            (struct avo_request){.op = AVO_DELETE, .key = item->key, .key_len = item->key_len};
        asks[i].ask.done = on_deleted;
        evaluation_send(f->batch, &asks[i].ask);
    }
    (void)evaluation_wait(f->batch);
    status = take_results(f, n);
    if (status == AVO_OK) {
        f->singles_max = lesser(2 * f->singles_max, SINGLE_DELETES_MAX);
        return;
    }
    f->singles_max = SINGLE_DELETES_MIN;
    if (!walk_may_retry(f->call, &f->progress, status)) {
        batch_fail(f->batch, status);
    } else if (f->put.n == left_n) {
        walk_pause_until(f->call, f->call->session->engine->now_ms + WALK_PAUSE_MS);
    }
}

/* Waits for the multi-put, and deletes the keys that it has left. False: the batch has failed. */
static bool finish_deletes(struct flush *f)
{
    if (evaluation_wait(f->batch) && take_results(f, f->put.n) != AVO_OK) {
        struct single_delete *asks =
            memory_take(batch_memory(f->batch), SINGLE_DELETES_MAX * sizeof(*asks));

        while (asks != NULL && f->put.n > 0 && may_delete(f)) {
            delete_singly(f, asks);
        }
        memory_give(batch_memory(f->batch), asks, SINGLE_DELETES_MAX * sizeof(*asks));
    }
    buffer_clear(&f->keys);
    buffer_clear(&f->items);
    f->put.n = 0;
    return !call_has_failed(f->call);
}

static bool delete_in_store(struct call *c, unsigned database, struct bytes list, void *arg)
{
    struct flush *f = arg;
    uint8_t room[KEY_MAX];
    struct bytes key;

    if (!finish_deletes(f)) {
        return false;
    }
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_WRITE, key)) {
            key_list_add(&f->keys, key_space_join(database, listed_in_store(key), room));
        }
    }
    for (list = buffer_bytes(&f->keys); key_list_next(&list, &key);) {
        const struct avo_item item = {.key = key.p, .key_len = key.n, .flags = AVO_ITEM_DELETE};

        buffer_append(&f->items, (struct bytes){(const uint8_t *)&item, sizeof(item)});
    }
    batch_restart_timeout(c->batch);
    if (buffer_length(&f->items) > 0 && may_delete(f)) {
        f->put = (struct multi_put){.ask.done = on_multi_put,
                                    .items = (struct avo_item *)(void *)f->items.p,
                                    .n = buffer_length(&f->items) / sizeof(struct avo_item)};
        batch_send(c->batch, &f->put.ask, ASK_MULTI_PUT, NULL);
        f->has_sent = true;
    }
    return !call_has_failed(c);
}

/* A user has one barrier at a time. False: the batch has failed. */
static bool raise_barrier(struct flush *f, const struct scope *scope)
{
    const struct session *s = f->call->session;

    while (s->user->barrier != nullptr && !call_has_failed(f->call)) {
        walk_pause_until(f->call, s->engine->now_ms + WALK_PAUSE_MS);
    }
    if (call_has_failed(f->call)) {
        return false;
    }
    f->barrier = (struct barrier){.ask.done = on_barrier,
                                  .databases = scope->databases % (1U << KEY_SPACE_DATABASES),
                                  .prefixes = scope->prefixes,
                                  .prefixes_n = scope->prefixes_n};
    s->user->barrier = &f->barrier;
    batch_restart_timeout(f->batch);
    batch_send(f->batch, &f->barrier.ask, ASK_BARRIER, nullptr);
    return evaluation_wait(f->batch);
}

/* GW-75: the flush takes effect in the pass that finds no key. */
static bool delete_all(struct flush *f, const struct scope *scope, unsigned passes_max)
{
    uint64_t before;

    do {
        before = f->deleted_n;
        f->progress.advanced_ms = f->call->session->engine->now_ms;
        if (!walk_scope(f->call, scope, &f->progress, delete_in_store, f)) {
            (void)finish_deletes(f);
            return false;
        }
    } while (finish_deletes(f) && f->deleted_n > before && --passes_max > 0);
    walk_pause_until(f->call, f->doubts_end_ms); /* It must not delete what is written after OK. */
    return may_delete(f);
}

static bool flush_behind_barrier(struct call *c, const struct scope *scope)
{
    struct user *user = c->session->user;
    const bool has_barrier = user->level >= LEVEL_0_9 && scope->prefixes_n > 0;
    struct flush f = {.batch = c->batch,
                      .call = c,
                      .singles_max = SINGLE_DELETES_MAX,
                      .keys.memory = batch_memory(c->batch),
                      .items.memory = batch_memory(c->batch)};
    bool is_done;

    user->flushes_n++;
    is_done = (!has_barrier || raise_barrier(&f, scope)) && call_may_overwrite(c) &&
              delete_all(&f, scope, has_barrier ? PASSES_MAX : 1);
    /* GW-6. Even the last pause can be interrupted, and the next attempt may be refused. */
    if (f.has_sent && !is_done) {
        batch_replace_failure(c->batch, AVO_INDETERMINATE);
    }
    if (user->barrier == &f.barrier) {
        user->barrier = nullptr;
    }
    user->flushes_n--;
    user->flushed_keys -= f.deleted_n;
    return is_done;
}

/* ---- in a transaction ---- */

/* Whether a flush by itself can take these keys into its transaction, which has to read them. */
static bool fits_transaction(const struct call *c, struct bytes list, size_t *keys_n)
{
    struct bytes key;

    while (key_list_next(&list, &key)) {
        if (++*keys_n > SMALL_RANGE_KEYS || !session_may(c->session, ACCESS_READ, key)) {
            return false;
        }
    }
    return true;
}

static bool delete_copies(struct call *c, unsigned database, struct bytes list, void *keys_n)
{
    struct bytes key;

    if (c->scan_way == SCAN_IN_TRANSACTION_IF_SMALL && !fits_transaction(c, list, keys_n)) {
        batch_fail(c->batch, AVO_TOO_BIG);
        return false;
    }
    for (struct bytes rest = list; key_list_next(&rest, &key);) {
        call_prefetch(c, database, listed_name(key));
    }
    while (key_list_next(&list, &key)) {
        if (session_may(c->session, ACCESS_WRITE, key)) {
            struct cell *cell = call_open(c, database, listed_name(key), ACCESS_WRITE);

            if (cell == NULL) {
                call_note_limit(c); /* Some keys may have been deleted. */
                return false;
            }
            cell_delete(cell);
        }
    }
    return true;
}

/* Most databases are empty, and a walk would take a round trip for each. Only a lone flush can ask
 * the store about all at once, because its batch has no changes yet. */
static bool flush_in_transaction(struct call *c, struct scope *scope)
{
    if (c->scan_way == SCAN_IN_TRANSACTION_IF_SMALL &&
        (c->command->flags & COMMAND_VARIANT_A) != 0) {
        const uint32_t wanted = scope->databases;

        scope->databases = 0;
        for (size_t i = 0; i < scope->prefixes_n; i++) {
            if (!call_find_databases(c, scope->prefixes[i], wanted, &scope->databases)) {
                return false;
            }
        }
    }
    return walk_scope(c, scope, &(struct walk_progress){}, delete_copies, &(size_t){0});
}

/* ---- the commands ---- */

/* Keys that it may write and cannot find would stay, although the reply is OK. */
bool may_flush(struct call *c)
{
    const struct access *a = &c->session->user->copied.access;
    bool is_able = access_lacks(a, ACCESS_WRITE) == 0;

    for (size_t i = 0, at = 0; i < a->rules_n; at += a->rule[i++].prefix_n) {
        const struct bytes prefix = {a->prefix + at, a->rule[i].prefix_n};

        is_able = is_able && ((a->rule[i].rights & ACCESS_WRITE) == 0 ||
                              access_lacks_key(a, ACCESS_SCAN, prefix) == 0);
    }
    if (!is_able) {
        reply_error(&c->reply,
                    "NOPERM User %s has no permissions to run the '%s' command: that takes the "
                    "right 'write', and 'scan' wherever it has that",
                    c->session->user->name, c->command->name);
    }
    return is_able;
}

void cmd_flush(struct call *c)
{
    struct scope scope;

    if (c->argc > 2 ||
        (c->argc == 2 && !word_is(c->argv[1], "sync") && !word_is(c->argv[1], "async"))) {
        call_fail_syntax(c);
        return;
    }
    observer_of(c)->audit(c, AUDIT_FLUSH, (struct bytes){0});
    tracking_note_flush(c);
    scope_init(&scope, c);
    if (!call_is_within_step(c) && c->scan_way == SCAN_KEY_BY_KEY) {
        c->scan_way = SCAN_IN_TRANSACTION_IF_SMALL;
    }
    if (c->scan_way == SCAN_WITHOUT_TRANSACTION ? flush_behind_barrier(c, &scope)
                                                : flush_in_transaction(c, &scope)) {
        reply_ok(&c->reply);
    }
}
