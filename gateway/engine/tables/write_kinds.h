// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_TABLES_WRITE_KINDS_H
#define GATEWAY_ENGINE_TABLES_WRITE_KINDS_H

/* GW-77: what a command does to its keys, as far as that decides which writes it can undo. */

#include "gateway/engine/call.h"

enum write_effect {
    WRITE_ALTERS,   /* Any later write may be undone by it, but it undoes none by coming later. */
    WRITE_REPLACES, /* Nothing is left of what was there. */
    WRITE_ADDS,     /* Its order among the other changes does not matter much. */
    WRITE_FLUSHES,  /* It replaces whole databases. */
    WRITE_NESTS,    /* The commands that it runs count in its place. */
};

/* Where a command names the elements that it has its effect on. */
enum write_elements {
    ELEMENTS_NONE,
    ELEMENTS_LISTED, /* all arguments behind the key */
    ELEMENTS_PAIRED, /* each before its value */
    ELEMENTS_SCORED, /* each behind a number */
    ELEMENTS_EXPIRY, /* The time to live counts as an element. */
};

/* Fills the engine's `write_kinds`. */
void write_kinds_init(struct engine *e);

static inline struct write_kind write_kind_of(const struct call *c)
{
    const struct engine *e = c->session->engine;

    return e->write_kinds[c->row - e->table.rows];
}

/* Whether a command that has its reply has written, or has made sure that something is absent. */
bool write_has_counted(const struct call *c);

enum { WRITE_ELEMENTS_MAX = 16 };
/* Returns how many of its last elements it has put into `ret`. */
size_t write_list_elements(const struct call *c, struct bytes ret[static WRITE_ELEMENTS_MAX]);

#endif
