// SPDX-License-Identifier: Apache-2.0
#include "gateway/json/names.h"

enum { PROBE_STEPS = 8 };

bool json_names_init(struct json_names *t, struct memory *memory, struct work *work, size_t n)
{
    *t = (struct json_names){.memory = memory, .work = work, .slots_n = n + n / 2 + 1};
    t->slots = memory_take(memory, t->slots_n * sizeof(*t->slots));
    if (t->slots == nullptr) {
        return false;
    }
    memset(t->slots, 0, t->slots_n * sizeof(*t->slots));
    return true;
}

void json_names_fini(struct json_names *t)
{
    memory_give(t->memory, t->slots, t->slots_n * sizeof(*t->slots));
    t->slots = nullptr;
}

/* FNV-1a, with a last multiplication that spreads similar names over the high bits. */
static uint32_t hash_of(struct bytes name)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < name.n; i++) {
        hash = (hash ^ name.p[i]) * UINT64_C(0x100000001b3);
    }
    return (uint32_t)((hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

/* Returns the slot of the name, or the free one that it would take. */
static struct json_name *probe(const struct json_names *t, struct bytes name)
{
    size_t i = (size_t)((uint64_t)hash_of(name) * t->slots_n >> 32);

    while (t->slots[i].is_used && !bytes_equal(t->slots[i].name, name)) {
        i = i + 1 == t->slots_n ? 0 : i + 1;
        (void)work_spend(t->work, PROBE_STEPS + name.n / PROBE_STEPS);
    }
    (void)work_spend(t->work, PROBE_STEPS + name.n);
    return &t->slots[i];
}

struct json_name *json_names_find(const struct json_names *t, struct bytes name)
{
    struct json_name *slot = probe(t, name);

    return slot->is_used ? slot : nullptr;
}

struct json_name *json_names_add(const struct json_names *t, struct bytes name)
{
    struct json_name *slot = probe(t, name);

    slot->is_used = true;
    slot->name = name;
    return slot;
}
