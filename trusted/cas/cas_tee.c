// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_tee.h"

#include "os/json_field.h"

#include <stdio.h>
#include <string.h>

struct cas_tee cas_tee_of(enum attest_kind kind, enum attest_vtpm vtpm, bool is_debug)
{
    struct cas_tee tee = {"software"}; /* Neither a vTPM nor debugging changes what that proves. */

    if (kind != ATTEST_SOFTWARE) {
        (void)snprintf(tee.name, sizeof(tee.name), "%s%s%s%s", attest_kind_name(kind),
                       vtpm == ATTEST_VTPM_NONE ? "" : "+", attest_vtpm_name(vtpm),
                       is_debug ? "-debug" : "");
    }
    return tee;
}

struct cas_tee cas_tee_read(const json_t *row)
{
    struct cas_tee tee;

    (void)snprintf(tee.name, sizeof(tee.name), "%s", field_text(row, "tee"));
    return tee;
}

static bool protects(const struct cas_tee *tee)
{
    return tee->name[0] != '\0' && strcmp(tee->name, attest_kind_name(ATTEST_SOFTWARE)) != 0 &&
           strstr(tee->name, "-debug") == NULL;
}

void cas_tee_describe(const struct cas_tee *tee, json_t *to)
{
    (void)json_object_set_new(to, "tee", json_string(tee->name[0] == '\0' ? "unknown" : tee->name));
    (void)json_object_set_new(to, "protected", json_boolean(protects(tee)));
    for (unsigned v = 1; v < ATTEST_VTPMS_N; v++) {
        if (strstr(tee->name, attest_vtpm_name((enum attest_vtpm)v)) != NULL) {
            (void)json_object_set_new(to, "trusts",
                                      json_string(attest_vtpm_trusts((enum attest_vtpm)v)));
        }
    }
}

/* A place that nobody has joined holds no secret and has no "tee". */
static bool are_protected(const json_t *members, size_t *ret_n)
{
    bool all = true;

    *ret_n = 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);

        if (json_object_get(member, "tee") != NULL) {
            all = all && field_flag(member, "protected");
            ++*ret_n;
        }
    }
    return all;
}

void cas_tee_summarize(const struct cas_tee *own, json_t *health)
{
    json_t *self = json_object();
    size_t n = 0;
    const bool replicas = are_protected(json_object_get(health, "nodes"), &n) && n > 0;
    const bool cas = protects(own) && are_protected(json_object_get(health, "cas_members"), &n);
    const bool gateways = are_protected(json_object_get(health, "gateways"), &n) &&
                          field_number(health, "gateways_unattested") == 0;
    const bool policy = json_object_size(json_object_get(health, "policy_weak_roles")) == 0;

    cas_tee_describe(own, self);
    (void)json_object_set_new(health, "cas_self", self);
    (void)json_object_set_new(health, "protected_parts",
                              json_pack("{s:b,s:b,s:b,s:b}", "replicas", replicas, "cas", cas,
                                        "gateways", gateways, "policy", policy));
    (void)json_object_set_new(health, "protected",
                              json_boolean(replicas && cas && gateways && policy));
}
