// SPDX-License-Identifier: Apache-2.0
#include "fuzz/fakes/gateway_rig.h"

#include "client/prefix_check.h"
#include "common/check.h"
#include "gateway/commands/commands.h"
#include "gateway/commands/connection/login.h"
#include "gateway/commands/server/usage.h"
#include "gateway/engine/call.h"
#include "gateway/forward/forward.h"
#include "trusted/wire/key_space.h"

#include <stdio.h>
#include <stdlib.h>

/* A stand-in for SHA-1, which would need a library. */
static void name_script(struct bytes text, char ret[static ENGINE_SHA1_TEXT])
{
    static const uint8_t key[SIPHASH_KEY_LEN] = {0};

    (void)snprintf(ret, ENGINE_SHA1_TEXT, "%016llx%024d", (unsigned long long)siphash(key, text),
                   0);
}

/* The same for SHA-256. The rig stores extended keys as they are. */
static void hash_name(const struct bytes *parts, size_t n, uint8_t ret[static ALIAS_DIGEST_LEN])
{
    char text[ENGINE_SHA1_TEXT];

    name_script(n == 0 ? word_of("") : parts[0], text);
    memcpy(ret, text, ALIAS_DIGEST_LEN);
}

struct rig *rig_new(void)
{
    return rig_new_with(RIG_KEYS_MAX, RIG_VALUE_MAX);
}

struct rig *rig_new_with(size_t keys_max, size_t value_max)
{
    struct rig *r = calloc(1, sizeof(*r));

    CHECK(r != NULL);
    r->keys_max = keys_max;
    r->keys = calloc(keys_max, sizeof(*r->keys));
    CHECK(r->keys != NULL);
    r->store_allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    r->store_memory = (struct memory){.allocator = &r->store_allocator, .limit = SIZE_MAX};
    r->engine.allocator = r->store_allocator;
    r->engine.sha1 = name_script;
    r->engine.sha256 = hash_name;
    r->engine.unix_us = INT64_C(1800000000000000);
    r->engine.default_has_password = true;
    r->engine.watch_driver = rig_watch_driver;
    engine_init(&r->engine, &redis_commands);
    r->user.name = "default";
    r->user.value_max = value_max;
    r->user.replicas = 3;
    r->user.habits.timeout_ms = 900;
    r->user.round_trip_us = 499; /* too short for chains, which this rig does not model */
    engine_add_user(&r->engine, &r->user);
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_init(&r->sessions[i], &r->engine);
    }
    return r;
}

void rig_free(struct rig *r)
{
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_stop(&r->sessions[i]);
        session_wake(&r->sessions[i]);
    }
    rig_answer_all(r);
    for (size_t i = 0; i < RIG_SESSIONS; i++) {
        session_fini(&r->sessions[i]);
    }
    engine_fini(&r->engine);
    CHECK(r->engine.allocator.used == 0 && r->user.references == 0);
    for (size_t i = 0; i < r->keys_n; i++) {
        buffer_clear(&r->keys[i].name);
        cell_fini(&r->keys[i].cell);
    }
    free(r->keys);
    free(r);
}

/* The key by which the replicas judge rights. */
static struct bytes judged_key(struct bytes stored)
{
    struct bytes key = key_space_strip(stored);

    if (key_space_of(stored) >= KEY_SPACE_PAGES && key.n > PAGE_NAME_LEN) {
        key.n -= PAGE_NAME_LEN;
    }
    return key;
}

enum { TXN_REQUESTS_MAX = 2048, TXN_RANGES_MAX = 64 };

/* What a transaction has asked for, with the versions that its gets and scans have found. */
struct rig_txn {
    size_t n, ranges_n;
    struct avo_request requests[TXN_REQUESTS_MAX];
    struct rig_range {
        struct avo_scan_options options;
        uint64_t digest;
        uint8_t prefix[KEY_MAX], start[KEY_MAX];
    } ranges[TXN_RANGES_MAX];
};

static struct rig_txn *txn_of(struct store_txn *txn)
{
    struct rig_txn *t = txn->handle;

    if (t == NULL) {
        txn->handle = t = malloc(sizeof(*t));
        CHECK(t != NULL);
        t->n = t->ranges_n = 0;
    }
    return t;
}

/* Shows the keys to `s`, unless that is NULL. Returns a digest of their versions. */
static uint64_t read_range(struct rig *r, const struct avo_scan_options *o, struct scan *s)
{
    struct bytes start = {o->start, o->start_len};
    struct bytes prefix = {o->prefix, o->prefix_len};
    struct bytes end = {o->end, o->end_len};
    uint64_t left = o->limit == 0 ? UINT64_MAX : o->limit, digest = 0;

    for (size_t k = 0; k < r->keys_n && left > 0; k++) {
        const size_t i = (o->flags & AVO_SCAN_REVERSE) != 0 ? r->keys_n - 1 - k : k;
        struct bytes key = buffer_bytes(&r->keys[i].name);
        const struct cell *cell = &r->keys[i].cell;

        if (cell->exists && word_has_prefix(key, prefix) && bytes_compare(key, start) >= 0 &&
            (end.n > 0 ? bytes_compare(key, end) < 0 : key_space_of(key) == key_space_of(prefix))) {
            if (s != NULL) {
                scan_found(s, &(struct scan_entry){key, buffer_bytes(&cell->value), cell->ttl_ms,
                                                   cell->kind});
            }
            digest = digest * 1000003 + r->keys[i].written;
            left--;
        }
    }
    return digest;
}

static void serve_scan(struct rig *r, struct scan *s)
{
    const struct bytes start = {s->options.start, s->options.start_len};
    const struct bytes prefix = {s->options.prefix, s->options.prefix_len};
    struct rig_txn *t = s->txn == NULL ? NULL : txn_of(s->txn);
    uint64_t digest;

    CHECK(start.n <= KEY_MAX && prefix.n <= KEY_MAX);
    CHECK(access_lacks_key(&r->user.copied.access, ACCESS_SCAN,
                           key_space_strip(s->options.end_len > 0 ? start : prefix)) == 0);
    if (t != NULL && t->ranges_n == TXN_RANGES_MAX) {
        scan_finish(s, AVO_NO_MEMORY);
        return;
    }
    digest = read_range(r, &s->options, s);
    if (t != NULL) {
        struct rig_range *range = &t->ranges[t->ranges_n++];

        bytes_copy(range->prefix, prefix);
        bytes_copy(range->start, start);
        range->options = s->options;
        range->options.prefix = range->prefix;
        range->options.start = range->start;
        range->digest = digest;
    }
    scan_finish(s, AVO_NOT_FOUND);
}

/* SCAN-14: it takes the first key from a random one on, so it may find none. */
static void serve_random_scan(struct rig *r, struct scan *s)
{
    const struct bytes prefix = {s->options.prefix, s->options.prefix_len};
    const size_t drawn = (size_t)(r->draws++ * UINT64_C(0x9e3779b97f4a7c15) >> 40);
    struct avo_scan_options options = s->options;

    CHECK(access_lacks_key(&r->user.copied.access, ACCESS_SCAN, key_space_strip(prefix)) == 0);
    if (r->keys_n != 0) {
        const struct bytes start = buffer_bytes(&r->keys[drawn % r->keys_n].name);

        options.start = start.p;
        options.start_len = start.n;
    }
    (void)read_range(r, &options, s);
    scan_finish(s, AVO_NOT_FOUND);
}

/* CHK-13, for a store that has one replica, and that remembers no changes. */
static void serve_pass(struct rig *r, struct scan *s)
{
    bool is_good = true;

    if (r->serve_pass != nullptr && r->serve_pass(s->check)) {
        scan_finish(s, AVO_OK);
        return;
    }
    s->check->restarts(s->check, r->has_lost_data);
    for (size_t i = 0; is_good && i < r->keys_n; i++) {
        const struct cell *cell = &r->keys[i].cell;
        const struct shown_key shown = {
            .key = key_in_store(buffer_bytes(&r->keys[i].name)),
            .item = {.state = LOOK_LIVE, .kind = (uint8_t)cell->kind, .tag.ts = cell->version.ts},
            .members_n = 1};

        for (struct bytes rest = s->check->prefixes, prefix; look_prefix_next(&rest, &prefix);) {
            if (cell->exists && prefix_covers(prefix, shown.key)) {
                is_good = s->check->shows(s->check, &shown);
            }
        }
    }
    scan_finish(s, is_good ? AVO_OK : AVO_NO_MEMORY);
}

/* False: there were none. */
static bool serve_scans(struct rig *r)
{
    const bool has_any = !TAILQ_EMPTY(&r->user.scans);

    if (r->user.wants_usage) {
        r->user.usage =
            (struct cluster_usage){.is_known = true, .memory_used = r->store_allocator.used};
        usage_finish(&r->engine, &r->user);
    }
    while (!TAILQ_EMPTY(&r->user.scans)) {
        struct scan *s = TAILQ_FIRST(&r->user.scans);

        if (s->counts != NULL) {
            scan_finish(s, AVO_USAGE); /* This store has no counters. */
        } else if (s->check != nullptr) {
            serve_pass(r, s);
        } else if (s->is_random) {
            serve_random_scan(r, s);
        } else {
            serve_scan(r, s);
        }
    }
    return has_any;
}

/* GW-38: the pause of a batch passes by itself, on the finer clock alone. False: none pauses. */
static bool pass_pause(struct engine *e)
{
    e->now_us = e->resume_us != 0 ? e->resume_us : e->now_us;
    return e->resume_us != 0;
}

void rig_advance(struct rig *r)
{
    struct session *s;
    struct login *l;

    do {
        engine_start_batches(&r->engine);
        while ((s = engine_next_woken(&r->engine)) != NULL) {
            session_advance(s);
            if ((l = STAILQ_FIRST(&r->engine.logins)) != NULL) {
                STAILQ_REMOVE_HEAD(&r->engine.logins, link);
                login_finish(l, word_is(l->password, "secret") ? &r->user : NULL);
            }
        }
        engine_start_batches(&r->engine);
    } while (serve_scans(r) || rig_serve_watches(r) || !TAILQ_EMPTY(&r->engine.woken) ||
             pass_pause(&r->engine) || r->engine.due_ms <= r->engine.now_ms);
}

size_t rig_asks(const struct rig *r)
{
    const struct ask *a;
    size_t n = 0;

    STAILQ_FOREACH (a, &r->user.asks, link) {
        n++;
    }
    return n;
}

static struct avo_result serve_request(struct rig *r, const struct avo_request *q)
{
    struct bytes name = {q->key, q->key_len};
    struct rig_key *k = r->keys, *end = r->keys + r->keys_n;
    struct avo_result result;

    CHECK(name.n > 0 && name.n <= EXTENDED_KEY_MAX && q->ttl_ms <= INT64_MAX);
    CHECK(access_lacks_key(&r->user.copied.access, q->op == AVO_GET ? ACCESS_READ : ACCESS_WRITE,
                           judged_key(name)) == 0);
    while (k < end && bytes_compare(buffer_bytes(&k->name), name) < 0) {
        k++;
    }
    if (k == end || !bytes_equal(buffer_bytes(&k->name), name)) {
        if (r->keys_n == r->keys_max) {
            return (struct avo_result){.status = AVO_HOST_MEMORY};
        }
        memmove(k + 1, k, (size_t)(end - k) * sizeof(*k));
        r->keys_n++;
        k->written = 0;
        k->name = (struct buffer){.memory = &r->store_memory};
        buffer_append(&k->name, name);
        cell_init(&k->cell, &r->store_memory, r->user.value_max,
                  &(struct avo_result){.status = AVO_NOT_FOUND}, false);
    }
    result = cell_serve(&k->cell, q);
    if (q->op != AVO_GET && result.status == AVO_OK) {
        k->written = k->cell.version.ts = ++r->writes;
    }
    if ((q->flags & AVO_NO_VALUE) != 0) {
        result.value = NULL;
        result.value_len = 0;
    }
    result.ttl_ms = (q->flags & AVO_RETURN_TTL) != 0 ? result.ttl_ms : 0;
    return result;
}

static enum avo_status commit(struct rig *r, const struct rig_txn *t)
{
    r->commits++;
    for (size_t i = 0; i < t->ranges_n; i++) {
        if (read_range(r, &t->ranges[i].options, NULL) != t->ranges[i].digest) {
            return AVO_CONFLICT;
        }
    }
    for (const struct avo_request *q = t->requests; q < t->requests + t->n; q++) {
        if (q->op == AVO_GET && serve_request(r, q).version.ts != q->version.ts) {
            return AVO_CONFLICT;
        }
    }
    for (const struct avo_request *q = t->requests; q < t->requests + t->n; q++) {
        if (q->op != AVO_GET) {
            (void)serve_request(r, q);
        }
    }
    return AVO_OK;
}

static struct avo_result serve_in_txn(struct rig *r, const struct ask *a)
{
    struct rig_txn *t = txn_of(a->txn);
    struct avo_result result = {.status = AVO_OK};

    if (a->kind == ASK_COMMIT) {
        return (struct avo_result){.status = commit(r, t)};
    }
    CHECK(a->request.op <= AVO_DELETE && a->request.when == AVO_ALWAYS);
    if (t->n == TXN_REQUESTS_MAX) {
        return (struct avo_result){.status = AVO_TOO_BIG};
    }
    if (a->request.op == AVO_GET) {
        result = serve_request(r, &a->request);
    }
    t->requests[t->n] = a->request;
    t->requests[t->n++].version = result.version;
    return result;
}

static void serve_deletes(struct rig *r, const struct multi_put *put, enum avo_status fault)
{
    for (struct avo_item *i = put->items; i < put->items + put->n; i++) {
        const struct avo_request q = {.op = AVO_DELETE, .key = i->key, .key_len = i->key_len};

        CHECK(i->flags == AVO_ITEM_DELETE);
        i->status = fault == AVO_OK ? serve_request(r, &q).status : fault;
    }
}

static void serve_atomic_read(struct rig *r, struct atomic_read *read, enum avo_status fault)
{
    const uint32_t flags = read->ask.request.flags & (AVO_NO_VALUE | AVO_RETURN_TTL);

    for (uint32_t i = 0; i + r->unread_n < read->n && fault == AVO_OK; i++) {
        const struct avo_result result =
            serve_request(r, &(struct avo_request){.op = AVO_GET,
                                                   .flags = flags | AVO_ANY_KIND,
                                                   .key = read->keys[i].p,
                                                   .key_len = read->keys[i].n});

        read->found(read, &result);
    }
}

static void answer(struct rig *r, struct ask *a, enum avo_status fault)
{
    struct avo_result result = {.status = fault};

    STAILQ_REMOVE(&r->user.asks, a, ask, link);
    if (a->kind == ASK_RESTART || a->kind == ASK_END) {
        free(a->txn->handle);
        a->txn->handle = NULL;
    }
    if (a->kind == ASK_MULTI_PUT) {
        serve_deletes(r, (struct multi_put *)a, fault);
        result.status = AVO_OK;
    } else if (a->kind == ASK_ATOMIC_READ) {
        serve_atomic_read(r, (struct atomic_read *)a, fault);
    } else if (a->kind != ASK_REQUEST && a->kind != ASK_COMMIT) {
        result.status = AVO_OK;
    } else if (fault == AVO_OK) {
        result = a->txn != NULL ? serve_in_txn(r, a) : serve_request(r, &a->request);
    }
    ask_finish(a, &result);
}

void rig_answer(struct rig *r, enum avo_status fault)
{
    struct ask *a = STAILQ_FIRST(&r->user.asks);

    CHECK(a != NULL);
    while (STAILQ_NEXT(a, link) != NULL && a->kind != ASK_RESTART) { /* Reads follow a restart. */
        a = STAILQ_NEXT(a, link);
    }
    answer(r, a, fault);
    rig_advance(r);
}

static void answer_local_asks(struct rig *r)
{
    for (struct ask *a = STAILQ_FIRST(&r->user.asks); a != NULL;) {
        if (a->txn != NULL && a->kind != ASK_COMMIT &&
            (a->kind != ASK_REQUEST || a->request.op != AVO_GET)) {
            answer(r, a, AVO_OK);
            a = STAILQ_FIRST(&r->user.asks);
        } else {
            a = STAILQ_NEXT(a, link);
        }
    }
}

void rig_answer_round(struct rig *r)
{
    answer_local_asks(r);
    for (size_t n = rig_asks(r); n > 0; n--) {
        answer(r, STAILQ_FIRST(&r->user.asks), AVO_OK);
    }
    rig_advance(r);
    answer_local_asks(r);
}

void rig_put(struct rig *r, const char *key, const char *value)
{
    rig_put_bytes(r, (struct bytes){(const uint8_t *)key, strlen(key)}, value);
}

void rig_put_bytes(struct rig *r, struct bytes key, const char *value)
{
    const struct avo_request q = {
        .op = AVO_PUT, .key = key.p, .key_len = key.n, .value = value, .value_len = strlen(value)};

    CHECK(serve_request(r, &q).status == AVO_OK);
}

void rig_put_value(struct rig *r, struct bytes key, struct bytes value)
{
    (void)serve_request(
        r,
        &(struct avo_request){
            .op = AVO_PUT, .key = key.p, .key_len = key.n, .value = value.p, .value_len = value.n});
}

void rig_answer_all(struct rig *r)
{
    rig_advance(r);
    while (rig_asks(r) > 0 || r->engine.are_batches_due) {
        if (rig_asks(r) > 0) {
            rig_answer(r, AVO_OK);
        } else {
            rig_pass_time(r, 1);
        }
    }
}

void rig_pass_time(struct rig *r, uint64_t ms)
{
    r->engine.now_ms += ms;
    r->engine.now_us += 1000 * ms;
    r->engine.unix_us += 1000 * (int64_t)ms;
    rig_advance(r);
}

/* ---- ledgers ---- */

static uint64_t commit_proof(const struct store_txn *txn)
{
    (void)txn;
    return 1;
}

static void note_commit(struct user *u, uint64_t proof, struct bytes key)
{
    (void)u;
    (void)proof;
    (void)key;
}

static void draw_secret(uint8_t ret[static LEDGER_SECRET_LEN])
{
    memset(ret, 1, LEDGER_SECRET_LEN);
}

static void seal_slot(struct user *u, const struct ledger_cipher *cipher, struct bytes plain,
                      uint8_t *to)
{
    (void)u;
    bytes_copy(to, plain);
    memset(to + plain.n, 0, AEAD_TAG_LEN);
    memcpy(to + plain.n, cipher->nonce, sizeof(cipher->nonce));
}

static bool open_slot(struct user *u, const struct ledger_cipher *cipher, struct bytes sealed,
                      uint8_t *to)
{
    const size_t n = sealed.n - AEAD_TAG_LEN;

    (void)u;
    memcpy(to, sealed.p, n);
    return memcmp(sealed.p + n, cipher->nonce, sizeof(cipher->nonce)) == 0;
}

void rig_add_ledgers(struct relay_driver *driver)
{
    driver->commit_proof = commit_proof;
    driver->note_commit = note_commit;
    driver->draw_secret = draw_secret;
    driver->seal = seal_slot;
    driver->open = open_slot;
}
