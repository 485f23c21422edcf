// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/objects.h"

#include "gateway/resp/word.h"
#include "sim/gateway/proxy.h"
#include "sim/gateway/transient.h"
#include "sim/grow.h"
#include "sim/replicas.h"

#include <stdcountof.h>
#include <stdio.h>

/* An element is a number and padding. The longest get pages as soon as they are pushed. */
enum { PADDINGS = 4, PADDING_BYTES = 44 };
enum { TRIES_MAX = 12 };

static void send(struct worker *w, const struct bytes *words, size_t n)
{
    proxy_command(w->client->proxy, words, n);
    w->object_replies_n++;
}

#define SEND(w, ...)                                                                               \
    send(w, (const struct bytes[]){__VA_ARGS__}, countof((const struct bytes[]){__VA_ARGS__}))

static struct bytes name_of(uint32_t key)
{
    static const uint8_t names[] = "ABCDEFGHIJKLMNOP";

    return (struct bytes){names + key, 1};
}

static bool is_read(const struct action *a)
{
    return a->kind < ACTION_APPEND;
}

static void send_action(struct worker *w, const struct action *a)
{
    uint8_t element[sizeof(int64_t) + (size_t)PADDINGS * PADDING_BYTES] = {0};
    const struct bytes key = name_of(a->key);
    int64_t number;

    if (is_read(a)) {
        SEND(w, word_of("lrange"), key, word_of("0"), word_of("-1"));
        return;
    }
    /* The last deletes, which nothing reads, would not suit the checker of appends. */
    number = a->kind == ACTION_DELETE && w->run->swarm.txn.replace_chance == 0
                 ? 0
                 : job_log_write(w, w->entry, a);
    if (a->kind != ACTION_APPEND) {
        SEND(w, word_of("del"), key);
    }
    if (a->kind != ACTION_DELETE) {
        memcpy(element, &number, sizeof(number));
        SEND(w, word_of("rpush"), key,
             {element, sizeof(number) + (size_t)(number % PADDINGS) * PADDING_BYTES});
    }
}

static void send_job(struct worker *w, bool moves)
{
    struct job *job = &w->job;

    job->is_plain = job->n == 1 && job->actions[0].kind != ACTION_PUT && !moves;
    w->entry = txn_log_begin(w->run, w->log, "lists", w->run->world.now_ns);
    txn_log_end(w->run, w->log, w->entry, ERR_INDETERMINATE); /* The gateway may vanish now. */
    w->object_replies_n = 0;
    if (!job->is_plain) {
        SEND(w, word_of("multi"));
    }
    for (struct action *a = job->actions; a < job->actions + job->n; a++) {
        a->key += OBJECTS_FIRST_KEY;
        a->ttl_ms = 0;
        send_action(w, a);
    }
    if (moves) { /* The list stays as it is, with new pages. */
        SEND(w, word_of("rename"), name_of(job->actions[0].key), word_of("away"));
        SEND(w, word_of("rename"), word_of("away"), name_of(job->actions[0].key));
    }
    if (!job->is_plain) {
        SEND(w, word_of("exec"));
    }
    proxy_send(w->client->proxy, w->user);
    w->is_busy = true;
}

void objects_send(struct worker *w, struct prng *p)
{
    if (w->run->swarm.txn.has_transient_lists) {
        transient_send(w, p);
        return;
    }
    job_draw(&w->run->swarm, p, w->user, &w->job);
    send_job(w, prng_chance(p, 1, w->run->swarm.txn.large_bytes != 0 ? 3 : 10));
}

bool objects_are_drawn(struct run *r)
{
    return r->swarm.txn.page_bytes != 0;
}

static bool has_ended(struct objects_end *end, struct worker *w)
{
    if (end->tries_n != 0 && w->status == OK) {
        *end = (struct objects_end){.stage = end->stage + 1};
    }
    if (end->stage == OBJECTS_FREE) {
        return proxy_sees_no_pages(w->client->proxy);
    }
    if (end->tries_n++ == TRIES_MAX) {
        run_fault(w->run, VERDICT_NOT_LIVE, "T%zu failed after the network healed", w->entry);
    }
    job_for_all_keys(&w->run->swarm, end->stage == OBJECTS_READ ? ACTION_GET : ACTION_DELETE,
                     &w->job);
    proxy_set_timeout(w->client->proxy, w->job.timeout_ms);
    if (w->run->swarm.txn.has_transient_lists) {
        transient_send_for_all(w, end->stage == OBJECTS_DELETE);
    } else {
        send_job(w, false);
    }
    return false;
}

bool objects_try_to_end(struct objects_end *end, struct worker *workers, bool must_succeed)
{
    struct run *r = workers->run;

    if (must_succeed && !r->swarm.tight && objects_are_drawn(r) && !has_ended(end, workers)) {
        return false;
    }
    for (uint32_t i = 0; r->swarm.txn.page_bytes != 0 && i < r->swarm.txn.clients_n; i++) {
        proxy_set_sweep(workers[i].client->proxy, 0);
    }
    return true;
}

/* ---- replies, which are known to be whole ---- */

static int64_t take_header(struct reader *r)
{
    const uint8_t *end = r->rest.p == NULL ? NULL : memchr(r->rest.p, '\r', r->rest.n);
    int64_t n = 0;

    CHECK(end != NULL);
    (void)word_to_integer((struct bytes){r->rest.p + 1, (size_t)(end - r->rest.p) - 1}, &n);
    (void)get_bytes(r, (size_t)(end - r->rest.p) + 2);
    return n;
}

static void log_list(struct worker *w, struct reader *r, uint32_t key, size_t place)
{
    const size_t n = (size_t)take_header(r);
    int64_t *numbers = zeroed(n, sizeof(*numbers));

    for (size_t i = 0; i < n; i++) {
        const struct bytes element = get_bytes(r, (size_t)take_header(r) + 2);

        CHECK(element.p != NULL);
        memcpy(&numbers[i], element.p, sizeof(*numbers));
    }
    txn_log_read(w->run, w->log, w->entry, key,
                 (struct bytes){(const uint8_t *)numbers, n * sizeof(*numbers)}, (struct tag){0});
    txn_log_move_last(w->log, w->entry, place);
    free(numbers);
}

static void log_outcome(struct worker *w, struct bytes bytes, struct bytes error)
{
    struct reader r = {.rest = bytes};
    size_t place = 0;

    w->status = error.p == NULL                                    ? OK
                : word_has_prefix(error, word_of("INDETERMINATE")) ? ERR_INDETERMINATE
                                                                   : ERR_UNAVAILABLE;
    if (word_has_prefix(error, word_of("ERR A page")) ||
        word_has_prefix(error, word_of("ERR The stored")) ||
        word_has_prefix(error, word_of("WRONGTYPE"))) {
        run_fault(w->run, VERDICT_WRONG, "T%zu: %.*s", w->entry, (int)error.n, error.p);
    }
    if (error.p != NULL && w->run->trace.verbose) {
        (void)printf("T%zu got %.*s\n", w->entry, (int)error.n, error.p);
    }
    if (w->status == OK && !w->job.is_plain) {
        (void)take_header(&r);
    }
    for (const struct action *a = w->job.actions; w->status == OK && a < w->job.actions + w->job.n;
         a++) {
        if (is_read(a)) {
            log_list(w, &r, a->key, place++);
        }
        /* Each write is one step of the log, and has one line. */
        for (int writes = is_read(a) ? 0 : a->kind == ACTION_PUT ? 2 : 1; writes > 0; writes--) {
            (void)take_header(&r);
            place++;
        }
    }
    txn_log_end(w->run, w->log, w->entry, w->status);
    w->run->commits_n += w->status == OK;
}

bool objects_receive(struct worker *w)
{
    struct buffer *replies = proxy_replies(w->client->proxy, w->user);
    struct proxy_reply reply;

    while (buffer_length(replies) > 0 && proxy_parse(buffer_bytes(replies), &reply)) {
        if (--w->object_replies_n == 0) {
            if (w->run->swarm.txn.has_transient_lists) {
                transient_check(w, (struct bytes){buffer_bytes(replies).p, reply.length});
            } else {
                log_outcome(w, buffer_bytes(replies), reply.error);
            }
            w->is_busy = false;
        }
        buffer_drop(replies, reply.length);
    }
    return !w->is_busy;
}
