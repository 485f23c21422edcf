// SPDX-License-Identifier: Apache-2.0
#include "trusted/config/eviction_text.h"

#include <stdio.h>

static const char *add_prefix(struct eviction *e, const char *at, size_t n)
{
    if (e->mode == EVICTION_NONE) {
        return "no prefixes with noeviction, where they would have no effect";
    }
    if (e->prefixes_n == EVICTION_PREFIXES_MAX || n > EVICTION_PREFIX_MAX) {
        return "at most 8 prefixes of at most 63 bytes";
    }
    for (size_t i = 0; i < n; i++) {
        if (at[i] <= ' ' || at[i] > '~' || at[i] == '"' || at[i] == '\\') {
            return "prefixes of printable ASCII without quotation marks and backslashes";
        }
    }
    if (at[n - 1] == '*') {
        return "prefixes, not patterns: leave out the * at the end";
    }
    for (unsigned i = 0; i < e->prefixes_n; i++) {
        size_t other = eviction_prefix(e, i).n;

        if (memcmp(e->prefixes[i], at, n < other ? n : other) == 0) {
            return "prefixes of which none begins with another";
        }
    }
    memcpy(e->prefixes[e->prefixes_n++], at, n);
    return NULL;
}

const char *eviction_parse(const char *text, struct eviction *ret)
{
    struct eviction e = {0};
    const char *wrong = NULL;
    size_t n = strcspn(text, " ");

    while (e.mode < EVICTION_MODES_N &&
           (strlen(eviction_name(e.mode)) != n || memcmp(eviction_name(e.mode), text, n) != 0)) {
        e.mode++;
    }
    if (e.mode == EVICTION_MODES_N) {
        return "noeviction, allkeys-lru, volatile-lru and volatile-ttl";
    }
    for (text += n; wrong == NULL && text[strspn(text, " ")] != '\0'; text += n) {
        text += strspn(text, " ");
        n = strcspn(text, " ");
        wrong = add_prefix(&e, text, n);
    }
    if (wrong == NULL) {
        *ret = e;
    }
    return wrong;
}

const char *eviction_format(const struct eviction *e, char to[static EVICTION_TEXT_MAX])
{
    size_t n = (size_t)snprintf(to, EVICTION_TEXT_MAX, "%s", eviction_name(e->mode));

    for (unsigned i = 0; i < e->prefixes_n; i++) {
        n += (size_t)snprintf(to + n, EVICTION_TEXT_MAX - n, " %s", e->prefixes[i]);
    }
    return to;
}
