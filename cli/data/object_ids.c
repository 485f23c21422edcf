// SPDX-License-Identifier: Apache-2.0
#include "cli/data/object_ids.h"

#include "common/codec.h"
#include "common/siphash.h"
#include "trusted/wire/key_space.h"

#include <search.h>
#include <stdlib.h>

struct mapping {
    uint64_t old_id, id;
    unsigned db;
    struct bytes owner; /* In the table its bytes follow the struct. */
};

static int compare(const void *x, const void *y)
{
    const struct mapping *a = x, *b = y;

    if (a->old_id != b->old_id) {
        return a->old_id < b->old_id ? -1 : 1;
    }
    return a->db != b->db ? (int)a->db - (int)b->db : bytes_compare(a->owner, b->owner);
}

static struct mapping mapping_of(struct bytes stored, uint64_t old_id)
{
    return (struct mapping){.old_id = old_id,
                            .db = key_space_of(stored) % KEY_SPACE_DATABASES,
                            .owner = key_space_user_key(stored)};
}

uint64_t object_id_for(struct bytes key, struct bytes root, uint64_t salt)
{
    uint8_t secret[SIPHASH_KEY_LEN] = {0};
    struct writer w = {.to = {secret, sizeof(secret)}};

    put_u64(&w, salt);
    put_u64(&w, siphash(secret, key));
    return siphash(secret, root) | 1;
}

bool object_ids_set(struct object_ids *t, struct bytes key, uint64_t old_id, uint64_t id)
{
    const struct mapping wanted = mapping_of(key, old_id);
    struct mapping *e = malloc(sizeof(*e) + wanted.owner.n), **at;

    if (e == NULL) {
        return false;
    }
    *e = wanted;
    e->owner.p = (const uint8_t *)(e + 1);
    bytes_copy((uint8_t *)(e + 1), wanted.owner);
    at = tsearch(e, &t->tree, compare);
    if (at == NULL || *at != e) {
        free(e);
    }
    if (at != NULL) {
        (*at)->id = id;
    }
    return at != NULL;
}

bool object_ids_rename(const struct object_ids *t, struct mbytes page)
{
    const struct bytes stored = {page.p, page.n};
    struct mapping wanted, **at;
    uint64_t id; /* big-endian, as in a name */

    if (key_space_strip(stored).n < PAGE_NAME_LEN) {
        return false;
    }
    memcpy(&id, page.p + page.n - PAGE_NAME_LEN, sizeof(id));
    wanted = mapping_of(stored, __builtin_bswap64(id));
    at = tfind(&wanted, &t->tree, compare);
    if (at == NULL || (*at)->id == 0) {
        return false;
    }
    id = __builtin_bswap64((*at)->id);
    memcpy(page.p + page.n - PAGE_NAME_LEN, &id, sizeof(id));
    return true;
}

void object_ids_free(struct object_ids *t)
{
    tdestroy(t->tree, free);
    t->tree = NULL;
}

bool object_follows_its_pages(struct bytes stored)
{
    const unsigned space = key_space_of(stored);

    return (space == 0 || space == KEY_SPACE_PAGES) &&
           bytes_compare(key_space_user_key(stored), key_spaces_end()) >= 0;
}
