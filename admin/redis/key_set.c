// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/key_set.h"

#include "trusted/crypto/entropy.h"

#include <stdlib.h>

enum { SLOTS_MIN = 1024 };

/* It is never 0, which marks a free slot. */
static uint64_t entry_of(const struct key_set *s, uint64_t database, struct bytes key)
{
    return (siphash(s->seed, key) + database) << 1 | 1;
}

static uint64_t *find_slot(const struct key_set *s, uint64_t entry)
{
    size_t i = (entry >> 1) % s->slots_n;

    while (s->slots[i] != 0 && s->slots[i] != entry) {
        i = (i + 1) % s->slots_n;
    }
    return &s->slots[i];
}

static bool grow(struct key_set *s)
{
    const struct key_set old = *s;
    const size_t n = old.slots_n == 0 ? SLOTS_MIN : 2 * old.slots_n;
    uint64_t *slots = calloc(n, sizeof(*slots));

    if (slots == NULL) {
        return false;
    }
    if (old.slots_n == 0) {
        entropy_fill(s->seed, sizeof(s->seed));
    }
    s->slots = slots;
    s->slots_n = n;
    for (size_t i = 0; i < old.slots_n; i++) {
        if (old.slots[i] != 0) {
            *find_slot(s, old.slots[i]) = old.slots[i];
        }
    }
    free(old.slots);
    return true;
}

bool key_set_add(struct key_set *s, struct outcome *o, uint64_t database, struct bytes key)
{
    uint64_t entry, *slot, old;

    if (s->used_n >= s->slots_n / 4 * 3 && !grow(s)) {
        return outcome_fail(o, AVO_NO_MEMORY, "there is no memory to remember %zu keys", s->used_n);
    }
    entry = entry_of(s, database, key);
    slot = find_slot(s, entry);
    old = *slot;
    *slot = entry;
    s->used_n += old == 0;
    return old != entry;
}

bool key_set_has(const struct key_set *s, uint64_t database, struct bytes key)
{
    return s->slots_n > 0 && *find_slot(s, entry_of(s, database, key)) != 0;
}

void key_set_clear(struct key_set *s)
{
    free(s->slots);
    *s = (struct key_set){0};
}
