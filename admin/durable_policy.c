// SPDX-License-Identifier: Apache-2.0
/* Apart from durable.c, because only `avocado` links the parser of policies. */
#include "admin/durable.h"

#include "admin/policy_edit.h"
#include "admin/yaml_edit.h"
#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <stdlib.h>
#include <string.h>

/* Returns NULL if policy.yaml is missing or invalid. `is_lifted`: as it is after an upgrade. */
static struct cas_policy *read_policy(int dir, bool is_lifted)
{
    struct cas_policy *p = NULL;
    struct explain unused;
    uint8_t *text = NULL;
    size_t n = 0;

    if (slurp_at(dir, "policy.yaml", CAS_POLICY_TEXT_MAX, &text, &n) != SLURP_OK) {
        return NULL;
    }
    if (is_lifted) {
        durable_lift_policy((char *)text);
    }
    if (cas_policy_parse((const char *)text, strlen((const char *)text), &p, &unused) != OK) {
        cas_policy_free(p);
        p = NULL;
    }
    free(text);
    return p;
}

bool durable_is_off_in_policy(int dir)
{
    struct cas_policy *p = read_policy(dir, false);
    const bool is_off = p != NULL && !p->is_durable;

    cas_policy_free(p);
    return is_off;
}

bool durable_is_on_in_policy(int dir)
{
    struct cas_policy *p = read_policy(dir, false);
    const bool is_on = p != NULL && p->is_durable;

    cas_policy_free(p);
    return is_on;
}

enum err durable_check_policy(const struct durable_wishes *w, int dir, struct explain *why)
{
    struct cas_policy *p;
    bool agrees;

    TRY(durable_check(w, why));
    if (!w->is_off && !durable_is_wanted(w)) {
        return OK;
    }
    p = read_policy(dir, !w->has_interval);
    agrees = p != NULL && p->is_durable != w->is_off && (w->is_off || p->flush_ms == w->flush_ms);
    cas_policy_free(p);
    if (!agrees) {
        explain(why,
                "--in-memory, --durable, --flush-interval: this cluster's policy says otherwise; "
                "leave them out, and run 'avocado restart --durable', or set 'durable' and "
                "'flush_interval' with 'avocado policy edit'");
    }
    return agrees ? OK : ERR_USAGE;
}

/* Takes `policy` over, which is on the heap, or NULL for lack of memory. */
static char *with_key(char *policy, const char *key, const char *value)
{
    char *next = policy == NULL ? NULL : policy_edit_top(policy, key, value);

    free(policy);
    return next;
}

/* A policy that lists its clients may lack the one that takes backups. */
static bool can_get_schedule(const char *policy)
{
    char *with = policy_edit_top(policy, "backup", DURABLE_BACKUP_SCHEDULE);
    struct cas_policy *parsed = NULL;
    const bool can = !yaml_find(policy, &(struct yaml_value){}, "backup") && with != NULL &&
                     cas_policy_parse(with, strlen(with), &parsed, &(struct explain){}) == OK;

    cas_policy_free(parsed);
    free(with);
    return can;
}

char *durable_next_policy(const char *in_force, bool adds_backups)
{
    char *policy = with_key(policy_edit_next(in_force), "durable", "yes");

    policy = with_key(policy, "flush_interval", "0ms");
    return adds_backups && can_get_schedule(in_force)
               ? with_key(policy, "backup", DURABLE_BACKUP_SCHEDULE)
               : policy;
}
