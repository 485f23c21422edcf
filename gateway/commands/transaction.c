// SPDX-License-Identifier: Apache-2.0
/* MULTI, EXEC and WATCH, GW-5. */
#include "gateway/commands/handlers.h"

struct watch {
    struct ask ask; /* first, so that the ask leads back to the watch */
    SLIST_ENTRY(watch) link;
    bool was_absent;
    struct avo_tag version;
    struct bytes key; /* its bytes follow */
};

static void unwatch(struct session *s)
{
    struct transaction *t = &s->transaction;
    struct watch *w;

    while ((w = SLIST_FIRST(&t->watches)) != NULL) {
        SLIST_REMOVE_HEAD(&t->watches, link);
        memory_give(&s->memory, w, sizeof(*w) + w->key.n);
    }
    t->watches_n = 0;
    t->has_changed = false;
}

static const struct watch *find_watch(const struct transaction *t, struct bytes key)
{
    const struct watch *w = SLIST_FIRST(&t->watches);

    while (w != NULL && !bytes_equal(w->key, key)) {
        w = SLIST_NEXT(w, link);
    }
    return w;
}

void transaction_discard(struct session *s)
{
    struct transaction *t = &s->transaction;
    struct call *c;

    while ((c = STAILQ_FIRST(&t->queued)) != NULL) {
        STAILQ_REMOVE_HEAD(&t->queued, link);
        call_free(c);
    }
    t->queued_n = t->queued_bytes = 0;
    t->is_open = t->is_spoiled = false;
    unwatch(s);
}

void transaction_queue(struct call *c)
{
    struct transaction *t = &c->session->transaction;

    if (t->queued_bytes + c->size > SESSION_BYTES_MAX) {
        t->is_spoiled = true;
        call_fail(c, AVO_NO_MEMORY);
        return;
    }
    c->stage = CALL_QUEUED;
    reply_status(&c->reply, "QUEUED");
}

void transaction_keep(struct call *c)
{
    struct transaction *t = &c->session->transaction;

    c->is_done = false;
    STAILQ_INSERT_TAIL(&t->queued, c, link);
    t->queued_n++;
    t->queued_bytes += c->size;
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
        t->has_changed = true;
    }
}

/* An absent key has no version, so EXEC cannot tell that it came and went. That matters only if
 * this session saw it in between. */
void transaction_saw_key(struct session *s, struct bytes key)
{
    struct transaction *t = &s->transaction;
    const struct watch *w = t->is_open ? NULL : find_watch(t, key);

    if (w != NULL && w->was_absent) {
        t->has_changed = true;
    }
}

static void on_watched(struct ask *a, const struct avo_result *result)
{
    struct transaction *t = &a->call->session->transaction;
    struct watch *w = (struct watch *)a;

    w->was_absent = result->status != AVO_OK;
    w->version = result->version;
    if (result_is_failure(result) && !t->has_changed) {
        t->has_changed = true;
        call_fail(a->call, result->status);
    }
}

static void watch_key(struct call *c, struct bytes key)
{
    struct transaction *t = &c->session->transaction;
    struct watch *w = t->watches_n < AVO_TXN_KEYS_MAX
                          ? memory_take(&c->session->memory, sizeof(*w) + key.n)
                          : NULL;

    if (w == NULL) {
        t->has_changed = true;
        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply, "ERR A connection may watch %d keys", AVO_TXN_KEYS_MAX);
        return;
    }
    w->was_absent = false;
    w->key = (struct bytes){memcpy(w + 1, key.p, key.n), key.n};
    w->ask.request = (struct avo_request){.op = AVO_GET, .key = w->key.p, .key_len = key.n};
    w->ask.done = on_watched;
    SLIST_INSERT_HEAD(&t->watches, w, link);
    t->watches_n++;
    call_send(c, &w->ask);
}

void cmd_watch(struct call *c)
{
    struct transaction *t = &c->session->transaction;

    if (t->is_open) {
        reply_error(&c->reply, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    reply_ok(&c->reply); /* a failure replaces it */
    for (size_t i = 0; i < c->keys.n && !t->has_changed; i++) {
        if (find_watch(t, call_key(c, i)) == NULL) {
            watch_key(c, call_key(c, i));
        }
    }
}

void cmd_unwatch(struct call *c)
{
    unwatch(c->session);
    reply_ok(&c->reply);
}

void cmd_multi(struct call *c)
{
    if (c->session->transaction.is_open) {
        reply_error(&c->reply, "ERR MULTI calls can not be nested");
        return;
    }
    c->session->transaction.is_open = true;
    reply_ok(&c->reply);
}

void cmd_discard(struct call *c)
{
    if (!c->session->transaction.is_open) {
        reply_error(&c->reply, "ERR DISCARD without MULTI");
        return;
    }
    transaction_discard(c->session);
    reply_ok(&c->reply);
}

/* Only commands with keys run here. The others, such as PUBLISH, must happen once and only after
 * the write, so they run when they are back in the pipeline. */
static bool evaluate(struct call *exec)
{
    struct transaction *t = &exec->session->transaction;
    size_t reply_bytes = 0;
    const struct watch *w;
    struct call *c;

    SLIST_FOREACH(w, &t->watches, link)
    {
        const struct cell *cell = cells_find(exec->cells, w->key);

        if (w->was_absent ? cell->exists : !cell_has_version(cell, w->version)) {
            reply_null_array(&exec->reply);
            return false;
        }
    }
    STAILQ_FOREACH (c, &t->queued, link) {
        if (c->keys.n == 0) {
            continue;
        }
        buffer_clear(&c->reply.buffer);
        c->cells = exec->cells;
        c->command->run(c);
        c->cells = NULL;
        c->is_done = true;
        reply_bytes += buffer_length(&c->reply.buffer);
        if (reply_bytes > SESSION_BYTES_MAX) {
            call_fail(exec, AVO_NO_MEMORY);
            return false;
        }
    }
    return true;
}

static void end(struct call *exec, bool stands)
{
    if (stands) {
        reply_array(&exec->reply, exec->session->transaction.queued_n);
        session_splice(exec->session, exec);
    }
    transaction_discard(exec->session);
}

static void execute(struct call *exec)
{
    struct session *s = exec->session;
    const struct transaction *t = &s->transaction;
    struct update_steps steps = {.evaluate = evaluate, .end = end};
    size_t mentions = t->watches_n;
    const struct watch *w;
    const struct call *c;
    struct cells cells;

    STAILQ_FOREACH (c, &t->queued, link) {
        mentions += c->keys.n;
        steps.may_write |= (c->command->flags & COMMAND_WRITE) != 0;
    }
    if (mentions == 0 || !cells_init(&cells, &s->memory, mentions)) {
        end(exec, mentions == 0);
        return;
    }
    SLIST_FOREACH(w, &t->watches, link)
    {
        cells_add(&cells, w->key, NEED_VALUE);
    }
    STAILQ_FOREACH (c, &t->queued, link) {
        update_add_keys(&cells, c);
    }
    if (s->user->habits.one_by_one && t->watches_n == 0 && cells.n > 1) {
        cells_fini(&cells);
        end(exec, true);
    } else {
        update_cells(exec, &cells, steps);
    }
}

void cmd_exec(struct call *c)
{
    const struct transaction *t = &c->session->transaction;

    if (!t->is_open) {
        reply_error(&c->reply, "ERR EXEC without MULTI");
    } else if (t->is_spoiled) {
        reply_error(&c->reply, "EXECABORT Transaction discarded because of previous errors.");
        end(c, false);
    } else if (t->has_changed) {
        reply_null_array(&c->reply);
        end(c, false);
    } else {
        execute(c);
    }
}
