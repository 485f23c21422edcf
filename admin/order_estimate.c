// SPDX-License-Identifier: Apache-2.0
#include "admin/order_estimate.h"

#include "admin/cas_link.h"
#include "admin/node_report.h"
#include "admin/progress_wait.h"
#include "common/arithmetic.h"
#include "common/slots.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { PAUSE_MS = 250, REPORTS_MS = 10000, RETURN_MS = 30000 };

static json_t *ask(const json_t *order, order_sender *send, const void *context)
{
    json_t *request = json_deep_copy(order);

    (void)json_object_set_new(request, "order", json_string(field_text(order, "do")));
    (void)json_object_set_new(request, "do", json_string("estimate"));
    return send(context, request);
}

/* Keys that were loaded just before the command must count. */
static bool is_early(const json_t *answer, uint64_t began_s)
{
    const json_t *e = json_object_get(answer, "estimate");

    return field_flag(e, "waits") ||
           (field_flag(e, "adds_load") && json_object_get(e, "refusal") == NULL &&
            field_unsigned(e, "as_of_s") <= began_s);
}

json_t *order_estimate(const struct cli *c, const json_t *order, order_sender *send,
                       const void *context)
{
    const bool is_loss = field_is(order, "do", "accept-loss");
    const struct progress_wait wait =
        progress_wait_begin(is_loss ? c->timeout_ms : cas_link_wait_ms(REPORTS_MS), RETURN_MS);
    json_t *answer = ask(order, send, context);
    const uint64_t began_s = field_unsigned(json_object_get(answer, "estimate"), "now_s");
    bool has_told = c->json || !is_loss;

    while (!field_flag(order, "force") && is_early(answer, began_s) &&
           !progress_wait_is_over(&wait)) {
        if (!has_told) {
            cli_print("waiting for a machine that is returning\n");
            (void)fflush(stdout);
            has_told = true;
        }
        (void)usleep(PAUSE_MS * 1000);
        json_decref(answer);
        answer = ask(order, send, context);
    }
    return answer;
}

const char *order_nodes_text(const json_t *nodes, char to[static ORDER_NODES_TEXT])
{
    const size_t n = json_array_size(nodes);
    size_t at =
        (size_t)snprintf(to, ORDER_NODES_TEXT, "%snode%s", n == 0 ? "no " : "", n > 1 ? "s" : "");

    for (size_t i = 0; i < n && at < ORDER_NODES_TEXT; i++) {
        at += (size_t)snprintf(to + at, ORDER_NODES_TEXT - at, "%s %lld", i == 0 ? "" : ",",
                               (long long)json_integer_value(json_array_get(nodes, i)));
    }
    return to;
}

static double mib(const json_t *object, const char *key)
{
    return (double)field_unsigned(object, key) / (1 << 20);
}

static void add_unsigned(json_t *object, const char *key, uint64_t n)
{
    field_set_unsigned(object, key, field_unsigned(object, key) + n);
}

/* The index follows the data, and the rest of the enclave memory follows the workers. */
static void add_enclave_use(json_t *node, const json_t *member, const struct order_restarts *r)
{
    const uint64_t used = field_unsigned(member, "enclave_in_use");
    const uint64_t index = used - lesser(used, r->fixed_before);
    const double share = (double)(field_unsigned(node, "host_after") + 1) /
                         (double)(field_unsigned(node, "host_used") + 1);

    field_set_unsigned(node, "enclave_used", used);
    field_set_unsigned(node, "enclave_after",
                       used - index + r->fixed_added + (uint64_t)((double)index * share));
    field_set_unsigned(node, "enclave_limit_before", field_unsigned(member, "enclave_memory"));
    field_set_unsigned(node, "enclave_limit", r->enclave_memory);
}

void order_estimate_add_restarts(json_t *estimate, const json_t *member,
                                 const struct order_restarts *r)
{
    json_t *node;
    size_t i;

    json_array_foreach(json_object_get(estimate, "nodes"), i, node)
    {
        const uint64_t copied = r->before_split * field_unsigned(node, "host_used") +
                                r->after_split * field_unsigned(node, "host_after");

        if (field_number(node, "node") != field_number(member, "node")) {
            continue;
        }
        field_set_unsigned(node, "restarts", r->before_split + r->after_split);
        add_unsigned(node, "copied_bytes", copied);
        add_unsigned(estimate, "copied_bytes", copied);
        if (field_unsigned(member, "host_memory") == 0) { /* It has not reported yet. */
            continue;
        }
        field_set_unsigned(node, "host_limit_before", field_unsigned(member, "host_memory"));
        if (field_unsigned(member, "enclave_memory") < r->enclave_memory || r->fixed_added != 0) {
            add_enclave_use(node, member, r);
        }
    }
}

struct use_keys {
    const char *used, *after, *limit, *limit_before;
};

/* Prints "memory 60% -> 80% of 1024 MiB", and returns the second figure. */
static unsigned print_use(const json_t *node, const char *what, const struct use_keys *k)
{
    const uint64_t limit = field_unsigned(node, k->limit);
    const uint64_t former = field_unsigned(node, k->limit_before);
    const unsigned after = node_report_percent(field_unsigned(node, k->after), limit);

    cli_print("%s ", what);
    if (json_object_get(node, k->used) != NULL) {
        cli_print("%u%% ",
                  node_report_percent(field_unsigned(node, k->used), former != 0 ? former : limit));
        if (former != 0 && former != limit) {
            cli_print("of %.0f MiB ", mib(node, k->limit_before));
        }
        cli_print("-> ");
    }
    cli_print("%u%% of %.0f MiB", after, mib(node, k->limit));
    return after;
}

static void print_moves(const json_t *e)
{
    static const struct use_keys memory = {"host_used", "host_after", "host_limit",
                                           "host_limit_before"},
                                 enclave = {"enclave_used", "enclave_after", "enclave_limit",
                                            "enclave_limit_before"},
                                 disk = {"disk_used", "disk_after", "disk_limit", "disk_limit"};
    bool is_short = false;
    const json_t *node;
    size_t i;

    cli_print("Estimate: the nodes copy %.1f MiB, and then use\n", mib(e, "copied_bytes"));
    json_array_foreach(json_object_get(e, "nodes"), i, node)
    {
        cli_print("  node %" PRId64 ": ", field_number(node, "node"));
        is_short |= print_use(node, "memory", &memory) >= NODE_REPORT_SHORT;
        if (json_object_get(node, "enclave_limit") != NULL) { /* A full index moves to the host. */
            (void)print_use(node, ", enclave", &enclave);
        }
        if (json_object_get(node, "disk_limit") != NULL) {
            is_short |= print_use(node, ", disk", &disk) >= NODE_REPORT_SHORT;
        }
        cli_print("%s\n", field_number(node, "restarts") > 1 ? "; it restarts twice" : "");
    }
    if (field_flag(e, "evicts")) {
        cli_print("Keys that do not fit will be evicted.\n");
    } else if (is_short && json_object_get(e, "refusal") == NULL) {
        cli_print("That leaves little space for new data, or for the keys of a node that fails.\n");
    }
    if (field_number(e, "replication_factor") == 1) {
        cli_print(
            "Each key will have a single replica, and is unavailable or lost if that fails.\n");
    }
}

static void print_loss(const json_t *e)
{
    char nodes[ORDER_NODES_TEXT];

    cli_print("Accepting the loss gives up the data of %s, and cannot be undone.\n",
              order_nodes_text(json_object_get(e, "given_up"), nodes));
    if (field_number(e, "slots_emptied") != 0) {
        cli_print("  %" PRId64 " of %d slots have no replica left, and start empty\n",
                  field_number(e, "slots_emptied"), SLOTS_N);
    }
    if (field_number(e, "slots_stale") != 0) {
        cli_print("  %" PRId64 " of %d slots continue from a minority on %s, which may lack the "
                  "last writes\n",
                  field_number(e, "slots_stale"), SLOTS_N,
                  order_nodes_text(json_object_get(e, "kept"), nodes));
    }
}

void order_estimate_print(const json_t *estimate)
{
    if (json_object_get(estimate, "given_up") != NULL) {
        print_loss(estimate);
    } else if (json_array_size(json_object_get(estimate, "nodes")) != 0) {
        print_moves(estimate);
    }
    (void)fflush(stdout);
}

int order_estimate_conclude(const struct cli *c, const json_t *answer, json_t *result)
{
    json_t *estimate = json_object_get(answer, "estimate");
    const char *refusal = field_text(estimate, "refusal");

    if (c->json) {
        (void)json_object_update_new(result, json_pack("{s:s,s:b,s:O*}", "status",
                                                       refusal[0] == '\0' ? "OK" : "POLICY",
                                                       "dry_run", true, "estimate", estimate));
        cli_json_print(result);
        return refusal[0] == '\0' ? CLI_OK : CLI_REFUSED;
    }
    json_decref(result);
    cli_print("This was a dry run, and nothing has changed.\n");
    if (refusal[0] != '\0') {
        return cli_fail(c, CLI_REFUSED, "POLICY", "%s. --force overrides this check", refusal);
    }
    return CLI_OK;
}
