// SPDX-License-Identifier: Apache-2.0
/*
 * Estimates whether the result of a restore fits into the nodes' host memory (BAK-23), so that it
 * is refused before the first write. What is not known counts in favour of the restore.
 */
#include "admin/backup/backup_scan.h"
#include "admin/backup/scratch.h"
#include "admin/node_report.h"
#include "cli/restore.h"
#include "common/arithmetic.h"
#include "trusted/config/explain.h"
#include "trusted/wire/page_keys.h"

#include <inttypes.h>

/* The rules of docs/operate/sizing.md, which follow from STORE-5, STORE-7 and STORE-25. */
constexpr uint64_t EXPIRY_BYTES = 36;
constexpr uint64_t SEAL_BYTES = 24;
constexpr uint64_t INLINE_MAX = 4;
constexpr int REPORT_MS = 2000;

uint64_t restore_memory_of(const struct backup_record *b)
{
    const uint64_t n = b->value.n + (b->expires_ms != 0 ? EXPIRY_BYTES : 0);
    uint64_t step = 16;

    while (16 * step < n) {
        step *= 2;
    }
    return n <= INLINE_MAX ? 0 : (n + step - 1) / step * step + SEAL_BYTES;
}

/* Returns by how many bytes the data may grow until the first node is full, or evicts keys. */
static uint64_t ask_for_free_bytes(struct avo_client *client, bool *ret_evicts)
{
    uint64_t least = UINT64_MAX;

    for (size_t i = 0; i < avo_nodes(client); i++) {
        struct node_report n;

        node_report_ask(client, i, REPORT_MS, &n);
        if (n.is_up && n.slots != 0 && n.host_limit != 0) {
            /* STORE-29 reserves a 32nd, and eviction keeps another one free (EVI-5). */
            const uint64_t usable = n.host_limit - n.host_limit / (n.evicts ? 16 : 32);
            const uint64_t left = usable > n.host_live ? usable - n.host_live : 0;

            least = lesser(least, left * SLOTS_N / n.slots);
            *ret_evicts |= n.evicts;
        }
        node_report_free(&n);
    }
    return least;
}

struct balance {
    uint64_t saved;            /* The memory of what is replaced, removed or not written. */
    struct record_spool roots; /* The keys that both sides have, if pages go with them. */
};

/* Pages have other keys after each restore, so they go with their root, which comes before them. */
static bool is_page_of_common_key(struct balance *b, const struct backup_record *record)
{
    uint8_t owner[KEY_MAX];

    return key_space_has_pages(key_space_of(record->key)) && owned_key_is_valid(record->key) &&
           record_spool_find(&b->roots, owned_key_owner(record->key, owner), &(uint32_t){0});
}

static void add_common(const struct restore *r, const struct backup_record *held,
                       const struct backup_record *wanted, struct balance *to)
{
    const struct backup_record *loser = r->existing == REPLACE ? held : wanted;
    const struct stored_record record = stored_record_of_backup(loser);

    to->saved += restore_memory_of(loser);
    if (stored_needs_spool(&record) && !stored_is_page(&record)) {
        record_spool_add(&to->roots, &(struct stored_record){.key = record.key});
    }
}

static void add_only_held(const struct restore *r, const struct backup_record *held,
                          struct balance *to)
{
    if (r->rewinds || (r->existing == REPLACE && is_page_of_common_key(to, held))) {
        to->saved += restore_memory_of(held);
    }
}

static enum err compare_sizes(struct restore *r, struct backup_scan *held, struct balance *to,
                              struct explain *why)
{
    struct backup_record b;
    enum err err;

    backup_chain_rewind(&r->choice.chain);
    while ((err = restore_next(r, &b, &(uint64_t){0}, why)) == OK) {
        while (held->record.key.n != 0 && bytes_compare(held->record.key, b.key) < 0) {
            add_only_held(r, &held->record, to);
            TRY(backup_scan_next(held, why));
        }
        if (bytes_equal(held->record.key, b.key)) {
            add_common(r, &held->record, &b, to);
            TRY(backup_scan_next(held, why));
        } else if (r->existing != REPLACE && is_page_of_common_key(to, &b)) {
            to->saved += restore_memory_of(&b);
        }
    }
    TRY(err == ERR_NOT_FOUND ? OK : err);
    while (held->record.key.n != 0) {
        add_only_held(r, &held->record, to);
        TRY(backup_scan_next(held, why));
    }
    return record_spool_status(&to->roots, why) == AVO_OK ? OK : ERR_IO;
}

enum err restore_check_space(struct restore *r, struct explain *why)
{
    bool evicts = false;
    const uint64_t free_bytes = ask_for_free_bytes(r->client, &evicts);
    struct backup_scan held = {0};
    struct balance balance = {.roots.create_file = scratch_open};
    uint64_t available;
    enum err err;

    if (r->memory <= free_bytes) {
        return OK;
    }
    r->would_evict = evicts;
    err = backup_scan_open(r->client, r->source.prefix, RANGE_KEY_BY_KEY, 0, &held, why);
    if (err == OK) {
        err = compare_sizes(r, &held, &balance, why);
    }
    backup_scan_close(&held);
    record_spool_clear(&balance.roots);
    if (err != OK) {
        return err == ERR_POLICY ? OK : err; /* A client may write without the right to scan. */
    }
    available = free_bytes + balance.saved;
    if (r->memory <= available) {
        return OK;
    }
    explain(why,
            "the backup's keys need %" PRIu64 " KiB of host memory, and the cluster has %" PRIu64
            " KiB for them%s; add memory with 'avocado grow', or restore less with --prefix",
            r->memory >> 10, available >> 10, evicts ? " without evicting keys" : "");
    return ERR_HOST_MEMORY;
}
