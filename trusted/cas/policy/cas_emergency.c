// SPDX-License-Identifier: Apache-2.0
/* An emergency is bounded, logged and shown to whoever watches the cluster. CAS-13 */
#include "trusted/cas/cas_internal.h"

enum { DAY_S = 86400 };

enum err cas_emergency_check(const struct cas *c, const struct cas_policy *next,
                             struct explain *why)
{
    uint64_t latest_s = c->clock.time_s + (uint64_t)CAS_EMERGENCY_DAYS_MAX * DAY_S;
    char text[32];

    if (next->emergency.until_s > latest_s) {
        explain(why, "an emergency lasts at most %d days: let it end by %s", CAS_EMERGENCY_DAYS_MAX,
                attest_time_format(latest_s, text));
        return ERR_POLICY;
    }
    return OK;
}

void cas_emergency_audit(const struct cas *c, const struct cas_policy *next, struct cas_batch *b)
{
    uint64_t now_s = cas_clock_dated(&c->clock);
    char text[32];

    /* By time_s, so that a clock that is ahead for a moment cannot keep it out of the log. */
    if (next->emergency.until_s > c->clock.time_s) {
        cas_batch_audit(b, now_s, "emergency", "owner", "wider rules until %s: %s",
                        attest_time_format(next->emergency.until_s, text), next->emergency.reason);
    } else if (c->policy->emergency.until_s > c->clock.time_s) {
        cas_batch_audit(b, now_s, "emergency", "owner", "ended early");
    }
}

void cas_emergency_describe(const struct cas *c, json_t *to)
{
    uint64_t until_s = c->policy->emergency.until_s;
    char text[32];

    if (until_s > c->clock.time_s) {
        (void)json_object_set_new(to, "emergency_until",
                                  json_string(attest_time_format(until_s, text)));
    }
}
