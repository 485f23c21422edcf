// SPDX-License-Identifier: Apache-2.0
/*
 * CLI-33: one slow disk of three costs at most a fifth of the throughput, counted in virtual time.
 * Each client waits for its answer before it asks again, so every delay counts in full. With the
 * argument "all" it tries every node and every kind of slowness.
 */
#include "sim/faults/replica_plants.h"
#include "tests/replica/disk_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum load { PUTS, GETS, INCREMENTS, TRANSACTIONS, ONE_COUNTER, LOADS };
enum { CLIENTS = 2 * LOADS, KEYS = 30, SECONDS = 8 };

static const char *const load_names[] = {"puts", "gets", "increments", "transactions",
                                         "one counter"};
static bool tries_all;

struct story {
    unsigned node;
    uint64_t flush_ns, frozen_ns; /* of that node; frozen of every 500 ms */
    bool moves;                   /* Every two seconds another node is slow, for one and a half. */
    uint64_t replica_plant;
    unsigned client_plant;
};

struct client {
    struct user *user;
    struct txn *txn;
    bool is_waiting;
    uint64_t done_n;
};

static void submit(struct client *c, unsigned number, uint64_t now_ns)
{
    const enum load load = number % LOADS;
    char key[32];
    struct core_request q = {.timeout_ms = 5000};

    /* The gets read what another client puts. */
    (void)snprintf(key, sizeof(key), "a%u/%u", load == GETS ? number - 1 : number,
                   (unsigned)(c->done_n % KEYS));
    q.key = text(load == ONE_COUNTER ? "counter" : key);
    c->is_waiting = true;
    if (load == TRANSACTIONS) {
        c->txn = user_begin(c->user, NULL);
        for (; key[0] < 'c'; key[0]++) {
            assert_int_equal(txn_write(c->txn, &(struct txn_write){.key = q.key, .value = q.key}),
                             OK);
        }
        assert_int_equal(txn_commit(c->txn, now_ns, 0), OK);
        return;
    }
    q.op = load == PUTS ? CLIENT_PUT : load == GETS ? CLIENT_GET : CLIENT_RMW;
    q.rmw = q.op == CLIENT_RMW ? CLIENT_RMW_INCR : 0;
    q.delta = q.op == CLIENT_RMW;
    q.value = load == PUTS ? q.key : (struct bytes){0};
    assert_int_equal(core_submit(c->user->core, now_ns, &q), OK);
}

static void collect(struct client *c)
{
    struct core_completion done;
    struct txn_event e;

    if (c->txn != NULL && txns_take(c->user->txns, &e)) {
        txn_free(c->txn);
        c->txn = NULL;
        c->is_waiting = false;
        c->done_n += e.status == OK;
    } else if (core_take(c->user->core, &done)) {
        core_release(c->user->core);
        c->is_waiting = false;
        c->done_n += done.status == OK || done.status == ERR_NOT_FOUND;
    }
}

static void load_for(struct disk_world *x, struct client *clients, uint64_t ns)
{
    for (uint64_t hop = 0; hop < ns / x->hop_ns; hop++) {
        for (unsigned i = 0; i < CLIENTS; i++) {
            collect(&clients[i]);
            if (!clients[i].is_waiting) {
                submit(&clients[i], i, x->w->c.now_ns);
            }
        }
        disk_world_hop(x);
    }
}

static uint64_t healthy_flush_ns(const struct story *s)
{
    return s->moves ? 5 * MS : MS;
}

static void move_stall(struct disk_world *x, struct client *clients, const struct story *s)
{
    for (unsigned turn = 0; turn < SECONDS / 2; turn++) {
        struct test_disk *d = &x->disks[(s->node + turn) % CLUSTER_NODES];

        d->flush_ns = s->flush_ns;
        load_for(x, clients, 1500 * MS);
        d->flush_ns = healthy_flush_ns(s);
        load_for(x, clients, 500 * MS);
    }
}

/* The disk turns slow under a running load. */
static void measure(const struct story *s, uint64_t ret[static LOADS])
{
    struct disk_world *x = disk_world_open((const uint64_t[]){1 << 30, 1 << 30, 1 << 30},
                                           healthy_flush_ns(s), s->replica_plant);
    struct client clients[CLIENTS] = {0};

    x->hop_ns = 250 * US;
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i].user = world_user(x->w, NULL);
        core_plant(clients[i].user->core, s->client_plant);
        /* Puts would reveal a stalled partner before any commit has to. */
        clients[i].is_waiting = s->moves && i % LOADS == PUTS;
    }
    load_for(x, clients, 1500 * MS);
    x->disks[s->node].flush_ns = s->flush_ns;
    x->disks[s->node].frozen_ns = s->frozen_ns;
    x->disks[s->node].period_ns = 500 * MS;
    memset(ret, 0, LOADS * sizeof(*ret));
    for (unsigned i = 0; i < CLIENTS; i++) {
        ret[i % LOADS] -= clients[i].done_n;
    }
    if (s->moves) {
        move_stall(x, clients, s);
    } else {
        load_for(x, clients, 1000 * MS * SECONDS);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        ret[i % LOADS] += clients[i].done_n;
    }
    disk_world_close(x);
}

/* Returns the least share of its throughput that a load keeps, in percent. */
static uint64_t kept_percent(struct story s)
{
    static uint64_t base[LOADS];
    uint64_t slow[LOADS], least = UINT64_MAX;

    if (base[0] == 0) {
        measure(&(struct story){.flush_ns = MS}, base);
    }
    measure(&s, slow);
    print_message("node %u, flush %u ms, frozen %u ms%s:", s.node, (unsigned)(s.flush_ns / MS),
                  (unsigned)(s.frozen_ns / MS),
                  s.replica_plant + s.client_plant != 0 ? ", with a bug" : "");
    for (unsigned i = 0; i < LOADS; i++) {
        uint64_t percent = 100 * slow[i] / base[i];

        print_message(" %s %u %% of %u", load_names[i], (unsigned)percent, (unsigned)base[i]);
        if (i != ONE_COUNTER) {
            least = percent < least ? percent : least;
        } else if (s.replica_plant + s.client_plant == 0) {
            /* Its coordinator needs two rounds if its partner is the slow one (RMW-20). */
            assert_in_range(percent, 45, 1000);
        }
    }
    print_message("\n");
    return least;
}

static uint64_t least_kept_percent(void)
{
    static const uint64_t kinds[][2] = {{1, 400}, {30, 0}, {3, 0}, {200, 0}};
    uint64_t least = UINT64_MAX;

    for (unsigned i = 0; i < (tries_all ? 12U : 1U); i++) {
        uint64_t percent = kept_percent((struct story){
            .node = i % 3, .flush_ns = kinds[i / 3][0] * MS, .frozen_ns = kinds[i / 3][1] * MS});

        least = percent < least ? percent : least;
    }
    return least;
}

static void test_one_slow_disk_costs_at_most_a_fifth(void **state)
{
    (void)state;
    assert_in_range(least_kept_percent(), 80, 1000);
}

static void test_clients_and_replicas_must_both_leave_it(void **state)
{
    (void)state;
    assert_true(kept_percent((struct story){.flush_ns = 30 * MS,
                                            .client_plant = CORE_PLANT_KEEPS_SLOW}) < 80);
    assert_true(kept_percent((struct story){.flush_ns = 30 * MS,
                                            .replica_plant = ABD_PLANT_KEEPS_SLOW}) < 80);
}

static uint64_t count_commits(uint64_t flush_ns, uint64_t replica_plant, unsigned client_plant)
{
    const struct story s = {.flush_ns = flush_ns,
                            .moves = true,
                            .replica_plant = replica_plant,
                            .client_plant = client_plant};
    uint64_t done[LOADS];

    measure(&s, done);
    print_message("a stall of %u ms that moves: %u commits\n", (unsigned)(flush_ns / MS),
                  (unsigned)done[TRANSACTIONS]);
    return done[TRANSACTIONS];
}

/* SPC-9, CLI-45: the node that was slow before is still ejected when the next one stalls. */
static void test_a_stall_that_moves_is_followed(void **state)
{
    const uint64_t enough = count_commits(5 * MS, 0, 0) * 4 / 5;

    (void)state;
    assert_in_range(count_commits(400 * MS, 0, 0), enough, UINT32_MAX);
    assert_in_range(count_commits(400 * MS, ABD_PLANT_KEEPS_STALLED_PARTNER, 0), 0, enough);
    assert_in_range(count_commits(400 * MS, 0, CORE_PLANT_WAITS_FOR_DISK), 0, enough);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_slow_disk_costs_at_most_a_fifth),
        cmocka_unit_test(test_clients_and_replicas_must_both_leave_it),
        cmocka_unit_test(test_a_stall_that_moves_is_followed),
    };

    tries_all = argc == 2 && strcmp(argv[1], "all") == 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
