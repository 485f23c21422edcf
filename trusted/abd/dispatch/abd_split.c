// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/abd_split.h"
#include "trusted/abd/dispatch/abd_dispatch.h"

static void clear(struct abd *a, struct abd_out *out)
{
    heap_free(a->heap, a->limbo, a->limbo_n);
    a->limbo = NULL;
    a->limbo_n = 0;
    abd_out_clear(out);
}

void abd_split_retire(struct abd *parent, uint64_t now_ns, struct abd_out *scratch)
{
    abd_set_time(parent, now_ns);
    while (parent->timers_n > 0) {
        clear(parent, scratch);
        abd_expire(parent, &parent->ops[parent->timers[0]], scratch);
    }
    clear(parent, scratch);
    for (uint16_t i = 0; i < parent->used_n; i++) { /* Only tails are left. */
        if (parent->ops[i].phase != ABD_PHASE_FREE) {
            abd_op_give(parent, &parent->ops[i]);
        }
    }
    abd_batch_fini(parent);
    abd_gc_reconfigure(parent, scratch);
    abd_acceptor_reconfigure(parent);
    clear(parent, scratch);
    /* A small heap has no room for the children's operations beside the parent's. */
    abd_pool_fini(parent);
    parent->ops = NULL;
    parent->timers = parent->places = NULL;
    parent->used_n = 0;
}

enum err abd_split_gc_page(struct bytes page, const struct slot_range *slots, struct writer *to)
{
    struct collect_copy m;
    struct batch_item item;
    uint16_t n = 0;

    TRY(collect_copy_decode(page, &m));
    for (struct batch_list list = m.list; batch_list_next(&list, &item);) {
        n += slot_range_has(slots, item.key);
    }
    collect_copy_put_head(to, &m, n);
    while (batch_list_next(&m.list, &item)) {
        if (slot_range_has(slots, item.key)) {
            batch_item_put(to, BATCH_LOOK, &item);
        }
    }
    CHECK(!to->failed);
    return OK;
}

static enum err copy_gc(struct abd *child, struct abd *parent, const struct slot_range *slots)
{
    const size_t n = abd_gc_export_len(parent);
    uint8_t *block = heap_alloc_brief(child->heap, 2 * n);
    struct writer all = {.to = {block, n}}, own;
    enum err err;

    if (block == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    own = (struct writer){.to = {block + n, n}};
    abd_gc_export(parent, &all);
    CHECK(abd_split_gc_page((struct bytes){block, all.len}, slots, &own) == OK);
    err = abd_gc_import(child, (struct bytes){own.to.p, own.len});
    heap_free(child->heap, block, 2 * n);
    child->gc.sealed = parent->gc.sealed && child->gc.listed_n != 0;
    abd_dropped_note_all(child);
    return err;
}

/* A new machine has begun its clock as a founder, after the end of every name. */
static void copy_clock(struct abd *child, const struct abd *parent)
{
    const struct abd_clock *from = &parent->once.clock;
    struct abd_clock *to = &child->once.clock;

    to->agreed = from->agreed;
    to->ready = from->ready;
    to->barred = from->barred;
    to->ended = from->ended;
    to->own_offset = from->own_offset;
    to->offset = from->offset;
    to->runs = from->runs;
}

/* Timers lie with the values, and only have to be looked at again. */
static void copy_expiry(struct abd *child, const struct abd *parent)
{
    CHECK(child->expiry.skipped_ms == parent->expiry.skipped_ms);
    child->expiry.ahead_ms = parent->expiry.ahead_ms;
    child->expiry.intents_end_ms = parent->expiry.intents_end_ms;
    child->expiry.wheel.complete_ms = parent->expiry.wheel.complete_ms;
    child->expiry.copies = parent->expiry.copies;
    if (abd_disk_has_timers(parent)) {
        abd_reaper_restart(child);
    }
}

enum err abd_split_copy_state(struct abd *child, struct abd *parent, const struct slot_range *slots)
{
    child->generation = parent->generation;
    abd_note_ts(child, parent->greatest_ts);
    child->reg.created_ts = parent->reg.created_ts;
    copy_clock(child, parent);
    copy_expiry(child, parent);
    TRY(parent->rmw.acceptor == NULL ? OK : abd_acceptor_need(child));
    return copy_gc(child, parent, slots);
}

enum err abd_split_move_notes(struct abd *child, struct abd *parent, const struct slot_range *slots)
{
    return notes_move(&child->once.notes, &parent->once.notes, slots);
}

void abd_split_move_proposals(struct abd *child, struct abd *parent, const struct slot_range *slots)
{
    abd_acceptor_move(child, parent, slots);
}

void abd_raise_value_max(struct abd *a, uint32_t value_max)
{
    CHECK(value_max >= a->config.value_max && value_max <= VALUE_MAX);
    a->config.value_max = value_max;
}
