// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/findings.h"

#include "admin/cli.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { NAMED_MAX = 20, KEY_SHOWN = 200 };

const char *finding_name(enum finding kind)
{
    static const char *const names[FINDINGS] = {"unsupported", "missing", "different", "extra"};

    return names[kind];
}

void findings_add(struct findings *f, enum finding kind, uint64_t database, struct bytes key,
                  const char *reason)
{
    const bool is_index = database == FINDING_OF_INDEX;
    char place[48] = ", a search index";
    json_t *entry;

    if (kind == FOUND_UNSUPPORTED && !key_set_add(&f->unsupported, f->outcome, database, key)) {
        return;
    }
    if (++f->counts[kind] > NAMED_MAX && kind != FOUND_UNSUPPORTED) {
        return;
    }
    if (!is_index) {
        (void)snprintf(place, sizeof(place), " of database %" PRIu64, database);
    }
    f->has_unsupported_index |= is_index && kind == FOUND_UNSUPPORTED;
    if (kind == FOUND_UNSUPPORTED && f->counts[kind] == 1) {
        (void)snprintf(f->first_unsupported, sizeof(f->first_unsupported), "'%s'%s: %s",
                       excerpt_of(key, 64).text, place, reason);
    }
    if (f->list == NULL) {
        (void)printf("%s%s: '%s'%s: %s\n", isatty(STDOUT_FILENO) ? "\r\033[K" : "",
                     finding_name(kind), excerpt_of(key, KEY_SHOWN).text, place, reason);
        return;
    }
    entry = json_pack("{ss sI}", "finding", finding_name(kind), "database",
                      is_index ? 0 : (json_int_t)database);
    cli_json_bytes(entry, is_index ? "index" : "key", key.n == 0 ? "" : (const char *)key.p, key.n);
    cli_json_bytes(entry, "reason", reason, strlen(reason));
    (void)json_array_append_new(f->list, entry);
}
