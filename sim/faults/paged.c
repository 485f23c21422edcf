// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/paged.h"

#include "common/check.h"
#include "trusted/store/store.h"

#include <stdio.h>
#include <string.h>

enum { WRITER = 902, LONG_KEY = 900, VALUE_LEN_MAX = 30000, NAME_LEN = 11 };

/* Of the values of each phase. Of the first two phases only every third stays. */
enum phase { KEYS, LONG, LONGER, SHORT, PHASES };
static const uint32_t LENGTHS[PHASES] = {1, 12000, VALUE_LEN_MAX, 900};

_Static_assert(PHASES == sizeof(((struct run *)0)->paged_n) / sizeof(uint32_t), "one for each");

static uint64_t limit_of(const struct run *r)
{
    return r->swarm.arena_bytes - r->swarm.spare_bytes;
}

static struct bytes key_of(enum phase phase, uint32_t i, uint8_t to[static LONG_KEY])
{
    memset(to, 'x', LONG_KEY);
    (void)snprintf((char *)to, LONG_KEY, "weight%u%04u", (unsigned)phase, i);
    return (struct bytes){to, phase == KEYS ? LONG_KEY : NAME_LEN};
}

static bool stays(enum phase phase, uint32_t i)
{
    return phase == KEYS || phase == SHORT || i % 3 == 0;
}

static struct bytes value_of(enum phase phase, uint32_t i)
{
    static uint8_t value[VALUE_LEN_MAX];

    memset(value, (int)i, LENGTHS[phase]);
    return (struct bytes){value, LENGTHS[phase]};
}

/* A delete is collected at once. */
static void write_all(struct run *r, enum phase phase, uint32_t i, bool deletes)
{
    const struct tag tag = {.ts = deletes ? 2 : 1, .writer = WRITER};
    uint8_t name[LONG_KEY];
    const struct bytes key = key_of(phase, i, name);
    bool done;

    for (uint8_t node = 0; node < r->swarm.nodes_n; node++) {
        struct store *s = r->ops->store(r, node, 0);

        if (store_apply(s, key, tag, deletes, deletes ? (struct bytes){0} : value_of(phase, i),
                        &done) != OK) {
            run_fault(r, VERDICT_NOT_LIVE, "host %u does not store what was admitted", node);
        }
        CHECK(!deletes || store_remove(s, key, tag, &done) == OK);
        /* Until the last phase the writer is ahead of compaction, so values go into holes. */
        while (phase == SHORT && store_tidy_is_wanted(s)) {
            store_tidy(s);
        }
    }
}

static bool wants_more(struct run *r, enum phase phase)
{
    struct store *s = r->ops->store(r, 0, 0);
    uint8_t name[LONG_KEY];
    struct store_stats stats;

    store_stats(s, &stats);
    if (r->verdict != VERDICT_HELD || phase == KEYS) {
        return r->verdict == VERDICT_HELD && stats.arena_live < limit_of(r) / 8;
    }
    if (store_admit(s, key_of(phase, r->paged_n[phase], name), STORE_NEED_WRITE, LENGTHS[phase]) ==
        OK) {
        return true;
    }
    if (stats.arena_live < limit_of(r) * 85 / 100 || stats.arena_resident > limit_of(r) * 9 / 8) {
        run_fault(r, VERDICT_NOT_LIVE,
                  "a full store has %u KiB of data in %u KiB, and a limit of %u",
                  (unsigned)(stats.arena_live >> 10), (unsigned)(stats.arena_resident >> 10),
                  (unsigned)(limit_of(r) >> 10));
    }
    return false;
}

void paged_sow(struct run *r)
{
    for (enum phase phase = KEYS; r->swarm.paged && phase < PHASES; phase++) {
        while (wants_more(r, phase)) {
            write_all(r, phase, r->paged_n[phase]++, false);
        }
        for (uint32_t i = 0; i < r->paged_n[phase]; i++) {
            if (!stays(phase, i)) {
                write_all(r, phase, i, true);
            }
        }
    }
    /* Writes that were under way together may have left no room for the clients at all. */
    for (uint64_t n = r->swarm.paged ? r->seed % 2 * 16 : 0; n > 0; n--) {
        write_all(r, SHORT, r->paged_n[SHORT]++, false);
    }
}

static bool holds_all(struct run *r, uint8_t node, enum phase phase)
{
    static uint8_t value[VALUE_LEN_MAX];
    uint8_t name[LONG_KEY];
    struct store_entry e;

    for (uint32_t i = 0; i < r->paged_n[phase]; i++) {
        const struct bytes key = key_of(phase, i, name);
        const uint32_t group = r->swarm.groups_first == 0 ? 0 : run_group_of(r, key);

        if (stays(phase, i) && r->ops->serves(r, node, group) &&
            (store_read(r->ops->store(r, node, group), key, (struct mbytes){value, sizeof(value)},
                        &e) != OK ||
             !bytes_equal((struct bytes){value, e.value_len}, value_of(phase, i)))) {
            return false;
        }
    }
    return true;
}

void paged_check(struct run *r)
{
    for (uint8_t node = 0; r->swarm.paged && node < r->swarm.hosts_n; node++) {
        for (enum phase phase = KEYS; phase < PHASES; phase++) {
            if (!holds_all(r, node, phase)) {
                run_fault(r, VERDICT_WRONG, "host %u votes without a value of %u bytes", node,
                          LENGTHS[phase]);
            }
        }
    }
    for (size_t i = 0; r->swarm.paged && r->swarm.failing_site == 0 && i < r->history.n; i++) {
        const struct history_op *o = &r->history.ops[i];

        if ((o->op == CLIENT_GET || o->op == CLIENT_DELETE) && o->returned &&
            (o->status == ERR_HOST_MEMORY || o->status == ERR_ENCLAVE_MEMORY)) {
            run_fault(r, VERDICT_NOT_LIVE, "a full store has refused operation %zu with %s", i,
                      err_name(o->status));
        }
    }
}

/* Only live bytes count, so fragmentation is no excuse. */
bool paged_is_overfull(const struct run *r, struct store *store)
{
    struct store_stats stats;

    store_stats(store, &stats);
    return stats.arena_live > stats.arena_limit + r->swarm.spare_bytes / 2;
}
