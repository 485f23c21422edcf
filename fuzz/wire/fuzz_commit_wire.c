// SPDX-License-Identifier: Apache-2.0
/* Whatever decodes encodes to the very same bytes. */
#include "common/check.h"
#include "trusted/wire/commit_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* commit_item_next passes over a list of ancestors wherever that stands. */
static bool next_item(struct reader *r, struct writer *w, struct commit_item *ret)
{
    struct bytes rest = r->rest;
    const struct bytes ancestors = commit_ancestors_take(&rest);
    struct reader names = commit_ancestors_read(ancestors);

    if (ancestors.n != 0) {
        CHECK(names.rest.n / COMMIT_NAME_LEN <= COMMIT_ANCESTORS_MAX && rest.n != 0);
        put_u8(w, 0);
        put_u8(w, (uint8_t)(names.rest.n / COMMIT_NAME_LEN));
    }
    while (!names.failed && names.rest.n != 0) {
        const struct write_name name = commit_name_get(&names);

        if (!names.failed) {
            commit_name_put(w, &name);
        }
    }
    r->failed |= ancestors.n != 0 && names.failed; /* A replica cannot join such a link. */
    return commit_item_next(r, ret);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t to[1 << 16];
    struct reader r = {.rest = {data, size < sizeof(to) ? size : sizeof(to)}};
    struct writer w = {.to = {to, sizeof(to)}};
    const struct write_name name = commit_name_get(&r);

    if (r.failed) {
        return 0;
    }
    commit_name_put(&w, &name);
    for (struct commit_item m; next_item(&r, &w, &m);) {
        const size_t before = w.len;

        CHECK(m.key.n >= 1 && m.key.n <= KEY_MAX && !txn_is_record_key(m.key));
        commit_item_put_head(&w, &m);
        put_bytes(&w, m.value);
        CHECK(w.len - before == commit_item_len(&m) && r.rest.p == data + w.len);
    }
    CHECK(!w.failed && memcmp(to, data, w.len) == 0 && (r.failed || r.rest.n == 0));
    return 0;
}
