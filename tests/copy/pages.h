// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_COPY_PAGES_H
#define TESTS_COPY_PAGES_H

/* Carries the pages of a copy between the nodes of a world. */

#include "tests/abd/abd_world.h"
#include "trusted/copy/copy.h"

/* A page on its way. */
struct page {
    struct copy_question question;
    struct copy_page page;
};

static inline struct copy_member copy_member_of(const struct world *w, uint8_t node)
{
    const struct world_node *n = &w->nodes[node];

    return (struct copy_member){.heap = n->heap, .store = n->store, .abd = n->abd};
}

/* The voter answers the question. */
static inline enum err page_make(const struct world *w, struct page *p)
{
    const struct copy_member from = copy_member_of(w, p->question.peer);

    return copy_page_make(&from, &p->question.ask, &p->page);
}

/* The answer arrives. */
static inline void page_take(const struct world *w, struct copy *c, uint64_t now_ns, struct page *p)
{
    const struct peer_answer m = {
        .kind = PEER_PAGE, .last = p->page.last, .value = p->page.entries};

    copy_on_answer(c, now_ns, p->question.peer, p->question.ticket, &m);
    heap_free(w->nodes[p->question.peer].heap, p->page.block, p->page.block_n);
}

#endif
