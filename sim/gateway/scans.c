// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/scans.h"

#include "client/status.h"
#include "sim/grow.h"
#include "trusted/wire/batch_wire.h"
#include "trusted/wire/key_space.h"

/* The user word of a request is the address of its walk, with this bit. */
static const uint64_t SCAN_BIT = UINT64_C(1) << 62;

/* One group after the other gives up to `limit` keys, and the lowest of all are the result. */
struct walk {
    struct proxy_scans *all;
    struct scan *scan;
    bool is_asking;
    uint32_t group;
    size_t of_group_n, n, cap;
    struct scan_entry *entries;
    uint8_t low[BOUND_MAX];
    size_t low_n;
};

static struct bytes copy_of(struct bytes b)
{
    uint8_t *p = zeroed(b.n, 1);

    bytes_copy(p, b);
    return (struct bytes){p, b.n};
}

static int by_key(const void *a, const void *b)
{
    return bytes_compare(((const struct scan_entry *)a)->key, ((const struct scan_entry *)b)->key);
}

static void finish(struct walk *w, enum avo_status status)
{
    if (w->n > 0) {
        qsort(w->entries, w->n, sizeof(*w->entries), by_key);
    }
    for (size_t i = 0; i < w->n; i++) {
        if (status == AVO_NOT_FOUND && i < w->scan->options.limit) {
            scan_found(w->scan, &w->entries[i]);
        }
        free((void *)(uintptr_t)w->entries[i].key.p);
        free((void *)(uintptr_t)w->entries[i].value.p);
    }
    w->all->empty_passes +=
        status == AVO_NOT_FOUND && w->n == 0 && w->scan->options.start_len == KEY_SPACE_HEAD_LEN;
    scan_finish(w->scan, status);
    free(w->entries);
    free(w);
}

static void enter_group(struct walk *w, uint32_t group)
{
    w->group = group;
    w->of_group_n = 0;
    w->low_n = w->scan->options.start_len;
    memcpy(w->low, w->scan->options.start, w->low_n);
}

/* False: the client has no room for it now. */
static bool ask(struct walk *w)
{
    const struct avo_scan_options *o = &w->scan->options;
    const struct scan_ask ask = {.values = (o->flags & AVO_SCAN_VALUES) != 0,
                                 .spaces =
                                     key_space_of((struct bytes){o->start, o->start_len}) != 0,
                                 .keys_max = (uint16_t)(o->limit - w->of_group_n),
                                 .bytes_max = BATCH_BYTES,
                                 .low = {w->low, w->low_n},
                                 .high = {o->end, o->end_len}};
    uint8_t body[SCAN_ASK_MAX];
    const struct core_request q = {
        .op = CLIENT_SCAN,
        .value = {body, scan_ask_encode(&ask, false, (struct mbytes){body, sizeof(body)})},
        .group = w->group,
        .timeout_ms = w->scan->user->habits.timeout_ms,
        .user = (uintptr_t)w | SCAN_BIT};
    const enum err err = core_submit(w->all->core, *w->all->now_ns, &q);

    w->is_asking = err == OK;
    if (err != OK && err != ERR_BUSY) {
        finish(w, status_of(err));
    }
    return err != ERR_BUSY;
}

bool proxy_scans_serve(struct proxy_scans *all, struct user *u)
{
    struct scan *s;

    TAILQ_FOREACH (s, &u->scans, link) {
        struct walk *w = (struct walk *)s->handle;

        if (w == NULL) {
            w = zeroed(1, sizeof(*w));
            w->all = all;
            w->scan = s;
            s->handle = (struct avo_scan *)w;
            enter_group(w, 0);
        }
        if (!w->is_asking) {
            return ask(w);
        }
    }
    return false;
}

bool proxy_scans_take(const struct core_completion *done)
{
    struct walk *w = (struct walk *)(uintptr_t)(done->user & ~SCAN_BIT);
    struct scan_page page;
    struct batch_item item;

    if ((done->user & SCAN_BIT) == 0) {
        return false;
    }
    if (done->status != OK) {
        finish(w, status_of(done->status));
        return true;
    }
    CHECK(scan_page_decode(done->value, false, &page) == OK);
    for (; batch_list_next(&page.list, &item); w->of_group_n++) {
        w->entries = grow(w->entries, w->n, &w->cap, sizeof(*w->entries));
        w->entries[w->n++] = (struct scan_entry){.key = copy_of(item.key),
                                                 .value = copy_of(item.value),
                                                 .kind = (enum avo_kind)item.kind};
    }
    w->is_asking = false;
    if (page.more && w->of_group_n < w->scan->options.limit) {
        memcpy(w->low, page.next.p, page.next.n);
        w->low_n = page.next.n;
    } else if (w->group + 1 < w->all->groups_n) {
        enter_group(w, w->group + 1);
    } else {
        finish(w, AVO_NOT_FOUND);
    }
    return true;
}

void proxy_scans_close(struct user *u)
{
    for (struct scan *s; (s = TAILQ_FIRST(&u->scans)) != NULL;) {
        struct walk *w = (struct walk *)s->handle;

        s->handle = NULL;
        if (w != NULL) {
            finish(w, AVO_UNAVAILABLE);
        } else {
            scan_finish(s, AVO_UNAVAILABLE);
        }
    }
}
