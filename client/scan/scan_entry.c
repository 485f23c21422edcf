// SPDX-License-Identifier: Apache-2.0
/* The entry that a scan hands to the application, and what can be asked about it. */
#include "client/embed.h"
#include "client/scan/scan.h"

void scan_hand_out(struct avo_scan *s, const struct batch_item *item, struct avo_entry *ret)
{
    memcpy(s->last, item->key.p, item->key.n);
    s->last_n = (uint16_t)item->key.n;
    if (item->state == BATCH_TOMBSTONE) {
        return;
    }
    *ret = (struct avo_entry){.key = item->key.p,
                              .key_len = item->key.n,
                              .value = s->values ? "" : NULL,
                              .value_len = item->value.n};
    if (item->value.n != 0) {
        ret->value = item->value.p;
    }
    if (item->kind != 0 && !s->any_kind) { /* KND-4 */
        *ret = (struct avo_entry){.key = item->key.p, .key_len = item->key.n};
    }
    s->last_ttl_ms = item->ttl_ms;
    s->last_kind = item->kind;
    s->left--;
}

AVO_API uint64_t avo_scan_ttl_ms(const struct avo_scan *s)
{
    return s == NULL ? 0 : s->last_ttl_ms;
}

uint64_t client_scan_expires_ms(const struct avo_scan *s)
{
    return s->last_ttl_ms == 0 ? 0 : s->last_asked_ms + s->last_ttl_ms;
}

AVO_API enum avo_kind avo_scan_kind(const struct avo_scan *s)
{
    return s == NULL ? AVO_STRING : (enum avo_kind)s->last_kind;
}
