// SPDX-License-Identifier: Apache-2.0
#include "gateway/pubsub/name_map.h"

#include "common/siphash.h"

enum { BUCKETS_MIN = 16 };

static void link_entry(const struct name_map *m, struct name_entry *entry)
{
    entry->at = &m->buckets[entry->hash & (m->buckets_n - 1)];
    entry->next = *entry->at;
    if (entry->next != NULL) {
        entry->next->at = &entry->next;
    }
    *entry->at = entry;
}

static void grow(struct name_map *m)
{
    const struct name_map old = *m;
    const size_t n = old.buckets_n == 0 ? BUCKETS_MIN : 2 * old.buckets_n;
    struct name_entry **buckets = memory_take(m->memory, n * sizeof(struct name_entry *));

    if (buckets == NULL) {
        return;
    }
    m->buckets = memset(buckets, 0, n * sizeof(struct name_entry *));
    m->buckets_n = n;
    for (size_t i = 0; i < old.buckets_n; i++) {
        for (struct name_entry *entry = old.buckets[i], *next; entry != NULL; entry = next) {
            next = entry->next;
            link_entry(m, entry);
        }
    }
    memory_give(m->memory, old.buckets, old.buckets_n * sizeof(struct name_entry *));
}

bool name_map_add(struct name_map *m, struct name_entry *entry)
{
    if (m->n >= m->buckets_n) {
        grow(m);
    }
    if (m->buckets == NULL) {
        return false;
    }
    entry->hash = siphash(m->secret, entry->name);
    link_entry(m, entry);
    m->n++;
    return true;
}

void name_map_remove(struct name_map *m, struct name_entry *entry)
{
    *entry->at = entry->next;
    if (entry->next != NULL) {
        entry->next->at = entry->at;
    }
    if (--m->n == 0) {
        memory_give(m->memory, m->buckets, m->buckets_n * sizeof(struct name_entry *));
        m->buckets = NULL;
        m->buckets_n = 0;
    }
}

static struct name_entry *search(struct name_entry *from, uint64_t hash, struct bytes name)
{
    while (from != NULL && (from->hash != hash || !bytes_equal(from->name, name))) {
        from = from->next;
    }
    return from;
}

struct name_entry *name_map_find(const struct name_map *m, struct bytes name)
{
    const uint64_t hash = m->n == 0 ? 0 : siphash(m->secret, name);

    return m->n == 0 ? NULL : search(m->buckets[hash & (m->buckets_n - 1)], hash, name);
}

struct name_entry *name_map_find_next(const struct name_entry *entry)
{
    return search(entry->next, entry->hash, entry->name);
}

struct name_entry *name_map_walk(const struct name_map *m, const struct name_entry *after)
{
    size_t i = after == NULL ? 0 : (after->hash & (m->buckets_n - 1)) + 1;

    if (after != NULL && after->next != NULL) {
        return after->next;
    }
    while (i < m->buckets_n && m->buckets[i] == NULL) {
        i++;
    }
    return i < m->buckets_n ? m->buckets[i] : NULL;
}
