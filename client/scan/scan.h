// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_SCAN_SCAN_H
#define CLIENT_SCAN_SCAN_H

/* Inside of struct avo_scan. */

#include "client/calls.h"
#include "client/scan/cursor.h"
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
    bool was_empty;    /* The last page had no key. */
    bool has_begun;    /* It has had a page. */
    bool asked;        /* a page is under way */
    bool is_prefetch;  /* and nobody waits for it yet */
    bool spans_shards; /* It reads all shards of its group (SCAN-13). */
    uint32_t shard, group, pages_n;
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
    uint32_t parts_n;    /* of the cluster, when the streams were opened */
    uint32_t drawn_part; /* the only part that has a stream, plus 1; or 0 */
    bool is_random;      /* SCAN-14 */
    bool is_by_group;    /* There is a stream for each group, and not for each part. */
    bool is_by_part;     /* That is no longer allowed. */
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

static inline struct bytes scan_low(const struct avo_scan *s)
{
    return (struct bytes){.p = s->low, .n = s->low_n};
}

static inline struct bytes scan_high(const struct avo_scan *s)
{
    return (struct bytes){.p = s->high, .n = s->high_n};
}

static inline struct cursor_scan scan_cursor_terms(const struct avo_scan *s)
{
    return (struct cursor_scan){.cluster = s->client->profile.cluster,
                                .low = scan_low(s),
                                .high = scan_high(s),
                                .down = s->down};
}

/* ---- scan_options.c ---- */

/* Sets the client's last error, and returns AVO_USAGE. */
enum avo_status scan_refuse(struct avo_client *c, const char *why);
enum avo_status scan_take_options(struct avo_scan *s, const struct avo_scan_options *o);

/* ---- scan.c ---- */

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
