// SPDX-License-Identifier: Apache-2.0
#include "admin/node_report.h"

#include "common/arithmetic.h"
#include "os/json_field.h"
#include "trusted/membership/healing.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A counter of a shard: its parts (store, abd, rpc, ...) keep theirs in objects of their own. */
static uint64_t counter(const json_t *shard, const char *part, const char *name)
{
    return field_unsigned(shard, name) + field_unsigned(json_object_get(shard, part), name);
}

static void text(const json_t *object, const char *name, char *to, size_t size)
{
    const char *s = json_string_value(json_object_get(object, name));

    (void)snprintf(to, size, "%s", s == NULL ? "" : s);
}

static bool has_word(const char *list, const char *word)
{
    size_t n = strlen(word);

    for (const char *at = list; (at = strstr(at, word)) != NULL; at += n) {
        if ((at == list || at[-1] == ',') && (at[n] == 0 || at[n] == ',')) {
            return true;
        }
    }
    return false;
}

/* Node numbers of an array that are not in the text yet. */
static void add_nodes(const json_t *nodes, char *to, size_t size)
{
    const json_t *node;
    size_t i;

    json_array_foreach(nodes, i, node)
    {
        char name[24];
        size_t n = strlen(to);

        (void)snprintf(name, sizeof(name), "%" JSON_INTEGER_FORMAT, json_integer_value(node));
        if (!has_word(to, name) && n + strlen(name) + 2 < size) {
            (void)snprintf(to + n, size - n, "%s%s", n == 0 ? "" : ",", name);
        }
    }
}

bool node_report_parse(const char *json_text, struct node_report *ret)
{
    /* A get that its client has judged itself (CLI-19) is counted where it had the value from. */
    static const char *const kinds[] = {"gets",       "shown",      "puts",
                                        "deletes",    "rmws",       "scans",
                                        "batch_gets", "batch_puts", "commits_staged"};
    json_t *o = json_loads(json_text, JSON_REJECT_DUPLICATES, NULL);
    struct node_report r = {.is_up = true,
                            .json = o,
                            .gateway_clock_error_ms = field_unsigned(o, "gateway_clock_error_ms")};
    const json_t *shard;
    size_t i;

    if (!json_is_object(o)) {
        json_decref(o);
        return false;
    }
    text(o, "state", r.state, sizeof(r.state));
    text(o, "tee", r.tee, sizeof(r.tee));
    r.may_vote = strcmp(r.state, "voting") == 0;
    r.is_protected = field_flag(o, "protected");
    r.node = field_unsigned(o, "node");
    r.incarnation = field_unsigned(o, "incarnation");
    r.epoch = field_unsigned(o, "epoch");
    r.installed = field_unsigned(o, "installed");
    r.groups_copied = (uint64_t)field_number(o, "groups_copied");
    r.slots = field_unsigned(o, "slots");
    r.slots_joining = field_unsigned(o, "slots_joining");
    r.shedding = field_unsigned(o, "shedding");
    r.slots_unserved = field_unsigned(o, "slots_unserved");
    r.copied_keys = field_unsigned(o, "copied_keys");
    r.members = field_unsigned(o, "members");
    r.members_up = field_unsigned(o, "members_up");
    r.evicts = field_unsigned(o, "evicts") != 0;
    r.uptime_s = field_unsigned(o, "uptime_s");
    r.certificate_issued = field_unsigned(o, "certificate_issued");
    r.client_certificate_until = field_unsigned(o, "client_certificate_until");
    r.certificate_until = field_unsigned(o, "certificate_until");
    json_array_foreach(json_object_get(o, "shards"), i, shard)
    {
        r.keys += counter(shard, "store", "keys");
        r.internal_keys += counter(shard, "store", "internal_keys");
        r.tombstones += counter(shard, "store", "tombstones");
        r.keys_lost += counter(shard, "store", "keys_lost");
        r.value_bytes += counter(shard, "store", "value_bytes");
        r.enclave_used += field_unsigned(shard, "enclave_used");
        r.enclave_limit += field_unsigned(shard, "enclave_limit");
        r.host_used += counter(shard, "store", "host_used");
        r.host_live += counter(shard, "store", "host_live");
        r.evicted += counter(shard, "abd", "evicted");
        r.is_eviction_blocked |= counter(shard, "abd", "eviction_blocked") != 0;
        r.overdue += counter(shard, "abd", "expiry_overdue");
        r.oldest_stage_ms = greater(r.oldest_stage_ms, counter(shard, "abd", "oldest_stage_ms"));
        r.divergences += counter(shard, "abd", "divergences");
        add_nodes(json_object_get(shard, "diverged_from"), r.diverged_from,
                  sizeof(r.diverged_from));
        r.host_limit += counter(shard, "store", "host_limit");
        for (size_t k = 0; k < countof(kinds); k++) {
            r.ops += counter(shard, "abd", kinds[k]);
        }
    }
    *ret = r;
    return true;
}

void node_report_ask(struct avo_client *client, size_t place, int timeout_ms,
                     struct node_report *ret)
{
    struct node_report r = {0};
    char *json_text = NULL;
    enum avo_status status =
        avo_node_report(client, place, timeout_ms, &json_text, r.why, sizeof(r.why));

    if (status != AVO_OK) {
        r.is_refused = status == AVO_REFUSED;
        if (r.why[0] == '\0') {
            (void)snprintf(r.why, sizeof(r.why), "%s", avo_status_text(status));
        }
    } else if (!node_report_parse(json_text, &r)) {
        (void)snprintf(r.why, sizeof(r.why), "its report is not JSON");
    }
    free(json_text);
    *ret = r;
}

unsigned node_report_percent(uint64_t used, uint64_t limit)
{
    return limit == 0 ? 0 : (unsigned)((double)used * 100 / (double)limit);
}

bool node_report_is_held_up(const struct node_report *r)
{
    return healing_is_held_up(r->keys, r->tombstones, r->host_used, r->host_limit);
}

bool node_report_is_swappable(const struct node_report *r)
{
    const char *kind = json_string_value(json_object_get(r->json, "memory"));

    /* The processor encrypts the pages of an SGX enclave before they are swapped. */
    return kind != NULL && strcmp(kind, "plain") == 0 && strcmp(r->tee, "sgx") != 0;
}

bool node_report_stands_by(const struct node_report *r)
{
    return strcmp(r->state, "joining") == 0 && field_unsigned(r->json, "groups") == 1 &&
           r->groups_copied != 0;
}

void node_report_free(struct node_report *r)
{
    json_decref(r->json);
    r->json = NULL;
}

bool node_report_is_short_of_host_memory(const struct node_report *r)
{
    return node_report_percent(r->host_used, r->host_limit) >= NODE_REPORT_SHORT &&
           (!r->evicts || r->is_eviction_blocked);
}
