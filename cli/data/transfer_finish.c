// SPDX-License-Identifier: Apache-2.0
/* The end of a transfer: the objects, which wait for the last record, and the flush barrier. */
#include "admin/objects/object_restore.h"
#include "cli/data/transfer_internal.h"
#include "client/flush.h"
#include "os/clock.h"

#include <stdio.h>

void transfer_show_progress(void *transfer, uint64_t more_n)
{
    struct transfer *t = transfer;

    if (t->order->progress != NULL && clock_now_ms() - t->shown_ms >= PROGRESS_MS) {
        t->shown_ms = clock_now_ms();
        t->order->progress(t->order->arg, t->result->done_n + more_n);
    }
}

/* Ends the transfer with the failure that `tool.why` explains. */
static void fail_transfer(struct transfer *t, enum avo_status status)
{
    if (status != AVO_OK && t->result->first_failure == AVO_OK) {
        t->result->first_failure = status;
        t->result->by_status[status]++;
        (void)snprintf(t->result->why, sizeof(t->result->why), "%s", t->tool.why.text);
    }
}

static void note_broken(void *transfer, const struct stored_record *root)
{
    broken_list_add(&((struct transfer *)transfer)->result->broken, root);
}

static void name_failed_key(void *transfer, const struct stored_record *root)
{
    struct explain *why = &((struct transfer *)transfer)->tool.why;
    const struct explain cause = *why;

    explain(why, "key %.150s: %s", key_label_of(root).text, cause.text);
}

static void write_objects(struct transfer *t)
{
    struct object_restore r = {.keeps_existing = t->order->keeps_existing,
                               .broken = note_broken,
                               .failed = name_failed_key,
                               .progress = transfer_show_progress,
                               .context = t};

    fail_transfer(t, objects_restore(&t->tool, &t->objects, &r));
    t->result->done_n += r.written_n + r.kept_n;
    t->result->kept_n += r.kept_n;
    t->result->repaired_n = r.repaired_n;
}

static enum avo_status compare_object(struct transfer *t, struct stored_object *o)
{
    enum object_comparison found;
    const enum avo_status status = object_compare(&t->tool, o, &found);
    enum oddity oddity = ODD_DIFFERENT;

    if (status != AVO_OK) {
        name_failed_key(t, &o->root);
        return status;
    }
    if (found == OBJECT_EQUAL) {
        oddity = ODD_NOT;
    } else if (found == OBJECT_IS_ABSENT) {
        oddity = transfer_oddity_of_absence(o->root.expires_ms);
    }
    t->result->done_n += 1 + o->pages_n;
    explain(&t->tool.why, "this process is out of memory");
    return odd_keys_set(&t->odd, odd_keys_hash(o->root.key.p, o->root.key.n), oddity)
               ? AVO_OK
               : AVO_NO_MEMORY;
}

static void compare_objects(struct transfer *t)
{
    for (uint32_t i = 0; i < t->objects.n && t->result->first_failure == AVO_OK; i++) {
        struct stored_object o;

        if (t->objects.entries[i].is_page) {
            continue;
        }
        if (stored_object_open(&o, &t->objects, i) && stored_object_verify(&o)) {
            fail_transfer(t, compare_object(t, &o));
        } else if (t->objects.error == 0) {
            note_broken(t, &o.root);
        }
        stored_object_close(&o);
        transfer_show_progress(t, 0);
    }
    fail_transfer(t, record_spool_status(&t->objects, &t->tool.why));
}

void transfer_finish(struct transfer *t, uint64_t generation)
{
    const struct transfer_result *r = t->result;

    if (t->is_read) { /* Otherwise pages are lacking. */
        (t->order->is_check ? compare_objects : write_objects)(t);
    }
    if (!t->order->is_check && r->first_failure == AVO_OK && r->done_n != 0) {
        fail_transfer(t, tool_explain(&t->tool, client_flush(t->order->client, generation)));
    }
}
