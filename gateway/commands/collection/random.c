// SPDX-License-Identifier: Apache-2.0
/* Random elements: HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. Ranks make every draw exactly
 * uniform. */

#include "gateway/commands/collection/support.h"

/* A negative count asks for a reply of any length from a key of any size. */
enum { REPEATS_MAX = 1000 * 1000 };

static uint64_t draw(struct call *c, uint64_t below)
{
    return prng_below(&c->session->engine->prng, below);
}

/* Lists n different ranks as arrivals, in rising order. Most ranks are not taken, so few rounds of
 * drawing again make up for those that came twice. */
static void draw_ranks(struct call *c, uint64_t count, uint64_t n, struct elements *list)
{
    while (list->n < n && !list->memory->failed) {
        size_t kept = 0;

        while (list->n < n) {
            if (!elements_add(list, &(struct element){.arrival = draw(c, count)})) {
                return;
            }
        }
        elements_sort(list, by_arrival, false);
        for (size_t i = 0; i < list->n; i++) {
            if (kept == 0 || list->at[i].arrival != list->at[kept - 1].arrival) {
                list->at[kept++] = list->at[i];
            }
        }
        list->n = kept;
    }
}

/* Many draws touch most pages. */
static void expect_draws(const struct collection *s, uint64_t n)
{
    if (n > 1 && n >= collection_count(s) / ENTRIES_PER_LOOKUP) {
        collection_prefetch(s, 0, collection_count(s));
    }
}

void sample(struct call *c, const struct collection *s, uint64_t n, struct elements *list)
{
    uint64_t count = collection_count(s);
    size_t kept = 0;

    if ((n >= count / 4 && n > 1) || s->hidden_until_ms != 0) {
        elements_add_all(list, s);
        for (size_t i = 0; i < list->n; i++) {
            if (draw(c, list->n - i) < n - kept) {
                list->at[kept++] = list->at[i];
            }
        }
    } else if (count > 0) {
        draw_ranks(c, count, n, list);
        expect_draws(s, n);
        while (kept < list->n && collection_at(s, list->at[kept].arrival, &list->at[kept])) {
            kept++;
        }
    }
    list->n = kept;
}

/* A hidden field passes its turn on to the next one. */
static void reply_one(struct call *c, const struct collection *s, enum shape shape)
{
    const uint64_t count = collection_count(s), first = count == 0 ? 0 : draw(c, count);
    struct element e;

    for (uint64_t i = 0; i < count && collection_at(s, (first + i) % count, &e); i++) {
        if (!field_is_due(&e, s->hidden_until_ms)) {
            reply_element(c, s->kind, &e, shape);
            return;
        }
    }
    reply_null(&c->reply);
}

static void reply_repeats(struct call *c, const struct collection *s, uint64_t n, enum shape shape)
{
    if (n > REPEATS_MAX) {
        reply_error(&c->reply, "ERR value is out of range, a negative count is at least -%d",
                    REPEATS_MAX);
        call_note_limit(c);
        return;
    }
    expect_draws(s, n);
    reply_elements_head(c, n, shape);
    for (uint64_t i = 0; i < n && !call_has_failed(c); i++) {
        reply_one(c, s, shape);
    }
}

static bool read_arguments(struct call *c, const char *option, int64_t *ret_count)
{
    if (option == NULL && c->argc > 3) {
        return refuse_syntax(c);
    }
    if (!call_integer(c, c->argv[2], ret_count)) {
        return false;
    }
    if (*ret_count == INT64_MIN) {
        return refuse(c, "value is out of range, value must between -9223372036854775807 and "
                         "9223372036854775807");
    }
    if (c->argc > 4 || (c->argc == 4 && !word_is(c->argv[3], option))) {
        return refuse_syntax(c);
    }
    return c->argc == 3 || (*ret_count >= -(INT64_MAX / 2) && *ret_count <= INT64_MAX / 2) ||
           refuse(c, "value is out of range");
}

void cmd_random_elements(struct call *c)
{
    static const char *const options[] = {[EXTRA_VALUE] = "withvalues",
                                          [EXTRA_SCORE] = "withscores"};
    const enum avo_kind kind = family_kind(c);
    const char *option = options[data_types[kind].extra];
    enum shape shape = c->argc == 4 ? PAIRS : NAMES;
    struct elements list = no_elements(c);
    struct collection s;
    int64_t count = 0;

    if ((c->argc > 2 && !read_arguments(c, option, &count)) || !open_collection(c, 1, kind, &s)) {
        return;
    }
    if (c->argc == 2) {
        reply_one(c, &s, NAMES);
    } else if (count < 0) {
        reply_repeats(c, &s, collection_count_visible(&s) == 0 ? 0 : (uint64_t)-count, shape);
    } else {
        sample(c, &s, (uint64_t)count, &list);
        reply_elements_head(c, list.n, shape);
        reply_each(c, kind, &list, shape);
        elements_fini(&list);
    }
}
