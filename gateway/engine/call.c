// SPDX-License-Identifier: Apache-2.0
#include "client/near.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/overwrites.h"
#include "gateway/engine/string_limits.h"
#include "gateway/engine/transaction.h"

#include <stdcountof.h>

/* The commands of a pipeline mostly have the same name as the one before. */
static void look_up_behind(struct call *c, const struct call *before)
{
    const struct bytes name = c->argv[0];
    size_t same = 0;

    if (before != NULL && before->row != NULL && before->argc == c->argc &&
        before->argv[0].n == name.n && before->command->keys == KEYS_FIRST) {
        while (same < name.n && before->argv[0].p[same] == name.p[same]) {
            same++;
        }
    }
    if (same == 0 || same < name.n) {
        call_look_up(c);
        return;
    }
    c->row = before->row;
    c->command = before->command;
    c->keys = before->keys;
}

/* The newest call of the session, or NULL. */
static const struct call *last_call(const struct session *s)
{
    _Static_assert(offsetof(struct call, link) == 0, "the end of the queue leads back to it");
    return STAILQ_EMPTY(&s->calls) ? NULL : (const struct call *)s->calls.stqh_last;
}

struct call *call_new(struct session *s, const struct resp_event *event, const uint8_t *request)
{
    size_t argc = event->kind == RESP_REQUEST ? event->argc : 0;
    size_t length = argc > 0 ? event->length : 0;
    size_t size = sizeof(struct call) + argc * sizeof(struct bytes) + length;
    struct call *c = memory_take(&s->memory, size);

    if (c == NULL) {
        return NULL;
    }
    memset(c, 0, offsetof(struct call, only_use));
    c->session = s;
    c->arrived_us = c->began_us = s->engine->now_us;
    c->kind = event->kind;
    c->size = size;
    c->request_bytes = length;
    c->argc = argc;
    c->reply.buffer.memory = &s->memory;
    if (argc > 0) {
        /* The request lies behind argv, so a pointer that comes from argv may not reach it. */
        uint8_t *copy = (uint8_t *)c + size - length;

        resp_split((struct mbytes){memcpy(copy, request, length), length}, c->argv, argc);
        look_up_behind(c, last_call(s));
    }
    return c;
}

void call_look_up(struct call *c)
{
    c->row = command_find(&c->session->engine->table, c->argv, c->argc);
    if (c->row != NULL) {
        c->command = c->row->command;
        c->keys = command_keys(c->command, c->argv, c->argc);
    }
}

void call_release(struct call *c)
{
    struct memory *m = &c->session->memory;

    if (c->is_shared) {
        c->is_shared = false;
        return;
    }
    if (c->multi != NULL) {
        transaction_free(c);
    }
    if (c->waiter != NULL) {
        blocker_of(c)->released(c);
    }
    if (c->trail != NULL) {
        recorder_of(c)->drop_trail(c);
    }
    c->uses_n += c->keys_skipped;
    if (c->uses_n > 1) {
        memory_give(m, c->uses, c->uses_n * sizeof(*c->uses));
    }
    memory_give(m, c->stored_keys, c->stored_size);
    buffer_clear(&c->reply.buffer);
    memory_give(m, c, c->size);
}

static void count_lookups(const struct call *c)
{
    struct batch *b = c->batch;

    for (size_t i = 0; (c->command->flags & COMMAND_WRITE) == 0 && i < c->keys.n; i++) {
        ++*(call_cell(c, i)->exists ? &b->attempt.counts.hits : &b->attempt.counts.misses);
    }
}

size_t call_evaluate(struct call *c, struct batch *b)
{
    buffer_clear(&c->reply.buffer);
    if (c->trail != NULL) {
        recorder_of(c)->drop_trail(c);
    }
    c->batch = b;
    c->nested_database = c->database;
    c->is_on_copies = true;
    count_lookups(c);
    if (b->user->forwarding != NULL && b->reader == NULL) {
        contention_note_use(c);
    }
    evaluation_poll(b);
    c->command->run(c);
    if (b->objects != NULL) {
        pager_of(b->engine)->command_ended(c);
    }
    if ((c->command->flags & COMMAND_WRITE) != 0) {
        overwrites_note_write(c);
    }
    if (c->session->tracking != NULL) {
        observer_of(c)->evaluated(c);
    }
    c->is_on_copies = false;
    return buffer_length(&c->reply.buffer);
}

void call_finish(struct call *c)
{
    struct session *s = c->session;

    call_enter(c, CALL_DONE);
    s->barrier = s->barrier == c ? NULL : s->barrier;
    if (s->step_wait.is_granted) {
        admission_end_step(s);
    }
    if (s->is_remote) {
        forwarder_of(c)->finished(c);
    }
    session_wake(s);
}

void call_settle(struct call *c)
{
    if (c->pending > 0 || (c->state != CALL_RUNNING && c->state != CALL_DIRECT)) {
        return;
    }
    if (c->parent != NULL) {
        batch_note_answer(c->batch, AVO_OK);
        return;
    }
    if (c->state == CALL_DIRECT && c->writes) {
        overwrites_note_write(c);
    }
    if (c->state == CALL_DIRECT) {
        pipeline_end(c, 0);
    }
    call_finish(c);
}

bool call_is_probe(const struct call *c)
{
    return c->session->user == NULL && word_is(word_of(c->command->name), "ping");
}

/* ---- the store ---- */

struct avo_request *call_request(struct call *c, enum avo_op op)
{
    struct bytes key = call_stored_key(c, 0);

    c->ask.request = (struct avo_request){.op = op, .key = key.p, .key_len = key.n};
    return &c->ask.request;
}

/* OBJ-16: only a batch can wait for the sweep, which may be about to make room. */
static bool may_await_room(const struct call *c, enum avo_status status)
{
    const struct user *u = c->session->user;

    return status_is_full_store(status) && c->state == CALL_DIRECT &&
           user_may_expect_room(c->session->engine, u) &&
           access_lacks_key(&u->copied.access, ACCESS_READ, call_key(c, 0)) == 0;
}

static void go_on(struct ask *a, const struct avo_result *result)
{
    struct call *c = a->call;
    struct engine *e = c->session->engine;

    if (result_is_failure(result)) {
        if (string_needs_batch(c, result) || may_await_room(c, result->status)) {
            string_retry_in_batch(c);
        } else {
            call_fail(c, result->status);
        }
        return;
    }
    if (result->value_len > SMALL_BYTES && c->state == CALL_DIRECT && !c->writes &&
        !admission_permits(c, result->value_len, result->value_len)) { /* GW-53 */
        admission_postpone_step(c->session, RESOURCE_STEP, result->value_len);
        pipeline_put_back(c);
        return;
    }
    if (result->status == AVO_OK && a->request.ttl_ms != 0) {
        if (c->is_on_copies) {
            cell_set_date(call_cell(c, 0), c->date_ms, c->keeps_date);
        } else if (c->keeps_date) {
            dates_keep(e, call_stored_key(c, 0), c->date_ms, a->since_ms);
        }
    }
    observer_of(c)->request_ended(c, &a->request, result);
    c->then(c, result);
}

void call_ask(struct call *c, call_then *then)
{
    c->then = then;
    c->ask.done = go_on;
    call_send(c, 0, &c->ask);
}

void call_send(struct call *c, size_t i, struct ask *a)
{
    a->call = c;
    if (c->is_on_copies) {
        struct avo_result result = cell_serve(call_cell(c, i), &a->request);

        if (result.status == AVO_TOO_BIG ||
            (result.status == AVO_WRONG_KIND && result.kind == AVO_LARGE_STRING)) {
            result = pager_of(c->session->engine)->serve_string(c, call_cell(c, i), &a->request);
        }
        a->done(a, &result);
        return;
    }
    if (request_returns_old_value(&a->request)) {
        admission_take_slots(c->session->user, OLD_VALUE_SLOTS, 0);
    }
    a->request.flags |= c->reads_in_zone ? CLIENT_READ_NEAR : 0U;
    if (c->keeps_date) {
        dates_mark_write(c->session->engine, c->session->user, &a->request);
    }
    c->pending++;
    a->txn = NULL;
    a->kind = ASK_REQUEST;
    a->since_ms = c->session->engine->now_ms;
    STAILQ_INSERT_TAIL(&c->session->user->asks, a, link);
}

void ask_finish(struct ask *a, const struct avo_result *result)
{
    struct call *c = a->call;

    if (c == NULL) {
        a->done(a, result);
        return;
    }
    c->pending--;
    c->session->engine->counters.zone_reads += client_result_is_near(result);
    if ((c->command->flags & (COMMAND_WRITE | COMMAND_CONTROL)) == 0) {
        c->session->engine->counters.keyspace_hits += result->status == AVO_OK;
        c->session->engine->counters.keyspace_misses += result->status == AVO_NOT_FOUND;
    }
    if (result->status == AVO_OK || result->status == AVO_WRONG_KIND ||
        result->status == AVO_MISMATCH) {
        transaction_saw_key(c->session, (struct bytes){a->request.key, a->request.key_len});
    }
    a->done(a, result);
    call_settle(c);
}

void then_value(struct call *c, const struct avo_result *result)
{
    if (result->status == AVO_OK) {
        reply_bulk(&c->reply, result_value(result));
    } else {
        reply_null(&c->reply);
    }
}

void then_boolean(struct call *c, const struct avo_result *result)
{
    reply_integer(&c->reply, result->status == AVO_OK);
}

/* ---- errors ---- */

static const char *const errors[] = {
    [AVO_UNAVAILABLE] = "No majority of replicas answered; nothing was done", /* behind its code */
    [AVO_USAGE] = "ERR The cluster cannot do this until its upgrade is finished; nothing was done",
    [AVO_INDETERMINATE] = ("INDETERMINATE The outcome of this write is unknown: it may have "
                           "happened, or happen a moment later"),
    [AVO_REFUSED] = "NOPERM The replicas do not permit this user to do that",
    [AVO_INTEGRITY] = "INTEGRITY The value was tampered with on every replica that was reached",
    [AVO_TOO_BIG] = "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
    [AVO_ENCLAVE_MEMORY] = "OOM command not allowed when used memory > 'maxmemory'.",
    [AVO_HOST_MEMORY] = "OOM command not allowed when used memory > 'maxmemory'.",
    [AVO_BUSY] = ("OVERLOADED The command did not get its turn in time; nothing was done. Try "
                  "again later, or at another gateway"),
    [AVO_NO_MEMORY] = ("OOM The gateway has no memory for this command, or it reads over 96 MiB; "
                       "nothing was done"),
    [AVO_NOT_NUMBER] = "ERR value is not an integer or out of range",
    [AVO_OVERFLOW] = "ERR increment or decrement would overflow",
    [AVO_CONFLICT] = ("UNAVAILABLE Contention: other clients changed these keys during every "
                      "attempt; nothing was done"),
    [AVO_WRONG_KIND] = "WRONGTYPE Operation against a key holding the wrong kind of value",
};

_Static_assert(STEP_BYTES_MAX == 96 << 20, "an error names it");

void call_fail(struct call *c, enum avo_status status)
{
    struct session *s = c->session;

    if ((size_t)status >= countof(errors) || errors[status] == NULL) {
        status = AVO_INDETERMINATE;
    }
    if (c->state == CALL_DIRECT && ((status == AVO_UNAVAILABLE && c->is_withdrawn) ||
                                    (status == AVO_BUSY && admission_count_repeat(c)))) {
        pipeline_put_back(c);
        return;
    }
    if (status == AVO_UNAVAILABLE || status == AVO_BUSY || status == AVO_CONFLICT ||
        status == AVO_INDETERMINATE) {
        s->doomed_up_to = s->received; /* GW-7 */
        c->failure = (uint8_t)status;
    }
    buffer_clear(&c->reply.buffer);
    /* On CLUSTERDOWN go-redis sends a whole pipeline again, with the writes that succeeded. */
    if (status == AVO_UNAVAILABLE) {
        reply_error(
            &c->reply, "%s %s",
            c->is_first_of_write && c->ends_at == s->received ? "CLUSTERDOWN" : "UNAVAILABLE",
            s->user != NULL && s->user->wait_text != NULL ? s->user->wait_text : errors[status]);
    } else if (status == AVO_TOO_BIG && s->user != NULL) {
        string_refuse_length(c, s->user->value_max);
    } else if (status == AVO_HOST_MEMORY && s->user != NULL && s->user->are_disks_full) {
        reply_error(&c->reply, "MISCONF The disks of the cluster are full; nothing was done. "
                               "Delete keys or enlarge the disks");
    } else if (status_is_full_store(status) && s->user != NULL &&
               s->user->parts.rule.uses_hash_tags && partitioning_is_divided(&s->user->parts)) {
        reply_error(&c->reply,
                    "%s The nodes of this key are full, and a collection or hash tag must fit "
                    "one node. Spread the data over more keys and tags, or add memory",
                    errors[status]);
    } else {
        reply_error(&c->reply, "%s", errors[status]);
    }
    if (status == AVO_TOO_BIG || status == AVO_NO_MEMORY) {
        call_note_limit(c);
    }
}

void call_fail_syntax(struct call *c)
{
    reply_error(&c->reply, "ERR syntax error");
}

void call_fail_arity(struct call *c)
{
    reply_error(&c->reply, "%s wrong number of arguments for '%s' command",
                c->command->run == cmd_exec ? "EXECABORT Transaction discarded because of:" : "ERR",
                c->command->name);
}

void call_fail_too_large(struct call *c)
{
    buffer_clear(&c->reply.buffer);
    reply_error(&c->reply,
                "ERR One atomic step may name %d keys and write %d MiB; nothing was done. "
                "Split it, or give this user 'transactions: one-by-one'",
                AVO_TXN_KEYS_LIMIT, AVO_TXN_BYTES_LIMIT >> 20);
}

bool call_integer(struct call *c, struct bytes word, int64_t *ret)
{
    if (!word_to_integer(word, ret)) {
        call_fail(c, AVO_NOT_NUMBER);
        return false;
    }
    return true;
}

static bool refuse_key(struct call *c, struct bytes key)
{
    const struct session *s = c->session;
    const struct bytes user =
        s->is_remote && s->name.p != NULL ? buffer_bytes(&s->name) : word_of(s->user->name);

    s->engine->counters.commands_forbidden++;
    observer_of(c)->audit(c, (c->command->flags & COMMAND_PUBSUB) != 0 ? AUDIT_CHANNEL : AUDIT_KEY,
                          key);
    reply_error(&c->reply, "NOPERM User %.*s has no permissions to access the '%.*s' %s",
                WORD_QUOTE(user), WORD_QUOTE(key),
                (c->command->flags & COMMAND_PUBSUB) != 0 ? "channel" : "key");
    return false;
}

bool call_may(struct call *c, unsigned rights, struct bytes key)
{
    return session_may(c->session, rights, key) || refuse_key(c, key);
}

/* LUA-6 */
static NOINLINE bool may_use_system_key(struct call *c, struct bytes key, unsigned rights)
{
    uint8_t head[KEY_SPACE_HEAD_LEN];

    return session_may(c->session, rights | ACCESS_READ,
                       key_space_join(KEY_SPACE_SYSTEM, (struct bytes){0}, head)) ||
           refuse_key(c, key);
}

bool call_may_use(struct call *c, unsigned space, struct bytes key, unsigned rights)
{
    if (key.n > LONG_KEY_MAX) {
        reply_error(&c->reply, "ERR a key has at most %d bytes, not %zu", LONG_KEY_MAX, key.n);
        call_note_limit(c);
        return false;
    }
    if (space == 0 && key_space_of(key) != 0) {
        reply_error(&c->reply, "ERR The first 8 bytes of this key are reserved; choose another");
        call_note_limit(c);
        return false;
    }
    if (space == KEY_SPACE_SYSTEM) {
        return may_use_system_key(c, key, rights);
    }
    /* A client without rules may use every key. */
    return c->session->user->copied.access.rules_n + c->session->peer_access.rules_n == 0 ||
           call_may(c, rights, key);
}

bool call_database(struct call *c, struct bytes word, uint8_t *ret)
{
    int64_t number;

    if (!call_integer(c, word, &number)) {
        return false;
    }
    if (number < 0 || number >= KEY_SPACE_DATABASES) {
        reply_error(&c->reply, "ERR DB index is out of range");
        return false;
    }
    *ret = (uint8_t)number;
    return true;
}

bool call_expect_kind(struct call *c, const struct cell *cell, enum avo_kind kind)
{
    if (cell->exists && cell->kind != kind) {
        call_fail(c, AVO_WRONG_KIND);
        return false;
    }
    return true;
}
