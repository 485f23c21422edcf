// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SCAN_SCAN_H
#define CLIENT_SCAN_SCAN_H

/* Inside of struct avo_scan. */

#include "client/calls.h"
#include "trusted/wire/batch_wire.h"

struct page {
    uint8_t *body; /* NULL: none */
    struct scan_page m;
    uint64_t asked_ms;
};

struct stream {
    struct avo_scan *scan;
    struct page now, ahead; /* `ahead` has arrived before it was needed */
    struct batch_item item; /* the next one of `now`, when `has_item` */
    bool has_item, ended;
    bool was_empty;   /* The last page had no key. */
    bool asked;       /* a page is under way */
    bool is_prefetch; /* and nobody waits for it yet */
    uint64_t asked_ms;
    uint64_t share;         /* keys that it is still expected to give */
    enum avo_status status; /* of the last page */
    uint16_t bound_n;
    uint8_t bound[BOUND_MAX]; /* from where the next page is asked: low, or high downwards */
};

struct avo_scan {
    struct avo_client *client; /* NULL: it was closed */
    struct client_tie tie;
    struct scan_view *view; /* of a transaction or a snapshot */
    struct stream *streams;
    uint32_t streams_n;
    bool down, values, ttls, any_kind, spaces, nothing, needs_flush, yields;
    uint8_t last_kind;
    uint64_t last_ttl_ms, last_asked_ms; /* of the last entry, and of its page */
    bool ready;                          /* a page has come, or is known not to come */
    bool asked;                          /* some stream waits for its page */
    uint8_t lacks;                       /* rights (access.h) for which a page was refused */
    uint64_t left;                       /* keys that are still wanted */
    uint8_t low[BOUND_MAX], high[BOUND_MAX], last[BOUND_MAX];
    uint16_t low_n, high_n, last_n; /* last: handed out last */
};

/* The stream whose item comes next. NULL: *ret_status is what avo_scan_next would say. */
struct stream *scan_peek(struct avo_scan *s, uint64_t until_ns, enum avo_status *ret_status);
/* The scan moves behind the item, which is written to *ret unless it is a tombstone. */
void scan_hand_out(struct avo_scan *s, const struct batch_item *item, struct avo_entry *ret);

/* ---- scan_view.c; a view may be NULL ---- */

enum avo_status scan_view_snapshot(struct avo_scan *s);
enum avo_status scan_view_next(struct avo_scan *s, struct avo_entry *ret, uint64_t until_ns);
uint64_t scan_view_ticket(const struct scan_view *v);
void scan_view_page(struct scan_view *v, uint32_t part, const struct scan_page *page);
void scan_view_close(struct scan_view *v);

#endif
