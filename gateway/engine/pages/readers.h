// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_READERS_H
#define GATEWAY_ENGINE_PAGES_READERS_H

/*
 * OBJ-17: the lease of an object's readers lists them, so that writers retain only
 * the pages that a reader can reach, and the sweep frees those as soon as it has finished.
 *
 * The list has a logical clock, which ticks when a reader joins, and when it has read its root for
 * the last time. A writing gateway notes from which serial number on its pages were born at which
 * time. A reader reaches only pages that were born before it had its root.
 *
 *   lease   clock u64 | readers u8 | births u8 | each reader: joined u64 | rooted u64 | left_ms u32
 *           | each birth: first serial u64 | time u64
 *   marker  of retained pages: oldest u64 | newest u64 | each page: serial u64
 *           Only readers that have joined from `oldest` to `newest` can reach these pages.
 *
 * Any other value of a lease, such as an empty one that release 0.4 has stored, stands for an
 * anonymous reader, which reaches every page.
 */

#include "common/bytes.h"

enum {
    READERS_MAX = 32,
    READERS_BIRTHS_MAX = 16,
    READERS_BYTES_MAX = 10 + 20 * READERS_MAX + 16 * READERS_BIRTHS_MAX,
    RETAINED_HEAD_LEN = 16,
    RETAINED_PAGES_MAX = 120, /* in one marker */
    READER_ANONYMOUS = 0,     /* in the place of `joined` */
};

struct readers {
    uint64_t clock;
    size_t n, births_n;
    struct listed_reader {
        uint64_t joined;
        uint64_t rooted;  /* UINT64_MAX: it may still read a newer root. */
        uint32_t left_ms; /* The longest of these is the lease's time to live. */
    } at[READERS_MAX];    /* in the order in which they have joined */
    struct page_birth {
        uint64_t first_serial, time;
    } births[READERS_BIRTHS_MAX];
};

void readers_decode(struct bytes value, struct readers *ret);
struct bytes readers_encode(const struct readers *r, uint8_t to[static READERS_BYTES_MAX]);

/* ---- for readers ---- */

/* Drops those that have not renewed their entry, given what the lease has left to live. */
void readers_age(struct readers *r, uint64_t left_ms);
/* The time to live that the lease needs; 0 without a reader. */
uint32_t readers_ttl_ms(const struct readers *r);
/* NULL: it is not listed. */
struct listed_reader *readers_find(struct readers *r, uint64_t joined);
/* Its `left_ms` is still to be set. A full list makes it anonymous. */
struct listed_reader *readers_join(struct readers *r, uint64_t random);
void readers_remove(struct readers *r, struct listed_reader *reader);

/* ---- for writers and the sweep ---- */

/* Notes that this gateway's pages from this one on are born now. False: that changes nothing. */
bool readers_note_birth(struct readers *r, uint64_t first_serial);
/* The oldest reader that can reach the page, or NULL. */
const struct listed_reader *readers_reaching(const struct readers *r, uint64_t serial);
/* Whether a reader can reach the pages of a marker with this value. */
bool readers_need(const struct readers *r, struct bytes marker);

#endif
