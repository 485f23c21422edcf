// SPDX-License-Identifier: Apache-2.0
#include "admin/stop_rule.h"

#include "os/json_field.h"

#include <inttypes.h>

enum { REPLICAS_MIN = 3 };

static const json_t *members_of(const json_t *health)
{
    const json_t *nodes = json_object_get(health, "nodes");

    return nodes != NULL ? nodes : json_object_get(health, "members");
}

/* A standby, a learner or a node that was removed is part of no majority. */
static bool holds_no_vote(const json_t *health, int64_t node)
{
    const json_t *member;
    size_t i;

    json_array_foreach(members_of(health), i, member)
    {
        if (field_number(member, "node") == node) {
            return !field_is(member, "role", "voter");
        }
    }
    return json_is_array(members_of(health));
}

/* A node's own loss does not count, because restarting that node is the repair. */
static bool has_lost_keys(const json_t *health, int64_t node, struct explain *why)
{
    const json_t *member;
    size_t i;

    json_array_foreach(members_of(health), i, member)
    {
        const int64_t other = field_number(member, "node");

        /* A rolling restart waits for the successor of a member that has ended. */
        if (other != node && field_number(member, "keys_lost") > 0 &&
            !(node == STOP_ANY_NODE && field_flag(member, "lost"))) {
            explain(why,
                    "another node has lost keys, and this restart could end their last copy: "
                    "node %" PRId64 " has lost %" PRId64 " keys to its host; wait until 'avocado "
                    "member list' shows it replaced, or else restart that node alone",
                    other, field_number(member, "keys_lost"));
            return true;
        }
    }
    return false;
}

static bool is_unhealthy(const json_t *health, int64_t node, struct explain *why)
{
    /* Only /v1/members has `health`. */
    const bool has_health = json_object_get(health, "health") != NULL;
    const json_t *member;
    size_t i;

    if (has_health && !field_is(health, "health", "whole")) {
        explain(why, "%s", field_text(health, "what"));
        return true;
    }
    if (!field_is(health, "state", "whole")) {
        explain(why, "%s",
                field_is(health, "state", "") ? "the CAS does not answer"
                                              : field_text(health, "advice"));
        return true;
    }
    json_array_foreach(members_of(health), i, member)
    {
        if (node == STOP_ANY_NODE &&
            (json_is_false(json_object_get(member, "live")) || field_flag(member, "lost") ||
             field_flag(member, "copying") || field_number(member, "slots_joining") != 0)) {
            explain(why, "node %" PRId64 " is silent or still copies",
                    field_number(member, "node"));
            return true;
        }
        /* A new configuration makes the members forget whom they miss, so a node that has just
         * failed would pass for healthy. */
        if (node == STOP_ANY_NODE && json_object_get(member, "installed") != NULL &&
            field_number(member, "installed") < field_number(health, "epoch")) {
            explain(why, "node %" PRId64 " has not taken up the new configuration",
                    field_number(member, "node"));
            return true;
        }
    }
    return false;
}

static bool has_refused_firmware(const json_t *health, struct explain *why)
{
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(health, "firmware"), i, each)
    {
        if (field_is(each, "state", "refused") && !field_flag(each, "emergency") &&
            !json_is_false(json_object_get(each, "attests_again"))) {
            explain(why,
                    "%s would have to attest again, and the policy refuses its firmware; "
                    "update that first, or see 'avocado owner emergency'",
                    field_text(each, "name"));
            return true;
        }
    }
    return false;
}

enum stop_obstacle stop_rule(const json_t *health, int64_t node, unsigned considered,
                             struct explain *why)
{
    const int64_t replicas = field_number(health, "replication_factor");

    if (node != STOP_ANY_NODE && holds_no_vote(health, node)) {
        return STOP_ALLOWED;
    }
    if ((considered & STOP_LOST_KEYS) != 0 && has_lost_keys(health, node, why)) {
        return STOP_LOST_KEYS;
    }
    if ((considered & STOP_UNHEALTHY) != 0 && is_unhealthy(health, node, why)) {
        return STOP_UNHEALTHY;
    }
    if ((considered & STOP_FEW_REPLICAS) != 0 && replicas < REPLICAS_MIN) {
        explain(why,
                "each key is on %" PRId64 " node: what a node holds would be gone with its "
                "process. Restarting without loss takes three: 'avocado member add', 'avocado "
                "member factor 3'",
                replicas);
        return STOP_FEW_REPLICAS;
    }
    if ((considered & STOP_CAS_DEGRADED) != 0 && node == STOP_ANY_NODE &&
        field_number(health, "cas_voters_live") < field_number(health, "cas_voters")) {
        explain(why, "a member of the CAS is away");
        return STOP_CAS_DEGRADED;
    }
    /* A single machine may stop, because that is how it gets new firmware. */
    if ((considered & STOP_FIRMWARE) != 0 && node == STOP_ANY_NODE &&
        has_refused_firmware(health, why)) {
        return STOP_FIRMWARE;
    }
    return STOP_ALLOWED;
}
