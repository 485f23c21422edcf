// SPDX-License-Identifier: Apache-2.0
/* Searches the store for pages through a gateway, to see that none are left at the end of a run. */
#include "sim/gateway/proxy_internal.h"
#include "sim/run.h"

static void on_page(struct scan *s, const struct scan_entry *entry)
{
    (void)entry;
    ((struct page_search *)s)->has_found = true;
}

static void on_search_ended(struct scan *s, enum avo_status status)
{
    struct page_search *search = (struct page_search *)s;

    search->is_running = false;
    search->is_empty = status == AVO_NOT_FOUND && !search->has_found;
}

bool proxy_sees_no_pages(struct proxy *p)
{
    struct page_search *s = &p->pages;
    const struct bytes end = key_spaces_end();

    if (!s->is_running && !s->is_empty) {
        *s = (struct page_search){.scan = {.options = {.start = s->start,
                                                       .start_len = sizeof(s->start),
                                                       .end = end.p,
                                                       .end_len = end.n,
                                                       .limit = 1},
                                           .found = on_page,
                                           .done = on_search_ended},
                                  .is_running = true};
        (void)key_space_join(KEY_SPACE_PAGES, (struct bytes){0}, s->start);
        proxy_read_clock(p, p->run->world.now_ns);
        scan_start(&s->scan, &p->engine, &p->user.user);
        proxy_wake_at(p, 0);
    }
    return s->is_empty;
}
