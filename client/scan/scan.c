// SPDX-License-Identifier: Apache-2.0
#include "client/scan/scan.h"

#include "client/embed.h"
#include "client/status.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/wire/key_space.h"

#include <stdio.h>
#include <stdlib.h>

/*
 * Every part (of a shard, of a group of slots) holds its own keys in order, at its own nodes: the
 * scan asks each for pages and always hands out the first key of all. One page per part is being
 * read, one more is under way. With a limit each part is first asked for its share. SCAN-7.
 * The first pages come from whole groups instead, which saves most requests (SCAN-13).
 */

enum {
    PREFETCH_ABOVE = 2 * BATCH_KEYS_MAX, /* keys that are still wanted */
    SPANNING_PAGES_MAX = 4,              /* Full pages of each shard are cheaper for a long scan. */
    PREFETCH_LATE_MS = 100,              /* beyond the two round trips of a page */
};

static const uint64_t WITHOUT_PACKETS = 0; /* in place of a time until which to wait */

/* ---- pages ---- */

static void page_free(struct page *p)
{
    free(p->body);
    *p = (struct page){0};
}

static struct scan_ask question(const struct stream *t)
{
    const struct avo_scan *s = t->scan;
    struct bytes bound = {.p = t->bound, .n = t->bound_n};
    uint64_t wanted = t->share < s->left ? t->share : s->left;

    return (struct scan_ask){
        .down = s->down,
        .values = s->values,
        .ttls = s->ttls,
        .versions = s->view != NULL,
        .spaces = s->spaces,
        .spans_shards = t->spans_shards,
        .from_random = s->is_random && !t->has_begun,
        .passes = s->view == NULL,
        .own = scan_view_ticket(s->view),
        .keys_max = (uint16_t)(wanted < BATCH_KEYS_MAX ? wanted : BATCH_KEYS_MAX),
        .bytes_max = BATCH_BYTES,
        .low = s->down ? scan_low(s) : bound,
        .high = s->down ? bound : scan_high(s),
    };
}

static void on_page(void *owner, uint32_t which, const struct core_completion *done);

static void ask(struct stream *t)
{
    uint8_t body[SCAN_ASK_MAX];
    struct avo_client *c = t->scan->client;
    struct scan_ask m = question(t);
    struct core_request q = {
        .op = CLIENT_SCAN,
        .needs_flush = t->scan->needs_flush,
        .yields = t->scan->yields,
        .timeout_ms = c->options.timeout_ms,
        .shard = t->shard,
        .group = t->group,
        .value = {body, scan_ask_encode(&m, false, (struct mbytes){body, sizeof(body)})},
    };

    t->pages_n++;
    t->status = client_call(c, &q, t->scan, on_page, (uint32_t)(t - t->scan->streams));
    t->asked = t->status == AVO_OK;
    t->is_prefetch = t->now.body != NULL;
    t->asked_ms = clock_now_ms();
}

/* Strictly in order and within what was asked; else the replica has gone mad. */
static bool page_makes_sense(const struct stream *t, const struct scan_page *m)
{
    struct scan_ask q = question(t);
    struct batch_list list = m->list;
    struct bytes from = {0};
    struct batch_item i;

    if (m->values != q.values || m->versions != q.versions ||
        (m->more && (bytes_compare(m->next, q.low) <= 0 ||
                     (q.high.n != 0 && bytes_compare(m->next, q.high) >= 0)))) {
        return false;
    }
    while (batch_list_next(&list, &i)) {
        /* Ordered keys are in the range if the first and the last one are. */
        bool in = (from.n != 0 && list.rest.rest.n != 0) ||
                  (bytes_compare(i.key, q.low) >= 0 &&
                   (q.high.n == 0 || bytes_compare(i.key, q.high) < 0));
        int c = from.n == 0 ? 1 : bytes_compare(i.key, from);

        if (!in || (from.n != 0 && (q.down ? c >= 0 : c <= 0))) {
            return false;
        }
        from = i.key;
    }
    return true;
}

static bool may_ask(const struct stream *t)
{
    return !t->spans_shards || t->pages_n < SPANNING_PAGES_MAX;
}

/* Takes the next item of the page, or the page ahead, or asks for one. */
static void advance(struct stream *t)
{
    while (!t->has_item && !t->ended) {
        if (t->now.body == NULL) {
            if (t->ahead.body == NULL) {
                if (!t->asked && !may_ask(t)) {
                    t->scan->is_by_part = true;
                } else if (!t->asked && t->status == AVO_OK) {
                    /* A part that has used up its share may have all the other keys, too. */
                    t->share = t->share == 0 ? t->scan->left : t->share;
                    ask(t);
                }
                return;
            }
            t->now = t->ahead;
            t->ahead = (struct page){0};
        }
        if (!t->asked && t->ahead.body == NULL && t->now.m.more && t->share > 0 &&
            t->scan->left > PREFETCH_ABOVE && may_ask(t)) {
            ask(t);
        }
        t->has_item = batch_list_next(&t->now.m.list, &t->item);
        if (!t->has_item) {
            t->ended = !t->now.m.more;
            page_free(&t->now);
        }
    }
}

static void take_page(struct stream *t, struct bytes body)
{
    struct page p = {.body = malloc(body.n), .asked_ms = t->asked_ms};

    if (p.body == NULL) {
        t->status = AVO_NO_MEMORY;
        return;
    }
    memcpy(p.body, body.p, body.n);
    if (scan_page_decode((struct bytes){p.body, body.n}, false, &p.m) != OK ||
        !page_makes_sense(t, &p.m)) {
        t->status = AVO_UNAVAILABLE;
        page_free(&p);
        return;
    }
    t->share -= p.m.list.n < t->share ? p.m.list.n : t->share;
    t->bound_n = (uint16_t)p.m.next.n;
    if (p.m.more) {
        memcpy(t->bound, p.m.next.p, p.m.next.n);
    }
    if (!t->scan->is_random) {
        scan_view_page(t->scan->view, (uint32_t)(t - t->scan->streams), &p.m);
    }
    t->has_begun = true;
    t->was_empty = p.m.list.n == 0;
    t->ahead = p;
}

static void on_page(void *owner, uint32_t which, const struct core_completion *done)
{
    struct avo_scan *s = owner;
    struct stream *t = &s->streams[which];

    t->asked = false;
    t->status = status_of(done->status);
    s->lacks |= done->lacks;
    s->is_by_part |= t->spans_shards && done->status == SCAN_BY_SHARD;
    /* No packet moves while the application is busy elsewhere. A prefetch that has waited through
     * that may have timed out, and it is unknown from when its times to live count. */
    if (t->is_prefetch && (s->ttls || t->status != AVO_OK) &&
        clock_now_ms() - t->asked_ms >
            PREFETCH_LATE_MS + 2 * core_round_trip_ns(s->client->core) / 1000000) {
        t->status = AVO_OK;
    } else if (t->status == AVO_OK) {
        take_page(t, done->value);
    }
    s->ready = true;
}

/* ---- open ---- */

/* How many of the keys that are still wanted a stream is asked for. */
static uint64_t share_of(const struct avo_scan *s)
{
    const struct partitioning parts = core_partitioning(s->client->core);

    if (s->left > UINT32_MAX) {
        return s->left;
    }
    return scan_share(s->left, s->is_by_group ? parts.groups_n : partitioning_least_parts(&parts));
}

/* Returns false if no part has this number. */
static bool address_stream(struct stream *t, uint32_t i)
{
    struct core *core = t->scan->client->core;
    const struct partitioning parts = core_partitioning(core);

    if (!t->scan->is_by_group) {
        return core_part(core, t->scan->drawn_part != 0 ? t->scan->drawn_part - 1 : i, &t->shard,
                         &t->group);
    }
    t->group = i;
    t->shard = core_lead_shard(core, i, core_lead_turn(core, 0));
    t->spans_shards = partitioning_shards_of(&parts, i).n > 1;
    return true;
}

/* Behind the last key that was handed out, or at the beginning. */
static void place_streams(struct avo_scan *s)
{
    struct bytes bound = s->down ? scan_high(s) : scan_low(s);
    uint8_t after[BOUND_MAX];
    uint64_t share = share_of(s);

    if (s->last_n != 0) {
        memcpy(after, s->last, s->last_n);
        after[s->last_n] = 0; /* the first key above it */
        bound = (struct bytes){after, s->last_n + (s->down ? 0U : 1U)};
    }
    for (uint32_t i = 0; i < s->streams_n; i++) {
        s->streams[i] = (struct stream){.scan = s, .share = share, .bound_n = (uint16_t)bound.n};
        if (bound.n != 0) {
            memcpy(s->streams[i].bound, bound.p, bound.n);
        }
        /* Nothing lies beyond: the last key was the outermost of the range. */
        s->streams[i].ended =
            s->nothing || !address_stream(&s->streams[i], i) ||
            (s->last_n != 0 &&
             (s->down ? bytes_compare(scan_low(s), bound) >= 0
                      : s->high_n != 0 && bytes_compare(bound, scan_high(s)) >= 0));
    }
}

static void free_streams(struct avo_scan *s)
{
    if (s->client != NULL) {
        client_calls_forget(s->client, s);
    }
    for (uint32_t i = 0; s->streams != NULL && i < s->streams_n; i++) {
        page_free(&s->streams[i].now);
        page_free(&s->streams[i].ahead);
    }
    free(s->streams);
    s->streams = NULL;
}

static bool open_streams(struct avo_scan *s)
{
    const struct core *core = s->client->core;

    /* A view keeps a record of each part, and only a key's own shard can tell its time to live. */
    s->is_by_group = !s->is_by_part && s->view == NULL && !s->ttls && core_spans_shards(core);
    s->parts_n = core_parts(core);
    s->streams_n = s->is_by_group ? core_groups(core) : s->drawn_part != 0 ? 1 : s->parts_n;
    s->streams = calloc(s->streams_n, sizeof(*s->streams));
    if (s->streams == NULL) {
        return false;
    }
    place_streams(s);
    return true;
}

AVO_API enum avo_status avo_scan_open(struct avo_client *c, const struct avo_scan_options *options,
                                      struct avo_scan **ret_scan)
{
    static const struct avo_scan_options everything;
    struct avo_scan *s;
    enum avo_status status = client_admit(c, 0);

    CLEAR_OUT(ret_scan);
    if (status != AVO_OK) {
        return status;
    }
    if (ret_scan == NULL) {
        return scan_refuse(c, "ret_scan is NULL");
    }
    s = calloc(1, sizeof(*s));
    if (s == NULL) {
        return AVO_NO_MEMORY;
    }
    client_tie(c, &s->tie, &s->client);
    status = scan_take_options(s, options == NULL ? &everything : options);
    if (status == AVO_OK && options != NULL && (options->flags & AVO_SCAN_SNAPSHOT) != 0) {
        status = scan_view_snapshot(s);
    }
    if (status == AVO_OK && !open_streams(s)) {
        status = AVO_NO_MEMORY;
    }
    if (status != AVO_OK) {
        avo_scan_close(s);
        return status;
    }
    *ret_scan = s;
    return AVO_OK;
}

enum avo_status client_scan_start_at_random(struct avo_scan *s)
{
    struct avo_client *c = s->client;
    uint32_t part, shard, group;

    CHECK(s->left == 1 && !s->down);
    if (c->level < LEVEL_0_9) {
        return AVO_NOT_FOUND;
    }
    do { /* Not every number is that of a part. */
        part = (uint32_t)prng_below(&c->env.prng, core_parts(c->core));
    } while (!core_part(c->core, part, &shard, &group));
    s->drawn_part = part + 1;
    s->is_random = s->is_by_part = true;
    free_streams(s);
    return open_streams(s) ? AVO_OK : AVO_NO_MEMORY;
}

void client_scan_yield(struct avo_scan *s)
{
    s->yields = true;
}

void client_scan_read_flushed(struct avo_scan *s)
{
    s->needs_flush = true;
}

AVO_API void avo_scan_close(struct avo_scan *s)
{
    if (s != NULL) {
        scan_view_close(s->view);
        free_streams(s);
        if (s->client != NULL) {
            client_untie(&s->tie);
        }
        free(s);
    }
}

/* ---- next ---- */

/* Whether all streams that wait are among expired or deleted keys, and beyond this key already. */
static bool have_passed(const struct avo_scan *s, struct bytes key)
{
    for (uint32_t i = 0; i < s->streams_n; i++) {
        const struct stream *t = &s->streams[i];
        const int c = bytes_compare(key, (struct bytes){t->bound, t->bound_n});

        if (!t->ended && !t->has_item && !(t->asked && t->was_empty && (c >= 0) == s->down)) {
            return false;
        }
    }
    return true;
}

/* The stream whose key comes first. NULL: some have to be waited for, or have failed (*ret), or all
 * have ended (*ret is NOT_FOUND). */
static struct stream *first(struct avo_scan *s, enum avo_status *ret)
{
    struct stream *best = NULL;
    bool waits = false;

    *ret = AVO_NOT_FOUND;
    s->asked = false;
    for (uint32_t i = 0; i < s->streams_n; i++) {
        struct stream *t = &s->streams[i];
        int c;

        advance(t);
        if (t->ended) {
            continue;
        }
        if (!t->has_item) {
            waits = true;
            if (!t->asked) { /* said once; then it is asked again */
                *ret = t->status;
                t->status = AVO_OK;
            }
            s->asked = s->asked || t->asked;
            continue;
        }
        c = best == NULL ? -1 : bytes_compare(t->item.key, best->item.key);
        if (best == NULL || (s->down ? c > 0 : c < 0)) {
            best = t;
        }
    }
    if (waits && (best == NULL || s->view != NULL || !have_passed(s, best->item.key))) {
        *ret = *ret == AVO_NOT_FOUND ? AVO_BUSY : *ret;
        return NULL;
    }
    return best;
}

static enum avo_status failed(struct avo_scan *s, enum avo_status status)
{
    if (status == AVO_REFUSED && s->lacks != 0) {
        client_refuse_lacking(s->client, "scan", s->lacks);
        return status;
    }
    (void)snprintf(s->client->last_error, sizeof(s->client->last_error), "scan: %s",
                   client_status_text(s->client, status));
    return status;
}

/* Whether keys have moved, the groups have to be read shard by shard from now on, or the part that
 * was drawn has no key. */
static bool needs_new_streams(const struct avo_scan *s)
{
    return core_parts(s->client->core) != s->parts_n ||
           (s->is_by_group && (s->is_by_part || s->view != NULL)) ||
           (s->drawn_part != 0 && s->parts_n > 1 && s->streams[0].ended);
}

struct stream *scan_peek(struct avo_scan *s, uint64_t until_ns, enum avo_status *ret_status)
{
    do {
        struct stream *t;

        if (needs_new_streams(s)) {
            free_streams(s); /* Begin anew behind the last key. */
            s->drawn_part = 0;
            if (!open_streams(s)) {
                *ret_status = failed(s, AVO_NO_MEMORY);
                return NULL;
            }
        }
        s->ready = false;
        t = first(s, ret_status);
        if (t != NULL ||
            (*ret_status == AVO_NOT_FOUND && (s->drawn_part == 0 || s->parts_n == 1))) {
            s->last_asked_ms = t == NULL ? s->last_asked_ms : t->now.asked_ms;
            return t;
        }
        if (needs_new_streams(s)) {
            s->ready = true;
            continue;
        }
        if (*ret_status != AVO_BUSY || !s->asked) { /* or in_flight_max leaves no room for a page */
            (void)failed(s, *ret_status);
            return NULL;
        }
        if (until_ns != WITHOUT_PACKETS) {
            client_run(s->client, &s->ready, until_ns);
        }
    } while (s->ready);
    return NULL;
}

struct bytes client_scan_position(const struct avo_scan *s)
{
    struct bytes least = {0};

    for (uint32_t i = 0; i < s->streams_n; i++) {
        const struct stream *t = &s->streams[i];
        const struct bytes at = t->has_item ? t->item.key : (struct bytes){t->bound, t->bound_n};

        if (t->ended) {
            continue;
        }
        if (!t->has_item && (!t->was_empty || t->ahead.body != NULL)) {
            return (struct bytes){0};
        }
        least = least.n == 0 || bytes_compare(at, least) < 0 ? at : least;
    }
    return least;
}

static enum avo_status next_until(struct avo_scan *s, struct avo_entry *ret, uint64_t until_ns)
{
    enum avo_status status = AVO_NOT_FOUND;
    struct stream *t;

    if (s->view != NULL && !s->is_random) {
        return scan_view_next(s, ret, until_ns);
    }
    while (s->left != 0 && (t = scan_peek(s, until_ns, &status)) != NULL) {
        t->has_item = false; /* its bytes stay until the next call moves on */
        if (t->item.state != BATCH_TOMBSTONE) {
            scan_hand_out(s, &t->item, ret);
            return AVO_OK;
        }
    }
    return status;
}

AVO_API enum avo_status avo_scan_next(struct avo_scan *s, struct avo_entry *ret, int timeout_ms)
{
    CLEAR_OUT(ret);
    if (s == NULL || ret == NULL || s->client == NULL || client_is_dead(s->client)) {
        return AVO_USAGE;
    }
    return next_until(s, ret,
                      timeout_ms < 0 ? UINT64_MAX
                                     : clock_now_ns() + (uint64_t)timeout_ms * UINT64_C(1000000));
}

enum avo_status client_scan_take(struct avo_scan *s, struct avo_entry *ret)
{
    return s->client == nullptr ? AVO_USAGE : next_until(s, ret, WITHOUT_PACKETS);
}

AVO_API enum avo_status avo_scan_cursor(const struct avo_scan *s, char *to, size_t size)
{
    char text[CURSOR_TEXT_MAX];
    struct cursor_scan k;

    if (s == NULL || to == NULL || size == 0 || s->client == NULL) {
        return AVO_USAGE;
    }
    text[0] = '\0';
    if (s->last_n != 0) {
        k = scan_cursor_terms(s);
        cursor_write(&k, (struct bytes){s->last, s->last_n}, text);
    }
    if (strlen(text) >= size) {
        return AVO_TOO_BIG;
    }
    memcpy(to, text, strlen(text) + 1);
    return AVO_OK;
}
