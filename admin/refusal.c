// SPDX-License-Identifier: Apache-2.0
#include "admin/refusal.h"

#include "os/json_field.h"

#include <ctype.h>

const json_t *refusal_of_node(const json_t *health, int64_t node)
{
    const json_t *refusal;
    size_t i;

    json_array_foreach(json_object_get(health, "refusals"), i, refusal)
    {
        if (field_number(refusal, "node") == node) {
            return refusal;
        }
    }
    return NULL;
}

static const char *remedy(const char *code)
{
    if (strcmp(code, "measurement") == 0) {
        return "the policy does not admit this program. Run the cluster's programs there, or admit "
               "new ones with 'avocado upgrade --to FOLDER --no-wait' (in TEEs: 'avocado owner "
               "accept' or 'avocado policy edit')";
    }
    if (strcmp(code, "LEVEL") == 0) {
        return "its release does not fit the cluster's format level. Run the release of the others";
    }
    if (strcmp(code, "INVITE") == 0) {
        return "its invite is not valid. Make another with 'avocado invite --for machines'";
    }
    if (strcmp(code, "minimum") == 0 || strcmp(code, "tcb_status") == 0 ||
        strcmp(code, "advisory") == 0 || strcmp(code, "platform") == 0) {
        return "its evidence fails this rule of the policy. Its log has details. In a cloud, "
               "'avocado owner firmware' shows each VM's versions, and can accept them";
    }
    /* The rules for evidence have names in lower case. */
    return islower((unsigned char)code[0])
               ? "its evidence fails this rule of the policy. Its log has details, and 'avocado "
                 "policy show' the rule"
               : "its log says what to do";
}

const char *refusal_explain(const json_t *refusal, struct explain *ret)
{
    const char *code = field_text(refusal, "code"), *role = field_text(refusal, "role");

    if (field_is(refusal, "role", "las")) {
        role = "local attestation service";
    } else if (field_is(refusal, "role", "cas")) {
        role = "new member of the CAS";
    }
    if (field_flag(refusal, "needs_approval")) { /* Anybody can ask, so the id is not shown here. */
        explain(ret,
                "the CAS refuses a %s (%s): its processor is not approved. If the machine is "
                "yours, run 'avocado policy approve ID' with the id in that machine's log",
                role, code);
    } else if (field_is(refusal, "firmware", "")) {
        explain(ret, "the CAS refuses a %s (%s): %s", role, code, remedy(code));
    } else {
        explain(ret,
                "the CAS refuses a %s (%s): its VM has a new %s. In a cloud, 'avocado owner "
                "firmware' shows and accepts it; elsewhere use 'avocado owner accept'",
                role, code, field_text(refusal, "firmware"));
    }
    return ret->text;
}
