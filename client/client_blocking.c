// SPDX-License-Identifier: Apache-2.0
/* Calls that wait for their answer: those on one key, and the status report of a node. */
#include "client/calls.h"
#include "client/client.h"
#include "client/life.h"
#include "client/status.h"
#include "common/decimal.h"
#include "os/clock.h"
#include "trusted/config/explain.h"

#include <stdio.h>
#include <stdlib.h>

static const uint64_t MS = UINT64_C(1000000);

/* ---- one key ---- */

struct question {
    enum avo_op op;
    struct bytes key, value;
};

/* One operation from start to end. The core ends it at its deadline, so this ends too. */
static enum avo_status ask(struct avo_client *c, const struct question *q,
                           struct avo_completion *ret)
{
    enum avo_status status = client_admit_blocking(c);

    if (status != AVO_OK) {
        return status;
    }
    status = avo_submit(c, q->op, q->key.p, q->key.n, q->value.p, q->value.n, 0);
    if (status != AVO_OK) {
        return status;
    }
    while (avo_poll(c, ret, 1, -1) == 0) {
    }
    return ret->status;
}

AVO_API enum avo_status avo_get(struct avo_client *c, const void *key, size_t key_len,
                                void **ret_value, size_t *ret_value_len)
{
    struct question q = {.op = AVO_GET, .key = {.p = key, .n = key_len}};
    struct avo_completion done;
    enum avo_status status;
    char *copy;

    CLEAR_OUT(ret_value);
    CLEAR_OUT(ret_value_len);
    if (ret_value == NULL || ret_value_len == NULL) {
        return c == NULL ? AVO_USAGE
                         : client_refuse(c, AVO_USAGE, "ret_value or ret_value_len is NULL");
    }
    status = ask(c, &q, &done);
    if (status != AVO_OK) {
        return status;
    }
    copy = malloc(done.value_len + 1);
    if (copy == NULL) {
        return client_refuse(c, AVO_NO_MEMORY, "this process is out of memory");
    }
    if (done.value_len > 0) {
        memcpy(copy, done.value, done.value_len);
    }
    copy[done.value_len] = '\0';
    *ret_value = copy;
    *ret_value_len = done.value_len;
    return AVO_OK;
}

AVO_API enum avo_status avo_put(struct avo_client *c, const void *key, size_t key_len,
                                const void *value, size_t value_len)
{
    struct question q = {
        .op = AVO_PUT, .key = {.p = key, .n = key_len}, .value = {.p = value, .n = value_len}};
    struct avo_completion done;

    return ask(c, &q, &done);
}

AVO_API enum avo_status avo_delete(struct avo_client *c, const void *key, size_t key_len)
{
    struct question q = {.op = AVO_DELETE, .key = {.p = key, .n = key_len}};
    struct avo_completion done;

    return ask(c, &q, &done);
}

/* ---- reports of nodes ---- */

AVO_API size_t avo_nodes(const struct avo_client *c)
{
    return c == NULL ? 0 : c->profile.members_n;
}

/* Waits for the link to stand, asks once, waits for the answer. */
static enum avo_status report_of(struct avo_client *c, struct link *l, uint64_t until_ns,
                                 char **ret_json, struct explain *why)
{
    static const char no[] = CONTROL_REPORT_REFUSED;
    bool asked = false;

    for (;;) {
        uint64_t now_ns = clock_now_ns();
        const char *text;
        size_t n = 0;

        client_serve(c, now_ns);
        asked = asked && l->wants_report; /* the connection may have been replaced meanwhile */
        if (!asked && l->state == LINK_STANDING) {
            asked = link_ask_report(l, &c->env, now_ns) == OK;
        }
        text = link_report(l, &n);
        if (text != NULL && n == sizeof(no) - 1 && memcmp(text, no, n) == 0) {
            explain(why, "this client does not have the right 'status'");
            return AVO_REFUSED;
        }
        if (text != NULL) {
            *ret_json = strndup(text, n);
            return *ret_json == NULL ? AVO_NO_MEMORY : AVO_OK;
        }
        if (now_ns >= until_ns) {
            explain(why, "%s",
                    l->state == LINK_STANDING || l->err == OK ? "the node does not answer"
                                                              : l->why.text);
            return AVO_UNAVAILABLE;
        }
        client_wait(c, now_ns, until_ns);
        c->links_at_ns = 0;
    }
}

AVO_API enum avo_status avo_node_report(struct avo_client *c, size_t place, int timeout_ms,
                                        char **ret_json, char *why, size_t why_size)
{
    struct explain line = {0};
    enum avo_status status = AVO_USAGE;

    CLEAR_OUT(ret_json);
    if (c != NULL && client_is_dead(c)) {
        explain(&line, "%s", c->last_error);
    } else if (c == NULL || ret_json == NULL || place >= c->profile.members_n) {
        explain(&line, "no such node");
    } else {
        uint64_t ms = timeout_ms < 0 ? c->options.timeout_ms : (uint64_t)timeout_ms;

        status = report_of(c, &c->links[place], clock_now_ns() + ms * MS, ret_json, &line);
        client_arm(c, clock_now_ns());
    }
    if (why != NULL && why_size > 0) {
        (void)snprintf(why, why_size, "%s", line.text);
    }
    return status;
}

/* ---- read-modify-writes ---- */

static enum avo_status ask_rmw(struct avo_client *c, const struct avo_rmw *rmw,
                               struct avo_completion *ret)
{
    enum avo_status status = client_admit_blocking(c);

    if (status != AVO_OK) {
        return status;
    }
    status = avo_submit_rmw(c, rmw, 0);
    if (status != AVO_OK) {
        *ret = (struct avo_completion){.status = status};
        return status;
    }
    while (avo_poll(c, ret, 1, -1) == 0) {
    }
    return ret->status;
}

AVO_API enum avo_status avo_rmw(struct avo_client *c, const struct avo_rmw *rmw, void **ret_value,
                                size_t *ret_value_len)
{
    struct avo_completion done = {0};
    enum avo_status status = ask_rmw(c, rmw, &done);
    char *copy;

    CLEAR_OUT(ret_value);
    CLEAR_OUT(ret_value_len);
    if (ret_value == NULL || ret_value_len == NULL || done.value == NULL) {
        return status;
    }
    copy = malloc(done.value_len + 1);
    if (copy == NULL) {
        return status; /* what was done stays done; only the answer's value is lost */
    }
    memcpy(copy, done.value, done.value_len);
    copy[done.value_len] = '\0';
    *ret_value = copy;
    *ret_value_len = done.value_len;
    return status;
}

AVO_API enum avo_status avo_incr(struct avo_client *c, const void *key, size_t key_len,
                                 int64_t delta, int64_t *ret_sum)
{
    const struct avo_rmw rmw = {.op = AVO_INCR, .key = key, .key_len = key_len, .delta = delta};
    struct avo_completion done = {0};
    enum avo_status status = ask_rmw(c, &rmw, &done);

    CLEAR_OUT(ret_sum);
    if (status == AVO_OK && ret_sum != NULL) {
        (void)decimal_parse_signed((struct bytes){done.value, done.value_len}, ret_sum);
    }
    return status;
}
