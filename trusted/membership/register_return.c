// SPDX-License-Identifier: Apache-2.0
/* The configurations through which a cluster returns from its disks (DUR-7, DUR-10, DUR-11). */
#include "trusted/membership/register_internal.h"

static bool is_majority(const struct config_register *r, uint32_t group, uint32_t places)
{
    uint32_t voters = r->current.groups[group].voters;

    return register_count(voters & places & ~r->lost) >= register_majority(voters);
}

bool register_has_majorities(const struct config_register *r, uint32_t places)
{
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if (!is_majority(r, g, places)) {
            return false;
        }
    }
    return true;
}

bool register_may_drop_disks(const struct config_register *r, uint32_t heard)
{
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if ((r->current.groups[g].voters & r->lost) != 0 && !register_majority_lost(r, g) &&
            !is_majority(r, g, heard)) {
            return false;
        }
    }
    return true;
}

/* Every step of a return restarts the copies, so earlier ones do not count. */
static void propose(struct config_register *r)
{
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        r->groups[g].copied = 0;
    }
    r->phase = REGISTER_PENDING;
    r->version++;
    register_activate_if_sealed(r);
}

static void succeed(struct config_register *r, uint32_t places)
{
    for (; places != 0; places &= places - 1) {
        struct cluster_member *m = &r->next.members[__builtin_ctz(places)];
        const struct register_wish *w = register_wish_find(r, m->node);
        const uint32_t threads = m->threads;

        *m = w == NULL ? *m : register_member(w, 0); /* it may come back at another address */
        m->incarnation = register_new_incarnation(r);
        m->threads = threads; /* GROW-21: its disk has a journal for each of them. */
    }
    register_separate(r);
}

uint32_t register_return(struct config_register *r, uint32_t usable, uint32_t unavailable)
{
    uint32_t heirs = cluster_voters(&r->current) & r->lost & usable;
    bool is_needed = false;

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        is_needed |= (r->current.groups[g].voters & heirs) != 0 && !is_majority(r, g, ~unavailable);
    }
    if (r->phase != REGISTER_ACTIVE || !is_needed) {
        return 0;
    }
    register_begin(r);
    succeed(r, heirs);
    r->next.returning.heirs |= heirs;
    r->next.returning.sources = 0;
    propose(r);
    return heirs;
}

void register_choose_sources(struct config_register *r, uint32_t sources)
{
    register_begin(r);
    r->next.returning.sources = sources;
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if (!is_majority(r, g, sources & ~r->current.returning.heirs)) {
            r->next.returning.groups |= UINT64_C(1) << g;
        }
    }
    propose(r);
}

uint32_t register_reconciled(const struct config_register *r)
{
    const struct cluster_return *state = &r->current.returning;
    uint32_t done = state->sources & ~r->lost;

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        uint32_t paused = (state->groups >> g & 1) != 0 ? UINT32_MAX : state->heirs;

        done &= ~(r->current.groups[g].voters & paused & ~r->groups[g].copied);
    }
    return done;
}

static void note_loss(struct config_register *r)
{
    r->next.data_since = r->next.epoch; /* CLI-32 */
}

void register_end_return(struct config_register *r, uint32_t staying, bool has_lost_writes)
{
    uint32_t others = (uint32_t)((UINT64_C(1) << r->current.members_n) - 1) & ~staying;

    register_begin(r);
    r->next.returning = (struct cluster_return){0};
    /* The others may still run, and must not vote with what they hold. Their votes pass to
     * incarnations that no process ever gets, and are then taken one at a time (MEM-6). */
    succeed(r, others);
    r->lost_next = others;
    if (has_lost_writes) {
        note_loss(r);
    }
    propose(r);
}

void register_announce_loss(struct config_register *r)
{
    register_begin(r);
    note_loss(r);
    r->phase = REGISTER_PENDING;
    r->version++;
}
