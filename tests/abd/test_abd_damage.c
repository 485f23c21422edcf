// SPDX-License-Identifier: Apache-2.0
/* ABD-30: one replica alone holds the newest version of a key, and its host destroys the value. */
#include "tests/abd/once_world.h"
#include "trusted/wire/commit_wire.h"

static const struct tag unfinished = {.ts = 1000, .writer = 9};

/* All hold "77", except that `victim` has a damaged value under a greater tag. */
static struct world *open_damaged(uint8_t n, uint8_t victim)
{
    struct world *w = open_with((struct world_options){.n = n, .stages = true}, 0);

    for (uint8_t i = 0; i < n; i++) {
        world_plant(w, i, "k", (struct tag){.ts = 5, .writer = 9}, "77");
    }
    world_plant(w, victim, "k", unfinished, "unfinished");
    world_damage(w, victim);
    assert_false(world_holds(w, victim, "k", "unfinished")); /* The store has noticed it now. */
    return w;
}

static void a_majority_of_intact_votes_is_enough(void **state)
{
    (void)state;
    for (uint8_t victim = 0; victim < 4; victim++) {
        struct world *w = open_damaged(5, victim);

        set_reachable(w, 4, false);

        const uint32_t user = world_get(w, 0, "k", 1000);

        run_without(w, 4);
        assert_true(world_is(w, user, OK, "77"));
        world_close(w);
    }
}

/* ABD-12: the silent replica may hold the same version, and then that was acknowledged. */
static void a_damaged_vote_supports_no_older_value(void **state)
{
    (void)state;
    for (uint8_t victim = 0; victim < 2; victim++) {
        struct world *w = open_damaged(3, victim);
        const uint32_t user = world_get(w, 0, "k", 1000);

        world_plant(w, 2, "k", unfinished, "unfinished");
        run_without(w, 2);
        assert_false(w->replies[user].have);
        run_without(w, NOBODY);
        assert_true(world_is(w, user, OK, "unfinished"));
        world_close(w);
    }
}

/* Each PREPARE reaches replica 1 first, so its CLOSED precedes every promise. */
static void an_increment_goes_on_without_the_damaged_peer(void **state)
{
    (void)state;
    for (uint8_t n = 3; n <= 5; n += 2) {
        struct world *w = open_damaged(n, 1);
        const struct client_request r = named(CLIENT_RMW_INCR, 0);
        const uint32_t user = world_request(w, 0, &r);

        for (int step = 0; step < 1000 && !w->replies[user].have; step++) {
            const struct world_call *c = world_call(w, 0, 1);
            const bool prepares = c != nullptr && c->call.ask.kind == PEER_PREPARE;

            (void)world_exchange(w, 0, (uint8_t)(prepares ? 1 : 1 + step % (n - 1)));
            world_tick(w, 0, 100'000);
        }
        assert_true(world_is(w, user, OK, "78"));
        world_close(w);
    }
}

static void a_damaged_coordinator_sends_the_client_to_another(void **state)
{
    struct world *w = open_damaged(3, 0);

    (void)state;
    assert_true(world_is(w, ask(w, 0, named(CLIENT_RMW_INCR, 0), NOBODY), ERR_UNAVAILABLE, NULL));
    assert_true(world_is(w, ask(w, 1, named(CLIENT_RMW_INCR, 1), NOBODY), OK, "78"));
    world_close(w);
}

/* A conflict would make the client read the same version, and try the same path again. */
static void a_staged_commit_is_declined(void **state)
{
    (void)state;
    for (uint8_t victim = 0; victim < 2; victim++) {
        struct world *w = open_damaged(3, victim);
        struct client_request r = named(CLIENT_RMW_COMMIT, 0);
        uint8_t body[64];
        struct writer to = {.to = {body, sizeof(body)}};

        world_up(w, 0, 2, false);
        commit_item_put_head(&to, &(struct commit_item){.flags = COMMIT_WRITES | COMMIT_IF_VERSION,
                                                        .base = world_tag(w, 2, "k"),
                                                        .key = r.key,
                                                        .value = r.value});
        put_bytes(&to, r.value);
        r.key = commit_key();
        r.value = (struct bytes){body, to.len};
        assert_true(world_is(w, ask(w, 0, r, 2), COMMIT_DECLINED, NULL));
        world_close(w);
    }
}

static void a_put_after_a_get_replaces_the_damaged_value(void **state)
{
    struct world *w = open_damaged(3, 1);
    const uint32_t user = world_get(w, 0, "k", 1000);

    (void)state;
    run_without(w, NOBODY);
    assert_true(world_is(w, user, OK, "77"));
    world_up(w, 0, 1, false);
    assert_true(world_is(w, ask(w, 0, named(0, 0), 1), OK, NULL));
    assert_true(tag_compare(world_tag(w, 0, "k"), unfinished) > 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_majority_of_intact_votes_is_enough),
        cmocka_unit_test(a_damaged_vote_supports_no_older_value),
        cmocka_unit_test(an_increment_goes_on_without_the_damaged_peer),
        cmocka_unit_test(a_damaged_coordinator_sends_the_client_to_another),
        cmocka_unit_test(a_staged_commit_is_declined),
        cmocka_unit_test(a_put_after_a_get_replaces_the_damaged_value),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
