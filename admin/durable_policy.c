// SPDX-License-Identifier: Apache-2.0
/* Apart from durable.c, because only `avocado` links the parser of policies. */
#include "admin/durable.h"

#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

RESULT durable_check_policy(const struct durable_wishes *w, int dir, struct explain *why)
{
    struct cas_policy *p = NULL;
    uint8_t *text = NULL;
    size_t n = 0;
    bool agrees = (!w->is_on && !w->has_interval) ||
                  (slurp_at(dir, "policy.yaml", CAS_POLICY_TEXT_MAX, &text, &n) == SLURP_OK &&
                   cas_policy_parse((const char *)text, n, &p, why) == OK && p->is_durable &&
                   (!w->has_interval || p->flush_ms == w->flush_ms));

    cas_policy_free(p);
    free(text);
    if (!agrees) {
        explain(why,
                "--durable, --flush-interval: this cluster's policy says otherwise; leave them "
                "out, and set 'durable' and 'flush_interval' with 'avocado policy edit'");
    }
    return agrees ? OK : ERR_USAGE;
}
