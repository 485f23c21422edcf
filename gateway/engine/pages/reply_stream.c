// SPDX-License-Identifier: Apache-2.0
/*
 * GW-40: sends the reply of a large read in parts, while its handler is still running.
 *
 * Pages never change, so the reply is of the instant at which the root was read, as long as they
 * can be read at all. A lease sees to that (OBJ-15). It has to exist before the root is read, so a
 * command that turns out to be large takes the lease and starts again.
 */
#include "gateway/engine/admission.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/pages/large.h"
#include "gateway/engine/pages/lease.h"
#include "gateway/engine/pages/pages.h"
#include "gateway/engine/pages/staging.h"
#include "gateway/engine/zone_reads.h"

enum { PART_BYTES = 64 << 10, UNSENT_MAX = 1 << 20 };

struct reply_stream {
    struct lease *lease; /* or NULL */
    uint64_t id;
    bool has_started; /* The client has a part of the reply, so there is no further attempt. */
};

static uint64_t object_id(const struct call *c)
{
    return object_root_id(buffer_bytes(&call_cell(c, 0)->value));
}

static bool may_write(const struct user *u, struct bytes key)
{
    return u->replicas != 0 &&
           access_lacks_key(&u->copied.access, ACCESS_READ | ACCESS_WRITE, key) == 0;
}

/* Like the sweep, a lease is housekeeping that any user of the gateway may do for the others. */
static struct user *find_lease_writer(const struct call *c)
{
    struct user *u = c->batch->user;

    if (!may_write(u, call_key(c, 0))) {
        u = LIST_FIRST(&c->batch->engine->users);
        while (u != NULL && !may_write(u, call_key(c, 0))) {
            u = LIST_NEXT(u, link);
        }
    }
    return u;
}

static bool is_leased(const struct call *c)
{
    const struct reply_stream *stream = c->batch->stream;

    return stream->lease != NULL && lease_status(stream->lease) == AVO_OK &&
           stream->id == object_id(c);
}

static void prepare(struct call *c)
{
    struct batch *b = c->batch;
    struct user *writer = find_lease_writer(c);

    if (c->session->is_remote) { /* FWD-11 */
        c->session->is_leaving = true;
        batch_interrupt(b);
        return;
    }
    if (b->chain
            .is_link) { /* GW-39: no part of a reply may leave before the parent has committed. */
        batch_interrupt(b);
        return;
    }
    /* Only the main engine knows the gateway's other users. */
    if (writer == NULL && call_return_to_main(c)) {
        return;
    }
    if (zone_reads_fall_back(b)) { /* The lease does not bring back the pages of a stale root. */
        return;
    }
    if (call_isolate(c) && !admission_permits_stream(c, UNSENT_MAX)) {
        attempt_postpone(b, RESOURCE_STREAM, UNSENT_MAX);
    }
    if (batch_has_failed(b) || (b->stream = memory_take(&b->memory, sizeof(*b->stream))) == NULL) {
        return;
    }
    b->engine->streams_n++;
    b->user->streams_n++;
    *b->stream = (struct reply_stream){.id = object_id(c)};
    b->is_closed = true;
    if (writer != NULL) {
        b->stream->lease = lease_acquire(b, writer, LEASE_FOR_READING,
                                         copy_of(call_cell(c, 0))->lock->key, b->stream->id);
    }
    if (is_leased(c)) {
        admission_note_stream(c->session);
        b->is_admitted = true;
        batch_interrupt(b);
    }
}

/* One read of one key needs no validation, and a slow client must not delay writers. */
static void start(struct call *c)
{
    struct batch *b = c->batch;

    if (access_log_is_on(c)) {
        recorder_of(c)->streaming(c);
    }
    b->has_effects = true;
    b->stream->has_started = true;
    b->attempt.is_validated = true;
    if (b->stream->lease != NULL) {
        lease_note_root(b->stream->lease);
    }
    if (b->txn.handle != NULL) {
        batch_ask_txn(b, ASK_END);
    }
    batch_share_keys(b);
    if (!c->holds_messages) {
        c->holds_messages = true;
        c->session->awaited_n++;
    }
}

static bool may_send(const struct call *c)
{
    return STAILQ_FIRST(&c->session->calls) == c && session_unsent(c->session) < UNSENT_MAX;
}

static void send_part(struct call *c)
{
    if (c->is_silent) {
        buffer_clear(&c->reply.buffer);
    }
    buffer_move(&c->session->output, &c->reply.buffer);
    c->session->is_output_due = true;
    session_wake(c->session);
}

/* False: the batch has failed. */
static bool wait_for_client(struct call *c)
{
    if (!may_send(c)) {
        c->awaits_client = true;
        batch_expect_answer(c->batch);
        session_wake(c->session);
        (void)evaluation_wait(c->batch);
    }
    batch_restart_timeout(c->batch);
    return !call_has_failed(c);
}

void reply_stream_resume(struct call *c)
{
    if (may_send(c) || c->session->is_stopped) {
        c->awaits_client = false;
        batch_note_answer(c->batch, c->session->is_stopped ? AVO_UNAVAILABLE : AVO_OK);
    }
}

bool call_may_stream(const struct call *c)
{
    return c->state == CALL_BATCHED && !c->writes && c->has_one_key;
}

void call_refuse_long_reply(struct call *c)
{
    buffer_clear(&c->reply.buffer);
    reply_error(&c->reply,
                "OOM A reply within MULTI or a script may have %d MiB. Send the command by itself, "
                "or read the key in ranges",
                STEP_BYTES_MAX >> 20);
    call_note_limit(c);
}

bool call_expect_reply(struct call *c, size_t bytes)
{
    enum { FRAME_BYTES = 32 };
    struct batch *b = c->batch;

    if (call_may_stream(c) && b->stream == NULL && bytes >= 2 * call_large_bytes(c)) {
        prepare(c);
    }
    if (call_has_failed(c) || (b->stream != NULL && is_leased(c))) {
        return !call_has_failed(c);
    }
    return call_may_allocate(c, bytes) &&
           buffer_resize(&c->reply.buffer, buffer_length(&c->reply.buffer) + bytes + FRAME_BYTES);
}

bool call_stream_reply(struct call *c)
{
    struct batch *b = c->batch;
    const size_t length = buffer_length(&c->reply.buffer);

    call_release_pages(c);
    if (call_has_failed(c)) {
        return false;
    }
    if (!call_may_stream(c)) {
        if (length > STEP_BYTES_MAX) {
            call_refuse_long_reply(c);
        }
    } else if (b->stream == NULL) {
        if (stored_is_large_read(c)) {
            prepare(c);
        }
    } else if (length >= PART_BYTES) {
        /* Without a lease a writer can break the stream, so a reply that fits is sent whole. */
        if (!b->stream->has_started && (is_leased(c) || length > STEP_BYTES_MAX)) {
            start(c);
        }
        if (b->stream->has_started && wait_for_client(c)) {
            send_part(c);
        }
    }
    return !call_has_failed(c);
}

void reply_stream_conclude(struct batch *b)
{
    struct call *c = TAILQ_FIRST(&b->steps);

    if (!b->stream->has_started) {
        return;
    }
    if (!batch_has_failed(b)) {
        send_part(c);
        return;
    }
    /* RESP cannot take back a part of a reply. */
    batch_replace_failure(b, AVO_UNAVAILABLE);
    c->is_silent = true;
    if (!c->session->is_stopped) {
        b->engine->counters.connections_dropped++;
        c->session->complaint = "a large reply could not be completed: its key was changed while "
                                "it was sent and the old pages could not be kept, as in a nearly "
                                "full cluster, or the cluster did not answer";
    }
    c->session->is_killed = true;
    session_stop(c->session);
}

void reply_stream_free(struct batch *b)
{
    b->engine->streams_n--;
    b->user->streams_n--;
    lease_release(b->stream->lease);
    memory_give(&b->memory, b->stream, sizeof(*b->stream));
    b->stream = NULL;
}
