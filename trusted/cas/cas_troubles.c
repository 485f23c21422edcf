// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_troubles.h"

#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

enum { AGO_MAX_S = 86400, RECENT_S = 120 /* Supervisors pause for up to 32 s. */ };

static struct cas_trouble *find(struct cas *c, uint32_t node)
{
    for (struct cas_trouble *t = c->troubles; t < c->troubles + CLUSTER_MAX; t++) {
        if (t->node == node) {
            return t;
        }
    }
    return NULL;
}

/* A former member gives way. Returns NULL if the node is no member. */
static struct cas_trouble *find_or_add(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find(c, node);

    if (cas_find_member(&c->cluster, node) == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; t == NULL && i < CLUSTER_MAX; i++) {
        if (cas_find_member(&c->cluster, c->troubles[i].node) == NULL) {
            t = &c->troubles[i];
            *t = (struct cas_trouble){.node = node};
        }
    }
    return t;
}

void cas_troubles_hear_disk(struct cas *c, uint32_t incarnation, const json_t *report)
{
    static const char *const states[] = {"ok", "slow", "nearly_full", "full"};
    struct cas_trouble *t = NULL;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        if (c->cluster.members[i].incarnation == incarnation) {
            t = find_or_add(c, c->cluster.members[i].node);
        }
    }
    if (t == NULL) {
        return;
    }
    t->disk = NULL;
    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        t->disk = field_is(report, "disk_state", states[i]) ? states[i] : t->disk;
    }
}

void cas_troubles_hear_end(struct cas *c, uint32_t node, const json_t *request)
{
    const json_t *end = json_object_get(request, "ended");
    const char *why = field_text(end, "why");
    uint64_t ago_s = field_unsigned(end, "ago_s");
    struct cas_trouble *t = why[0] == '\0' || ago_s > AGO_MAX_S ? NULL : find_or_add(c, node);
    size_t n = 0;

    if (t == NULL) {
        return;
    }
    for (; why[n] != '\0' && n < sizeof(t->why) - 1; n++) { /* It will be shown on terminals. */
        t->why[n] = (char)(why[n] >= ' ' && why[n] <= '~' ? why[n] : '?');
    }
    t->why[n] = '\0';
    t->ended_s = c->clock.steady_s + AGO_MAX_S - ago_s;
    t->ended_of_disk = field_flag(end, "disk");
}

void cas_troubles_describe_member(struct cas *c, uint32_t node, json_t *to)
{
    const struct cas_trouble *t = find(c, node);

    if (t != NULL && t->disk != NULL && field_flag(to, "live")) {
        (void)json_object_set_new(to, "disk", json_string(t->disk));
    }
}

static void set_advice(json_t *to, const char *text)
{
    static const char *const keys[] = {"advice", "what"};

    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        if (json_object_get(to, keys[i]) != NULL) {
            (void)json_object_set_new(to, keys[i], json_string(text));
        }
    }
}

static void advise(const struct cas_trouble *t, json_t *to)
{
    struct explain advice;

    explain(&advice,
            "node %u has ended because %s; make space or repair the disk, and it returns by "
            "itself; leave the other nodes alone",
            t->node, t->why);
    set_advice(to, advice.text);
}

void cas_troubles_describe(struct cas *c, const struct reach *r, json_t *to)
{
    json_t *ends = json_array();

    /* A node whose disk hangs is as silent as one that is cut off. */
    if (c->policy->is_durable && field_is(to, "advice", condition_advice(CONDITION_NO_MAJORITY))) {
        set_advice(to, "keys without a majority are not served; the silent nodes are off, cut off, "
                       "or wait for their disks: read their logs, and restart no node that runs");
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_trouble *t = find(c, c->cluster.members[i].node);
        uint64_t ago_s = t == NULL ? 0 : c->clock.steady_s + AGO_MAX_S - t->ended_s;

        if (t == NULL || t->why[0] == '\0') {
            continue;
        }
        (void)json_array_append_new(ends, json_pack("{s:I,s:s,s:b,s:I}", "node",
                                                    (json_int_t)t->node, "why", t->why, "disk",
                                                    t->ended_of_disk, "ago_s", (json_int_t)ago_s));
        if (t->ended_of_disk && ago_s < RECENT_S && (r->live >> i & 1) == 0) {
            advise(t, to);
        }
    }
    (void)json_object_set_new(to, "ends", ends);
}
