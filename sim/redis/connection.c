// SPDX-License-Identifier: Apache-2.0
/* One connection of a simulated Redis client: it sends pipelines, and records their replies. */
#include "sim/faults/disks.h"
#include "sim/redis/internal.h"
#include "sim/redis/resp.h"
#include "sim/redis/script.h"

#include <stdio.h>

enum { PRINTED_STRING_MAX = 16, REPORTED_REPLY_MAX = 120 };

static void print_line(const struct redis_load *l, const struct redis_connection *c, size_t request,
                       const char *what, struct bytes values)
{
    char line[RESP_LINE_MAX];

    if (l->run->trace.verbose) {
        (void)printf("%11.6f ms  R%zu of connection %td at gateway %u %s %s\n",
                     (double)l->run->world.now_ns / 1e6, request, c - l->connections, c->gateway,
                     what, resp_describe(values, PRINTED_STRING_MAX, line));
    }
}

/* ---- sending ---- */

/* Appends what must come before the request on this connection. Returns the number of commands. */
static size_t put_preparations(struct redis_load *l, struct redis_connection *c,
                               const struct request *q, struct reply *to)
{
    const uint8_t database = (uint8_t)(l->naming.first_database + q->database);
    size_t n = 0;

    if (!c->is_greeted && c->is_tracking) {
        request_put_line(to, "hello 3");
        request_put_line(to, "client tracking on");
        n += 2;
    }
    c->is_greeted = true;
    if (c->database != database) {
        request_put_line(to, "select %u", database);
        c->database = database;
        n++;
    }
    if (q->style == STYLE_FCALL && prng_chance(&l->prng, 1, 2)) {
        reply_array(to, 4);
        reply_text(to, "function");
        reply_text(to, "load");
        reply_text(to, "replace");
        reply_text(to, script_library);
        n++;
    }
    if (q->is_watched) {
        request_put_line(to, "watch r%c", key_letter(q->commands[0].key));
        n++;
    }
    return n;
}

static void put_exec(const struct redis_load *l, struct request *q, struct reply *to)
{
    request_put_line(to, "exec");
    q->call_ns = l->run->world.now_ns;
    q->outcome = OUTCOME_UNKNOWN;
}

void connection_send(struct redis_load *l, struct redis_connection *c, size_t first,
                     bool holds_exec)
{
    struct reply *to = proxy_requests(l->gateways[c->gateway]);

    c->next = first;
    c->end = l->history.n;
    l->history.requests[first].starts_pipeline = true;
    for (size_t i = first; i < c->end; i++) {
        struct request *q = &l->history.requests[i];
        const size_t before = buffer_length(&to->buffer);
        struct bytes sent;

        q->gateway = c->gateway;
        q->sent_ns = q->call_ns = l->run->world.now_ns;
        q->replies_n = put_preparations(l, c, q, to);
        q->replies_n += request_put(q, &l->naming, to) + (q->style == STYLE_MULTI);
        q->outcome = q->style == STYLE_MULTI ? OUTCOME_UNSENT : OUTCOME_UNKNOWN;
        if (q->style == STYLE_MULTI && !(holds_exec && i + 1 == c->end)) {
            put_exec(l, q, to);
        }
        sent = buffer_bytes(&to->buffer);
        print_line(l, c, i, "sends", (struct bytes){sent.p + before, sent.n - before});
    }
    proxy_send(l->gateways[c->gateway], c->session);
}

void connection_send_exec(struct redis_load *l, struct redis_connection *c)
{
    struct proxy *gateway = l->gateways[c->gateway];

    if (connection_is_busy(c) && !c->has_hung_up &&
        l->history.requests[c->end - 1].outcome == OUTCOME_UNSENT) {
        put_exec(l, &l->history.requests[c->end - 1], proxy_requests(gateway));
        print_line(l, c, c->end - 1, "sends", buffer_bytes(&proxy_requests(gateway)->buffer));
        proxy_send(gateway, c->session);
    }
}

/* ---- receiving ---- */

/* An invalidation names keys without their database, or has null for all keys. */
static void invalidate(struct redis_connection *c, struct bytes message)
{
    const uint64_t named = keys_in(message) & ((1U << MODEL_KEYS) - 1);

    for (unsigned i = 0; i < MODEL_DATABASES * MODEL_KEYS; i++) {
        if (named == 0 || (named >> i % MODEL_KEYS & 1) != 0) {
            c->cache[i / MODEL_KEYS][i % MODEL_KEYS].is_valid = false;
        }
    }
}

static void remember(struct redis_connection *c, const struct request *q)
{
    const struct model_command *read = &q->commands[0];

    if (c->is_tracking && q->style == STYLE_LONE && read->verb == VERB_READ &&
        read->seen == SEEN_RESULT && (request_flags(q) & FORM_BLOCKS) == 0) {
        c->cache[read->database][read->key] = (struct cached_read){true, read->result};
    }
}

/* BLK-6: a hang-up ends the wait of a blocking command, which fails if it has not found its keys
 * empty yet. GW-77: a leftover may be superseded. */
static bool is_stopped_by_hang_up(const struct redis_connection *c, const struct request *q,
                                  struct bytes reply)
{
    static const char superseded[] = "would have undone";

    return c->has_hung_up && ((q->style == STYLE_LONE && (request_flags(q) & FORM_BLOCKS) != 0) ||
                              memmem(reply.p, reply.n, superseded, strlen(superseded)) != NULL);
}

static void conclude(struct redis_load *l, struct redis_connection *c, struct bytes reply)
{
    struct request *q = &l->history.requests[c->next];
    const char *fault = request_take_reply(q, reply);
    char line[RESP_LINE_MAX];

    q->ret_ns = l->run->world.now_ns;
    fault = fault != NULL ? fault : redis_history_check_rights(&l->history, q);
    if (fault != NULL) {
        run_fault(l->run, VERDICT_WRONG, "R%zu %s: %.*s", c->next, fault, REPORTED_REPLY_MAX,
                  resp_describe(reply, SIZE_MAX, line));
    }
    if (l->swarm->is_calm && q->sent_ns >= l->cut_until_ns[c->gateway] &&
        !is_stopped_by_hang_up(c, q, reply) && !disks_excuse_failure(l->run, q->sent_ns) &&
        (q->outcome == OUTCOME_FAILED || q->outcome == OUTCOME_UNKNOWN)) {
        run_fault(l->run, VERDICT_NOT_LIVE, "R%zu failed on a healthy machine: %.*s", c->next,
                  REPORTED_REPLY_MAX, resp_describe(reply, SIZE_MAX, line));
    }
    remember(c, q);
    l->run->commits_n += q->outcome == OUTCOME_DONE;
    trace_event(&l->run->trace, q->ret_ns, "redis outcome", c->next, q->outcome, q->newest);
    c->next++;
}

void connection_receive(struct redis_load *l, struct redis_connection *c)
{
    struct buffer *replies = proxy_replies(l->gateways[c->gateway], c->session);
    struct bytes rest = buffer_bytes(replies), reply;

    while (resp_take_value(&rest, &reply)) {
        const bool is_message = reply.p[0] == '>';

        print_line(l, c, c->next, is_message ? "is told" : "gets", reply);
        if (is_message) {
            invalidate(c, reply);
        } else if (!connection_is_busy(c)) {
            run_fault(l->run, VERDICT_WRONG, "a Redis client got a reply without a request");
        } else if (--l->history.requests[c->next].replies_n == 0) {
            conclude(l, c, reply);
        }
    }
    if (rest.n < buffer_length(replies)) {
        buffer_drop(replies, buffer_length(replies) - rest.n);
    }
}

void connection_reset(struct redis_load *l, struct redis_connection *c)
{
    for (size_t i = c->next; i < c->end; i++) {
        l->history.requests[i].ret_ns = l->run->world.now_ns;
    }
    *c = (struct redis_connection){
        .gateway = c->gateway, .session = c->session, .is_tracking = c->is_tracking};
}
