// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_refusals.h"

#include "common/decimal.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdcountof.h>
#include <stdio.h>

/* A supervisor starts a refused program again within 32 s. */
enum { SHOWN_S = 45 };

static const char gateway[] = "gateway";

static const char *role_of(const struct cas_request *r)
{
    static const char *const routes[][2] = {{"/v1/join", "replica"},
                                            {"/v1/las", "las"},
                                            {"/v1/seat", "cas"},
                                            {"/v1/gateway", gateway},
                                            {"/v1/backup-reader", "backup"}};

    for (size_t i = 0; i < countof(routes); i++) {
        if (strcmp(r->path, routes[i][0]) == 0 && strcmp(r->method, "POST") == 0) {
            return routes[i][1];
        }
    }
    return NULL;
}

static uint32_t node_of(const struct cas_turn *t)
{
    static const char las[] = "las.node-";
    const char *name = field_text(t->body, "name");
    uint64_t node = cas_number(t->body, "node");

    if (strncmp(name, las, strlen(las)) == 0 &&
        decimal_prefix(name + strlen(las), INT32_MAX, &node) == NULL) {
        return 0;
    }
    return cas_find_member(&t->c->cluster, (uint32_t)node) != NULL ||
                   cas_fleet_find(&t->c->fleet, (uint32_t)node) != NULL
               ? (uint32_t)node
               : 0;
}

/* The first refused register, if all that are refused belong to firmware and not to a program. */
static const char *refused_firmware(const struct attest_verdict *v)
{
    static const char *const names[] = {"mrtd", "rtmr0", "id_key_digest", "pcr2", "vtpm_key", NULL};
    const char *first = NULL;

    for (uint32_t i = 0; i < v->failures_n; i++) {
        const char *found = v->failure[i].found; /* "NAME is VALUE" */
        const char *const *name = names;

        while (*name != NULL && strncmp(found, *name, strlen(*name)) != 0) {
            name++;
        }
        if (*name == NULL) {
            return NULL;
        }
        first = first == NULL ? *name : first;
    }
    return first;
}

void cas_refusals_record(const struct cas_turn *t)
{
    const char *role = role_of(t->r);
    const unsigned status = t->to->status;
    struct cas_refusal *all = t->c->refusals, *oldest = all;
    uint32_t node;

    if (role == NULL || (status != 200 && status != 403 && status != 409)) {
        return;
    }
    node = node_of(t);
    for (struct cas_refusal *r = all; r < all + CAS_REFUSALS_MAX; r++) {
        r->until_s = r->role == role && r->node == node ? 0 : r->until_s;
        oldest = r->until_s < oldest->until_s ? r : oldest;
    }
    if (status != 200) {
        *oldest = (struct cas_refusal){
            .role = role, .node = node, .until_s = t->c->clock.steady_s + SHOWN_S};
        (void)snprintf(oldest->code, sizeof(oldest->code), "%s",
                       field_text(json_object_get(t->to->body, "error"), "code"));
        if (strcmp(oldest->code, attest_rule_name(ATTEST_RULE_MEASUREMENT)) == 0) {
            oldest->firmware = refused_firmware(&t->c->verdict);
            oldest->needs_approval = json_object_get(t->body, "evidence") != nullptr &&
                                     attest_unlisted_processor(&t->c->verdict) != nullptr;
        }
    }
}

void cas_refusals_describe(const struct cas *c, uint32_t live, json_t *to)
{
    json_t *list = json_array();

    for (const struct cas_refusal *r = c->refusals; r < c->refusals + CAS_REFUSALS_MAX; r++) {
        const struct cluster_member *m = cas_find_member(&c->cluster, r->node);
        /* Anybody can ask in the name of a node, so a replica that works is not blamed. */
        const bool works =
            r->role != gateway && m != NULL && (live >> (m - c->cluster.members) & 1) != 0;

        if (r->until_s > c->clock.steady_s && !works) {
            (void)json_array_append_new(
                list, json_pack("{s:s,s:I,s:s,s:s*,s:o*}", "role", r->role, "node",
                                (json_int_t)r->node, "code", r->code, "firmware", r->firmware,
                                "needs_approval", r->needs_approval ? json_true() : nullptr));
        }
    }
    (void)json_object_set_new(to, "refusals", list);
}
