// SPDX-License-Identifier: Apache-2.0
#include "gateway/forward/internal.h"

enum {
    MESSAGE_HEAD_LEN = 8 + 8,
    PAYLOAD_MAX = TUNNEL_MESSAGE_MAX - MESSAGE_HEAD_LEN,
    RECORD_HEAD_LEN = 1 + 4,
    FLYING_MAX = 16,
    HEARTBEAT_MS = 8, /* FWD-9 */
    MEMORY_MAX = 4 * STEP_BYTES_MAX,
};

/* A request to the relay, or bytes that have arrived early. */
struct tunnel_message {
    struct relay_call call; /* first, so that the call leads back to the message */
    LIST_ENTRY(tunnel_message) link;
    struct tunnel *tunnel;
    uint64_t offset;
    size_t payload_n, n;
    uint8_t bytes[] __attribute__((counted_by(n)));
};

/* NULL: out of memory. */
static struct tunnel_message *new_message(struct tunnel *t, uint64_t offset, size_t n)
{
    struct tunnel_message *m = memory_take(&t->memory, sizeof(*m) + n);

    if (m != NULL) {
        *m = (struct tunnel_message){.tunnel = t, .offset = offset, .n = n};
    }
    return m;
}

static void free_message(struct tunnel_message *m)
{
    LIST_REMOVE(m, link);
    memory_give(&m->tunnel->memory, m, sizeof(*m) + m->n);
}

void tunnel_init(struct tunnel *t, struct forwarding *f, uint64_t id, uint32_t place)
{
    *t = (struct tunnel){.forwarding = f,
                         .memory = {.allocator = &f->engine->allocator, .limit = MEMORY_MAX},
                         .id = id,
                         .place = place,
                         .heard_ms = f->clock_ms};
    t->log.memory = t->input.memory = &t->memory;
    LIST_INSERT_HEAD(&f->tunnels, t, link);
}

void tunnel_fini(struct tunnel *t)
{
    tunnel_stop(t);
    for (struct tunnel_message *m = LIST_FIRST(&t->early), *next; m != NULL; m = next) {
        next = LIST_NEXT(m, link);
        free_message(m);
    }
    buffer_clear(&t->log);
    buffer_clear(&t->input);
    if (t->is_due) {
        TAILQ_REMOVE(&t->forwarding->due, t, due_link);
    }
    LIST_REMOVE(t, link);
    CHECK(t->memory.used == 0);
}

void tunnel_wake(struct tunnel *t)
{
    if (!t->is_due) {
        t->is_due = true;
        TAILQ_INSERT_TAIL(&t->forwarding->due, t, due_link);
        t->forwarding->engine->are_batches_due = true;
    }
}

/* ---- writing ---- */

size_t tunnel_begin_record(struct tunnel *t, enum record_kind kind)
{
    if (t->acknowledged == tunnel_written(t)) {
        t->progress_ms = t->forwarding->clock_ms;
    }
    append_u8(&t->log, (uint8_t)kind);
    append_u32(&t->log, 0);
    return buffer_length(&t->log);
}

void tunnel_end_record(struct tunnel *t, size_t at)
{
    const uint32_t n = (uint32_t)(buffer_length(&t->log) - at);

    if (!t->memory.failed) {
        memcpy(t->log.p + t->log.start + at - sizeof(n), &n, sizeof(n));
    }
    tunnel_wake(t);
}

/* The relay has accepted everything below this offset. */
static uint64_t tunnel_accepted(const struct tunnel *t)
{
    const struct tunnel_message *m;
    uint64_t offset = t->sent;

    LIST_FOREACH (m, &t->flying, link) {
        offset = m->payload_n > 0 && m->offset < offset ? m->offset : offset;
    }
    return offset > t->acknowledged ? offset : t->acknowledged;
}

/* What follows a refused message is sent again too. The other end skips what it has. */
static void take_back(struct tunnel_message *m)
{
    struct tunnel *t = m->tunnel;

    t->sent = m->payload_n > 0 && m->offset < t->sent ? m->offset : t->sent;
    t->sent = t->sent < t->acknowledged ? t->acknowledged : t->sent;
    t->retry_ms = t->forwarding->clock_ms + 1;
}

static void on_answer(struct relay_call *call, enum err status, struct bytes answer)
{
    struct tunnel_message *m = (struct tunnel_message *)call;
    struct tunnel *t = m->tunnel;

    (void)answer;
    if (status != OK) {
        take_back(m);
        t->is_refused |= status != ERR_BUSY;
    }
    t->flying_n--;
    free_message(m);
    tunnel_wake(t);
}

static void send_message(struct tunnel *t, size_t payload_n)
{
    struct tunnel_message *m =
        new_message(t, t->sent, TUNNEL_SEND_HEAD_LEN + MESSAGE_HEAD_LEN + payload_n);
    struct writer w;
    enum err err;

    if (m == NULL) {
        return;
    }
    w = (struct writer){.to = {m->bytes, m->n}};
    tunnel_request_encode(&w, &(struct tunnel_request){.op = TUNNEL_SEND, .tunnel = t->id});
    put_u64(&w, t->sent);
    put_u64(&w, t->received);
    if (payload_n > 0) {
        CHECK(buffer_bytes(&t->log).p != NULL);
        put_bytes(&w,
                  (struct bytes){buffer_bytes(&t->log).p + (t->sent - t->acknowledged), payload_n});
    }
    m->call.done = on_answer;
    m->payload_n = payload_n;
    LIST_INSERT_HEAD(&t->flying, m, link);
    t->flying_n++;
    t->sent += payload_n;
    t->sent_ms = t->forwarding->clock_ms;
    t->received_told = t->received;
    t->owes_heartbeat = false;
    err = relay_call_start(t->forwarding, t->place, (struct bytes){m->bytes, m->n}, &m->call);
    if (err != OK) {
        on_answer(&m->call, err, (struct bytes){0});
    }
}

void tunnel_flush(struct tunnel *t)
{
    while (!t->is_stopped && !t->is_refused && !t->memory.failed && t->flying_n < FLYING_MAX &&
           t->retry_ms <= t->forwarding->clock_ms &&
           (t->sent < tunnel_written(t) || t->owes_heartbeat)) {
        const uint64_t left = tunnel_written(t) - t->sent;

        send_message(t, left < PAYLOAD_MAX ? left : PAYLOAD_MAX);
    }
}

/* A cancelled message may or may not have been accepted, so it does not count as that. */
void tunnel_stop(struct tunnel *t)
{
    for (struct tunnel_message *m = LIST_FIRST(&t->flying), *next; m != NULL; m = next) {
        next = LIST_NEXT(m, link);
        relay_call_cancel(t->forwarding, &m->call);
        take_back(m);
        free_message(m);
    }
    t->flying_n = 0;
    t->is_stopped = true;
}

bool tunnel_has_work(const struct tunnel *t)
{
    return !t->is_stopped && (tunnel_accepted(t) < tunnel_written(t) || t->owes_heartbeat ||
                              t->received_told < t->received);
}

void tunnel_tick(struct tunnel *t, bool has_steps)
{
    const uint64_t quiet_ms = t->forwarding->clock_ms - t->sent_ms;

    t->owes_heartbeat |= (has_steps || t->received_told < t->received) && quiet_ms >= HEARTBEAT_MS;
    tunnel_wake(t);
}

/* ---- reading ---- */

static void append_new_part(struct tunnel *t, uint64_t offset, struct bytes bytes)
{
    const uint64_t known = t->received - offset;

    if (known < bytes.n) {
        buffer_append(&t->input, (struct bytes){bytes.p + known, bytes.n - known});
        t->received += bytes.n - known;
    }
}

/* Takes bytes of the other end's stream, which may have arrived before. */
static void take_bytes(struct tunnel *t, uint64_t offset, struct bytes bytes)
{
    struct tunnel_message *m;

    tunnel_wake(t);
    if (offset > t->received) {
        if (bytes.n > 0 && (m = new_message(t, offset, bytes.n)) != NULL) {
            memcpy(m->bytes, bytes.p, bytes.n);
            LIST_INSERT_HEAD(&t->early, m, link);
        }
        return;
    }
    append_new_part(t, offset, bytes);
    for (bool has_grown = bytes.n > 0; has_grown;) {
        has_grown = false;
        for (struct tunnel_message *next = LIST_FIRST(&t->early); (m = next) != NULL;) {
            next = LIST_NEXT(m, link);
            if (m->offset <= t->received) {
                append_new_part(t, m->offset, (struct bytes){m->bytes, m->n});
                free_message(m);
                has_grown = true;
            }
        }
    }
}

void tunnel_receive(struct tunnel *t, struct bytes message)
{
    struct reader r = {.rest = message};
    const uint64_t offset = get_u64(&r), acknowledged = get_u64(&r);

    t->was_heard = true;
    t->heard_ms = t->forwarding->clock_ms;
    t->memory.failed |= r.failed || acknowledged > tunnel_written(t);
    if (t->memory.failed) {
        tunnel_wake(t);
        return;
    }
    if (acknowledged > t->acknowledged) {
        buffer_drop(&t->log, acknowledged - t->acknowledged);
        t->acknowledged = acknowledged;
        t->progress_ms = t->forwarding->clock_ms;
        t->sent = t->sent < acknowledged ? acknowledged : t->sent;
    }
    take_bytes(t, offset, r.rest);
}

void tunnel_read(struct tunnel *t,
                 bool (*take)(struct tunnel *t, enum record_kind kind, struct reader *body))
{
    while (!t->memory.failed) {
        struct reader r = {.rest = buffer_bytes(&t->input)};
        const uint8_t kind = get_u8(&r);
        struct reader body = {.rest = get_field(&r)};
        const size_t n = RECORD_HEAD_LEN + body.rest.n;

        if (r.failed) {
            return;
        }
        if (kind < RECORD_STEPS || kind > RECORD_GIVEN_UP ||
            !take(t, (enum record_kind)kind, &body)) {
            t->memory.failed = true;
        }
        buffer_drop(&t->input, n);
    }
}
