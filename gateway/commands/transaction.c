// SPDX-License-Identifier: Apache-2.0
/* MULTI, EXEC and WATCH on one key, GW-5. */
#include "gateway/commands/handlers.h"

static void unwatch(struct transaction *t)
{
    buffer_clear(&t->key);
    t->has_changed = false;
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
    unwatch(t);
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

    if (!t->existed && bytes_equal(buffer_bytes(&t->key), key)) {
        t->has_changed = true;
    }
}

static void then_watch(struct call *c, const struct avo_result *result)
{
    struct transaction *t = &c->session->transaction;

    buffer_append(&t->key, call_key(c, 0));
    t->existed = result->status == AVO_OK;
    t->version = result->version;
    t->has_changed = false;
    reply_ok(&c->reply);
}

void cmd_watch(struct call *c)
{
    struct transaction *t = &c->session->transaction;
    struct bytes watched = buffer_bytes(&t->key);

    if (t->is_open) {
        reply_error(&c->reply, "ERR WATCH inside MULTI is not allowed");
    } else if (!call_has_only_key(c, watched.n > 0 ? watched : call_key(c, 0))) {
        t->has_changed = true;
        call_fail_cross_slot(c);
    } else if (watched.n > 0 || t->has_changed) {
        reply_ok(&c->reply);
    } else {
        t->has_changed = true; /* unless the read succeeds */
        (void)call_request(c, AVO_GET);
        call_ask(c, then_watch);
    }
}

void cmd_unwatch(struct call *c)
{
    unwatch(&c->session->transaction);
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
static bool evaluate(struct call *exec, struct cell *cell)
{
    struct transaction *t = &exec->session->transaction;
    size_t reply_bytes = 0;
    struct call *c;

    if (t->has_changed ||
        (buffer_length(&t->key) > 0 && t->existed && !cell_has_version(cell, t->version))) {
        reply_null_array(&exec->reply);
        return false;
    }
    STAILQ_FOREACH (c, &t->queued, link) {
        if (c->keys.n == 0) {
            continue;
        }
        buffer_clear(&c->reply.buffer);
        c->cell = cell;
        c->command->run(c);
        c->cell = NULL;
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

/* False: there are several. *ret is empty if there is none. */
static bool find_key(const struct transaction *t, struct bytes *ret)
{
    const struct call *c;

    *ret = buffer_bytes(&t->key);
    STAILQ_FOREACH (c, &t->queued, link) {
        if (ret->n == 0 && c->keys.n > 0) {
            *ret = call_key(c, 0);
        }
        if (!call_has_only_key(c, *ret)) {
            return false;
        }
    }
    return true;
}

void cmd_exec(struct call *c)
{
    struct transaction *t = &c->session->transaction;
    bool stands = false;
    struct bytes key;

    if (!t->is_open) {
        reply_error(&c->reply, "ERR EXEC without MULTI");
        return;
    }
    if (t->is_spoiled) {
        reply_error(&c->reply, "EXECABORT Transaction discarded because of previous errors.");
    } else if (!find_key(t, &key)) {
        stands =
            c->session->user->habits.one_by_one && buffer_length(&t->key) == 0 && !t->has_changed;
        if (!stands) {
            call_fail_cross_slot(c);
        }
    } else if (t->has_changed) {
        reply_null_array(&c->reply);
    } else if (key.n == 0) {
        stands = true;
    } else if (call_may(c, ACCESS_READ, key)) {
        update_key(c, key, (struct update_steps){evaluate, end});
        return;
    }
    end(c, stands);
}
