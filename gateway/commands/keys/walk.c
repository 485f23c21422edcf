// SPDX-License-Identifier: Apache-2.0
/* Scans of the store for a command that runs on copies. */
#include "gateway/commands/keys/cursor.h"
#include "gateway/commands/keys/keyspace.h"

enum { PAGE_KEYS = 4096 };

static void add_to_list(void *list, struct bytes key, enum avo_kind kind)
{
    (void)kind;
    key_list_add(list, key);
}

bool list_keys(struct call *c, struct key_scan range, struct buffer *to)
{
    range.found = add_to_list;
    range.arg = to;
    return call_scan(c, &range);
}

static bool walk_prefix(struct call *c, struct key_scan range, key_visitor *visit, void *arg)
{
    struct buffer found = {.memory = &c->session->memory};
    struct position last;
    bool goes_on = true;

    for (size_t n = PAGE_KEYS; goes_on && n == PAGE_KEYS; buffer_clear(&found)) {
        struct bytes list, key = {0};

        goes_on =
            list_keys(c, range, &found) && visit(c, range.database, buffer_bytes(&found), arg);
        list = buffer_bytes(&found);
        for (n = 0; key_list_next(&list, &key);) {
            n++;
        }
        position_set(&last, key);
        range.start = position_bytes(&last);
        range.skips_start = true;
    }
    return goes_on;
}

bool walk_keys(struct call *c, unsigned database, struct bytes wanted, key_visitor *visit,
               void *arg)
{
    struct key_scan range = {.database = database, .limit = PAGE_KEYS};
    struct position prefix = {0};
    bool goes_on = true;

    for (bool beyond = false;
         goes_on && next_prefix(c->session, wanted, position_bytes(&prefix), beyond, &range.prefix);
         beyond = true) {
        position_set(&prefix, range.prefix); /* The rules may change while the scan runs. */
        range.prefix = position_bytes(&prefix);
        goes_on = walk_prefix(c, range, visit, arg);
    }
    return goes_on;
}
