// SPDX-License-Identifier: Apache-2.0
/* Finds out where a change of a client is in force, so that a command claims no more than that. */
#include "cli/access/client.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <unistd.h>

enum {
    ENFORCED_WITHIN_MS = 10000, /* CAS-39 */
    POLL_US = 200000,
};

/* Notes the state of the nodes in the result. Returns true if waiting longer may improve it. */
static bool take_nodes(const json_t *answer, json_t *result)
{
    const json_t *nodes = json_object_get(answer, "nodes"), *node;
    bool has_floor = json_object_get(result, "floor") != NULL, may_come = false;
    json_t *behind;
    size_t i;

    if (json_array_size(nodes) == 0) {
        return false;
    }
    behind = json_array();
    json_array_foreach(nodes, i, node)
    {
        const bool lacks_list = field_number(node, "acl") < field_number(result, "acl");
        const bool lacks_floor = field_number(node, "floor") < field_number(result, "floor");

        if (lacks_list) {
            (void)json_array_append(behind, json_object_get(node, "node"));
        }
        has_floor = has_floor && !lacks_floor;
        may_come |= (lacks_list || lacks_floor) && !field_flag(node, "silent");
    }
    (void)json_object_set_new(result, "nodes_behind", behind);
    (void)json_object_set_new(result, "gateways_confirmed", json_boolean(has_floor));
    (void)json_object_set(result, "gateways_lagging", json_object_get(answer, "gateways_lagging"));
    return may_come;
}

void client_confirm(const struct cas_link *link, const char *name, json_t *result)
{
    const uint64_t until_ms = clock_now_ms() + ENFORCED_WITHIN_MS;
    char path[32 + NAME_MAX_LEN];
    const struct cas_link_ask ask = {"GET", path, NULL, ENFORCED_WITHIN_MS / 4};
    struct cas_link cas = *link;
    struct https_line *line = NULL; /* A handshake for each poll would keep the CAS busy. */
    bool may_come = json_object_get(result, "acl") != NULL;

    cas.at.line = &line;
    (void)snprintf(path, sizeof(path), "/v1/clients?name=%s", name);
    (void)json_object_set_new(result, "gateways_confirmed", json_false());
    while (may_come && clock_now_ms() < until_ms) {
        json_t *answer = NULL;

        (void)usleep(POLL_US);
        if (cas_link_call(&cas, &ask, &answer, &(struct explain){{0}}) == OK) {
            may_come = take_nodes(answer, result);
        }
        json_decref(answer);
    }
    https_line_close(&line);
    (void)json_object_del(result, "acl");
    (void)json_object_del(result, "floor");
}

void client_print_nodes(const json_t *result)
{
    const json_t *behind = json_object_get(result, "nodes_behind"), *node;
    size_t i;

    if (behind == NULL) {
        cli_print(
            "No node has confirmed this. Nodes that reach the CAS enforce this within 10 s.\n");
    } else if (json_array_size(behind) == 0) {
        cli_print("Every node enforces this, on open sessions too.\n");
    }
    json_array_foreach(behind, i, node)
    {
        cli_error("node %lld has not confirmed this; it applies there once the node reaches the "
                  "CAS; see 'avocado status'",
                  (long long)json_integer_value(node));
    }
}

void client_print_gateways(const json_t *result)
{
    const json_t *name;
    size_t i;

    if (field_flag(result, "gateways_confirmed")) {
        cli_print("This applies at all gateways. If one were cut off from the CAS, the nodes would "
                  "refuse it.\n");
    } else {
        cli_print("This is not confirmed for gateways that cannot reach the CAS. That needs a "
                  "report from every node, and a finished upgrade; see 'avocado status'.\n");
    }
    json_array_foreach(json_object_get(result, "gateways_lagging"), i, name)
    {
        cli_error("the gateway %s has not followed, so nodes refuse it until it reaches the CAS",
                  json_is_string(name) ? json_string_value(name) : "?");
    }
}
