// SPDX-License-Identifier: Apache-2.0
/* MULTI, EXEC and WATCH, GW-5 and GW-33. */
#include "gateway/engine/transaction.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/key_watch.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/objects/storage.h"

struct watch {
    struct ask ask; /* first, so that the ask leads back to the watch */
    SLIST_ENTRY(watch) link;
    bool was_absent;
    bool has_existed, was_written;  /* since then, as its subscription has told */
    struct key_watch *subscription; /* to an absent key, or NULL */
    struct avo_tag version;         /* or that of its tombstone */
    uint64_t fingerprint;           /* of a stream without a time to live; otherwise 0 */
    uint64_t root_hash;             /* of such a stream */
    struct bytes key;               /* its bytes follow */
};

static command_handler cmd_watch;

static void unwatch(struct session *s, struct multi *m)
{
    struct watch *w;

    while ((w = SLIST_FIRST(&m->watches)) != NULL) {
        SLIST_REMOVE_HEAD(&m->watches, link);
        key_watch_stop(w->subscription);
        memory_give(&s->memory, w, sizeof(*w) + w->key.n);
    }
    m->watches_n = 0;
    m->has_changed = false;
}

void transaction_leave_user(struct session *s)
{
    struct watch *w;

    SLIST_FOREACH(w, &s->transaction.multi.watches, link)
    {
        key_watch_stop(w->subscription);
        w->subscription = NULL;
    }
}

static const struct watch *find_watch(const struct multi *m, struct bytes key)
{
    const struct watch *w = SLIST_FIRST(&m->watches);

    while (w != NULL && !bytes_equal(w->key, key)) {
        w = SLIST_NEXT(w, link);
    }
    return w;
}

static void empty(struct session *s, struct multi *m)
{
    struct call *c;

    while ((c = TAILQ_FIRST(&m->queued)) != NULL) {
        TAILQ_REMOVE(&m->queued, c, step_link);
        call_release(c);
    }
    unwatch(s, m);
    *m = (struct multi){0};
    TAILQ_INIT(&m->queued);
}

void transaction_discard(struct session *s)
{
    empty(s, &s->transaction.multi);
    s->transaction.is_open = s->transaction.is_spoiled = false;
}

void transaction_queue(struct call *c)
{
    struct transaction *t = &c->session->transaction;
    struct multi *m = &t->multi;

    if (m->queued_n == SESSION_QUEUED_MAX || m->queued_bytes + c->request_bytes > STEP_BYTES_MAX) {
        t->is_spoiled = true;
        reply_error(&c->reply, "ERR A MULTI may have %d commands and %d MiB; split it",
                    SESSION_QUEUED_MAX, STEP_BYTES_MAX >> 20);
        return;
    }
    call_enter(c, CALL_QUEUED);
    c->is_shared = true;
    TAILQ_INSERT_TAIL(&m->queued, c, step_link);
    m->queued_n++;
    m->queued_bytes += c->request_bytes;
    m->has_keyless |= !call_is_step(c);
    if (word_is(c->argv[0], "select")) {
        (void)call_database(c, c->argv[1], &t->database);
        buffer_clear(&c->reply.buffer); /* It is refused again when it runs. */
    }
}

/* A client may have sent its EXEC before it sees the error, so a failed WATCH fails that EXEC. */
void transaction_saw_refusal(struct call *c)
{
    struct transaction *t = &c->session->transaction;
    command_handler *run = c->command == NULL ? NULL : c->command->run;

    if (t->is_open && run == cmd_exec) {
        transaction_discard(c->session);
    } else if (t->is_open) {
        t->is_spoiled = true;
    } else if (run == cmd_watch) {
        t->multi.has_changed = true;
    }
}

static bool watches_absent_key(const struct multi *m)
{
    const struct watch *w = SLIST_FIRST(&m->watches);

    while (w != NULL && !w->was_absent) {
        w = SLIST_NEXT(w, link);
    }
    return w != NULL;
}

bool transaction_can_travel(const struct session *s)
{
    const struct watch *w = SLIST_FIRST(&s->transaction.multi.watches);

    while (w != NULL && !w->was_absent && w->fingerprint == 0) {
        w = SLIST_NEXT(w, link);
    }
    return w == NULL;
}

bool transaction_needs_quorum_reads(const struct call *step)
{
    return watches_absent_key(&step->session->transaction.multi) ||
           (step->multi != NULL && watches_absent_key(step->multi));
}

/* An absent key has no version. If this session sees it, EXEC fails for sure (GW-33). */
void transaction_saw_key(struct session *s, struct bytes key)
{
    struct multi *m = &s->transaction.multi;
    const struct watch *w = find_watch(m, key);

    if (w != NULL && w->was_absent) {
        m->has_changed = true;
    }
}

static void on_absent_key_changed(void *arg, struct bytes key)
{
    struct watch *w = arg;

    w->was_written |= key.n > 0;
    w->has_existed |= key.n > 0 && key_watch_version(w->subscription).writer != 0;
}

/* 0: the root is malformed, or there is no memory. */
static uint64_t fingerprint_of_root(struct session *s, struct bytes root)
{
    struct object *o = object_open(&s->memory, NULL, root);
    uint64_t fingerprint = 0;

    if (o != NULL && !object_has_failed(o)) {
        fingerprint = stream_fingerprint(o, s->engine->secret);
    }
    object_free(o);
    return fingerprint;
}

static void on_watched(struct ask *a, const struct avo_result *result)
{
    struct session *s = a->call->session;
    struct multi *m = &s->transaction.multi;
    struct watch *w = (struct watch *)a;

    if (result->status == AVO_OK && result->kind == AVO_STREAM) {
        if ((a->request.flags & AVO_NO_VALUE) != 0) {
            a->request.flags = AVO_ANY_KIND | AVO_RETURN_TTL;
            call_send(a->call, 0, a);
            return;
        }
        if (result->ttl_ms == 0) {
            w->fingerprint = fingerprint_of_root(s, result_value(result));
            w->root_hash = siphash(s->engine->secret, result_value(result));
        }
    }
    w->was_absent = result->status != AVO_OK;
    w->version = result->version;
    if (result->status == AVO_NOT_FOUND &&
        !planted(s->engine->plants, GATEWAY_PLANT_WATCH_UNSUBSCRIBED)) {
        w->subscription = key_watch_start_absent(s->engine, s->user, w->key, w->version,
                                                 on_absent_key_changed, w);
    }
    if (result_is_failure(result) && !m->has_changed) {
        m->has_changed = true;
        call_fail(a->call, result->status);
    }
}

static void watch_key(struct call *c, struct bytes key)
{
    struct multi *m = &c->session->transaction.multi;
    struct watch *w = m->watches_n < SESSION_WATCHES_MAX
                          ? memory_take(&c->session->memory, sizeof(*w) + key.n)
                          : NULL;

    if (w == NULL) {
        m->has_changed = true;
        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply, "ERR A connection may watch %d keys", SESSION_WATCHES_MAX);
        return;
    }
    *w = (struct watch){.key = {memcpy(w + 1, key.p, key.n), key.n}};
    w->ask.request = (struct avo_request){
        .op = AVO_GET, .flags = AVO_NO_VALUE, .key = w->key.p, .key_len = key.n};
    w->ask.done = on_watched;
    SLIST_INSERT_HEAD(&m->watches, w, link);
    m->watches_n++;
    call_send(c, 0, &w->ask);
}

/* GW-33: whether the subscription to an absent key has reported every write so far. The sender of a
 * forwarded EXEC has judged that itself. */
static bool is_followed(const struct session *s, const struct watch *w)
{
    return (w->subscription != nullptr && key_watch_is_unbroken(w->subscription)) || s->is_remote ||
           planted(s->engine->plants, GATEWAY_PLANT_WATCH_UNSUBSCRIBED);
}

const struct watch *transaction_next_watch(const struct call *exec, const struct watch *after,
                                           struct watch_state *ret)
{
    const struct watch *w =
        after == NULL ? SLIST_FIRST(&exec->multi->watches) : SLIST_NEXT(after, link);

    if (w != NULL) {
        *ret =
            (struct watch_state){w->key, w->version, w->was_absent, w->has_existed, w->was_written};
        ret->has_existed |= w->was_absent && !is_followed(exec->session, w);
    }
    return w;
}

void transaction_add_watch(struct session *s, const struct watch_state *state)
{
    struct multi *m = &s->transaction.multi;
    struct watch *w = memory_take(&s->memory, sizeof(*w) + state->key.n);

    if (w != NULL) {
        *w = (struct watch){.was_absent = state->was_absent,
                            .has_existed = state->has_existed,
                            .was_written = state->was_written,
                            .version = state->version,
                            .key = {memcpy(w + 1, state->key.p, state->key.n), state->key.n}};
        SLIST_INSERT_HEAD(&m->watches, w, link);
        m->watches_n++;
    }
}

static void cmd_watch(struct call *c)
{
    struct transaction *t = &c->session->transaction;

    if (t->is_open) {
        reply_error(&c->reply, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    reply_ok(&c->reply); /* a failure replaces it */
    for (size_t i = 0; i < c->keys.n && !t->multi.has_changed; i++) {
        if (find_watch(&t->multi, call_stored_key(c, i)) == NULL) {
            watch_key(c, call_stored_key(c, i));
        }
    }
}

static void cmd_unwatch(struct call *c)
{
    unwatch(c->session, &c->session->transaction.multi);
    reply_ok(&c->reply);
}

void cmd_multi(struct call *c)
{
    if (c->session->transaction.is_open) {
        reply_error(&c->reply, "ERR MULTI calls can not be nested");
        return;
    }
    c->session->transaction.is_open = true;
    c->session->transaction.database = c->database;
    reply_ok(&c->reply);
}

static void cmd_discard(struct call *c)
{
    if (!c->session->transaction.is_open) {
        reply_error(&c->reply, "ERR DISCARD without MULTI");
        return;
    }
    transaction_discard(c->session);
    reply_ok(&c->reply);
}

/* ---- EXEC ---- */

/* GW-33: a tombstone tells of a recent delete, and the subscription of an older one. Without
 * either, nothing shows that the key has stayed absent. */
static bool has_come_and_gone(const struct session *s, const struct multi *m, const struct watch *w,
                              const struct cell *cell)
{
    const bool has_tombstone = cell->tombstone.writer != 0;
    const bool is_new = memcmp(&cell->tombstone, &w->version, sizeof(w->version)) != 0;

    if (w->has_existed || (!is_followed(s, w) && (!has_tombstone || is_new))) {
        return true;
    }
    return !m->has_had_intents && (w->was_written || (has_tombstone && is_new));
}

/* GW-33: as in Redis, the commands of consumer groups do not count as a change of a stream. */
static bool has_same_entries(struct session *s, const struct watch *w, const struct cell *cell)
{
    const struct engine *e = s->engine;

    if (w->fingerprint == 0 || !cell->exists || cell->kind != AVO_STREAM || cell->ttl_ms != 0) {
        return false;
    }
    if (planted(e->plants, GATEWAY_PLANT_WATCH_IGNORES_STREAM)) {
        return true;
    }
    /* No command of a group explains a new version with the same bytes, or a new time to live. */
    if (cell->has_new_ttl || (!cell_has_version(cell, w->version) &&
                              siphash(e->secret, buffer_bytes(&cell->value)) == w->root_hash)) {
        return false;
    }
    if (cell->object != NULL) {
        return w->fingerprint == stream_fingerprint(pager_of(e)->opened_object(cell), e->secret);
    }
    return w->fingerprint == fingerprint_of_root(s, buffer_bytes(&cell->value));
}

static bool has_changed(struct session *s, const struct multi *m, const struct watch *w,
                        const struct cell *cell)
{
    if (has_same_entries(s, w, cell)) {
        return false;
    }
    if (cell_write_request(cell, &(struct avo_request){0}) &&
        !planted(s->engine->plants, GATEWAY_PLANT_WATCH_STALE)) {
        return true; /* by an earlier step of the batch */
    }
    return w->was_absent ? cell->existed || has_come_and_gone(s, m, w, cell)
                         : !cell_has_version(cell, w->version);
}

bool transaction_is_allowed(struct call *exec)
{
    const struct watch *w;
    struct call *c;

    SLIST_FOREACH(w, &exec->multi->watches, link)
    {
        if (!call_may(exec, ACCESS_READ, key_name(w->key))) {
            return false;
        }
    }
    TAILQ_FOREACH (c, &exec->multi->queued, step_link) {
        buffer_clear(&c->reply.buffer);
        if (!call_has_good_keys(c)) {
            buffer_move(&exec->reply.buffer, &c->reply.buffer);
            return false;
        }
    }
    return true;
}

/* Rights can be revoked while an earlier command of the transaction waits for the store. A command
 * that checks them again when it runs, as COPY does, is then refused alone. */
static bool has_lost_rights(struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer), code = word_of("-NOPERM ");

    return reply.n >= code.n && memcmp(reply.p, code.p, code.n) == 0 && !call_has_good_keys(c);
}

/* Such an intent leaves a tombstone even if it is aborted. */
static bool may_place_intent_at_absent_key(const struct call *exec, const struct batch *b)
{
    const struct key_use *use = exec->uses;
    bool may_place = b->plan.holds != HOLDS_NOTHING || b->steps_n > 1;
    const struct watch *w;

    SLIST_FOREACH(w, &exec->multi->watches, link)
    {
        may_place |= w->was_absent && use->cell->has_new_value;
        use++;
    }
    return may_place && b->plan.is_transaction;
}

/* Only commands with keys run here. The others, such as PUBLISH, must happen once and only after
 * the write, so they run when they are back in the pipeline. */
size_t transaction_evaluate(struct call *exec, struct batch *b)
{
    struct multi *m = exec->multi;
    const struct key_use *use = exec->uses;
    size_t reply_bytes = 0;
    const struct watch *w;
    struct call *c;

    m->has_evaluated = false;
    if (!step_is_still_allowed(exec)) {
        return 0;
    }
    SLIST_FOREACH(w, &m->watches, link)
    {
        if (has_changed(exec->session, m, w, use++->cell)) {
            return 0;
        }
    }
    TAILQ_FOREACH (c, &m->queued, step_link) {
        if (call_is_step(c) && reply_bytes <= STEP_BYTES_MAX && !batch_has_failed(b)) {
            reply_bytes += call_evaluate(c, b);
            if (has_lost_rights(c)) {
                batch_interrupt(b); /* The next attempt refuses the whole transaction. */
            }
        }
    }
    m->has_had_intents |= may_place_intent_at_absent_key(exec, b);
    m->has_evaluated = true;
    return reply_bytes;
}

void session_splice(struct call *exec, struct multi *m)
{
    struct session *s = exec->session;
    struct call *before = exec, *c;

    while ((c = TAILQ_FIRST(&m->queued)) != NULL) {
        TAILQ_REMOVE(&m->queued, c, step_link);
        STAILQ_INSERT_AFTER(&s->calls, before, c, link);
        c->holds_messages = true;
        c->is_spliced = true;
        c->is_silent = exec->is_silent;
        call_enter(c, m->has_evaluated && call_is_step(c) ? CALL_DONE : CALL_RECEIVED);
        c->ends_at = exec->ends_at;
        c->is_first_of_write = c->is_last_of_write = false;
        s->calls_n++;
        s->calls_bytes += c->size;
        s->awaited_n++;
        before = c;
    }
    s->waiting = STAILQ_NEXT(exec, link);
}

void transaction_answer(struct call *exec)
{
    struct multi *m = exec->multi;
    struct call *c;

    if (buffer_length(&exec->reply.buffer) > 0) { /* It was refused. */
        return;
    }
    if (!m->has_evaluated) {
        reply_null_array(&exec->reply);
        return;
    }
    reply_array(&exec->reply, m->queued_n);
    if (m->has_keyless) {
        session_splice(exec, m);
    }
    TAILQ_FOREACH (c, &m->queued, step_link) {
        buffer_move(&exec->reply.buffer, &c->reply.buffer);
    }
}

void transaction_free(struct call *exec)
{
    empty(exec->session, exec->multi);
    memory_give(&exec->session->memory, exec->multi, sizeof(*exec->multi));
}

/* An EXEC with watches must learn what the commands before it have seen. One whose commands may go
 * back into the pipeline must be the last in it. */
bool transaction_is_barrier(const struct session *s)
{
    const struct multi *m = &s->transaction.multi;

    return m->watches_n > 0 || m->has_keyless || (s->user != NULL && s->user->habits.one_by_one);
}

/* The step takes the queued commands and the watches over. */
static void submit(struct call *exec, size_t uses_n)
{
    struct multi *from = &exec->session->transaction.multi;
    struct multi *m = memory_take(&exec->session->memory, sizeof(*m));
    const struct watch *w;
    struct call *c;

    if (m == NULL) {
        return;
    }
    *m = *from;
    TAILQ_INIT(&m->queued);
    TAILQ_CONCAT(&m->queued, &from->queued, step_link);
    SLIST_INIT(&from->watches);
    exec->multi = m;
    exec->request_bytes += m->queued_bytes;
    if (!step_init(exec, uses_n)) {
        return;
    }
    SLIST_FOREACH(w, &m->watches, link)
    {
        exec->uses[exec->uses_n++] =
            (struct key_use){.key = w->key, .need = w->fingerprint != 0 ? NEED_ALL : NEED_VERSION};
    }
    TAILQ_FOREACH (c, &m->queued, step_link) {
        if (call_is_step(c)) {
            step_add_keys(exec, c);
        }
    }
    step_submit(exec);
}

static void execute(struct call *exec)
{
    struct multi *m = &exec->session->transaction.multi;
    struct bytes first = {0};
    size_t uses_n = m->watches_n;
    bool has_several = false, opens = false;
    const struct call *c;

    TAILQ_FOREACH (c, &m->queued, step_link) {
        opens = opens || (c->command->flags & COMMAND_OPENS) != 0;
        for (size_t i = 0; call_is_step(c) && i < c->keys.n; i++, uses_n++) {
            first = first.n == 0 ? call_stored_key(c, i) : first;
            has_several = has_several || !bytes_equal(first, call_stored_key(c, i));
        }
    }
    if ((uses_n > 0 || opens) && !(exec->session->user->habits.one_by_one && m->watches_n == 0 &&
                                   has_several && !exec->session->is_remote)) {
        submit(exec, uses_n);
        return;
    }
    reply_array(&exec->reply, m->queued_n);
    if (m->queued_n > 0) {
        session_splice(exec, m);
    }
}

void cmd_exec(struct call *c)
{
    const struct transaction *t = &c->session->transaction;

    if (!t->is_open) {
        reply_error(&c->reply, "ERR EXEC without MULTI");
        return;
    }
    if (t->is_spoiled) {
        reply_error(&c->reply, "EXECABORT Transaction discarded because of previous errors.");
    } else if (t->multi.has_changed) {
        reply_null_array(&c->reply);
    } else {
        execute(c);
    }
    transaction_discard(c->session);
}

enum {
    R = COMMAND_READ,
    RW = COMMAND_READ | COMMAND_WRITE,
};

static const struct command rows[] = {
    {"discard", 1, KEYS_NONE, COMMAND_CONTROL | COMMAND_EARLY, CAT_TRANSACTION | CAT_FAST,
     cmd_discard, "", "Drops the transaction."},
    {"exec", 1, KEYS_NONE, RW | COMMAND_CONTROL, CAT_TRANSACTION, cmd_exec, "",
     "Runs the transaction."},
    {"multi", 1, KEYS_NONE, COMMAND_CONTROL | COMMAND_EARLY, CAT_TRANSACTION | CAT_FAST, cmd_multi,
     "", "Begins a transaction."},
    {"unwatch", 1, KEYS_NONE, 0, CAT_TRANSACTION | CAT_FAST, cmd_unwatch, "",
     "Forgets the watched keys."},
    {"watch", -2, KEYS_ALL, R | COMMAND_CONTROL | COMMAND_ALONE, CAT_TRANSACTION | CAT_FAST,
     cmd_watch, "key...", "Makes the next EXEC fail if one of the keys changes."},
};

const struct family transactions_family = {.group = "transactions", FAMILY_COMMANDS(rows)};
