// SPDX-License-Identifier: Apache-2.0
#include "trusted/membership/growth.h"

#include "common/check.h"
#include "trusted/config/explain.h"
#include "trusted/membership/register_internal.h"

#include <stdio.h>

struct cluster *register_configure(struct config_register *r)
{
    if (r->phase != REGISTER_ACTIVE || r->current.returning.sources != 0) {
        return NULL;
    }
    register_begin(r);
    r->phase = REGISTER_PENDING;
    r->version++;
    register_activate_if_sealed(r);
    return r->phase == REGISTER_PENDING ? &r->next : &r->current;
}

static bool groups_fit(const struct cluster *c, uint32_t groups_n)
{
    return cluster_split_fits(c->groups_n, groups_n, 1);
}

static enum err check_groups(const struct cluster *c, uint32_t groups_n, struct explain *why)
{
    char list[4 * GROUPS_MAX] = "";
    size_t n = 0;

    if (groups_fit(c, groups_n)) {
        return OK;
    }
    for (uint32_t i = c->groups_n; i <= GROUPS_MAX; i++) {
        if (groups_fit(c, i)) {
            n += (size_t)snprintf(list + n, sizeof(list) - n, " %u", i);
        }
    }
    explain(why,
            "%u groups cannot become %u: their number only grows, to at most %d, and is a multiple "
            "of the present one; possible:%s",
            c->groups_n, groups_n, GROUPS_MAX,
            n == 0   ? " none"
            : n > 60 ? " 2 to 64"
                     : list);
    return ERR_USAGE;
}

enum err register_check_shards(const struct cluster *c, uint32_t shards_n, struct explain *why)
{
    char list[4 * SHARDS_MAX] = "";
    const char *possible = list;
    size_t n = 0;

    if (c->shards_by_key) {
        explain(why,
                "a cluster that got hash tags while it had several workers keeps their number; "
                "add machines, or restore a backup into a cluster with more workers");
        return ERR_POLICY;
    }
    if (c->groups_n == 0) {
        explain(why, "a cluster has at least one group");
        return ERR_USAGE;
    }
    if (cluster_shards_fit(c->shards, shards_n, c->groups_n)) {
        return OK;
    }
    for (uint32_t i = c->shards; i <= SHARDS_MAX; i++) {
        if (cluster_shards_fit(c->shards, i, c->groups_n)) {
            n += (size_t)snprintf(list + n, sizeof(list) - n, " %u", i);
        }
    }
    if (n == 0) {
        possible = " none";
    } else if (c->shards == 1 && c->groups_n == 1) {
        possible = " 2 to 64";
    }
    explain(why,
            "%u workers cannot become %u: their number only grows, to at most %d, and is a "
            "multiple of the present one and a multiple or divisor of the %u groups; possible:%s",
            c->shards, shards_n, SHARDS_MAX, c->groups_n, possible);
    return ERR_USAGE;
}

/* GROW-21: every member keeps the threads that it has. */
static void divide_shards(struct config_register *r)
{
    struct cluster *next = register_configure(r);

    CHECK(next != NULL && cluster_sharing_members(next) == 0);
    for (uint32_t i = 0; i < next->members_n; i++) {
        next->members[i].threads = next->shards;
    }
    next->shards_first = cluster_first_shards(next);
    next->shards = next->shards_into;
    next->shards_into = 0;
}

/* The current configuration is divided too. Nobody gets it any more, and so all rules go on
 * comparing groups of the same number. */
static void divide(struct config_register *r, uint32_t groups_n)
{
    struct cluster *c = &r->current;
    const uint32_t factor = groups_n / c->groups_n;

    for (uint32_t g = groups_n; g-- > 0;) {
        c->groups[g] = c->groups[g / factor];
        r->groups[g] = r->groups[g / factor];
        r->groups[g].target = register_voting_wishes(r, g);
    }
    c->groups_first = c->groups_first == 0 ? c->groups_n : c->groups_first;
    c->groups_n = groups_n;
    c->split_into = 0;
    register_plan(r);
    (void)register_configure(r);
}

void register_preview_split(struct config_register *r)
{
    const uint32_t groups_n = register_latest(r)->split_into;

    if (groups_n > r->current.groups_n) {
        divide(r, groups_n);
    }
}

static void forget_reports_of_voters(struct config_register *r)
{
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        r->groups[g].copied &= ~r->current.groups[g].voters;
    }
}

bool register_split_if_due(struct config_register *r)
{
    if (!cluster_is_split_due(&r->current) || r->lost != 0 || register_moves(r).groups != 0) {
        return false;
    }
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if ((r->current.groups[g].voters & ~r->groups[g].copied) != 0) {
            return false;
        }
    }
    forget_reports_of_voters(r);
    if (r->current.shards_into != 0) {
        divide_shards(r);
    } else {
        divide(r, r->current.split_into);
    }
    return true;
}

/* GROW-15. With several shards, only a split of the one group can turn them on (GROW-25). */
static enum err check_new_hash_tags(const struct cluster *c, bool splits_groups,
                                    struct explain *why)
{
    if (c->groups_n > 1) {
        explain(why, "hash tags cannot be turned on, because the keys are already divided among "
                     "groups; restore a backup into a cluster that was created with --hash-tags");
        return ERR_POLICY;
    }
    if (c->shards > 1 && !splits_groups) {
        explain(why, "with several workers, hash tags matter only for groups; turn them on with "
                     "'avocado grow --groups G --hash-tags' when you add machines");
        return ERR_POLICY;
    }
    return OK;
}

/* `what` is about to be split. */
static enum err check_ready(const struct config_register *r, const char *what, struct explain *why)
{
    if (r->phase != REGISTER_ACTIVE || r->current.returning.heirs != 0 ||
        register_health(r) != REGISTER_HEALTH_WHOLE) {
        explain(why, "%s are split only while the cluster is whole; see 'avocado status'", what);
        return ERR_POLICY;
    }
    if (cluster_sharing_members(&r->current) != 0) {
        explain(why,
                "%s cannot be split before every node runs its %u workers; finish 'avocado grow "
                "--workers %u' first",
                what, r->current.shards, r->current.shards);
        return ERR_POLICY;
    }
    return OK;
}

enum err register_split_shards(struct config_register *r, uint32_t shards_n, bool wants_hash_tags,
                               struct explain *why)
{
    struct cluster *next;

    TRY(register_check_shards(&r->current, shards_n, why));
    if (wants_hash_tags && !r->current.uses_hash_tags) {
        TRY(check_new_hash_tags(&r->current, false, why));
    }
    TRY(check_ready(r, "workers", why));
    next = register_configure(r);
    CHECK(next != NULL); /* The cluster is whole. */
    next->shards_into = shards_n;
    next->uses_hash_tags |= wants_hash_tags;
    forget_reports_of_voters(r);
    return OK;
}

enum err register_split(struct config_register *r, uint32_t groups_n, bool wants_hash_tags,
                        struct explain *why)
{
    const struct cluster *c = &r->current;
    const bool adds_tags = wants_hash_tags && !c->uses_hash_tags;
    const bool shards_by_key = c->shards_by_key || (adds_tags && c->shards > 1);
    struct cluster *next;

    if (r->phase == REGISTER_EMPTY) {
        explain(why, "the cluster is not founded yet");
        return ERR_POLICY;
    }
    TRY(check_groups(c, groups_n, why));
    TRY(adds_tags ? check_new_hash_tags(c, true, why) : OK);
    if (shards_by_key && groups_n * c->shards > PARTS_MAX) {
        explain(why,
                "with hash tags, a cluster of %u workers can have at most %u groups; choose fewer",
                c->shards, PARTS_MAX / c->shards);
        return ERR_USAGE;
    }
    TRY(check_ready(r, "groups", why));
    next = register_configure(r); /* GROW-13 */
    CHECK(next != NULL);          /* The cluster is whole. */
    next->split_into = groups_n;
    if (!cluster_split_fits(c->groups_n, groups_n, cluster_first_shards(c))) {
        next->shards_first = 1; /* GROW-24 */
    }
    next->uses_hash_tags |= wants_hash_tags;
    next->shards_by_key = shards_by_key;
    forget_reports_of_voters(r);
    return OK;
}

bool register_is_rebalancing(const struct config_register *r)
{
    const struct cluster *c = &r->current;
    bool awaits_copy = false;

    if (r->phase != REGISTER_ACTIVE || c->groups_n == 1 || r->lost != 0) {
        return false;
    }
    for (uint32_t g = 0; g < c->groups_n; g++) {
        const uint32_t coming = c->groups[g].learners & register_target(r, c, g);

        if (register_count(c->groups[g].voters) < r->replication_factor) {
            return false;
        }
        awaits_copy |=
            (coming & ~r->groups[g].copied) != 0 || (c->groups[g].settle && !r->groups[g].settled);
    }
    return awaits_copy;
}
