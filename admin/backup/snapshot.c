// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/snapshot.h"

#include "admin/backup/backup_scan.h"

#include "os/clock.h"

#include <stdlib.h>

enum { PROGRESS_RECORDS = 4096 };

enum avo_status snapshot_add(struct snapshot *s, struct snapshot_entry entry)
{
    uint8_t *copy;

    if (s->n == s->room) {
        size_t room = 2 * s->room + 64;
        struct snapshot_entry *grown = reallocarray(s->entries, room, sizeof(entry));

        if (grown == NULL) {
            return AVO_NO_MEMORY;
        }
        s->entries = grown;
        s->room = room;
    }
    copy = malloc(entry.key.n + entry.value.n);
    if (copy == NULL) {
        return AVO_NO_MEMORY;
    }
    entry.copy = copy;
    entry.key.p = memcpy(copy, entry.key.p, entry.key.n);
    if (entry.value.p != NULL) {
        entry.value.p = memcpy(copy + entry.key.n, entry.value.p, entry.value.n);
    }
    s->entries[s->n++] = entry;
    return AVO_OK;
}

enum avo_status snapshot_add_scan(struct snapshot *s, struct avo_scan *scan)
{
    struct backup_progress progress = {.what = "snapshot", .shown_ms = clock_now_ms()};
    enum avo_status status = AVO_OK;
    struct avo_entry e;

    while (status == AVO_OK && (status = avo_scan_next(scan, &e, -1)) == AVO_OK) {
        status = snapshot_add(
            s, (struct snapshot_entry){.key = {e.key, e.key_len},
                                       .value = {e.value == NULL ? "" : e.value, e.value_len}});
        if (s->n % PROGRESS_RECORDS == 0) {
            backup_progress_show(&progress, s->n);
        }
    }
    if (s->n >= PROGRESS_RECORDS) {
        backup_progress_end();
    }
    avo_scan_close(scan);
    return status == AVO_NOT_FOUND ? AVO_OK : status;
}

void snapshot_clear(struct snapshot *s)
{
    for (size_t i = 0; i < s->n; i++) {
        free(s->entries[i].copy);
    }
    free(s->entries);
    *s = (struct snapshot){0};
}

enum avo_status snapshot_read_keys(const struct snapshot *s, struct avo_client *client,
                                   struct avo_txn *txn)
{
    enum avo_status status = AVO_OK;
    struct avo_result result;
    size_t pending = 0;

    for (size_t i = 0; pending > 0 || (status == AVO_OK && i < s->n);) {
        if (status == AVO_OK && i < s->n && pending < AVO_TXN_KEYS_MAX) {
            struct bytes key = s->entries[i++].key;

            status = avo_txn_start_get(
                txn, &(struct avo_request){.op = AVO_GET, .key = key.p, .key_len = key.n}, 0);
            pending += status == AVO_OK;
        } else if (avo_collect(client, &result, 1, -1) == 1) {
            status = status == AVO_OK && result.status != AVO_NOT_FOUND ? result.status : status;
            pending--;
        }
    }
    return status;
}
