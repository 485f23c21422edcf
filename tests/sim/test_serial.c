// SPDX-License-Identifier: Apache-2.0
/* The two checkers of transactions, against each other and against trying every order. */
#include "common/prng.h"
#include "sim/check/serial.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { TXNS = 5, STEPS = 3, KEYS = 2, ROUNDS = 6000 };

struct lists {
    int64_t of[KEYS][TXNS * STEPS];
    size_t n[KEYS];
};

struct sample {
    struct serial_txn txns[TXNS];
    struct serial_step steps[TXNS][STEPS];
    struct lists seen[TXNS][STEPS];
};

static bool execute(struct lists *l, const struct serial_step *s)
{
    if (s->kind == SERIAL_APPEND) {
        l->of[s->key][l->n[s->key]++] = s->number;
    } else if (s->kind == SERIAL_CLEAR) {
        l->n[s->key] = 0;
    }
    return s->kind != SERIAL_READ ||
           (s->list_n == l->n[s->key] &&
            memcmp(s->list, l->of[s->key], s->list_n * sizeof(int64_t)) == 0);
}

static bool has_order(const struct sample *h, unsigned taken, const struct lists *before)
{
    uint64_t first_return = LINEAR_NEVER;

    for (unsigned i = 0; i < TXNS; i++) {
        if ((taken >> i & 1) == 0 && h->txns[i].status == SERIAL_OK &&
            h->txns[i].ret < first_return) {
            first_return = h->txns[i].ret;
        }
    }
    for (unsigned i = 0; i < TXNS; i++) {
        const struct serial_txn *t = &h->txns[i];
        bool fits = (taken >> i & 1) == 0 && t->status != SERIAL_FAILED && t->call <= first_return;
        struct lists after = *before;

        for (size_t j = 0; fits && j < t->steps_n; j++) {
            fits = execute(&after, &t->steps[j]);
        }
        if (fits && has_order(h, taken | 1U << i, &after)) {
            return true;
        }
    }
    return first_return == LINEAR_NEVER;
}

/* A store without isolation: transactions interleave, and now and then a write is lost. */
static void draw(struct sample *h, struct prng *p, bool clears)
{
    struct lists now = {0};
    uint64_t i = 0;

    for (unsigned t = 0; t < TXNS; t++) {
        h->txns[t] = (struct serial_txn){.name = t, .call = t, .steps = h->steps[t]};
        h->txns[t].ret = t + prng_below(p, 8);
        h->txns[t].status = prng_chance(p, 1, 2) ? SERIAL_OK : (enum serial_status)prng_below(p, 3);
    }
    for (int64_t number = 0; number < 10; number++) {
        struct serial_txn *t;
        struct serial_step s = {.key = (uint32_t)prng_below(p, KEYS), .number = number};

        i = prng_chance(p, 1, 2) ? i : prng_below(p, TXNS);
        t = &h->txns[i];
        s.kind = (enum serial_kind)prng_below(p, clears ? 3 : 2);
        if (t->steps_n == STEPS || (s.kind == SERIAL_READ && t->status != SERIAL_OK && !clears)) {
            continue;
        }
        if (s.kind == SERIAL_READ) {
            h->seen[i][t->steps_n] = now;
            s.list = h->seen[i][t->steps_n].of[s.key];
            s.list_n = now.n[s.key];
        } else if (prng_chance(p, 9, 10)) {
            (void)execute(&now, &s);
        }
        h->steps[i][t->steps_n++] = s;
    }
}

static enum linear_verdict by_graph(const struct sample *h)
{
    struct serial_lists *lists = serial_lists_new();
    char why[SERIAL_WHY_MAX];
    enum linear_verdict verdict;

    serial_lists_add_key(lists, "x");
    serial_lists_add_key(lists, "y");
    for (size_t i = 0; i < TXNS; i++) {
        serial_lists_add(lists, &h->txns[i]);
    }
    verdict = serial_lists_check(lists, why);
    serial_lists_free(lists);
    return verdict;
}

static void checkers_agree_with_trying_every_order(void **state)
{
    struct prng prng = {.state = 1};
    size_t good_n = 0;

    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        bool clears = round % 2 == 0;
        enum linear_verdict truth;
        struct sample h;
        uint64_t stuck;

        draw(&h, &prng, clears);
        truth = has_order(&h, 0, &(struct lists){0}) ? LINEAR_YES : LINEAR_NO;
        good_n += truth == LINEAR_YES;
        assert_int_equal(serial_search(h.txns, TXNS, LINEAR_NEVER, &stuck), truth);
        assert_true(clears || by_graph(&h) == truth);
    }
    assert_in_range(good_n, ROUNDS / 5, ROUNDS - ROUNDS / 5);
}

/* A key is written at time 0 with a ttl of 10, and read twice from `at` on. */
static bool may_be_read(uint64_t at, bool first_finds, bool second_finds)
{
    static const int64_t seven = 7;
    const struct serial_step steps[] = {{.kind = SERIAL_APPEND, .number = seven, .ttl = 10},
                                        {.list = &seven, .list_n = first_finds},
                                        {.list = &seven, .list_n = second_finds}};
    const struct serial_txn txns[] = {{1, SERIAL_OK, 0, 1, &steps[0], 1, 0},
                                      {2, SERIAL_OK, at, at + 1, &steps[1], 1, 0},
                                      {3, SERIAL_OK, at + 2, at + 3, &steps[2], 1, 0}};
    uint64_t stuck;

    return serial_search(txns, 3, 100, &stuck) == LINEAR_YES;
}

static void a_key_expires_once_and_neither_early_nor_never(void **state)
{
    (void)state;
    assert_true(may_be_read(20, true, false));
    assert_false(may_be_read(20, false, true));
    assert_false(may_be_read(2, true, false));
    assert_false(may_be_read(200, true, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(checkers_agree_with_trying_every_order),
        cmocka_unit_test(a_key_expires_once_and_neither_early_nor_never),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
