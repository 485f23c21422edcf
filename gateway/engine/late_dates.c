// SPDX-License-Identifier: Apache-2.0
/*
 * GW-66. Replicas count a time to live from the arrival of its write, so a write that has waited
 * leaves a key that outlives its date by that wait. Only the gateway knows how long that was. After
 * a slow write it therefore reads the key's time left, and shortens it before the command's reply.
 *
 * A correction never fails its command, whose write has happened. It is conditional on the version
 * that it has read, so it cannot undo a later write, however late it arrives itself.
 */
#include "gateway/engine/late_dates.h"

#include "gateway/engine/internal.h"

enum {
    TOLERANCE_MS = 200,
    TOLERANCE_TRIPS = 4,
    /* Where every request is slow, further ones would only delay the reply. */
    READS_MAX = 4,
    WRITES_MAX = 2,
};

/* A write that has given its key a date. Times are on the engine's monotonic clock. */
struct dated_write {
    struct bytes key;
    /* A commit reports no version. This is then the successor of the version that it has read,
     * which the key may have now, and which no later write can have made. */
    struct avo_tag version;
    bool is_commit;
    struct bytes value;     /* of a commit */
    bool is_only_expire;    /* The command has done nothing but set this end. */
    uint64_t ends_ms;       /* when the key should end */
    uint64_t latest_end_ms; /* when it ends if its timers have started with the write's answer */
};

struct correction {
    struct ask ask; /* first, so that the ask leads back to the correction */
    struct engine *engine;
    struct user *user;
    struct call *call; /* Either this or the batch waits, and owns the key and the value. */
    struct batch *batch;
    struct dated_write write;
    unsigned reads_n, writes_n;
};

static uint64_t tolerance_ms(const struct user *u)
{
    return TOLERANCE_MS + TOLERANCE_TRIPS * u->round_trip_us / 1000;
}

bool late_dates_is_slow(const struct user *u, uint64_t took_ms)
{
    return took_ms > tolerance_ms(u);
}

static void finish(struct correction *x)
{
    struct call *c = x->call;
    struct batch *b = x->batch;

    memory_give(&x->engine->memory, x, sizeof(*x));
    if (b != NULL) {
        batch_note_answer(b, AVO_OK);
    } else {
        c->pending--;
        call_settle(c);
    }
}

static void send_request(struct correction *x, struct avo_request request,
                         void (*done)(struct ask *a, const struct avo_result *result))
{
    request.key = x->write.key.p;
    request.key_len = x->write.key.n;
    x->ask = (struct ask){
        .done = done, .since_ms = x->engine->now_ms, .kind = ASK_REQUEST, .request = request};
    STAILQ_INSERT_TAIL(&x->user->asks, &x->ask, link);
}

static void on_read(struct ask *a, const struct avo_result *result);

static void read_time_left(struct correction *x)
{
    const bool needs_value = x->write.is_commit && !x->write.is_only_expire;

    if (x->reads_n == READS_MAX || x->writes_n == WRITES_MAX) {
        finish(x);
        return;
    }
    x->reads_n++;
    send_request(
        x,
        (struct avo_request){.op = AVO_GET,
                             .flags = AVO_RETURN_TTL | (needs_value ? AVO_ANY_KIND : AVO_NO_VALUE)},
        on_read);
}

static void on_written(struct ask *a, const struct avo_result *result)
{
    struct correction *x = (struct correction *)a;
    const uint64_t now_ms = x->engine->now_ms;

    if (result->status == AVO_MISMATCH) {
        read_time_left(x);
    } else if (result->status == AVO_OK && a->request.op == AVO_EXPIRE &&
               late_dates_is_slow(x->user, now_ms - a->since_ms)) {
        x->writes_n++;
        x->write.version = result->version;
        x->write.is_commit = false;
        x->write.latest_end_ms = now_ms + a->request.ttl_ms;
        read_time_left(x);
    } else {
        finish(x);
    }
}

static void write_end(struct correction *x, struct avo_tag version)
{
    const uint64_t now_ms = x->engine->now_ms;
    struct avo_request request = {.op = AVO_DELETE, .when = AVO_IF_VERSION, .version = version};

    if (x->write.ends_ms > now_ms) {
        request.op = AVO_EXPIRE;
        request.ttl_ms = x->write.ends_ms - now_ms;
    }
    send_request(x, request, on_written);
}

/* A client that has gone may have set another end since. So may that of another gateway, which can
 * learn the outcome of its command by an inquiry (FWD-9). */
static bool is_still_waiting(const struct call *c)
{
    return !c->session->has_input_ended && !c->session->is_remote;
}

static bool are_clients_waiting(const struct correction *x)
{
    const struct call *c;

    if (x->batch == NULL) {
        return is_still_waiting(x->call);
    }
    TAILQ_FOREACH (c, &x->batch->steps, step_link) {
        if (c->writes && !is_still_waiting(c)) {
            return false;
        }
    }
    return true;
}

/* Whether the end that was read is still that of the write. Without the same version, another
 * writer could have set a similar end. But if the write has left no other trace than what the key
 * holds, the correction equals the write coming second, which it may until it is answered. */
static bool is_end_of_write(const struct correction *x, const struct avo_result *read,
                            uint64_t earliest_end_ms)
{
    const struct dated_write *w = &x->write;

    if (memcmp(&read->version, &w->version, sizeof(w->version)) == 0 ||
        planted(x->engine->plants, GATEWAY_PLANT_CORRECTS_ANY_END)) {
        return true;
    }
    if (earliest_end_ms > w->latest_end_ms + tolerance_ms(x->user) || !are_clients_waiting(x)) {
        return false;
    }
    return w->is_only_expire || (w->is_commit && bytes_equal(result_value(read), w->value));
}

/* The replicas have read their timers at some moment between the request and its answer. */
static void on_read(struct ask *a, const struct avo_result *result)
{
    struct correction *x = (struct correction *)a;
    const uint64_t tolerated_end_ms = x->write.ends_ms + tolerance_ms(x->user);
    const uint64_t earliest_end_ms = a->since_ms + result->ttl_ms;
    const uint64_t latest_end_ms = x->engine->now_ms + result->ttl_ms;

    if (result->status != AVO_OK || result->ttl_ms == 0 || latest_end_ms <= tolerated_end_ms ||
        !is_end_of_write(x, result, earliest_end_ms)) {
        finish(x);
    } else if (earliest_end_ms > tolerated_end_ms) {
        write_end(x, result->version);
    } else {
        read_time_left(x);
    }
}

static bool needs_correction(const struct engine *e, const struct user *u, uint64_t sent_ms)
{
    return late_dates_is_slow(u, e->now_ms - sent_ms) &&
           !planted(e->plants, GATEWAY_PLANT_DATE_STAYS_LATE);
}

/* The write has left at `sent_ms` with this time to live. Returns NULL without memory. */
static struct correction *begin(struct engine *e, struct user *u, struct dated_write write,
                                uint64_t sent_ms, uint64_t ttl_ms)
{
    struct correction *x = memory_take(&e->memory, sizeof(*x));

    if (x != NULL) {
        *x = (struct correction){.engine = e, .user = u, .write = write};
        x->write.ends_ms = sent_ms + ttl_ms + 1; /* Both times were rounded down. */
        x->write.latest_end_ms = e->now_ms + ttl_ms;
        read_time_left(x);
    }
    return x;
}

void late_dates_correct_request(struct call *c, const struct ask *write, struct avo_tag version)
{
    const struct avo_request *q = &write->request;
    const struct dated_write w = {.key = {q->key, q->key_len},
                                  .version = version,
                                  .is_only_expire = q->op == AVO_EXPIRE && q->flags == 0};
    struct session *s = c->session;
    struct correction *x;

    if (!needs_correction(s->engine, s->user, write->since_ms)) {
        return;
    }
    x = begin(s->engine, s->user, w, write->since_ms, q->ttl_ms);
    if (x != NULL) {
        x->call = c;
        c->pending++;
    }
}

static struct avo_tag successor_of_read(const struct cell *cell)
{
    struct avo_tag version = cell->existed ? cell->version : cell->tombstone;

    version.rmwc++;
    return version;
}

bool late_dates_correct_batch(struct batch *b)
{
    const struct call *first = TAILQ_FIRST(&b->steps);
    const uint64_t sent_ms = b->attempt.dates_converted_ms;

    if (!b->attempt.writes_dates || batch_has_failed(b) ||
        !needs_correction(b->engine, b->user, sent_ms)) {
        return false;
    }
    b->attempt.writes_dates = false;
    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        const struct cell *cell = &k->cell;
        const struct dated_write w = {
            .key = k->lock->key,
            .version = b->plan.is_transaction ? successor_of_read(cell) : k->written,
            .is_commit = b->plan.is_transaction,
            .value = buffer_bytes(&cell->value),
            .is_only_expire = b->steps_n == 1 && first->is_direct && !cell->has_new_value};
        struct correction *x;

        if (!cell->exists || !cell->has_new_ttl || !cell->keeps_date) {
            continue;
        }
        x = begin(b->engine, b->user, w, sent_ms, cell->ttl_ms);
        if (x != NULL) {
            x->batch = b;
            batch_expect_answer(b);
        }
    }
    return b->awaited > 0;
}
