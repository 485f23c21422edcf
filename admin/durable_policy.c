// SPDX-License-Identifier: Apache-2.0
/* Apart from durable.c, because only `avocado` links the parser of policies. */
#include "admin/durable.h"

#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

/* Returns NULL if policy.yaml is missing or invalid. */
static struct cas_policy *read_policy(int dir)
{
    struct cas_policy *p = NULL;
    struct explain unused;
    uint8_t *text = NULL;
    size_t n = 0;

    if (slurp_at(dir, "policy.yaml", CAS_POLICY_TEXT_MAX, &text, &n) == SLURP_OK &&
        cas_policy_parse((const char *)text, n, &p, &unused) != OK) {
        cas_policy_free(p);
        p = NULL;
    }
    free(text);
    return p;
}

bool durable_is_off_in_policy(int dir)
{
    struct cas_policy *p = read_policy(dir);
    const bool is_off = p != NULL && !p->is_durable;

    cas_policy_free(p);
    return is_off;
}

enum err durable_check_policy(const struct durable_wishes *w, int dir, struct explain *why)
{
    struct cas_policy *p;
    bool agrees;

    if (!w->is_on && !w->has_interval) {
        return OK;
    }
    p = read_policy(dir);
    agrees = p != NULL && p->is_durable && (!w->has_interval || p->flush_ms == w->flush_ms);
    cas_policy_free(p);
    if (!agrees) {
        explain(why,
                "--durable, --flush-interval: this cluster's policy says otherwise; leave them "
                "out, and set 'durable' and 'flush_interval' with 'avocado policy edit'");
    }
    return agrees ? OK : ERR_USAGE;
}
