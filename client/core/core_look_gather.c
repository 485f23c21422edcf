// SPDX-License-Identifier: Apache-2.0
/* Gathers the gets of one moment, and sorts them by the replicas that they will ask. */
#include "client/core/core_internal.h"

enum {
    LOOK_POOR = LOOK_ALL / 5 * 2, /* more fail: only some gets look, to see whether it got better */
    LOOK_SOME = 16,
    LOOK_SMOOTH = 64,
    /* The gets of one shard fill a datagram with so many keys, or with values of this length. */
    MANY_KEYS = 16,
    LONG_VALUE = 256,
};

void core_look_note_outcome(struct looks *k, bool has_failed)
{
    k->fails += has_failed ? (LOOK_ALL - k->fails) / LOOK_SMOOTH : 0 - k->fails / LOOK_SMOOTH;
}

bool core_look_is_poor(const struct looks *k)
{
    return k->fails > LOOK_POOR;
}

bool core_look_gather(struct core *c, struct op *o, bool may_be_near)
{
    struct looks *k = &c->looks;
    /* The probe of a watch asks for the time to live, and has to reach a coordinator (WCH-3). */
    const bool may_have_times = o->inner == NULL || !o->inner->is_of_watch;
    const unsigned flags =
        CLIENT_NO_VALUE | CLIENT_ANY_KIND | (may_have_times ? CLIENT_RETURN_TTL : 0U);

    if (k->pool == NULL || (o->terms.flags & ~flags) != 0 || !c->has_map) {
        return false;
    }
    o->is_near = may_be_near && core_route_near(c, o);
    /* The gets of a gateway's batch would take all slots before the few that look, for ever. */
    if (core_look_is_poor(k) && c->counters.submitted % LOOK_SOME != 0 && !o->is_near &&
        !o->has_proof &&
        (o->inner == NULL ? !o->needs_flush
                          : o->inner->rank == NULL || !o->inner->rank->is_of_proxy)) {
        return false;
    }
    o->state = OP_GATHERED;
    op_list_push(o->is_near ? &k->gathered_near : &k->gathered[core_part_at(c, o->shard, o->group)],
                 o);
    k->gathered_n++;
    k->gathered_due_ns =
        o->deadline_at_ns < k->gathered_due_ns ? o->deadline_at_ns : k->gathered_due_ns;
    return true;
}

static void scatter(struct core *c, struct op_list *l)
{
    struct op *o = op_list_pop(l);

    for (; o != NULL; o = op_list_pop(l)) {
        c->looks.gathered_n--;
        o->is_near = false;
        core_dispatch(c, o);
    }
}

void core_look_scatter(struct core *c)
{
    scatter(c, &c->looks.gathered_near);
    for (uint32_t part = 0; part < PARTS_MAX && c->looks.gathered_n > 0; part++) {
        scatter(c, &c->looks.gathered[part]);
    }
    c->looks.gathered_due_ns = UINT64_MAX;
}

static void flush(struct core *c, struct op_list *l, bool spans_groups)
{
    while (l->head != NULL && core_look_begin(c, l, spans_groups)) {
    }
    scatter(c, l);
}

/* ABD-28 */
static bool may_share_look(const struct core *c, const struct op *a, const struct op *b)
{
    return a->start == b->start && a->shard == b->shard &&
           (a->group == b->group || c->map.at[a->group] == c->map.at[b->group]);
}

/* Asks for the first near get, and for all others that may share its look. */
static NOINLINE void flush_near(struct core *c)
{
    struct op *first = c->looks.gathered_near.head;
    struct op_list same = {0};
    bool spans_groups = false;

    for (struct op *o = first, *next; o != NULL; o = next) {
        next = o->next;
        if (may_share_look(c, first, o)) {
            spans_groups |= o->group != first->group;
            op_list_remove(o);
            op_list_push(&same, o);
        }
    }
    flush(c, &same, spans_groups);
}

/* Appends the gets of later parts that may share a look with those of `to`. Returns whether there
 * were any. */
static NOINLINE bool merge_later_parts(struct core *c, struct op_list *to)
{
    const struct op_list *end = c->looks.gathered + core_parts(c);
    const uint32_t before_n = to->n;

    for (struct op_list *from = to + 1; from < end; from++) {
        while (from->head != NULL && may_share_look(c, to->head, from->head)) {
            op_list_push(to, op_list_pop(from));
        }
    }
    return to->n != before_n;
}

/* ABD-29: the same for the gets of later shards of the group, where each shard has only a few. */
static NOINLINE bool merge_later_shards(struct core *c, struct op_list *to)
{
    const struct op_list *end = c->looks.gathered + core_parts(c);
    const uint32_t before_n = to->n;

    if (!core_spans_shards(c) || to->n >= MANY_KEYS || c->looks.value_bytes >= LONG_VALUE) {
        return false;
    }
    for (struct op_list *from = to + 1; from < end; from++) {
        if (from->head == NULL || from->head->group != to->head->group || from->n >= MANY_KEYS ||
            to->n + from->n > LOOK_KEYS_MAX) {
            continue;
        }
        while (from->head != NULL) {
            op_list_push(to, op_list_pop(from));
        }
    }
    return to->n != before_n;
}

void core_look_flush(struct core *c)
{
    struct looks *k = &c->looks;
    uint32_t parts = core_parts(c);

    while (k->gathered_near.head != NULL) {
        flush_near(c);
    }
    for (uint32_t part = 0; part < parts && k->gathered_n > 0; part++) {
        struct op_list *l = &k->gathered[part];

        if (l->head != NULL) {
            flush(c, l,
                  l->n < k->gathered_n && (merge_later_parts(c, l) || merge_later_shards(c, l)));
        }
    }
    k->gathered_due_ns = UINT64_MAX;
}
