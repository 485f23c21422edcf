// SPDX-License-Identifier: Apache-2.0
/* Turns the options of a scan into its range and its starting point. */
#include "client/scan/scan.h"
#include "trusted/wire/key_space.h"

#include <stdcountof.h>
#include <stdio.h>

static bool take_bound(struct bytes b, uint8_t *to, uint16_t *n)
{
    if (b.n > KEY_MAX) {
        return false;
    }
    if (b.n != 0) {
        memcpy(to, b.p, b.n);
    }
    *n = (uint16_t)b.n;
    return true;
}

/* Keys that begin with the prefix: [prefix, the first key above all of them). */
static void narrow_to_prefix(struct avo_scan *s, struct bytes prefix)
{
    uint8_t end[KEY_MAX];
    size_t n = prefix.n;

    if (bytes_compare(prefix, scan_low(s)) > 0) {
        memcpy(s->low, prefix.p, prefix.n);
        s->low_n = (uint16_t)prefix.n;
    }
    memcpy(end, prefix.p, prefix.n);
    while (n > 0 && end[n - 1] == 0xff) {
        n--;
    }
    if (n > 0) {
        end[n - 1]++;
        if (s->high_n == 0 || bytes_compare((struct bytes){end, n}, scan_high(s)) < 0) {
            memcpy(s->high, end, n);
            s->high_n = (uint16_t)n;
        }
    }
}

enum avo_status scan_refuse(struct avo_client *c, const char *why)
{
    (void)snprintf(c->last_error, sizeof(c->last_error), "scan: %s", why);
    return AVO_USAGE;
}

static enum avo_status take_range(struct avo_scan *s, const struct avo_scan_options *o)
{
    struct bytes prefix = {.p = o->prefix, .n = o->prefix_len};

    if ((o->start == NULL && o->start_len > 0) || (o->end == NULL && o->end_len > 0) ||
        (o->prefix == NULL && o->prefix_len > 0)) {
        return scan_refuse(s->client, "a NULL pointer with a length");
    }
    if (!take_bound((struct bytes){o->start, o->start_len}, s->low, &s->low_n) ||
        !take_bound((struct bytes){o->end, o->end_len}, s->high, &s->high_n) ||
        prefix.n > KEY_MAX) {
        size_t n = o->start_len > o->end_len ? o->start_len : o->end_len;

        (void)snprintf(s->client->last_error, sizeof(s->client->last_error),
                       "scan: a bound or prefix has %zu bytes, and a key at most %d",
                       n > prefix.n ? n : prefix.n, KEY_MAX);
        return AVO_USAGE;
    }
    if (s->high_n != 0 && bytes_compare(scan_low(s), scan_high(s)) > 0) {
        return scan_refuse(s->client, "the start lies after the end");
    }
    if (prefix.n != 0) {
        narrow_to_prefix(s, prefix);
    }
    s->nothing = s->high_n != 0 && bytes_compare(scan_low(s), scan_high(s)) >= 0;
    return AVO_OK;
}

enum avo_status scan_take_options(struct avo_scan *s, const struct avo_scan_options *o)
{
    struct cursor_scan k;
    enum avo_status status;
    enum err err = OK;
    size_t n;

    for (size_t i = 0; i < countof(o->reserved); i++) {
        if (o->reserved[i] != 0) {
            return scan_refuse(s->client, "a reserved option is not zero; start from all zeroes");
        }
    }
    if (o->flags >= 2 * AVO_SCAN_ANY_KIND) {
        return scan_refuse(s->client, "an unknown flag");
    }
    s->down = (o->flags & AVO_SCAN_REVERSE) != 0;
    s->values = (o->flags & AVO_SCAN_VALUES) != 0;
    s->ttls = (o->flags & AVO_SCAN_TTL) != 0;
    s->any_kind = (o->flags & AVO_SCAN_ANY_KIND) != 0;
    s->left = o->limit == 0 ? UINT64_MAX : o->limit;
    status = take_range(s, o);
    s->spaces = key_space_of(scan_low(s)) != 0; /* KND-5 */
    if (status != AVO_OK || o->cursor == NULL || o->cursor[0] == '\0') {
        return status;
    }
    k = scan_cursor_terms(s);
    err = cursor_read(&k, o->cursor, s->last, &n);
    if (err == ERR_MISMATCH) {
        return scan_refuse(s->client, "the cursor is of another cluster, range or direction");
    }
    if (err != OK) {
        return scan_refuse(s->client, "this is no cursor; take one that a scan has returned");
    }
    s->last_n = (uint16_t)n;
    return AVO_OK;
}
