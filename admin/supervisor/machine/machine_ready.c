// SPDX-License-Identifier: Apache-2.0
/* Whether a machine does its part, for systemd (Type=notify) and for probes (`avocado ready`). */
#include "admin/supervisor/machine/machine.h"

#include "admin/refusal.h"
#include "os/json_field.h"
#include "os/notify.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

static bool is_gateway_starting(const struct machine *m, const json_t *node)
{
    const char *state = gateways_state(node);

    if (machine_is_listed(m)) { /* The CAS may still describe its former gateway. */
        state = machine_gateway_probe(m);
        return state == NULL || strcmp(state, "no_answer") == 0;
    }
    return strcmp(state, "serving") != 0 && gateways_failure(state) == NULL;
}

bool machine_is_ready(const struct machine *m, struct explain *why)
{
    /* This comes first: until our replica is started, the CAS may speak of the one before. */
    bool runs = node_process_peek(m->fd, machine_number(m)).state == NODE_ALIVE;
    json_t *health = NULL;
    const json_t *node, *refusal;
    bool ready;

    if (m->is_cas && runs && !machine_has(m, "cas/founded")) {
        explain(why, "this machine's CAS is still being set up, and lets nobody join yet");
        return false;
    }
    if (machine_is_listed(m) && !machine_has(m, "ca/ca.crt")) {
        explain(why, "this machine waits for 'avocado owner bootstrap', or does not reach the CAS");
        return false;
    }
    if (machine_health(m, &health, why) != OK) {
        return false;
    }
    node = machine_replica_in_health(m, health);
    ready = runs && ((m->is_cas && machine_seat(m, health) != NULL) || field_flag(node, "ready") ||
                     (field_flag(node, "live") && !field_flag(node, "copying") &&
                      !field_is(node, "role", "voter") && field_is(health, "state", "whole")));
    explain(why, "this machine's %s %s; the cluster is %s: %s", m->is_cas ? "CAS" : "node",
            !runs                                     ? "does not run"
            : !m->is_cas && !field_flag(node, "live") ? "has not joined"
            : field_flag(node, "copying")             ? "copies"
                                                      : "may not vote",
            field_text(health, "state"), field_text(health, "advice"));
    refusal = refusal_of_node(health, m->is_cas ? 0 : machine_number(m));
    if (refusal != NULL && m->is_cas == field_is(refusal, "role", "cas")) {
        (void)refusal_explain(refusal, why);
    }
    /* A gateway that has failed is an alarm, but no reason to restart or hold up its node. */
    if (ready && !m->is_cas && field_number(health, "gateway_port") != 0 &&
        is_gateway_starting(m, node)) {
        explain(why, "this machine's gateway is starting");
        ready = false;
    }
    json_decref(health);
    return ready;
}

void machine_notify(struct machine *m, struct explain *why)
{
    if (m->is_notified || getenv("NOTIFY_SOCKET") == NULL || (m->is_cas && !m->is_announced)) {
        return;
    }
    m->is_notified = machine_is_ready(m, why) && machine_member_is_ready(m, why);
    notify_status(m->is_notified ? "" : why->text);
    if (m->is_notified) {
        notify_ready();
    }
}
