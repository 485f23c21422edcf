// SPDX-License-Identifier: Apache-2.0
#include "admin/objects/stored_record.h"

#include "gateway/objects/long_key.h"
#include "gateway/objects/storage.h"

#include <stdlib.h>

struct stored_record stored_record_of(struct bytes key, const struct avo_result *result)
{
    return (struct stored_record){key, {result->value, result->value_len}, .kind = result->kind};
}

struct stored_record stored_user_view(const struct stored_record *r)
{
    struct stored_record view = *r;
    struct named_value named;

    view.key = key_space_strip(r->key);
    view.kind = kind_at(r->key, r->kind);
    if (view.kind == KIND_ALIASED && named_value_decode(r->value, &named)) {
        view = (struct stored_record){named.name, named.value, r->expires_ms, named.kind};
    }
    return view;
}

bool stored_is_page(const struct stored_record *r)
{
    return key_space_has_owners(key_space_of(r->key));
}

static bool is_root(const struct stored_record *r)
{
    return r->kind != AVO_STRING && key_space_of(r->key) < KEY_SPACE_DATABASES &&
           stored_user_view(r).kind != AVO_STRING;
}

uint64_t stored_id(const struct stored_record *r)
{
    return is_root(r) && stored_user_view(r).kind != KIND_ALIASED ? object_root_id(r->value) : 0;
}

static bool fails_to_parse(struct bytes root)
{
    struct allocator allocator = {.take = malloc, .give = free, .limit = SIZE_MAX};
    struct memory memory = {.allocator = &allocator, .limit = SIZE_MAX};
    struct object *o = object_open(&memory, NULL, root);
    const bool is_damaged = o != NULL && object_failure(o) == OBJECT_DAMAGED;

    object_free(o);
    return is_damaged;
}

bool stored_is_malformed(const struct stored_record *r)
{
    const struct stored_record view = stored_user_view(r);

    return is_root(r) && (view.kind == KIND_ALIASED || fails_to_parse(view.value));
}

bool stored_needs_spool(const struct stored_record *r)
{
    return stored_is_page(r) || stored_id(r) != 0 || stored_is_malformed(r);
}

bool stored_needs_level_8(const struct stored_record *r)
{
    const struct stored_record view = stored_user_view(r);

    return key_space_of(r->key) == KEY_SPACE_INDEXES || (is_root(r) && view.kind == KIND_JSON);
}

bool stored_is_same_damage(const struct stored_record *found, uint64_t id)
{
    return id != 0 ? stored_id(found) == id : stored_is_malformed(found);
}
