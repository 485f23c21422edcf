// SPDX-License-Identifier: Apache-2.0
/* Members that end and come back, the owner's orders, and who may say what. CAS-50 to CAS-55 */
#include "common/hex.h"
#include "tests/cas/cas_world.h"
#include "trusted/cas/cas_fleet.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

struct fixture {
    struct cas_world w;
    struct process owner, member[WORLD_NODES + 2]; /* by node; the last for a standby */
};

static int64_t number(const struct fixture *f, const char *key)
{
    return json_integer_value(json_object_get(f->w.answer, key));
}

static const char *text(const struct fixture *f, const char *key)
{
    const char *s = json_string_value(json_object_get(f->w.answer, key));

    return s == NULL ? "" : s;
}

static void join(struct fixture *f, uint32_t node)
{
    if (f->member[node].key != NULL) {
        process_end(&f->member[node]);
    }
    f->member[node] = world_join_well(&f->w, node);
    world_expect(&f->w, "OK", "");
    process_use_certificate(&f->member[node], &f->w);
}

static int start(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    world_start(&f->w);
    f->owner = (struct process){.key = f->w.owner, .cert = f->w.owner_cert};
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        join(f, node);
    }
    *state = f;
    return 0;
}

static int end(void **state)
{
    struct fixture *f = *state;

    for (uint32_t node = 1; node <= WORLD_NODES + 1; node++) {
        process_end(&f->member[node]);
    }
    world_end(&f->w);
    free(f);
    return 0;
}

static void report(struct fixture *f, uint32_t node, uint64_t installed, bool copied)
{
    json_t *groups = json_array();

    if (copied) {
        (void)json_array_append_new(groups, json_integer(0));
    }
    world_ask(&f->w, &f->member[node], "POST", "/v1/report",
              json_pack("{s:I,s:o}", "installed", (json_int_t)installed, "copied", groups));
}

/* What the owner sees. */
static const char *health(struct fixture *f)
{
    world_ask(&f->w, &f->owner, "GET", "/v1/members", NULL);
    world_expect(&f->w, "OK", "");
    return text(f, "health");
}

static void order(struct fixture *f, const char *what, const char *key, int64_t n)
{
    world_ask(&f->w, &f->owner, "POST", "/v1/member", json_pack("{s:s,s:I}", "do", what, key, n));
}

static void silence(struct fixture *f)
{
    f->w.now_s += (uint64_t)CAS_SILENT_POLLS * CAS_POLL_S + 1;
}

static void name_machine(struct fixture *f, const struct process *by, uint32_t node,
                         const struct process *machine)
{
    char key[2 * EVIDENCE_KEY_HASH_LEN + 1];

    world_ask(&f->w, by, "POST", "/v1/member",
              json_pack("{s:s,s:[{s:i,s:s}]}", "do", "machines", "machines", "node", (int)node,
                        "key", hex_encode(machine->key_hash, EVIDENCE_KEY_HASH_LEN, key)));
}

/* Returns whether the CAS knows the machine. */
static bool enroll_at_node_2(struct fixture *f, const struct process *machine, bool runs)
{
    const struct cluster_member *m = &cas_cluster(f->w.cas)->members[1];

    world_ask(&f->w, machine, "POST", "/v1/enroll",
              json_pack("{s:s,s:i,s:i,s:b}", "address", m->address, "control_port",
                        (int)m->control_port, "data_port", (int)m->data_port, "runs", runs));
    world_expect(&f->w, "OK", "");
    return number(f, "node") == 2;
}

/* CAS-54 */
static void test_the_owner_names_the_machine_of_a_node_that_runs(void **state)
{
    struct fixture *f = *state;
    struct process first = process_new(), second = process_new();

    name_machine(f, &first, 2, &first);
    world_expect(&f->w, "OWNER", "");
    name_machine(f, &f->owner, 9, &first); /* no node of the cluster */
    assert_false(enroll_at_node_2(f, &first, false));
    world_ask(
        &f->w, &f->owner, "POST", "/v1/member",
        json_pack("{s:s,s:[{s:i,s:s}]}", "do", "machines", "machines", "node", 2, "key", "x"));
    world_expect(&f->w, "USAGE", "the hash of its key");

    name_machine(f, &f->owner, 2, &first);
    assert_true(enroll_at_node_2(f, &first, true));
    name_machine(f, &f->owner, 2, &second);
    world_restart(&f->w);
    assert_false(enroll_at_node_2(f, &first, false));
    assert_string_equal(health(f), "whole");
    assert_int_equal(number(f, "epoch"), 1);

    assert_true(enroll_at_node_2(f, &second, false));
    assert_string_equal(health(f), "changing");
    process_end(&first);
    process_end(&second);
}

/* CAS-50: a member that only the CAS does not hear keeps its place. */
static void test_a_member_that_others_reach_is_not_replaced(void **state)
{
    struct fixture *f = *state;
    struct process clone = process_new();
    struct software_body body;

    silence(f);
    for (int misses = 0; misses <= 2; misses += 2) {
        for (uint32_t node = 1; node <= 3; node += 2) {
            world_ask(&f->w, &f->member[node], "POST", "/v1/report",
                      json_pack("{s:i,s:i}", "installed", 1, "misses", misses));
        }
        body = world_challenged(&f->w, &clone, &clone);
        world_join(&f->w, &clone, 2, &body);
        world_expect(&f->w, misses == 0 ? "WAIT" : "OK", "");
    }
    process_end(&clone);
}

/* A member that ended comes back as a learner of the next epoch, copies, and votes. */
static void test_comes_back(void **state)
{
    struct fixture *f = *state;

    assert_string_equal(health(f), "whole");
    silence(f);
    report(f, 1, 1, false); /* these two live */
    report(f, 3, 1, false);
    join(f, 2);
    assert_int_equal(number(f, "incarnation"), 4);
    assert_int_equal(number(f, "epoch"), 2);
    assert_string_equal(health(f), "changing");
    world_restart(&f->w); /* whatever happens to the CAS meanwhile */
    report(f, 2, 2, true);
    assert_int_equal(number(f, "epoch"), 2); /* a majority has still to leave epoch 1 */
    report(f, 1, 2, false);
    /* The learner's word of before counts now that its epoch is active: it gets its vote. */
    assert_int_equal(number(f, "epoch"), 3);
    assert_non_null(strstr(text(f, "cluster"), "incarnation: 4"));
    assert_null(strstr(text(f, "cluster"), "learner"));
    report(f, 1, 3, false);
    report(f, 3, 3, false);
    assert_string_equal(health(f), "whole");
    world_restart(&f->w);
    assert_string_equal(health(f), "whole");
    report(f, 2, 3, false);
    world_expect(&f->w, "OK", "");
}

/* Two at once are a majority: nobody starts empty unless the owner says so. */
static void test_majority_lost(void **state)
{
    struct fixture *f = *state;
    struct process p;

    order(f, "lost", "incarnation", 2);
    order(f, "lost", "incarnation", 3);
    assert_string_equal(health(f), "majority_lost");
    p = world_join_well(&f->w, 3);
    world_expect(&f->w, "WAIT", "majority lost: 1 of 2 voters");
    process_end(&p);
    world_ask(&f->w, &f->member[1], "POST", "/v1/member", json_pack("{s:s}", "do", "accept-loss"));
    world_expect(&f->w, "OWNER", "only the owner");
    world_restart(&f->w);
    order(f, "accept-loss", "node", 0);
    world_expect(&f->w, "OK", "");
    report(f, 1, (uint64_t)number(f, "epoch"), false);
    join(f, 2);
    join(f, 3);
    assert_non_null(strstr(text(f, "cluster"), "learner"));
    order(f, "accept-loss", "node", 0);
    world_expect(&f->w, "POLICY", "no majority is lost");
}

/* A process that is replaced while it still runs has nothing to say any more. */
static void test_former_one(void **state)
{
    struct fixture *f = *state;
    struct process former = f->member[2];

    f->member[2] = (struct process){0};
    order(f, "lost", "incarnation", 2);
    join(f, 2);
    world_ask(&f->w, &former, "POST", "/v1/report", json_pack("{s:i}", "installed", 2));
    world_expect(&f->w, "OLD_CERTIFICATE", "incarnation 2 of node 2 is no member of epoch 2");
    assert_string_equal(health(f), "changing");
    process_end(&former);
}

/* Nobody speaks for a member but itself, and no stranger at all. */
static void test_who_may_report(void **state)
{
    struct fixture *f = *state;
    struct process stranger = process_new();

    order(f, "lost", "incarnation", 2); /* epoch 2 waits for 1 and 3 */
    world_ask(&f->w, &stranger, "POST", "/v1/report",
              json_pack("{s:i,s:[i]}", "installed", 2, "copied", 0));
    world_expect(&f->w, "CERTIFICATE", "must be issued here");
    world_ask(&f->w, &f->owner, "POST", "/v1/report", json_pack("{s:i}", "installed", 2));
    world_expect(&f->w, "CERTIFICATE", "");
    report(f, 1, 2, true); /* a voter of 1 and 2; of 3 nobody has heard */
    join(f, 2);
    world_ask(&f->w, &f->member[2], "POST", "/v1/report",
              json_pack("{s:i,s:[i,i,i,s,b]}", "installed", 2, "copied", 64, -1, 1, "0", 1));
    assert_int_equal(number(f, "epoch"), 2); /* none of these is a group of this cluster */
    report(f, 2, 2, true);
    assert_int_equal(number(f, "epoch"), 3);
    report(f, 1, 3, false);
    assert_string_equal(health(f), "changing");
    report(f, 3, 3, false);
    assert_string_equal(health(f), "whole");
    world_ask(&f->w, &stranger, "GET", "/v1/members", NULL);
    world_expect(&f->w, "CERTIFICATE", "");
    process_end(&stranger);
}

static void add(struct fixture *f, const char *what, uint32_t node, uint32_t by,
                const char *address)
{
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:I,s:I,s:s,s:i,s:i}", "do", what, "node", (json_int_t)node, "by",
                        (json_int_t)by, "address", address, "control_port", 7109, "data_port",
                        7209));
}

static void test_orders(void **state)
{
    struct fixture *f = *state;
    struct process p;

    add(f, "add", 0, 0, "localhost");
    world_expect(&f->w, "USAGE", "a literal");
    add(f, "add", 3, 0, "127.0.0.1");
    world_expect(&f->w, "USAGE", "node 3 is a member already");
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:s,s:i,s:i}", "do", "add", "address", "127.0.0.1", "control_port",
                        7999, "data_port", 7202));
    world_expect(&f->w, "POLICY", "node 2 has these ports at 127.0.0.1; give node 4 others");
    order(f, "remove", "node", 3);
    world_expect(&f->w, "POLICY", "3 nodes are needed");
    order(f, "factor", "node", 4);
    world_expect(&f->w, "USAGE", "must be 1, 3, 5 or 7");
    order(f, "frobnicate", "node", 4);
    world_expect(&f->w, "USAGE", "no order 'frobnicate'");
    add(f, "replace", 3, 0, "127.0.0.1");
    world_expect(&f->w, "OK", "");
    assert_int_equal(number(f, "node"), 4);
    assert_int_equal(number(f, "epoch"), 2);
    p = world_join_well(&f->w, 4);
    world_expect(&f->w, "OK", "");
    assert_int_equal(number(f, "incarnation"), 4);
    process_end(&p);
    p = world_join_well(&f->w, 9);
    world_expect(&f->w, "NOT_A_MEMBER", "node 9 is no member of epoch 2");
    process_end(&p);
}

static bool may_leave(struct fixture *f, uint32_t node, bool leaves)
{
    world_ask(&f->w, &f->member[node], "POST", "/v1/report",
              json_pack("{s:i,s:b}", "installed", (int)number(f, "epoch"), "leaves", leaves));
    world_expect(&f->w, "OK", "");
    return json_is_true(json_object_get(f->w.answer, "may_leave"));
}

/* CAS-55: of two that want to end at once one waits, until the successor of the first votes. */
static void test_one_leaves_at_a_time(void **state)
{
    struct fixture *f = *state;

    assert_string_equal(health(f), "whole");
    assert_true(may_leave(f, 1, true));
    assert_false(may_leave(f, 2, true));
    assert_false(may_leave(f, 1, false)); /* it stays after all */
    assert_true(may_leave(f, 2, true));
    assert_false(may_leave(f, 3, true));
    join(f, 2);                          /* nobody waits for a process that has said that it ends */
    assert_false(may_leave(f, 3, true)); /* the new one has not copied */
    report(f, 1, 2, false);
    report(f, 2, 2, true);
    assert_int_equal(number(f, "epoch"), 3);
    report(f, 1, 3, false);
    report(f, 2, 3, false);
    assert_true(may_leave(f, 3, true));
}

/* CAS-55: the learner may get its vote before it ends, and the two would be a majority then. */
static void test_a_learner_that_leaves_counts(void **state)
{
    struct fixture *f = *state;
    struct process learner;

    add(f, "replace", 3, 0, "127.0.0.1");
    learner = world_join_well(&f->w, 4);
    process_use_certificate(&learner, &f->w);
    world_ask(&f->w, &learner, "POST", "/v1/report",
              json_pack("{s:i,s:b}", "installed", 2, "leaves", true));
    assert_true(json_is_true(json_object_get(f->w.answer, "may_leave")));
    assert_false(may_leave(f, 1, true));
    process_end(&learner);
}

/* ---- silence: CAS-64, CAS-65, MEM-19 ---- */

/* For so long the nodes whose digits are given report, each in the newest epoch. */
static void pass(struct fixture *f, unsigned seconds, const char *nodes, bool copied)
{
    for (unsigned s = 0; s < seconds; s += CAS_POLL_S) {
        f->w.now_s += CAS_POLL_S;
        for (const char *n = nodes; *n != '\0'; n++) {
            report(f, (uint32_t)(*n - '0'), cas_epoch(f->w.cas), copied);
            world_expect(&f->w, "OK", "");
        }
    }
}

static void expect_state(struct fixture *f, const char *state, size_t absent)
{
    world_ask(&f->w, NULL, "GET", "/v1/health", NULL);
    assert_string_equal(text(f, "state"), state);
    assert_int_equal(json_array_size(json_object_get(f->w.answer, "absent")), absent);
}

/* Four nodes; the fourth has not copied yet. */
static void spread(struct fixture *f)
{
    struct cluster c = cas_policy(f->w.cas)->cluster;
    char *yaml;

    for (uint32_t i = 0; i < c.members_n; i++) {
        (void)snprintf(c.members[i].address, sizeof(c.members[i].address), "192.0.2.1");
    }
    yaml = cluster_format(&c);
    world_ask(&f->w, &f->owner, "POST", "/v1/epoch",
              json_pack("{s:b,s:s}", "accept_data_loss", true, "configuration", yaml));
    free(yaml);
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:s,s:i,s:i}", "do", "add", "address", "192.0.2.4", "control_port", 1,
                        "data_port", 1));
    for (uint32_t node = 1; node <= WORLD_NODES + 1; node++) {
        join(f, node);
    }
    pass(f, 4, "1234", false);
    expect_state(f, "whole", 0);
}

static void test_silent_one_is_replaced(void **state)
{
    struct fixture *f = *state;

    spread(f);
    pass(f, CAS_REPLACE_AFTER_S, "124", true);
    expect_state(f, "degraded", 0);
    assert_string_equal(health(f), "degraded");
    pass(f, 8, "124", true);
    expect_state(f, "whole", 1);
    world_ask(&f->w, &f->member[3], "POST", "/v1/report",
              json_pack("{s:i,s:i}", "installed", 1, "misses", 0));
    assert_int_equal(number(f, "epoch"), cas_epoch(f->w.cas)); /* CAS-67 */
    world_restart(&f->w);
    join(f, 3); /* without the owner */
    pass(f, 8, "1234", true);
    expect_state(f, "whole", 0);
}

static void test_nobody_is_replaced_in_vain(void **state)
{
    struct fixture *f = *state;

    spread(f);
    pass(f, 2 * CAS_REPLACE_AFTER_S, "124", false); /* the standby has no copy */
    expect_state(f, "degraded", 0);
    pass(f, 4, "3124", true);
    pass(f, 2 * CAS_REPLACE_AFTER_S, "14", true);
    expect_state(f, "no_majority", 0);
    assert_string_equal(text(f, "status"), "no_majority");
    pass(f, 10, "124", true); /* after a partition one is back a little later than the others */
    expect_state(f, "degraded", 0);
    order(f, "replace-after", "seconds", 0);
    world_restart(&f->w);
    pass(f, 2 * CAS_REPLACE_AFTER_S, "124", true);
    pass(f, 2, "1234", true);
    expect_state(f, "whole", 0);
}

static void report_tombstones(struct fixture *f, int tombstones, int enclave_percent)
{
    world_ask(&f->w, &f->member[1], "POST", "/v1/report",
              json_pack("{s:I,s:{s:i,s:i,s:i}}", "installed", (json_int_t)cas_epoch(f->w.cas),
                        "store", "tombstones", tombstones, "enclave_used", enclave_percent,
                        "enclave_limit", 100));
}

/* MEM-36 */
static void test_tombstones_do_not_wait_for_a_dead_machine(void **state)
{
    struct fixture *f = *state;

    pass(f, 2 * CAS_REPLACE_AFTER_S, "12", false);
    report_tombstones(f, 100000, 50);
    report_tombstones(f, 100, 90);
    expect_state(f, "degraded", 0);
    report_tombstones(f, 100000, 90);
    pass(f, 8, "12", true);
    expect_state(f, "degraded", 1);
    assert_int_equal(json_array_size(json_object_get(f->w.answer, "nodes")), 2);
    assert_non_null(strstr(text(f, "advice"), "only 2 of 3 nodes"));
    pass(f, 2 * CAS_REPLACE_AFTER_S, "1", true);
    report_tombstones(f, 100000, 90);
    expect_state(f, "no_majority", 1);
    world_restart(&f->w);
    pass(f, 4, "12", true);
    join(f, 3);
    pass(f, 8, "123", true);
    expect_state(f, "whole", 0);
}

/* ---- lost keys: CAS-70 ---- */

/* Returns may_leave. */
static bool report_keys(struct fixture *f, uint32_t node, int keys_lost, bool leaves)
{
    world_ask(&f->w, &f->member[node], "POST", "/v1/report",
              json_pack("{s:i,s:b,s:{s:i}}", "installed", 1, "leaves", leaves, "store", "keys_lost",
                        keys_lost));
    return json_is_true(json_object_get(f->w.answer, "may_leave"));
}

static const json_t *in_health(struct fixture *f, uint32_t node, const char *key)
{
    world_ask(&f->w, NULL, "GET", "/v1/health", NULL);
    return json_object_get(json_array_get(json_object_get(f->w.answer, "nodes"), node - 1), key);
}

static void test_a_damaged_member_is_replaced_first(void **state)
{
    struct fixture *f = *state;

    (void)report_keys(f, 1, 0, false);
    (void)report_keys(f, 2, 17, false);
    report(f, 3, 1, false); /* as release 0.2 does: it may have lost the same keys */
    assert_null(in_health(f, 3, "keys_lost"));
    assert_int_equal(json_integer_value(in_health(f, 2, "keys_lost")), 17);
    assert_true(json_is_false(in_health(f, 2, "replace")));
    (void)report_keys(f, 3, 0, false);
    assert_true(json_is_true(in_health(f, 2, "replace")));
    assert_true(json_is_false(in_health(f, 1, "replace")));
    assert_false(report_keys(f, 1, 0, true));
    f->w.now_s += (uint64_t)CAS_LIVE_POLLS * CAS_POLL_S + 1; /* an old report says nothing */
    (void)report_keys(f, 1, 0, false);
    (void)report_keys(f, 2, 17, false);
    assert_true(json_is_false(in_health(f, 2, "replace")));
    assert_true(report_keys(f, 2, 17, true));
}

/* ---- guards: MEM-40 ---- */

static void report_misses(struct fixture *f, uint32_t node, int misses)
{
    world_ask(
        &f->w, &f->member[node], "POST", "/v1/report",
        json_pack("{s:i,s:i,s:{s:i}}", "installed", 1, "misses", misses, "store", "keys_lost", 0));
}

static void test_no_order_leaves_the_keys_to_a_silent_node(void **state)
{
    struct fixture *f = *state;

    silence(f);
    report_misses(f, 2, 1);
    report_misses(f, 3, 1);
    order(f, "factor", "node", 1); /* Node 1 would keep the only vote. */
    world_expect(&f->w, "POLICY", "node 1 does not answer");
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:s,s:i}", "do", "estimate", "order", "factor", "node", 1));
    assert_non_null(json_object_get(json_object_get(f->w.answer, "estimate"), "refusal"));
    assert_int_equal(number(f, "replication_factor"), 3);
    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:i,s:b}", "do", "factor", "node", 1, "force", true));
    assert_int_equal(number(f, "replication_factor"), 1);
}

static void test_a_majority_that_only_the_cas_misses_is_not_given_up(void **state)
{
    struct fixture *f = *state;

    silence(f);
    order(f, "lost", "node", 2);
    world_expect(&f->w, "OK", "");
    report_misses(f, 1, 0);
    order(f, "lost", "node", 3);
    world_expect(&f->w, "POLICY", "node 1 still reaches node 3");
    report_misses(f, 1, 1 << 1 | 1 << 2);
    order(f, "lost", "node", 3);
    world_expect(&f->w, "OK", "");
}

static void test_invites_end(void **state)
{
    struct fixture *f = *state;
    struct process client = process_new();
    json_t *login = process_key_json(&client, "audit");
    json_t *wish = json_pack("{s:b,s:i,s:i}", "clients", true, "uses", 5, "valid_s", 60);

    world_ask(&f->w, &f->member[1], "POST", "/v1/invite", json_incref(wish));
    world_expect(&f->w, "OWNER", "");
    for (int is_named = 0; is_named < 2; is_named++) { /* this policy gives rights by name */
        world_ask(&f->w, &f->owner, "POST", "/v1/invite", json_incref(wish));
        (void)json_object_set_new(login, "invite", json_string(text(f, "secret")));
        world_ask(&f->w, NULL, "POST", "/v1/client", json_incref(login));
        world_expect(&f->w, is_named ? "OK" : "INVITE", "");
        (void)json_object_set_new(wish, "client", json_string("audit"));
    }
    f->w.now_s += 60;
    world_ask(&f->w, NULL, "POST", "/v1/client", login);
    world_expect(&f->w, "INVITE", "has ended");
    json_decref(wish);
    process_end(&client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_member_that_others_reach_is_not_replaced, start,
                                        end),
        cmocka_unit_test_setup_teardown(test_the_owner_names_the_machine_of_a_node_that_runs, start,
                                        end),
        cmocka_unit_test_setup_teardown(test_comes_back, start, end),
        cmocka_unit_test_setup_teardown(test_majority_lost, start, end),
        cmocka_unit_test_setup_teardown(test_former_one, start, end),
        cmocka_unit_test_setup_teardown(test_who_may_report, start, end),
        cmocka_unit_test_setup_teardown(test_a_learner_that_leaves_counts, start, end),
        cmocka_unit_test_setup_teardown(test_orders, start, end),
        cmocka_unit_test_setup_teardown(test_one_leaves_at_a_time, start, end),
        cmocka_unit_test_setup_teardown(test_silent_one_is_replaced, start, end),
        cmocka_unit_test_setup_teardown(test_nobody_is_replaced_in_vain, start, end),
        cmocka_unit_test_setup_teardown(test_tombstones_do_not_wait_for_a_dead_machine, start, end),
        cmocka_unit_test_setup_teardown(test_a_damaged_member_is_replaced_first, start, end),
        cmocka_unit_test_setup_teardown(test_no_order_leaves_the_keys_to_a_silent_node, start, end),
        cmocka_unit_test_setup_teardown(test_a_majority_that_only_the_cas_misses_is_not_given_up,
                                        start, end),
        cmocka_unit_test_setup_teardown(test_invites_end, start, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
