// SPDX-License-Identifier: Apache-2.0
/* Counters of the core that begin anew after years or hours, started near their ends. */
#include "client/core/core_internal.h"
#include "tests/client/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { AROUND = 6, GENERATIONS = 4096 /* of an index */ };

static void works(struct world *w)
{
    struct core_completion done;

    world_put(w, "k", "v", 1000);
    done = world_one(w, 1000);
    assert_int_equal(done.status, OK);
    world_get(w, "k", 1000);
    done = world_one(w, 1000);
    assert_int_equal(done.status, OK);
    assert_int_equal(done.value.n, 1);
    core_release(w->core);
}

/* Answers find their operations and looks by place and generation. */
static void operations_and_looks(void **state)
{
    struct world *w = world_open(&(struct world_setup){.seed = 1, .looks = true});

    (void)state;
    works(w);
    for (uint32_t i = 0; i < w->core->ops_n; i++) {
        core_op_at(w->core, i)->generation = UINT32_MAX - AROUND;
    }
    for (uint32_t i = 0; i < w->core->looks.pool_n; i++) {
        w->core->looks.pool[i].generation = UINT32_MAX - AROUND - 1; /* even: free */
    }
    for (int i = 0; i < 4 * AROUND; i++) {
        works(w);
    }
    assert_true(core_counters(w->core)->looked > UINT64_C(2) * AROUND);
    world_close(w);
}

/* A node that comes and goes thousands of times. */
static void indexes(void **state)
{
    struct world *w = world_open(&(struct world_setup){.seed = 2});

    (void)state;
    w->client_generation = GENERATIONS - AROUND;
    for (int i = 0; i < 2 * AROUND; i++) {
        for (uint32_t place = 0; place < WORLD_NODES; place++) {
            world_part(w, place);
            world_join(w, place);
        }
        works(w);
    }
    assert_true(w->client_generation > GENERATIONS);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(operations_and_looks),
        cmocka_unit_test(indexes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
