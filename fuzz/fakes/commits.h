// SPDX-License-Identifier: Apache-2.0
#ifndef FUZZ_FAKES_COMMITS_H
#define FUZZ_FAKES_COMMITS_H

/* Makes staged commits of a fuzzer's input. There are so few keys, tags and names that commits meet
 * each other, and that links find their parents (STG-60). */

#include "trusted/wire/commit_wire.h"

static inline struct bytes draw_key(struct reader *in)
{
    static const uint8_t keys[] = "abcdefgh";

    return (struct bytes){keys + get_u8(in) % 8, 1};
}

static inline struct tag draw_tag(struct reader *in)
{
    const uint8_t choice = get_u8(in), ts = choice % 4;

    return ts == 0 ? (struct tag){0} : (struct tag){.ts = ts, .writer = 2, .rmwc = choice / 64U};
}

static inline struct write_name draw_name(struct reader *in, uint64_t end_ms)
{
    const uint8_t choice = get_u8(in);

    if (choice % 4 == 0) {
        return (struct write_name){0};
    }
    return (struct write_name){
        .lane = choice % 4 * 2 + 1U, .end_ms = end_ms, .number = choice / 4 % 4};
}

static inline void put_item(struct reader *in, struct writer *to)
{
    enum { UPDATES = COMMIT_WRITES | COMMIT_IF_VERSION };
    static const uint8_t flags[] = {COMMIT_WRITES,
                                    COMMIT_WRITES | COMMIT_IF_ABSENT,
                                    UPDATES,
                                    COMMIT_IF_ABSENT,
                                    COMMIT_WRITES | COMMIT_DELETES,
                                    UPDATES | COMMIT_DELETES,
                                    UPDATES | COMMIT_IF_ABSENT,
                                    UPDATES | COMMIT_SETS_TTL,
                                    UPDATES | COMMIT_KEEPS_TTL | COMMIT_CHECKS_TTL,
                                    UPDATES | COMMIT_IS_PATCH};
    static const uint8_t copy_of_first_byte[] = {1, 0, 0, 0, 0, 0, 1, 0};
    struct commit_item m = {.flags = flags[get_u8(in) % sizeof(flags)]};

    m.base = draw_tag(in);
    m.key = draw_key(in);
    m.ttl_ms = commit_item_has(&m, COMMIT_SETS_TTL) ? 20 : 0;
    m.left_ms = commit_item_has(&m, COMMIT_CHECKS_TTL) ? 20 : 0;
    if (commit_item_has(&m, COMMIT_IS_PATCH)) {
        m.value = (struct bytes){copy_of_first_byte, sizeof(copy_of_first_byte)};
    } else if (commit_item_has(&m, COMMIT_WRITES) && !commit_item_has(&m, COMMIT_DELETES)) {
        m.value = draw_key(in);
    }
    commit_item_put_head(to, &m);
    put_bytes(to, m.value);
}

/* Half of the commits are links. */
static inline void put_items(struct reader *in, uint64_t end_ms, struct writer *to)
{
    const uint8_t choice = get_u8(in), ancestors_n = choice < 128 ? 0 : choice / 64 - 1;

    if (ancestors_n != 0) {
        put_u8(to, 0);
        put_u8(to, ancestors_n);
    }
    for (uint8_t i = 0; i < ancestors_n; i++) {
        const struct write_name name = draw_name(in, end_ms);

        commit_name_put(to, &name);
    }
    for (uint32_t n = 1 + choice % 4U; n > 0; n--) {
        put_item(in, to);
    }
}

#endif
