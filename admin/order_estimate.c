// SPDX-License-Identifier: Apache-2.0
#include "admin/order_estimate.h"

#include "admin/cas_link.h"
#include "admin/node_report.h"
#include "admin/progress_wait.h"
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

bool order_estimate_is_unknown(const json_t *answer)
{
    return strstr(field_text(answer, "why"), "no order 'estimate'") != NULL;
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

/* Prints "memory 60% -> 80% of 1024 MiB", and returns the second figure. */
static unsigned print_use(const json_t *node, const char *what, const char *const keys[static 3])
{
    const uint64_t limit = field_unsigned(node, keys[2]);
    const unsigned after = node_report_percent(field_unsigned(node, keys[1]), limit);

    cli_print("%s ", what);
    if (json_object_get(node, keys[0]) != NULL) {
        cli_print("%u%% -> ", node_report_percent(field_unsigned(node, keys[0]), limit));
    }
    cli_print("%u%% of %.0f MiB", after, mib(node, keys[2]));
    return after;
}

static void print_moves(const json_t *e)
{
    static const char *const memory[] = {"host_used", "host_after", "host_limit"};
    static const char *const disk[] = {"disk_used", "disk_after", "disk_limit"};
    bool is_short = false;
    const json_t *node;
    size_t i;

    cli_print("Estimate: the nodes copy %.1f MiB, and then use\n", mib(e, "copied_bytes"));
    json_array_foreach(json_object_get(e, "nodes"), i, node)
    {
        cli_print("  node %" PRId64 ": ", field_number(node, "node"));
        is_short |= print_use(node, "memory", memory) >= NODE_REPORT_SHORT;
        if (json_object_get(node, "disk_limit") != NULL) {
            is_short |= print_use(node, ", disk", disk) >= NODE_REPORT_SHORT;
        }
        cli_print("\n");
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
