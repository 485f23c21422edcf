// SPDX-License-Identifier: Apache-2.0
#include "trusted/store/store_names.h"

#include "common/arithmetic.h"
#include "trusted/store/store_core.h"

enum {
    LAP_BYTES_PER_CHANGE = 32, /* for each that the ring of hashes holds */
    FILTER_WORDS = 256,
    FILTERED_LEN_MAX = 63, /* Longer prefixes count as their beginning. */
};

/* It follows its name, so that a walk can go backwards. */
struct name_end {
    uint64_t stamp;
    uint16_t len;
} __attribute__((packed));

struct lap {
    uint64_t lengths; /* a bit for each length of a prefix */
    uint64_t filter[FILTER_WORDS];
    uint64_t ended; /* the first stamp of the next lap */
    uint32_t len;
    uint8_t *bytes;
};

struct store_names {
    struct lap laps[2]; /* The one that is being filled comes first. */
    uint64_t forgotten; /* Cursors below this lack names. */
    uint32_t lap_bytes;
};

static size_t size_for(uint32_t lap_bytes)
{
    return sizeof(struct store_names) + (size_t)2 * lap_bytes;
}

/* A collision only records a name that nobody wants. */
static uint64_t hash_further(uint64_t hash, uint8_t byte)
{
    return (hash + byte + 1) * UINT64_C(0x9e3779b97f4a7c15);
}

static unsigned filter_bit(uint64_t hash)
{
    return (unsigned)(hash >> 32) % (FILTER_WORDS * 64);
}

static bool is_followed(const struct store_names *n, struct bytes key)
{
    const size_t head_len = key_space_head_len(key_space_of(key));
    const uint64_t lengths = (n->laps[0].lengths | n->laps[1].lengths) >> head_len << head_len;
    uint64_t hash = 0;

    for (size_t len = 0; len <= lesser(key.n, FILTERED_LEN_MAX) && lengths >> len != 0; len++) {
        hash = len == 0 ? 0 : hash_further(hash, key.p[len - 1]);
        const unsigned bit = filter_bit(hash);
        const uint64_t word = n->laps[0].filter[bit / 64] | n->laps[1].filter[bit / 64];

        if ((lengths >> len & word >> bit % 64 & 1) != 0) {
            return true;
        }
    }
    return false;
}

bool store_follow_prefix(struct store *s, struct bytes prefix)
{
    struct store_changes *c = &s->core->changes;
    const size_t len = lesser(prefix.n, FILTERED_LEN_MAX);
    uint64_t hash = 0;

    if (c->names == nullptr) {
        const uint32_t lap_bytes = (uint32_t)greater((size_t)c->size * LAP_BYTES_PER_CHANGE,
                                                     KEY_MAX + sizeof(struct name_end));

        if (c->ring == nullptr ||
            (c->names = heap_alloc(s->heap, size_for(lap_bytes))) == nullptr) {
            return false;
        }
        *c->names = (struct store_names){.forgotten = c->cursor, .lap_bytes = lap_bytes};
        c->names->laps[0].bytes = (uint8_t *)(c->names + 1);
        c->names->laps[1].bytes = c->names->laps[0].bytes + lap_bytes;
    }
    for (size_t i = 0; i < len; i++) {
        hash = hash_further(hash, prefix.p[i]);
    }
    c->names->laps[0].lengths |= UINT64_C(1) << len;
    c->names->laps[0].filter[filter_bit(hash) / 64] |= UINT64_C(1) << filter_bit(hash) % 64;
    return true;
}

void store_forget_names(struct store *s)
{
    struct store_changes *c = &s->core->changes;

    heap_free(s->heap, c->names, size_for(c->names->lap_bytes));
    c->names = nullptr;
    c->latest = c->cursor + 1; /* Later names then begin above all cursors so far. */
}

static NOINLINE void begin_lap(struct store *s, struct store_names *n)
{
    uint8_t *bytes = n->laps[1].bytes;

    if (!planted(s->plants, STORE_PLANT_NAMES_OVERRUN)) {
        n->forgotten = greater(n->forgotten, n->laps[1].ended);
    }
    n->laps[1] = n->laps[0];
    n->laps[1].ended = s->core->changes.latest;
    n->laps[0] = (struct lap){.bytes = bytes};
}

void store_record_name(struct store *s, struct bytes key)
{
    struct store_changes *c = &s->core->changes;
    struct lap *lap = &c->names->laps[0];

    if (!is_followed(c->names, key)) {
        return;
    }
    c->latest = c->cursor + 1;
    const struct name_end end = {c->latest, (uint16_t)key.n};

    if (key.n + sizeof(end) > c->names->lap_bytes - lap->len) {
        if (lap->lengths == 0) { /* Nobody has asked during a whole lap. */
            store_forget_names(s);
            return;
        }
        begin_lap(s, c->names);
    }
    bytes_copy(lap->bytes + lap->len, key);
    memcpy(lap->bytes + lap->len + key.n, &end, sizeof(end));
    lap->len += (uint32_t)(key.n + sizeof(end));
}

void store_note_holds(struct store *s)
{
    for (const struct hash_node *n = hash_table_walk(&s->holds, nullptr); n != nullptr;
         n = hash_table_walk(&s->holds, n)) {
        store_note_hold(s, (const struct store_hold *)n);
    }
}

bool store_has_names(const struct store *s, const struct store_name_walk *w)
{
    const struct store_changes *c = &s->core->changes;

    return c->names != nullptr && w->since >= c->names->forgotten && w->since <= c->cursor;
}

bool store_next_name(const struct store *s, struct store_name_walk *w, struct bytes *ret)
{
    while (w->lap < 2) {
        const struct lap *lap = &s->core->changes.names->laps[w->lap];
        struct name_end end;

        if (w->passed == lap->len) {
            w->lap++;
            w->passed = 0;
            continue;
        }
        memcpy(&end, lap->bytes + lap->len - w->passed - sizeof(end), sizeof(end));
        w->passed += (uint32_t)sizeof(end) + end.len;
        *ret = (struct bytes){lap->bytes + lap->len - w->passed, end.len};
        if (end.stamp <= w->until) {
            return end.stamp > w->since;
        }
    }
    return false;
}
