// SPDX-License-Identifier: Apache-2.0
#include "client/client.h"
#include "client/embed.h"

#include "client/calls.h"
#include "client/life.h"
#include "client/status.h"
#include "os/clock.h"
#include "trusted/config/explain.h"

#include <stdio.h>

static const uint64_t MS = UINT64_C(1000000);

enum {
    FLUSH_AT = 256,         /* submissions that share datagrams before avo_submit sends by itself */
    LONG_TIMEOUT_MS = 1000, /* A tick of the kernel is a hundredth of this, or less. */
};

/* ---- telling why ---- */

static enum avo_op op_of(const struct core_completion *done)
{
    static const enum avo_op ops[CLIENT_RMW_END] = {
        [CLIENT_RMW_CAS] = AVO_CAS,         [CLIENT_RMW_PUT_NEW] = AVO_PUT_NEW,
        [CLIENT_RMW_INCR] = AVO_INCR,       [CLIENT_RMW_APPEND] = AVO_APPEND,
        [CLIENT_RMW_GET_SET] = AVO_GET_SET, [CLIENT_RMW_DELETE_IF] = AVO_DELETE_IF,
        [CLIENT_RMW_SET] = AVO_PUT,         [CLIENT_RMW_DELETE] = AVO_DELETE,
        [CLIENT_RMW_EXPIRE] = AVO_EXPIRE,
    };

    return done->op == CLIENT_RMW ? ops[done->rmw] : (enum avo_op)done->op;
}

static void explain_status(struct avo_client *c, const struct core_completion *done)
{
    enum avo_status status = status_of(done->status);
    const char *op = done->op == CLIENT_CLOCK ? "id of a write" : status_op_name(op_of(done));

    if (status == AVO_UNAVAILABLE && core_sessions_up(c->core) == 0 &&
        client_wait_text(c) == NULL) {
        (void)snprintf(c->last_error, sizeof(c->last_error), "%s: %s: %s", op,
                       avo_status_text(status), client_first_why(c));
    } else if (status == AVO_TOO_BIG && done->op == CLIENT_RMW) { /* by an append */
        (void)snprintf(c->last_error, sizeof(c->last_error),
                       "%s: the value would become longer than the %zu bytes that this cluster "
                       "takes (value_max), nothing was done",
                       op, avo_value_max(c));
    } else if (status == AVO_INDETERMINATE && done->cause == ERR_REPLAY) {
        (void)snprintf(
            c->last_error, sizeof(c->last_error),
            "%s: its id is too old, so nothing was done now and the result of earlier attempts "
            "is no longer recorded; read the key to see",
            op);
    } else if (status == AVO_INDETERMINATE && done->cause == ERR_FULL) {
        (void)snprintf(
            c->last_error, sizeof(c->last_error),
            "%s: the outcome is unknown, because the nodes have no memory for another write id; "
            "send it again with its id, let ids end sooner, or give the nodes more enclave memory",
            op);
    } else if (done->lacks != 0) {
        client_refuse_lacking(c, op, done->lacks);
    } else {
        const char *advice = done->has_end
                                 ? "; read the key once the cluster has had a quorum for 10 s"
                                 : "; it may still happen later";
        bool has_cause = done->cause != OK && done->cause != done->status &&
                         (status != AVO_UNAVAILABLE || client_wait_text(c) == NULL);

        (void)snprintf(c->last_error, sizeof(c->last_error), "%s: %s%s%s%s%s", op,
                       client_status_text(c, status), has_cause ? " (" : "",
                       has_cause ? err_text(done->cause) : "", has_cause ? ")" : "",
                       status == AVO_INDETERMINATE ? advice : "");
        if (status == AVO_INDETERMINATE) {
            client_name_silent_udp(c);
        }
    }
}

void client_extend_timeouts(struct avo_client *c)
{
    c->extends_timeouts = true;
}

void client_show_tombstones(struct avo_client *c)
{
    c->shows_tombstones = true;
}

AVO_API const char *avo_last_error(const struct avo_client *c)
{
    return c == NULL ? "" : c->last_error;
}

/* ---- asynchronous ---- */

enum avo_status client_submit(struct avo_client *c, const struct core_request *q)
{
    enum avo_status status = client_admit(c, 0);
    /* In a burst the exact time would cost as much as the submission. The core's time never goes
     * back, so an older one only lets the timeout begin up to a tick early. */
    uint64_t now_ns = status == AVO_OK && c->unsent > 0 && q->timeout_ms >= LONG_TIMEOUT_MS
                          ? clock_tick_ns()
                          : clock_now_ns();
    enum err err;

    if (status != AVO_OK) {
        return status;
    }
    err = core_submit(c->core, now_ns, q);
    if (err == OK) {
        c->unsent++;
        if (c->unsent >= FLUSH_AT) {
            client_transmit(c, clock_now_ns());
        }
        return AVO_OK;
    }
    if (err == ERR_BUSY) {
        return client_refuse(c, AVO_BUSY,
                             "as many operations are in flight as in_flight_max permits");
    }
    if (err == ERR_TOO_BIG) {
        return client_refuse_big(c, q->key.n, q->value.n, q->expect_len);
    }
    if (err == ERR_FULL) {
        return client_refuse(c, AVO_NO_MEMORY,
                             "the client's memory for operations in flight is used up");
    }
    return client_refuse_illegal(c, q);
}

/* NOLINTNEXTLINE(readability-function-size): seven parameters are what the API agreed on */
AVO_API enum avo_status avo_submit(struct avo_client *c, enum avo_op op, const void *key,
                                   size_t key_len, const void *value, size_t value_len,
                                   uint64_t user)
{
    struct core_request q;

    if (c == NULL) {
        return AVO_USAGE;
    }
    if ((key == NULL && key_len > 0) || (value == NULL && value_len > 0)) {
        return client_refuse(c, AVO_USAGE, "a NULL pointer with a length");
    }
    if (op < AVO_GET || op > AVO_DELETE) {
        return client_refuse(c, AVO_USAGE,
                             "avo_submit takes AVO_GET, AVO_PUT or AVO_DELETE; start other "
                             "operations with avo_submit_rmw or avo_start");
    }
    q = (struct core_request){
        .op = (enum client_op)op,
        .timeout_ms = c->options.timeout_ms,
        .user = user,
        .key = {.p = key, .n = key_len},
        .value = {.p = value, .n = value_len},
    };
    return client_submit(c, &q);
}

static size_t take_completions(struct avo_client *c, void *array, size_t max)
{
    struct avo_completion *to = array;
    struct core_completion done;
    struct avo_result r;
    size_t n = 0;

    while (c->txns != NULL && n < max && client_take_txn_result(c, &r)) {
        to[n++] = (struct avo_completion){.user = r.user,
                                          .op = r.op,
                                          .status = r.status,
                                          .value = r.value,
                                          .value_len = r.value_len,
                                          .tag_ts = r.version.ts,
                                          .tag_writer = r.version.writer,
                                          .tag_rmwc = r.version.rmwc};
    }
    while (n < max && core_take(c->core, &done)) {
        done.tag = done.status == ERR_NOT_FOUND ? (struct tag){0} : done.tag;
        to[n++] = (struct avo_completion){
            .user = done.user,
            .op = op_of(&done),
            .status = status_of(done.status),
            .value = done.value.p,
            .value_len = done.value.n,
            .tag_ts = done.tag.ts,
            .tag_writer = done.tag.writer,
            .tag_rmwc = done.tag.rmwc,
        };
        if (done.status != OK && done.status != ERR_NOT_FOUND) {
            explain_status(c, &done);
        }
    }
    return n;
}

static size_t take_results(struct avo_client *c, void *array, size_t max)
{
    struct avo_result *to = array;
    struct core_completion done;
    size_t n = 0;

    while (c->txns != NULL && n < max && client_take_txn_result(c, &to[n])) {
        n++;
    }
    for (; n < max && core_take(c->core, &done); n++) {
        to[n] = (struct avo_result){
            .user = done.user,
            .op = op_of(&done),
            .status = status_of(done.status),
            .value = done.value.p,
            .value_len = done.value.n,
            .ttl_ms = done.ttl_ms,
            .kind = (enum avo_kind)done.kind,
        };
        to[n].reserved[CLIENT_NEAR_WORD] = done.is_near;
        /* The tag of a tombstone is no version: it goes when the tombstone is collected. */
        if (done.status == OK
                ? to[n].op != AVO_DELETE && to[n].op != AVO_DELETE_IF
                : done.status != ERR_NOT_FOUND || (c->shows_tombstones && to[n].op == AVO_GET)) {
            to[n].version = (struct avo_tag){done.tag.ts, done.tag.writer, done.tag.rmwc};
        }
        if (done.status != OK && done.status != ERR_NOT_FOUND) {
            explain_status(c, &done);
        }
    }
    return n;
}

static size_t collect(struct avo_client *c, size_t (*take)(struct avo_client *, void *, size_t),
                      void *to, size_t max, int timeout_ms)
{
    uint64_t now_ns;
    uint64_t until_ns;
    size_t n = 0;

    if (c == NULL || (to == NULL && max > 0) || client_is_dead(c)) {
        return 0;
    }
    now_ns = clock_now_ns();
    until_ns = timeout_ms < 0 ? UINT64_MAX : now_ns + (uint64_t)timeout_ms * MS;
    if (c->core == NULL) { /* no_wait: nothing can be in flight yet. */
        client_run(c, &(bool){false}, timeout_ms < 0 ? now_ns : until_ns);
        return 0;
    }
    c->passed_over = 0;
    core_release(c->core);
    for (;;) {
        client_serve(c, now_ns);
        client_calls_serve(c);
        n = take(c, to, max);
        if (n > 0 || now_ns >= until_ns || (timeout_ms < 0 && avo_in_flight(c) == 0) ||
            (max == 0 && client_has_results(c))) {
            break;
        }
        client_wait(c, now_ns, until_ns);
        now_ns = clock_now_ns();
    }
    client_arm(c, now_ns);
    return n;
}

AVO_API size_t avo_poll(struct avo_client *c, struct avo_completion *to, size_t max, int timeout_ms)
{
    return collect(c, take_completions, to, max, timeout_ms);
}

AVO_API size_t avo_collect(struct avo_client *c, struct avo_result *to, size_t max, int timeout_ms)
{
    return collect(c, take_results, to, max, timeout_ms);
}

AVO_API int avo_next_ms(const struct avo_client *c)
{
    uint64_t at_ns, now_ns, ms;

    if (c == NULL || !life_goes_on(c->life)) {
        return -1;
    }
    if (c->watch->has_news) { /* It may have come after the caller looked at that batch. */
        c->watch->has_news = false;
        return 0;
    }
    now_ns = clock_now_ns();
    at_ns = client_due(c, now_ns);
    if (at_ns == UINT64_MAX) {
        return -1;
    }
    ms = at_ns <= now_ns ? 0 : (at_ns - now_ns + MS - 1) / MS;
    return ms > INT32_MAX ? INT32_MAX : (int)ms;
}

AVO_API size_t avo_in_flight(const struct avo_client *c)
{
    return c == NULL || c->core == NULL || !life_goes_on(c->life)
               ? 0
               : core_in_flight(c->core) - c->calls_n +
                     (c->txns == NULL ? 0 : txns_in_flight(c->txns));
}
