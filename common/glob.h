// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_GLOB_H
#define COMMON_GLOB_H

/* Patterns as Redis has them: `*`, `?`, `[a-z]`, `[^a]` and `\x`. */

#include "common/bytes.h"

static inline uint8_t glob_take_literal(struct bytes pattern, size_t *at)
{
    if (pattern.p[*at] == '\\' && *at + 1 < pattern.n) {
        ++*at;
    }
    return pattern.p[(*at)++];
}

/* *at stands behind the opening bracket. A class without a closing one ends with the pattern. */
static inline bool glob_class_matches(struct bytes pattern, size_t *at, uint8_t c)
{
    bool negated = *at < pattern.n && pattern.p[*at] == '^', found = false;

    *at += negated ? 1 : 0;
    while (*at < pattern.n && pattern.p[*at] != ']') {
        uint8_t from = glob_take_literal(pattern, at), to = from;

        if (*at + 1 < pattern.n && pattern.p[*at] == '-') {
            to = pattern.p[*at + 1];
            *at += 2;
        }
        found = found || (from <= c && c <= to) || (to <= c && c <= from);
    }
    *at += *at < pattern.n ? 1 : 0;
    return found != negated;
}

static inline bool glob_element_matches(struct bytes pattern, size_t *at, uint8_t c)
{
    uint8_t first = pattern.p[*at];

    if (first != '?' && first != '[') {
        return glob_take_literal(pattern, at) == c;
    }
    ++*at;
    return first == '?' || glob_class_matches(pattern, at, c);
}

/* Only the latest star is ever tried again, so no pattern takes exponential time. Adds the bytes of
 * the pattern that it has looked at to *steps. */
static inline bool glob_matches(struct bytes pattern, struct bytes word, size_t *steps)
{
    size_t at = 0, i = 0, behind_star = 0, star_end = 0;

    while (i < word.n) {
        if (at < pattern.n && pattern.p[at] == '*') {
            behind_star = ++at;
            star_end = i;
            i = at == pattern.n ? word.n : i; /* A star at the end takes all the rest. */
        } else if (at < pattern.n && glob_element_matches(pattern, &at, word.p[i])) {
            i++;
        } else if (behind_star != 0) {
            *steps += 1 + at - behind_star;
            at = behind_star;
            i = ++star_end;
        } else {
            *steps += 1 + at;
            return false;
        }
    }
    while (at < pattern.n && pattern.p[at] == '*') {
        at++;
    }
    *steps += 1 + at;
    return at == pattern.n;
}

#endif
