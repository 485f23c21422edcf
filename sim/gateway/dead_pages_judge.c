// SPDX-License-Identifier: Apache-2.0
/* Judges the pages that the first replica holds, and the replies of readers. */
#include "common/check.h"
#include "gateway/resp/word.h"
#include "sim/gateway/dead_pages_internal.h"
#include "trusted/store/store.h"
#include "trusted/wire/page_keys.h"
#include "trusted/wire/value_head.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

void play_fail(struct play *p, const char *format, ...)
{
    va_list arguments;

    if (!has_failed(p)) {
        p->result->verdict = VERDICT_WRONG;
        va_start(arguments, format);
        (void)vsnprintf(p->result->why, sizeof(p->result->why), format, arguments);
        va_end(arguments);
    }
}

/* Takes the next element's number off some bytes. 0: there is none. */
static uint32_t next_stamp(struct bytes *rest)
{
    for (; rest->n >= STAMP_LEN; rest->p++, rest->n--) {
        uint32_t number = 0;
        size_t i = 1;

        for (; rest->p[0] == '<' && i < STAMP_LEN - 1 && isdigit(rest->p[i]); i++) {
            number = 10 * number + (uint32_t)(rest->p[i] - '0');
        }
        if (i == STAMP_LEN - 1 && rest->p[i] == '>') {
            *rest = (struct bytes){rest->p + STAMP_LEN, rest->n - STAMP_LEN};
            return number % ELEMENTS_MAX;
        }
    }
    return 0;
}

static void forbid_removed_elements(struct play *p, struct bytes page, bool)
{
    for (uint32_t stamp; (stamp = next_stamp(&page)) != 0;) {
        if (p->removed_at[stamp] != 0) {
            play_fail(p, "a page holds element %u, which was removed before", stamp);
        }
    }
}

/* A commit that drops many pages beside a reader writes the object under a new id (OBJ-14). */
static void note_id(struct play *p, uint64_t id)
{
    for (size_t i = 0; i < p->ids_n; i++) {
        if (p->ids[i] == id) {
            return;
        }
    }
    CHECK(p->ids_n + 1 < IDS_MAX);
    p->ids[p->ids_n++] = id;
    if (!p->expects_new_id) {
        play_allow_old_id(p);
    }
    p->expects_new_id = false;
}

/* The bytes of all pages. `inspect` may be NULL, and gets those of the object's present key. */
static uint64_t walk_pages(struct play *p,
                           void (*inspect)(struct play *p, struct bytes page, bool is_headed))
{
    uint8_t low[KEY_SPACE_HEAD_LEN], high[KEY_SPACE_HEAD_LEN];
    struct store_walk w;
    uint64_t bytes = 0;

    for (uint32_t group = 0; group < run_groups(p->run); group++) {
        struct store *store = p->run->ops->store(p->run, 0, group);

        store_walk_begin(key_space_join(KEY_SPACE_PAGES, (struct bytes){0}, low),
                         key_space_join(KEY_SPACE_PAGES + 1, (struct bytes){0}, high), false, &w);
        while (store_walk_next(store, &w) == OK) {
            bytes += w.entry.value_len;
            note_id(p, owned_key_id(w.key));
            if (inspect != NULL && !w.entry.tombstone &&
                bytes_equal(key_space_user_key(w.key), word_of(p->key))) {
                CHECK(store_walk_read(store, &w, (struct mbytes){p->room, sizeof(p->room)}) == OK);
                inspect(p, (struct bytes){p->room, w.entry.value_len}, w.entry.headed);
            }
        }
    }
    return bytes;
}

uint64_t play_object_bound(const struct play *p)
{
    return (p->live_n * p->stored_bytes + SLACK_BYTES) * 3 / 2;
}

void play_check_memory(struct play *p, uint64_t slack)
{
    const uint64_t bytes = walk_pages(p, NULL);
    uint64_t allowed = play_object_bound(p) + slack;

    for (size_t i = 0; i < p->allowances_n; i++) {
        allowed += p->allowances[i].until_ns > p->run->world.now_ns ? p->allowances[i].bytes : 0;
    }
    if (bytes > allowed) {
        play_fail(p, "pages take %u KiB for %u KiB of elements, and may take %u KiB",
                  (unsigned)(bytes >> 10), (unsigned)(p->live_n * p->stored_bytes >> 10),
                  (unsigned)(allowed >> 10));
    }
}

struct allowance *play_allow_reader(struct play *p)
{
    const uint64_t bytes = lesser(walk_pages(p, NULL) + COMMIT_BYTES, play_object_bound(p));

    p->allowances[p->allowances_n] = (struct allowance){bytes, UINT64_MAX, true};
    return &p->allowances[p->allowances_n++];
}

void play_allow_old_id(struct play *p)
{
    const uint64_t until_ns = p->run->world.now_ns + FREED_WITHIN_MS * UINT64_C(1000000);

    for (struct allowance *a = p->allowances; a < p->allowances + p->allowances_n; a++) {
        a->bytes += a->is_of_key ? play_object_bound(p) : 0;
        a->is_of_key = false;
    }
    p->allowances[p->allowances_n++] = (struct allowance){play_object_bound(p), until_ns, false};
}

void play_check_reply(struct play *p, const struct reader_state *r, struct bytes reply)
{
    uint32_t n = 0, newest = 0, first_removal = UINT32_MAX;

    for (uint32_t stamp; (stamp = next_stamp(&reply)) != 0; n++) {
        newest = stamp > newest ? stamp : newest;
        if (p->removed_at[stamp] != 0 && p->removed_at[stamp] < first_removal) {
            first_removal = p->removed_at[stamp];
        }
    }
    if (n < r->fewest_n || n > p->full_n || newest > first_removal) {
        play_fail(p, "a reply with %u of %u elements is not of one instant", n, p->full_n);
    }
}

uint64_t play_page_bytes(struct play *p)
{
    return walk_pages(p, NULL);
}

void play_check_copy(struct play *p)
{
    (void)walk_pages(p, forbid_removed_elements);
}

/* This replica may have missed the end of the transaction that deleted a page. No client reads the
 * intent that it then keeps (TXN-1). */
static void forbid_readable_removed_elements(struct play *p, struct bytes page, bool is_headed)
{
    if (!is_headed || !value_is_intent(page.p)) {
        forbid_removed_elements(p, page, is_headed);
    }
}

void play_check_compacted(struct play *p)
{
    (void)walk_pages(p, forbid_readable_removed_elements);
}
