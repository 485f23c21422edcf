// SPDX-License-Identifier: Apache-2.0
/* Copying beside operations that are under way and beside a collection (RMW-16, COL-9). */
#include "tests/abd/collect_world.h"
#include "tests/copy/pages.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static const uint64_t ms = UINT64_C(1000000);

static void answer_all(struct world *w, uint8_t from)
{
    while (world_exchange(w, from, 0) || world_exchange(w, from, 1) || world_exchange(w, from, 2)) {
    }
}

static void collector_asks_both(struct world *w)
{
    assert_true(world_exchange(w, 0, 1) && world_exchange(w, 0, 2));
}

/* The copier asks `from`, and nobody else, for the next page, which is made at once. */
static bool ask_page(struct world *w, struct copy *c, uint8_t from, struct page *ret)
{
    for (uint8_t i = 0; i < w->n; i++) {
        copy_peer(c, i, i, i == from);
    }
    if (!copy_next(c, w->now_ns, &ret->question)) {
        return false;
    }
    assert_int_equal(ret->question.peer, from);
    assert_int_equal(page_make(w, ret), OK);
    return true;
}

static void take_page(struct world *w, struct copy *c, struct page *p)
{
    page_take(w, c, w->now_ns, p);
}

static void begin(struct world *w, struct copy *c, uint8_t voters, uint8_t self)
{
    static struct copy_budget budget;
    const struct copy_member own = copy_member_of(w, self);

    copy_begin(c, &own, &budget, voters, self);
}

/* Four voters copy from each other, as a configuration that is to settle tells them to, and serve
 * clients meanwhile. Node 3 takes over what node 0 has just accepted for an increment that goes on.
 */
static void test_an_increment_that_is_copied_happens_once(void **state)
{
    struct world *w = world_open(&(struct world_options){.n = 4});
    struct copy *c = calloc(1, sizeof(*c));
    uint32_t ten, one, get;
    struct page p;

    (void)state;
    assert_non_null(c);
    begin(w, c, 0xf, 3);
    assert_true(ask_page(w, c, 0, &p));
    take_page(w, c, &p); /* floor and list of collection */

    ten = world_rmw(w, 0, CLIENT_RMW_INCR, "k", NULL, "10");
    for (uint8_t i = 1; i < 4; i++) {
        (void)world_exchange(w, 0, i); /* they promise; node 0 accepts its own proposal */
    }
    assert_true(ask_page(w, c, 0, &p));
    take_page(w, c, &p);

    one = world_rmw(w, 3, CLIENT_RMW_INCR, "k", NULL, "1");
    for (int i = 0; i < 100 && !w->replies[one].have; i++) {
        while (world_exchange(w, 3, 1) || world_exchange(w, 3, 2)) {
        }
        world_tick(w, 3, ms);
    }
    assert_true(world_is(w, one, OK, "11")); /* it has finished the ten first */

    for (int i = 0; i < 100 && !w->replies[ten].have; i++) {
        world_settle(w);
        world_tick(w, 0, ms);
    }
    assert_true(w->replies[ten].have);
    get = world_get(w, 1, "k", 1000);
    world_settle(w);
    assert_true(world_is(w, get, OK, "11")); /* 21: the ten have happened twice */
    copy_end(c);
    free(c);
    world_close(w);
}

/* An increment through node 1 is decided by node 0, whose answer is lost: what node 1 has accepted
 * for "never written" stays there although the key has been written since. */
static void leave_a_dead_record(struct world *w)
{
    uint32_t user = world_rmw(w, 1, CLIENT_RMW_INCR, "k", NULL, "10");
    struct peer_answer lost;

    assert_true(world_exchange(w, 1, 0));
    assert_int_equal(world_call(w, 1, 0)->call.ask.kind, PEER_ACCEPT);
    world_ask(w, world_call(w, 1, 0), &lost);
    world_up(w, 1, 0, false);
    world_fail(w, world_call(w, 1, 0));
    world_tick(w, 1, 1000 * ms);
    assert_true(world_is(w, user, ERR_INDETERMINATE, NULL));
    world_up(w, 1, 0, true);
    user = world_get(w, 0, "k", 1000);
    answer_all(w, 0);
    assert_true(world_is(w, user, OK, "10"));
}

/* Nodes 0 and 1 vote, node 2 copies while the key's tombstone is collected, and a page takes long.
 */
static void test_a_deleted_value_stays_away(void **state)
{
    struct world *w = collect_open(3);
    struct copy *c = calloc(1, sizeof(*c));
    struct page p;
    uint32_t user;

    (void)state;
    assert_non_null(c);
    reconfigure_all(w, 0x3);
    leave_a_dead_record(w);
    user = world_delete(w, 0, "k", 1000);
    answer_all(w, 0);
    assert_true(world_is(w, user, OK, NULL));

    begin(w, c, 0x3, 2);
    assert_true(ask_page(w, c, 1, &p));
    take_page(w, c, &p); /* floor and list */
    until(w, COLLECT_LIST);
    assert_true(ask_page(w, c, 1, &p)); /* what was accepted for absent keys */
    collector_asks_both(w);
    until(w, COLLECT_DROP);
    collector_asks_both(w);
    take_page(w, c, &p);
    until(w, COLLECT_FINISH);
    collector_asks_both(w);
    assert_int_equal(records(w, 0) + records(w, 1) + records(w, 2), 0);
    for (int i = 0; i < 100 && !copy_is_complete(c); i++) {
        if (ask_page(w, c, c->streams[1].phase == COPY_COMPLETE ? 0 : 1, &p)) {
            take_page(w, c, &p);
        } else {
            world_tick(w, 2, 200 * ms);
        }
    }
    assert_true(copy_is_complete(c));

    reconfigure_all(w, 0x7); /* now node 2 votes */
    user = world_rmw(w, 2, CLIENT_RMW_PUT_NEW, "k", NULL, "new");
    for (int i = 0; i < 100 && !w->replies[user].have; i++) {
        world_settle(w);
        world_tick(w, 2, ms / 10);
    }
    assert_true(world_is(w, user, OK, NULL)); /* MISMATCH: "10" is back */
    world_settle(w);
    copy_end(c);
    free(c);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_increment_that_is_copied_happens_once),
        cmocka_unit_test(test_a_deleted_value_stays_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
