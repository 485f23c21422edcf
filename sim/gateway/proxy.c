// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/proxy.h"

#include "client/status.h"
#include "client/watch/watch.h"
#include "gateway/engine/key_watch.h"
#include "gateway/resp/word.h"
#include "sim/gateway/scans.h"
#include "sim/grow.h"

static const uint64_t MS = UINT64_C(1000000);
/* The user word of an ask is the address of its flight, with this bit. */
static const uint64_t FLIGHT_BIT = UINT64_C(1) << 63;

struct flight {
    TAILQ_ENTRY(flight) link;
    struct proxy *proxy;
    struct ask *ask;
};

struct proxy {
    struct proxy_config config;
    struct engine engine;
    struct user user;
    struct session *sessions;
    struct memory memory;
    struct reply requests;
    struct proxy_scans scans;
    TAILQ_HEAD(, flight) flights;
};

static void no_sha1(struct bytes text, char ret[static ENGINE_SHA1_TEXT])
{
    (void)text;
    ret[0] = '\0';
}

static void read_clock(struct proxy *p)
{
    p->engine.now_ms = *p->config.now_ns / MS;
    p->engine.unix_us = (int64_t)(*p->config.now_ns / 1000);
}

static void *open_watch(struct user *u, const struct avo_watch_options *o)
{
    const struct proxy *p = (struct proxy *)(void *)((char *)u - offsetof(struct proxy, user));
    const struct watch_options how = {
        .key = {o->key, o->key_len},
        .is_prefix = (o->flags & AVO_WATCH_PREFIX) != 0,
        .is_keys_only = true,
        .has_version = (o->flags & AVO_WATCH_FROM_VERSION) != 0,
        .version = {o->version.ts, o->version.writer, o->version.rmwc},
        .user = o->user};
    struct watcher *w;

    return watcher_open(p->config.core, &how, &w) == OK ? w : NULL;
}

static void close_watch(struct user *u, void *handle)
{
    (void)u;
    watcher_close(handle);
}

struct proxy *proxy_open(const struct proxy_config *config)
{
    struct proxy *p = zeroed(1, sizeof(*p));

    p->config = *config;
    p->engine.allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    p->engine.sha1 = no_sha1;
    p->engine.watch_driver = (struct watch_driver){open_watch, close_watch};
    p->engine.plants = config->plants;
    p->engine.page_bytes = config->page_bytes;
    p->engine.sweep_ms = config->sweep_ms;
    memcpy(p->engine.secret, &config->secret, sizeof(config->secret));
    p->scans = (struct proxy_scans){config->core, config->now_ns, config->groups_n, 0};
    p->user.replicas = config->sweep_ms != 0; /* The sweep waits until the cluster has answered. */
    read_clock(p);
    engine_init(&p->engine);
    p->user.name = "default";
    p->user.habits = config->habits;
    p->user.value_max = VALUE_MAX_DEFAULT; /* A store that takes less refuses the commit. */
    engine_add_user(&p->engine, &p->user);
    p->sessions = zeroed(config->sessions_n, sizeof(*p->sessions));
    for (size_t i = 0; i < config->sessions_n; i++) {
        session_init(&p->sessions[i], &p->engine);
        session_vouch(&p->sessions[i], &p->user, &p->user.access);
    }
    p->memory = (struct memory){.allocator = &p->engine.allocator, .limit = SIZE_MAX};
    p->requests.buffer.memory = &p->memory;
    TAILQ_INIT(&p->flights);
    return p;
}

const struct engine_counters *proxy_counters(const struct proxy *p)
{
    return &p->engine.counters;
}

uint64_t proxy_empty_passes(const struct proxy *p)
{
    return p->scans.empty_passes;
}

void proxy_set_timeout(struct proxy *p, uint32_t ms)
{
    p->user.habits.timeout_ms = ms;
}

void proxy_end_sweep(struct proxy *p)
{
    p->engine.sweep_ms = 0;
}

/* ---- Redis clients ---- */

struct reply *proxy_requests(struct proxy *p)
{
    return &p->requests;
}

void proxy_command(struct proxy *p, const struct bytes *words, size_t n)
{
    reply_array(&p->requests, n);
    for (size_t i = 0; i < n; i++) {
        reply_bulk(&p->requests, words[i]);
    }
}

void proxy_send(struct proxy *p, size_t session)
{
    read_clock(p);
    session_receive(&p->sessions[session], buffer_bytes(&p->requests.buffer));
    buffer_clear(&p->requests.buffer);
}

struct buffer *proxy_replies(struct proxy *p, size_t session)
{
    return &p->sessions[session].output;
}

bool proxy_parse(struct bytes output, struct proxy_reply *ret)
{
    *ret = (struct proxy_reply){0};
    for (int64_t owed = 1, n = 0; owed > 0; owed--) {
        const uint8_t *line = output.p + ret->length;
        const uint8_t *end =
            ret->length < output.n ? memchr(line, '\r', output.n - ret->length) : NULL;
        struct bytes text, leaf = {0};

        if (end == NULL) {
            return false;
        }
        text = (struct bytes){line + 1, (size_t)(end - line) - 1};
        CHECK((line[0] != '*' && line[0] != '$') || word_to_integer(text, &n));
        if (ret->length == 0) {
            ret->error = line[0] == '-' ? text : leaf;
            ret->is_null_array = line[0] == '*' && n < 0;
        }
        ret->length += text.n + 3;
        if (line[0] == '*') {
            owed += n < 0 ? 0 : n;
            continue;
        }
        if (line[0] == '$' && n >= 0) {
            leaf = (struct bytes){end + 2, (size_t)n};
            ret->length += leaf.n + 2;
        }
        if (ret->leaves_n < PROXY_LEAVES_MAX) {
            ret->leaves[ret->leaves_n++] = leaf;
        }
    }
    return true;
}

/* ---- the store, as libavocado reaches it ---- */

static enum err submit_plain(struct proxy *p, const struct avo_request *r, uint64_t user)
{
    static const enum client_rmw kinds[] = {[AVO_PUT] = CLIENT_RMW_SET,
                                            [AVO_DELETE] = CLIENT_RMW_DELETE,
                                            [AVO_INCR] = CLIENT_RMW_INCR,
                                            [AVO_APPEND] = CLIENT_RMW_APPEND,
                                            [AVO_EXPIRE] = CLIENT_RMW_EXPIRE};
    struct writer w = {.to = {zeroed(TAG_WIRE_LEN + r->value_len, 1), TAG_WIRE_LEN + r->value_len}};
    struct core_request q = {.op = (enum client_op)r->op,
                             .timeout_ms = p->user.habits.timeout_ms,
                             .user = user,
                             .key = {r->key, r->key_len},
                             .delta = r->delta,
                             .terms = {.ttl_ms = r->ttl_ms,
                                       .when = (uint8_t)r->when,
                                       .flags = (uint8_t)r->flags,
                                       .kind = (uint8_t)r->kind}};
    enum err err;

    CHECK(r->when != AVO_IF_VALUE);
    if (r->op != AVO_GET && (r->op > AVO_DELETE || r->when != AVO_ALWAYS || r->flags != 0)) {
        q.op = CLIENT_RMW;
        q.rmw = kinds[r->op];
    }
    if (r->when == AVO_IF_VERSION) {
        put_tag(&w, (struct tag){r->version.ts, r->version.writer, r->version.rmwc});
        q.expect_len = TAG_WIRE_LEN;
    }
    put_bytes(&w, (struct bytes){r->value, r->value_len});
    q.value = (struct bytes){w.len == 0 ? NULL : w.to.p, w.len};
    err = core_submit(p->config.core, *p->config.now_ns, &q);
    free(w.to.p);
    return err;
}

static void begin_txn(const struct proxy *p, struct store_txn *t)
{
    const struct txn_options o = {.timeout_ms = p->user.habits.timeout_ms, .after = t->handle};
    struct txn *former = t->handle, *txn;

    CHECK(txn_begin(p->config.txns, *p->config.now_ns, &o, &txn) == OK);
    if (former != NULL) {
        txn_free(former);
    }
    txn_serve_proxy(txn);
    t->handle = txn;
}

static enum err submit_in_txn(const struct proxy *p, const struct ask *a, uint64_t user)
{
    const struct avo_request *r = &a->request;
    struct txn *txn = a->txn->handle;
    enum err failure = txn_failure(txn, &(uint8_t){0});

    if (failure != OK) {
        return failure;
    }
    if (a->kind == ASK_SETTLED) {
        txn_await_settling(txn, user);
        return OK;
    }
    if (a->kind == ASK_COMMIT) {
        if (a->txn->only_removes) {
            txn_only_remove(txn);
        }
        return txn_commit(txn, *p->config.now_ns, user);
    }
    if (r->op == AVO_GET) {
        return ((r->flags & AVO_NO_VALUE) != 0   ? txn_get_version
                : (r->flags & AVO_ANY_KIND) != 0 ? txn_get_any_kind
                                                 : txn_get)(txn, (struct bytes){r->key, r->key_len},
                                                            (r->flags & AVO_RETURN_TTL) != 0, user);
    }
    return txn_write(txn, &(struct txn_write){.key = {r->key, r->key_len},
                                              .value = {r->value, r->value_len},
                                              .is_delete = r->op == AVO_DELETE,
                                              .keeps_ttl = r->flags != 0,
                                              .kind = (uint8_t)r->kind,
                                              .ttl_ms = r->ttl_ms});
}

static void tidy(const struct proxy *p, const struct ask *a)
{
    if (a->kind == ASK_ABORT) {
        txn_spoil(a->txn->handle, ERR_USAGE);
    } else if (a->kind == ASK_RESTART) {
        begin_txn(p, a->txn);
    } else {
        txn_free(a->txn->handle);
        a->txn->handle = NULL;
    }
}

/* False: the client has no room for it now. */
static bool start(struct proxy *p, struct ask *a)
{
    struct flight *f = zeroed(1, sizeof(*f));
    const uint64_t user = (uintptr_t)f | FLIGHT_BIT;
    enum err err = OK;
    bool flies = false;

    if (a->kind > ASK_SETTLED) {
        tidy(p, a);
    } else if (p->engine.now_ms - a->since_ms > p->user.habits.timeout_ms) {
        err = ERR_BUSY;
    } else if (a->txn == NULL) {
        err = submit_plain(p, &a->request, user);
        flies = err == OK;
        if (err == ERR_BUSY) {
            free(f);
            return false;
        }
    } else {
        if (a->txn->handle == NULL) {
            begin_txn(p, a->txn);
        }
        err = submit_in_txn(p, a, user);
        flies = err == OK && (a->kind != ASK_REQUEST || a->request.op == AVO_GET);
    }
    STAILQ_REMOVE_HEAD(&p->user.asks, link);
    if (flies) {
        *f = (struct flight){.proxy = p, .ask = a};
        TAILQ_INSERT_TAIL(&p->flights, f, link);
    } else {
        free(f);
        ask_finish(a, &(struct avo_result){.status = status_of(err)});
    }
    return true;
}

static bool advance(struct proxy *p)
{
    struct session *s;
    bool has_acted = p->engine.are_batches_due;

    while ((s = engine_next_woken(&p->engine)) != NULL) {
        session_advance(s);
        has_acted = true;
    }
    engine_start_batches(&p->engine);
    return has_acted;
}

static void take_watch_events(const struct proxy *p)
{
    for (struct watch_event e; watch_take(p->config.core, &e);) {
        key_watch_deliver(&(struct avo_event){.user = e.user,
                                              .type = (enum avo_event_type)e.kind,
                                              .key = e.key.p,
                                              .key_len = e.key.n});
    }
}

bool proxy_serve(struct proxy *p)
{
    bool has_acted;

    read_clock(p);
    p->user.round_trip_us = core_round_trip_ns(p->config.core) / 1000;
    take_watch_events(p);
    has_acted = advance(p);
    while (!STAILQ_EMPTY(&p->user.asks) && start(p, STAILQ_FIRST(&p->user.asks))) {
        has_acted = true;
    }
    return proxy_scans_serve(&p->scans, &p->user) || has_acted;
}

static bool land(uint64_t user, enum err status, struct bytes value, struct tag tag,
                 uint64_t ttl_ms, uint8_t kind)
{
    struct flight *f = (struct flight *)(uintptr_t)(user & ~FLIGHT_BIT);

    if ((user & FLIGHT_BIT) == 0) {
        return false;
    }
    read_clock(f->proxy);
    TAILQ_REMOVE(&f->proxy->flights, f, link);
    ask_finish(f->ask, &(struct avo_result){.status = status_of(status),
                                            .value = value.p,
                                            .value_len = value.n,
                                            .version = {tag.ts, tag.writer, tag.rmwc},
                                            .ttl_ms = ttl_ms,
                                            .kind = (enum avo_kind)kind});
    free(f);
    return true;
}

bool proxy_takes_completion(const struct core_completion *done)
{
    return proxy_scans_take(done) ||
           land(done->user, done->status, done->value, done->tag, done->ttl_ms, done->kind);
}

bool proxy_takes_event(const struct txn_event *e)
{
    return land(e->user, e->status, e->value, e->version, e->ttl_ms, e->value_kind);
}

void proxy_close(struct proxy *p)
{
    p->engine.sweep_ms = 0;
    proxy_scans_close(&p->user);
    for (size_t i = 0; i < p->config.sessions_n; i++) {
        session_stop(&p->sessions[i]);
        session_wake(&p->sessions[i]);
    }
    while (advance(p) || !TAILQ_EMPTY(&p->flights) || !STAILQ_EMPTY(&p->user.asks)) {
        struct ask *a = STAILQ_FIRST(&p->user.asks);

        if (a != NULL) {
            STAILQ_REMOVE_HEAD(&p->user.asks, link);
            ask_finish(a, &(struct avo_result){.status = AVO_UNAVAILABLE});
        } else if (!TAILQ_EMPTY(&p->flights)) {
            (void)land((uintptr_t)TAILQ_FIRST(&p->flights) | FLIGHT_BIT, ERR_UNAVAILABLE,
                       (struct bytes){0}, (struct tag){0}, 0, 0);
        }
    }
    proxy_scans_close(&p->user);
    for (size_t i = 0; i < p->config.sessions_n; i++) {
        session_fini(&p->sessions[i]);
    }
    engine_fini(&p->engine);
    CHECK(p->engine.allocator.used == 0 && p->user.references == 0);
    free(p->sessions);
    free(p);
}
