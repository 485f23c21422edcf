// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/rekeys.h"

#include "sim/reach/points.h"
#include "sim/replicas.h"

struct journal_keys rekeys_for_journal(const struct ledger_keys *keys)
{
    struct journal_keys to = {.has_former = keys->has_former};

    memcpy(to.present.b, keys->present.bytes, sizeof(to.present.b));
    memcpy(to.former.b, keys->former.bytes, sizeof(to.former.b));
    return to;
}

bool rekeys_has_one_key(const struct end *e)
{
    for (uint32_t s = 0; s < e->threads; s++) {
        if (!replica_disk_has_one_key(shards_at(e, s))) {
            return false;
        }
    }
    return true;
}

void rekeys_hear(struct run *r, struct ledger_disk *d, bool has_one_key, uint64_t key_number)
{
    const struct config_register *reg = &replicas_of(r)->keeper.reg;
    struct ledger *l = &replicas_of(r)->keeper.returns.ledger;
    const bool had_former = d->keys.has_former;

    if ((has_one_key && key_number == d->keys.present.number) ||
        r->plants == LEDGER_PLANT_REKEY_ENDS_EARLY) {
        ledger_end_rekey(l, d);
    }
    if (!had_former && !r->healed && prng_chance(&r->faults, 1, 4)) { /* the owner's order */
        ledger_note_marks_key(l);
    }
    if (ledger_begin_rekey(l, reg, d)) {
        memcpy(d->keys.present.bytes, &d->keys.present.number, sizeof(d->keys.present.number));
    }
    if (d->is_inherited && !d->is_closed && !d->keys.has_former && d->keys.present.number != 0 &&
        d->keys.present.number ==
            replicas_of(r)->keeper.returns.host[registrar_host(d->node)].inherited_number &&
        !register_is_lost(reg, d->incarnation)) {
        run_fault(r, VERDICT_WRONG, "node %u serves on under its predecessor's key", d->node);
    }
}

void rekeys_hand_out(struct run *r, const struct ledger_disk *d, struct returns_host *h)
{
    const uint8_t process = process_find(replicas_of(r), d->incarnation);
    const struct journal_keys keys = rekeys_for_journal(&d->keys);
    const struct end *e = process == NOBODY ? NULL : &replicas_of(r)->ends[process];

    if (e == NULL || h->key_number == d->keys.present.number || !rekeys_has_one_key(e) ||
        prng_chance(&r->faults, 1, 2)) {
        return;
    }
    for (uint32_t s = 0; s < e->threads; s++) {
        replica_disk_change_key(shards_at(e, s), &keys.present);
    }
    reach_mark("new key of a journal");
    h->key_number = d->keys.present.number;
}
