// SPDX-License-Identifier: Apache-2.0
/* QRM-24: a register goes on that may have lost its last changes. */
#include "trusted/config/explain.h"
#include "trusted/membership/register_internal.h"

/* Each line has numbers of its own, so that one that nobody has heard of cannot clash with a later
 * one. MARGIN is for a cluster that has outgrown them: no CAS gives out so many unseen. */
enum { PER_LINE = 1000000, MARGIN = 1024 };

uint64_t register_line_of(uint64_t epoch)
{
    return (epoch + MARGIN) / PER_LINE;
}

static uint64_t first_of(uint64_t line, uint64_t known)
{
    return register_line_of(known) < line ? line * PER_LINE : known + line * MARGIN;
}

/* The wishes that led to `base` are lost, so its members are what is wanted. */
static void wish_members(struct config_register *r, const struct cluster *base)
{
    r->replication_factor = base->replication_factor;
    r->wishes_n = base->members_n;
    memset(r->wishes, 0, sizeof(r->wishes));
    for (uint32_t i = 0; i < base->members_n; i++) {
        const struct cluster_member *m = &base->members[i];

        r->wishes[i] = (struct register_wish){
            .node = m->node, .control_port = m->control_port, .data_port = m->data_port};
        memcpy(r->wishes[i].address, m->address, sizeof(m->address));
    }
    memset(r->groups, 0, sizeof(r->groups));
    for (uint32_t g = 0; g < base->groups_n; g++) {
        r->groups[g].target = base->groups[g].voters;
    }
}

enum err register_resume(struct config_register *r, const struct cluster *base, uint64_t line,
                         struct explain *why)
{
    uint64_t incarnation = r->incarnation_next;
    uint32_t level = register_latest(r)->level;

    for (uint32_t i = 0; i < base->members_n; i++) {
        uint32_t known = base->members[i].incarnation;

        incarnation = known > incarnation ? known : incarnation;
    }
    if (first_of(line, incarnation) > UINT32_MAX / 2) {
        explain(why, "the cluster has used up its incarnations; restore a backup into a new one");
        return ERR_FULL;
    }
    if (base->epoch > register_latest(r)->epoch) {
        wish_members(r, base);
    }
    r->lost =
        register_carry(r->lost, &r->current, base) | register_carry(r->lost_next, &r->next, base);
    r->lost_next = r->lost;
    r->sealed = 0;
    r->incarnation_next = (uint32_t)first_of(line, incarnation);
    r->current = *base;
    r->current.epoch = first_of(line, base->epoch) - 1;
    r->current.level = level > base->level ? level : base->level; /* LVL-4 */
    r->next = r->current;
    r->next.epoch++;
    for (uint32_t g = 0; g < base->groups_n; g++) { /* MEM-5: an odd number is always settled */
        r->groups[g] =
            (struct register_group){.target = r->groups[g].target,
                                    .settled = register_count(base->groups[g].voters) % 2 == 1};
    }
    register_plan(r);
    r->phase = REGISTER_PENDING;
    r->version++;
    register_activate_if_sealed(r);
    return OK;
}
