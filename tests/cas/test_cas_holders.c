// SPDX-License-Identifier: Apache-2.0
/* A refused program or firmware is reported with the keys that it has held, until its access has
 * ended and those keys are replaced. ROS-7 to ROS-11, DUR-41, DUR-42 */
#include "tests/cas/cas_world.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/control/marks_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

enum { ALL = (1 << WORLD_NODES) - 1, OLD = 1, NEW = 2 };

#define PROGRAM "a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5"
#define GATEWAY_ROLE                                                                               \
    "  - role: gateway\n    evidence: |\n      version: 1\n      software:\n"                      \
    "        mrenclave: [" PROGRAM "]\n"

static const char shuts_out_old[] = "        isvsvn_min: 2\n";
static const char durable[] = "durable: yes\n";

/* A replica as the CAS sees it. It writes its journal again between two reports. */
struct node {
    struct process process;
    char key_id[DISK_KEY_ID_SIZE], marks_key_id[DISK_KEY_ID_SIZE];
};

static struct cas_world w;
static struct node nodes[WORLD_NODES];
static unsigned policy_version;
static bool follows_floor;

static int start_at(uint32_t level)
{
    world_start_at(&w, level);
    memset(nodes, 0, sizeof(nodes));
    policy_version = 1;
    follows_floor = true;
    return 0;
}

static int start(void **state)
{
    (void)state;
    return start_at(LEVEL_NEWEST);
}

static int end(void **state)
{
    (void)state;
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        process_end(&nodes[i].process);
    }
    world_end(&w);
    return 0;
}

static void order(const char *path, json_t *body, const char *code)
{
    world_ask(&w, &(struct process){.key = w.owner, .cert = w.owner_cert}, "POST", path, body);
    world_expect(&w, code, "");
}

static void set_policy(const char *rules, const char *more)
{
    char *text = world_policy(&w, ++policy_version, rules);

    order("/v1/policy", json_pack("{s:s+,s:s}", "policy", text, more, "new_evidence", "software"),
          "OK");
    free(text);
}

static void rotate_journals(const char *code)
{
    order("/v1/journal", json_pack("{s:s}", "do", "rotate"), code);
}

static void take_key(const json_t *from, const char *name, char id[static DISK_KEY_ID_SIZE])
{
    const char *hex = field_text(from, name);
    struct secret key;

    if (hex_decode(hex, strlen(hex), HEX_LOWER, key.b, sizeof(key.b))) {
        (void)disk_key_id(key.b, id);
    }
}

static void report_once(struct node *n)
{
    const struct cas_clients *k = &w.cas->clients;
    const json_int_t floor = follows_floor ? (json_int_t)k->floor.certificate : 0;

    world_ask(&w, &n->process, "POST", "/v1/report",
              json_pack("{s:I,s:[i],s:[i,i],s:I,s:s,s:s,s:{s:{s:I}}}", "installed",
                        (json_int_t)cas_epoch(w.cas), "copied", 0, "levels", (int)w.levels.oldest,
                        (int)w.levels.newest, "disk_mark", (json_int_t)0, "disk_key_id", n->key_id,
                        "marks_key_id", n->marks_key_id, "gateways", "floor", "certificate",
                        floor));
    take_key(w.answer, "disk_key", n->key_id);
    take_key(w.answer, "marks_key", n->marks_key_id);
}

static void run(unsigned running, unsigned seconds)
{
    for (unsigned s = 0; s < seconds; s += CAS_POLL_S) {
        w.now_s += CAS_POLL_S;
        w.up_s += w.up_s == 0 ? 0 : CAS_POLL_S;
        for (unsigned i = 0; i < WORLD_NODES; i++) {
            if ((running >> i & 1) != 0) {
                report_once(&nodes[i]);
            }
        }
    }
}

static bool try_join(unsigned i, uint16_t release)
{
    struct node *n = &nodes[i];
    struct software_body body;

    process_end(&n->process);
    n->process = process_new();
    body = world_challenged(&w, &n->process, &n->process);
    body.isvsvn = release;
    world_join(&w, &n->process, i + 1, &body);
    if (w.status != 200) {
        return false;
    }
    process_use_certificate(&n->process, &w);
    take_key(json_object_get(w.answer, "disk"), "key", n->key_id);
    take_key(json_object_get(w.answer, "disk"), "marks_key", n->marks_key_id);
    return true;
}

static void join_all(uint16_t release)
{
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        assert_true(try_join(i, release));
    }
    run(ALL, 4);
}

static void restart(unsigned i, uint16_t release)
{
    for (int tries = 0; !try_join(i, release); tries++) {
        assert_in_range(tries, 0, 20);
        run(ALL & ~(1U << i), 4);
    }
    run(ALL, 10);
}

static const json_t *health(const char *name)
{
    world_ask(&w, NULL, "GET", "/v1/health", NULL);
    world_expect(&w, "OK", "");
    return json_object_get(w.answer, name);
}

static void expect_json(const json_t *value, const char *expected)
{
    char *text = json_dumps(value, JSON_COMPACT);

    assert_non_null(text);
    assert_string_equal(text, expected);
    free(text);
}

/* Of the only holder that is reported. */
static void expect_held(const char *keys)
{
    const json_t *list = health("exposed_keys");

    assert_int_equal(json_array_size(list), 1);
    expect_json(json_object_get(json_array_get(list, 0), "keys"), keys);
    assert_int_equal(field_flag(json_array_get(list, 0), "rotated"), strcmp(keys, "[]") == 0);
}

static void expect_behind(const char *behind)
{
    expect_json(json_object_get(health("rotation"), "journals_behind"), behind);
}

/* ---- journals and marks ---- */

static void a_release_holds_its_keys_until_it_is_out_and_they_are_rotated(void **state)
{
    (void)state;
    set_policy("", durable);
    join_all(OLD);
    restart(0, NEW);
    assert_int_equal(json_array_size(health("exposed_keys")), 0);
    set_policy(shuts_out_old, durable);
    expect_held("[\"journals\",\"marks\",\"certificates\"]");

    rotate_journals("OK"); /* The nodes that are shut out still vote, and get the new keys. */
    run(ALL, 6);
    expect_behind("[]");
    expect_held("[\"journals\",\"marks\",\"certificates\"]");
    run(1, 600);
    expect_held("[\"journals\",\"marks\",\"certificates\"]");

    restart(1, NEW);
    restart(2, NEW);
    world_restart(&w);
    expect_held("[\"marks\",\"certificates\"]");
    rotate_journals("OK");
    expect_held("[\"certificates\"]");
    world_restart(&w);
    expect_held("[\"certificates\"]");
}

static void a_rotation_counts_even_if_the_release_is_shut_out_later(void **state)
{
    (void)state;
    set_policy("", durable);
    join_all(OLD);
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        restart(i, NEW);
    }
    rotate_journals("OK");
    set_policy(shuts_out_old, durable);
    expect_held("[\"certificates\"]");
}

static void a_rotation_waits_for_a_silent_node_across_a_restart_of_the_cas(void **state)
{
    struct node before[WORLD_NODES];

    (void)state;
    set_policy("", durable);
    join_all(NEW);
    memcpy(before, nodes, sizeof(before));
    rotate_journals("OK");
    run(3, 6);
    world_restart(&w);
    rotate_journals("OK");
    run(3, 6);
    expect_behind("[3]");
    run(ALL, 8);
    expect_behind("[]");
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        assert_string_not_equal(nodes[i].key_id, before[i].key_id);
        assert_string_not_equal(nodes[i].marks_key_id, before[i].marks_key_id);
        assert_string_equal(nodes[i].marks_key_id, nodes[0].marks_key_id);
    }
}

static void accepted_programs_do_not_push_a_refused_one_out(void **state)
{
    (void)state;
    set_policy("", durable);
    join_all(OLD);
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        restart(i, NEW);
    }
    set_policy(shuts_out_old, durable);
    for (int release = NEW + 1; release < NEW + 40; release++) {
        restart(0, (uint16_t)release);
    }
    expect_held("[\"marks\",\"certificates\"]");
}

/* ---- certificates of replicas ---- */

static void renew(struct node *n)
{
    struct process next = process_new();

    world_ask(&w, &n->process, "POST", "/v1/renew", process_key_json(&next, NULL));
    world_expect(&w, "OK", "");
    process_use_certificate(&next, &w);
    process_end(&n->process);
    n->process = next;
}

static void shut_out_old_replicas(void)
{
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        restart(i, NEW);
    }
    set_policy(shuts_out_old, "");
    world_restart(&w);
}

static void a_replica_without_a_disk_counts_until_its_renewed_certificate_ends(void **state)
{
    const unsigned lifetime_s = w.cas->policy->certificate_s;

    (void)state;
    join_all(OLD);
    w.now_s += lifetime_s / 2;
    run(ALL, 4);
    renew(&nodes[0]);
    shut_out_old_replicas();
    w.now_s += lifetime_s * 3 / 4; /* The certificate of the join has ended. */
    expect_held("[\"certificates\"]");
    w.now_s += lifetime_s / 2;
    expect_held("[]");
}

static void a_certificate_that_was_dated_ahead_counts_until_its_own_end(void **state)
{
    const uint64_t lifetime_s = w.cas->policy->certificate_s;
    uint64_t until_s;

    (void)state;
    w.up_s = 1;
    join_all(OLD);
    w.now_s += 10 * lifetime_s;
    until_s = w.now_s + lifetime_s;
    renew(&nodes[0]);
    w.now_s -= 10 * lifetime_s;
    shut_out_old_replicas();
    expect_held("[\"certificates\"]");
    assert_int_equal(field_unsigned(json_array_get(health("exposed_keys"), 0), "until"), until_s);
}

/* ---- the owner's orders ---- */

static void only_an_order_raises_the_version_that_the_owner_records(void **state)
{
    json_int_t ordered;

    (void)state;
    order("/v1/clients", json_pack("{s:s,s:s}", "order", "pause", "name", "owner"), "OK");
    ordered = json_integer_value(health("acl_ordered"));
    assert_true(ordered > 0);
    set_policy("", "");
    world_restart(&w);
    assert_true(w.cas->clients.version > (uint64_t)ordered);
    assert_int_equal(json_integer_value(health("acl_ordered")), ordered);
}

/* ---- firmware ---- */

static void set_gateway_policy(bool has_emergency)
{
    char until[32], more[512];

    (void)snprintf(more, sizeof(more),
                   "gateway: |\n  hosts: [a.test]\n  users: []\n"
                   "emergency:\n  until: %s\n  reason: late\n  evidence: |\n    version: 2\n"
                   "    software: {tcb_statuses: [UpToDate, OutOfDate]}\n",
                   attest_time_format(w.now_s + 3600, until));
    if (!has_emergency) {
        *strstr(more, "emergency:") = '\0';
    }
    set_policy(GATEWAY_ROLE, more);
}

static void use_old_firmware(void)
{
    w.has_old_firmware = true;
    world_publish(&w, 1);
}

static void update_gateway(const struct process *gateway, const char *code)
{
    world_ask(&w, gateway, "POST", "/v1/gateway-update", json_object());
    world_expect(&w, code, "");
}

static void a_silent_gateway_counts_until_the_replicas_refuse_it(void **state)
{
    struct process gateway = process_new();

    (void)state;
    set_gateway_policy(true);
    join_all(NEW);
    use_old_firmware();
    world_attest_gateway(&w, &gateway, "a.test");
    world_expect(&w, "OK", "");
    expect_held("[\"certificates\"]");
    set_gateway_policy(false);

    w.now_s += 600; /* It was the CAS that was cut off, so the gateway serves on. */
    for (int round = 0; round < 30; round++) {
        run(ALL, 4);
        world_ask(&w, &gateway, "GET", "/v1/gateway", NULL);
    }
    update_gateway(&gateway, "OK");

    follows_floor = false;
    run(ALL, 120);
    world_restart(&w);
    assert_int_equal(json_array_size(health("firmware")), 1);
    assert_false(field_flag(json_array_get(health("firmware"), 0), "attests_again"));
    follows_floor = true;
    run(ALL, 20);
    assert_int_equal(json_array_size(health("firmware")), 0);
    update_gateway(&gateway, "EVIDENCE");
    expect_held("[\"certificates\"]");
    w.now_s += 86400;
    expect_held("[]");
    process_end(&gateway);
}

static void a_replica_has_the_firmware_of_its_las_after_that_has_gone(void **state)
{
    struct process las = process_new();
    struct software_body body;
    uint8_t nonce[EVIDENCE_NONCE_LEN];

    (void)state;
    set_gateway_policy(true);
    use_old_firmware();
    body = world_challenged(&w, &las, &las);
    memset(body.mrenclave, 0x11, sizeof(body.mrenclave));
    world_ask(&w, &las, "POST", "/v1/las",
              json_pack("{s:s,s:o}", "name", "las.m1", "evidence", world_evidence(&w, &body)));
    world_expect(&w, "OK", "");
    nodes[0].process = process_new();
    world_nonce(&w, &nodes[0].process, nonce);
    world_ask(&w, &nodes[0].process, "POST", "/v1/join",
              world_token(&las, &nodes[0].process, nonce, 0xa5, w.now_s));
    world_expect(&w, "OK", "");
    w.now_s += 7200;
    assert_int_equal(json_array_size(health("firmware")), 1);
    assert_string_equal(field_text(json_array_get(health("firmware"), 0), "name"),
                        "node 1 at 127.0.0.1");
    process_end(&las);
}

/* ---- machines ---- */

/* The test platform has only one id, and the test cluster only one address. */
static size_t count_shared(const char *kind, const char *field, const char *const ids[WORLD_NODES])
{
    const char *id;
    json_t *row;

    json_object_foreach(w.cas->roster.processes, id, row)
    {
        const unsigned i = cas_number(row, "incarnation") - 1;

        (void)json_object_set_new(
            row, "record", json_pack("{s:s,s:{s:s}}", "kind", kind, "fields", field, ids[i]));
    }
    w.cas->roster.judged_s = UINT32_MAX; /* No policy accepts these records. */
    return json_array_size(health("shared_machines"));
}

static void a_machine_with_a_majority_is_reported(void **state)
{
    (void)state;
    join_all(NEW);
    assert_int_equal(count_shared("sgx", "ppid", (const char *[]){"aa", "aa", "aa"}), 0);
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        (void)snprintf(w.cas->cluster.members[i].address, HOST_MAX_LEN, "10.0.0.%u", i + 1);
    }
    assert_int_equal(count_shared("sgx", "ppid", (const char *[]){"aa", "aa", "aa"}), 1);
    assert_int_equal(count_shared("tdx", "ppid", (const char *[]){"aa", "bb", "cc"}), 0);
    assert_int_equal(count_shared("snp", "chip_id", (const char *[]){"00", "00", "00"}), 0);
    assert_int_equal(count_shared("software", "ppid", (const char *[]){"aa", "aa", "aa"}), 0);
    assert_int_equal(count_shared("software", "ppid", (const char *[]){"aa", "aa", "bb"}), 1);
    assert_int_equal(count_shared("snp", "chip_id", (const char *[]){"aa", "bb", "aa"}), 1);
    expect_json(json_object_get(json_array_get(health("shared_machines"), 0), "nodes"), "[1,3]");
}

/* ROS-12. Returns the id of the first one. */
static const char *first_processor(const char *key)
{
    const json_t *first;

    world_ask(&w, &(struct process){.key = w.owner, .cert = w.owner_cert}, "GET", "/v1/health",
              NULL);
    first = json_array_get(json_object_get(w.answer, "processors"), 0);
    assert_string_equal(field_text(first, "key"), key);
    return field_text(first, "id");
}

static void only_the_owner_learns_the_processors(void **state)
{
    const char *id;
    json_t *row;

    (void)state;
    join_all(NEW);
    assert_string_equal(first_processor(""), ""); /* one software platform */
    (void)count_shared("tdx", "ppid", (const char *[]){"aa", "aa", "aa"});
    assert_null(health("processors"));
    assert_string_equal(first_processor("ppid"), "aa");
    (void)count_shared("snp", "chip_id", (const char *[]){"bb", "bb", "bb"});
    assert_string_equal(first_processor("chip_id"), "bb");
    (void)count_shared("snp", "chip_id", (const char *[]){"00", "00", "00"});
    assert_string_equal(first_processor("chip_id"), "");
    json_object_foreach(w.cas->roster.processes, id, row)
    {
        (void)json_object_set_new(json_object_get(row, "record"), "csp_id", json_string("cloud"));
    }
    assert_string_equal(first_processor("csp_id"), "cloud");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_release_holds_its_keys_until_it_is_out_and_they_are_rotated),
        TEST(a_rotation_counts_even_if_the_release_is_shut_out_later),
        TEST(a_rotation_waits_for_a_silent_node_across_a_restart_of_the_cas),
        TEST(accepted_programs_do_not_push_a_refused_one_out),
        TEST(a_replica_without_a_disk_counts_until_its_renewed_certificate_ends),
        TEST(a_certificate_that_was_dated_ahead_counts_until_its_own_end),
        TEST(only_an_order_raises_the_version_that_the_owner_records),
        TEST(a_silent_gateway_counts_until_the_replicas_refuse_it),
        TEST(a_replica_has_the_firmware_of_its_las_after_that_has_gone),
        TEST(a_machine_with_a_majority_is_reported),
        TEST(only_the_owner_learns_the_processors),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
