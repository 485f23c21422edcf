// SPDX-License-Identifier: Apache-2.0
#include "trusted/access/access.h"

#include "common/check.h"
#include "common/hex.h"
#include "trusted/access/access_text.h"
#include "trusted/wire/key_space.h"

_Static_assert((int)ACCESS_PREFIXES_MAX <= (int)UINT8_MAX, "the length of a prefix is a byte");

/* ---- text ---- */

/* Takes the names of rights and the colon off *text. 0: malformed. */
static unsigned take_rights(const char **text)
{
    const char *p = *text;
    unsigned rights = 0;

    for (unsigned i = 0; i < RIGHTS_N; i++) {
        size_t n = strlen(names[i]);

        if (strncmp(p, names[i], n) == 0 && (p[n] == ',' || p[n] == ':')) {
            rights |= 1U << i;
            p += n;
            if (*p == ':') {
                *text = p + 1;
                return rights;
            }
            p++;
        }
    }
    return 0; /* no colon: a comma at the end, another order, or another name */
}

/* The next byte of a prefix; -1: none that is spelled as it must be. */
static int take_byte(const char **text, const char *literals)
{
    const char *p = *text;
    int high, low;

    if (is_literal(*p, literals)) {
        *text = p + 1;
        return (uint8_t)*p;
    }
    high = *p == '%' ? hex_digit(p[1], HEX_UPPER) : -1;
    low = high < 0 ? -1 : hex_digit(p[2], HEX_UPPER);
    if (low < 0 || is_plain((char)(high << 4 | low))) {
        return -1;
    }
    *text = p + 3;
    return high << 4 | low;
}

static size_t prefixes_n(const struct access *a)
{
    size_t n = 0;

    for (unsigned i = 0; i < a->rules_n; i++) {
        n += a->rule[i].prefix_n;
    }
    return n;
}

static enum err add(struct access *a, const char *text, const char *literals)
{
    size_t at = prefixes_n(a), n = 0;
    unsigned rights = take_rights(&text);
    uint8_t prefix[ACCESS_PREFIXES_MAX];

    if (rights == 0 || ((rights & ACCESS_AUDIT) != 0 && *text != '\0')) {
        return ERR_MALFORMED;
    }
    while (*text != '\0') {
        int byte = take_byte(&text, literals);

        if (byte < 0) {
            return ERR_MALFORMED;
        }
        if (at + n == sizeof(a->prefix)) {
            return ERR_TOO_BIG;
        }
        prefix[n++] = (uint8_t)byte;
    }
    if (a->rules_n == ACCESS_RULES_MAX) {
        return ERR_TOO_BIG;
    }
    memcpy(a->prefix + at, prefix, n);
    a->rule[a->rules_n++] = (struct access_rule){.rights = (uint8_t)rights, .prefix_n = (uint8_t)n};
    return OK;
}

enum err access_add(struct access *a, const char *text)
{
    return add(a, text, "");
}

enum err access_add_typed(struct access *a, const char *text)
{
    return add(a, text, ACCESS_TYPED);
}

/* ---- judgement ---- */

static bool begins(struct bytes b, struct bytes prefix)
{
    return b.n >= prefix.n && (prefix.n == 0 || memcmp(b.p, prefix.p, prefix.n) == 0);
}

/* Is `b` the least string that is above all that begin with `prefix`: the prefix without the 0xff
 * at its end, and its last byte one more? */
static bool is_just_above(struct bytes b, struct bytes prefix)
{
    while (prefix.n > 0 && prefix.p[prefix.n - 1] == 0xff) {
        prefix.n--;
    }
    return prefix.n > 0 && b.n == prefix.n && memcmp(b.p, prefix.p, b.n - 1) == 0 &&
           b.p[b.n - 1] == prefix.p[prefix.n - 1] + 1;
}

/* Does every key of [low, high) begin with `prefix`? What lies above `low`, begins with another
 * prefix and is not above all with this one does not exist. */
static bool within(struct bytes low, struct bytes high, struct bytes prefix)
{
    if (!begins(low, prefix)) {
        return false;
    }
    if (high.n == 0) { /* to the end: only if nothing is above */
        while (prefix.n > 0 && prefix.p[prefix.n - 1] == 0xff) {
            prefix.n--;
        }
        return prefix.n == 0;
    }
    return begins(high, prefix) || is_just_above(high, prefix);
}

static struct bytes prefix_of(const struct access *a, unsigned i, size_t *at)
{
    struct bytes b = {.p = a->prefix + *at, .n = a->rule[i].prefix_n};

    *at += b.n;
    return b;
}

unsigned access_lacks_key(const struct access *a, unsigned rights, struct bytes key)
{
    size_t at = 0;

    if (a->rules_n == 0) {
        return 0;
    }
    if (key_space_of(key) == KEY_SPACE_SYSTEM) {
        /* KND-6: a gateway reads functions as the client that calls them. */
        if (access_lacks(a, ACCESS_READ) == 0 || access_lacks(a, ACCESS_WRITE) == 0) {
            rights &= ~(unsigned)ACCESS_READ;
        }
        key.n = 0;
    }
    key = key_space_user_key(key);
    for (unsigned i = 0; i < a->rules_n; i++) {
        if (begins(key, prefix_of(a, i, &at))) {
            rights &= ~(unsigned)a->rule[i].rights;
        }
    }
    return rights;
}

unsigned access_lacks_range(const struct access *a, unsigned rights, struct bytes low,
                            struct bytes high)
{
    size_t at = 0;

    for (unsigned i = 0; i < a->rules_n; i++) {
        if (within(low, high, prefix_of(a, i, &at))) {
            rights &= ~(unsigned)a->rule[i].rights;
        }
    }
    return a->rules_n == 0 ? 0 : rights;
}

/* The bounds of a range within one space, without their heads. False: it is no such range. */
static bool strip_range(struct bytes *low, struct bytes *high)
{
    const unsigned space = key_space_of(*low);
    const bool is_to_the_end = high->n == KEY_SPACE_HEAD_LEN && key_space_of(*high) == space + 1;

    if (space == 0 || space == KEY_SPACE_SYSTEM ||
        (key_space_of(*high) != space && !is_to_the_end)) {
        return false;
    }
    *low = key_space_strip(*low);
    *high = key_space_strip(*high);
    return true;
}

unsigned access_lacks_spaces(const struct access *a, unsigned rights, struct bytes low,
                             struct bytes high, uint8_t *ret_owner_min)
{
    const bool of_pages = key_space_has_owners(key_space_of(low));
    uint8_t shortest[RIGHTS_N] = {UINT8_MAX, UINT8_MAX, UINT8_MAX, UINT8_MAX, UINT8_MAX};
    size_t at = 0;

    if (!strip_range(&low, &high)) {
        low.n = high.n = 0;
    }
    /* The name of a page follows its owner, so a short owner and a name may spell a prefix. */
    for (unsigned i = 0; i < a->rules_n; i++) {
        const unsigned given = within(low, high, prefix_of(a, i, &at)) ? a->rule[i].rights : 0;

        for (unsigned k = 0; k < RIGHTS_N; k++) {
            if ((given >> k & 1) != 0 && a->rule[i].prefix_n < shortest[k]) {
                shortest[k] = a->rule[i].prefix_n;
            }
        }
    }
    *ret_owner_min = 0;
    for (unsigned k = 0; of_pages && a->rules_n != 0 && k < RIGHTS_N; k++) {
        if ((rights >> k & 1) != 0 && shortest[k] > *ret_owner_min) {
            *ret_owner_min = shortest[k];
        }
    }
    return access_lacks_range(a, rights, low, high);
}

unsigned access_lacks(const struct access *a, unsigned rights)
{
    for (unsigned i = 0; i < a->rules_n; i++) {
        rights &= ~(unsigned)a->rule[i].rights;
    }
    return a->rules_n == 0 ? 0 : rights;
}

bool access_has_audit(const struct access *a)
{
    return a->rules_n != 0 && access_lacks(a, ACCESS_AUDIT) == 0;
}
