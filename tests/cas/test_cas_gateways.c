// SPDX-License-Identifier: Apache-2.0
/* The CAS counts a gateway for as long as its certificates are valid (CAS-81), and
 * passes the reports of gateways on (CAS-91). */
#include "os/json_field.h"
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stddef.h>

#include <cmocka.h>

enum { DAY_S = 86400 };

static int start(void **state)
{
    static struct cas_world w;

    world_start(&w);
    world_admit_gateways(&w);
    *state = &w;
    return 0;
}

static int end(void **state)
{
    world_end(*state);
    return 0;
}

static void ask_as_owner(struct cas_world *w, const char *path, json_t *body)
{
    world_ask(w, &(struct process){.key = w->owner, .cert = w->owner_cert}, "POST", path, body);
    world_expect(w, "OK", "");
}

static void attest_and_forget(struct cas_world *w, const char *host)
{
    struct process p = process_new();

    world_attest_gateway(w, &p, host);
    world_expect(w, "OK", "");
    process_end(&p);
}

static const json_t *gateways(struct cas_world *w)
{
    world_ask(w, NULL, "GET", "/v1/health", NULL);
    return json_object_get(w->answer, "gateways");
}

static bool are_protected(struct cas_world *w)
{
    (void)gateways(w);
    return field_flag(json_object_get(w->answer, "protected_parts"), "gateways");
}

static bool first_is_live(struct cas_world *w)
{
    return field_flag(json_array_get(gateways(w), 0), "live");
}

static void it_outlasts_a_restart_and_the_policy_but_not_its_certificate(void **state)
{
    struct cas_world *w = *state;
    struct process p = process_new(), stranger = process_new();

    assert_true(are_protected(w));
    world_attest_gateway(w, &p, "a.test");
    assert_true(first_is_live(w));
    assert_string_equal(field_text(json_array_get(gateways(w), 0), "host"), "a.test");
    assert_string_equal(field_text(json_array_get(gateways(w), 0), "tee"), "software");
    world_restart(w);
    world_ask(w, &stranger, "GET", "/v1/gateway", NULL);
    assert_false(first_is_live(w) || are_protected(w));
    world_ask(w, &p, "GET", "/v1/gateway", NULL);
    assert_true(first_is_live(w));
    world_ask_policy(w, 3, "");
    world_expect(w, "OK", "");
    w->now_s += DAY_S;
    assert_false(first_is_live(w) || are_protected(w));
    w->now_s += 1;
    assert_true(are_protected(w));
    process_end(&p);
    process_end(&stranger);
}

static void it_ends_with_the_ca_that_certified_it(void **state)
{
    static const char *const steps[] = {"add", "switch", "retire"};
    struct cas_world *w = *state;

    for (size_t i = 0; i < 3; i++) {
        attest_and_forget(w, i < 2 ? "a.test" : "b.test");
        ask_as_owner(w, "/v1/ca", json_pack("{s:s,s:b}", "step", steps[i], "clients_know", true));
        assert_int_equal(json_array_size(gateways(w)), i < 2 ? i + 1 : 1);
    }
    assert_string_equal(field_text(json_array_get(gateways(w), 0), "host"), "b.test");
}

static void one_process_and_its_restarts_are_one_gateway(void **state)
{
    struct cas_world *w = *state;
    struct process next = process_new();
    struct software_body body;
    json_t *previous;

    attest_and_forget(w, "a.test");
    previous = json_incref(json_object_get(w->answer, "certificate"));
    body = world_challenged(w, &next, &next);
    world_ask(w, &next, "POST", "/v1/gateway",
              json_pack("{s:s,s:o,s:o}", "host", "a.test", "previous", previous, "evidence",
                        world_evidence(w, &body)));
    world_expect(w, "OK", "");
    assert_int_equal(json_array_size(gateways(w)), 1);
    w->now_s += 60;
    attest_and_forget(w, "a.test");
    assert_int_equal(json_array_size(gateways(w)), 1);
    attest_and_forget(w, "a.test"); /* The other is live, so this is a second one. */
    world_restart(w);
    assert_int_equal(json_array_size(gateways(w)), 2);
    process_end(&next);
}

static void the_state_is_bounded(void **state)
{
    struct cas_world *w = *state;

    for (int i = 0; i < CAS_GATEWAYS_MAX + 3; i++) {
        attest_and_forget(w, "a.test");
    }
    world_restart(w);
    assert_int_equal(json_array_size(gateways(w)), CAS_GATEWAYS_MAX);
}

static void a_client_with_the_right_counts_until_it_is_revoked(void **state)
{
    struct cas_world *w = *state;

    ask_as_owner(
        w, "/v1/clients",
        json_pack("{s:s,s:s,s:[],s:b}", "order", "add", "name", "proxy", "may", "gateway", true));
    assert_false(are_protected(w));
    ask_as_owner(w, "/v1/clients", json_pack("{s:s,s:s}", "order", "revoke", "name", "proxy"));
    assert_true(are_protected(w));
    assert_string_equal(field_text(json_object_get(w->answer, "policy_weak_roles"), "gateway"),
                        "software");
}

/* ---- reports ---- */

/* Takes the list of rules over. */
static struct process new_client(struct cas_world *w, const char *name, json_t *may)
{
    struct process p = process_new();

    ask_as_owner(w, "/v1/clients",
                 json_pack("{s:s,s:s,s:o}", "order", "add", "name", name, "may", may));
    ask_as_owner(w, "/v1/client", process_key_json(&p, name));
    process_use_certificate(&p, w);
    return p;
}

static void report(struct cas_world *w, const struct process *p, int id, const char *text)
{
    world_ask(
        w, p, "POST", "/v1/gateway-reports",
        json_pack("{s:o,s:s,s:s}", "id", json_sprintf("%d", id), "report", text, "keys", "secret"));
}

/* NULL stands for the owner's key. */
static const json_t *reports(struct cas_world *w, const struct process *p, const char *query)
{
    w->query = query;
    world_ask(w, p != NULL ? p : &(struct process){.key = w->owner, .cert = w->owner_cert}, "GET",
              "/v1/gateway-reports", NULL);
    w->query = NULL;
    return json_object_get(w->answer, "reports");
}

static const char *demand(struct cas_world *w)
{
    world_ask(w, NULL, "GET", "/v1/gateway", NULL);
    return field_text(w->answer, "report");
}

static const json_t *not_logging(struct cas_world *w, const struct process *p, const char *name)
{
    world_ask(w, p, "POST", "/v1/gateway-reports",
              json_pack("{s:s,s:s,s:s*}", "id", "1", "report", "", "log_stalled", name));
    world_expect(w, "OK", "");
    world_ask(w, &(struct process){.key = w->owner, .cert = w->owner_cert}, "GET", "/v1/health",
              NULL);
    assert_non_null(json_object_get(w->answer, "gateways_not_logging"));
    return json_array_get(json_object_get(w->answer, "gateways_not_logging"), 0);
}

/* LOG-11 */
static void only_a_gateway_can_raise_the_alarm_of_the_access_log(void **state)
{
    struct cas_world *w = *state;
    struct process gateway = process_new();
    struct process app = new_client(w, "app", json_pack("[s]", "read,write:app/"));

    world_attest_gateway(w, &gateway, "a.test");
    assert_null(not_logging(w, &app, "forged"));
    assert_string_equal(json_string_value(not_logging(w, &gateway, "a.test:1\x1b")), "a.test:1?");
    assert_null(not_logging(w, &gateway, NULL));
    process_end(&gateway);
    process_end(&app);
}

static void reports_and_keys_reach_only_those_with_the_right(void **state)
{
    struct cas_world *w = *state;
    struct process gateway = process_new(), stranger = process_new();
    struct process app = new_client(w, "app", json_pack("[s]", "read,write:app/"));
    struct process viewer = new_client(w, "viewer", json_pack("[s]", "status:"));
    const json_t *row;

    world_attest_gateway(w, &gateway, "a.test");
    report(w, &stranger, 1, "forged");
    world_expect(w, "ROLE", "");
    report(w, &gateway, 1, "figures");
    world_expect(w, "OK", "");
    assert_null(reports(w, &stranger, NULL));
    assert_null(reports(w, &gateway, NULL));
    assert_null(reports(w, &app, NULL));
    assert_null(reports(w, &viewer, "keys=1"));
    assert_string_equal(demand(w), "");

    row = json_array_get(reports(w, &viewer, NULL), 0);
    assert_string_equal(field_text(row, "report"), "figures");
    assert_string_equal(field_text(row, "reporter"), "host a.test");
    assert_null(json_object_get(row, "keys"));
    assert_true(field_flag(w->answer, "starting"));
    assert_string_equal(demand(w), "figures");
    assert_string_equal(field_text(json_array_get(reports(w, NULL, "keys=1"), 0), "keys"),
                        "secret");
    assert_string_equal(demand(w), "keys");

    ask_as_owner(w, "/v1/clients",
                 json_pack("{s:s,s:s,s:[s]}", "order", "grant", "name", "viewer", "may", "read:x"));
    assert_null(reports(w, &viewer, NULL));
    ask_as_owner(w, "/v1/clients", json_pack("{s:s,s:s}", "order", "revoke", "name", "app"));
    report(w, &app, 1, "late");
    world_expect(w, "REVOKED", "");

    w->now_s += 120;
    assert_string_equal(demand(w), "");
    assert_int_equal(json_array_size(reports(w, NULL, NULL)), 0);
    assert_true(field_flag(w->answer, "starting"));
    w->now_s += 5;
    (void)reports(w, NULL, NULL);
    assert_false(field_flag(w->answer, "starting"));
    w->now_s += 120; /* No gateway polls meanwhile, so none is worth waiting for. */
    (void)reports(w, NULL, NULL);
    assert_false(field_flag(w->answer, "starting"));
    process_end(&gateway);
    process_end(&stranger);
    process_end(&app);
    process_end(&viewer);
}

static void a_client_neither_replaces_nor_displaces_the_reports_of_others(void **state)
{
    static char large[300 << 10];
    struct cas_world *w = *state;
    struct process gateway = process_new();
    struct process app = new_client(w, "app", json_pack("[s]", "read:app/"));
    const json_t *all;

    world_attest_gateway(w, &gateway, "a.test");
    report(w, &gateway, 1, "earlier");
    report(w, &gateway, 1, "genuine");
    memset(large, 'x', sizeof(large) - 1);
    report(w, &app, 1, large);
    world_expect(w, "TOO_BIG", "");
    for (int id = 0; id < CAS_GATEWAYS_MAX + 10; id++) {
        report(w, &app, id, "many");
    }
    all = reports(w, NULL, NULL);
    assert_int_equal(json_array_size(all), CAS_GATEWAYS_MAX);
    assert_string_equal(field_text(json_array_get(all, 0), "report"), "genuine");
    assert_true(field_flag(w->answer, "more"));
    process_end(&gateway);
    process_end(&app);
}

/* Returns whether the CAS knows the pulse in this query. */
static bool poll_with(struct cas_world *w, const char *query)
{
    w->query = query;
    world_ask(w, NULL, "GET", "/v1/gateway", NULL);
    w->query = NULL;
    return !field_flag(w->answer, "introduce");
}

static void introduce(struct cas_world *w, const struct process *p, const char *query,
                      const char *name)
{
    w->query = query;
    world_ask(w, p, "POST", "/v1/gateway-roll", json_pack("{s:s,s:s}", "id", "1", "name", name));
    w->query = NULL;
}

/* The only entry of a list in the health, or NULL. */
static const json_t *only_one(struct cas_world *w, const char *list)
{
    world_ask(w, NULL, "GET", "/v1/health", NULL);
    assert_true(json_is_array(json_object_get(w->answer, list)));
    assert_in_range(json_array_size(json_object_get(w->answer, list)), 0, 1);
    return json_array_get(json_object_get(w->answer, list), 0);
}

/* CAS-95 */
static void a_gateway_is_silent_unless_it_polls_or_has_said_goodbye(void **state)
{
    struct cas_world *w = *state;
    struct process app = new_client(w, "app", json_pack("[s]", "read:app/"));
    struct process stranger = process_new();

    introduce(w, &stranger, "pulse=1", "forged");
    world_expect(w, "ROLE", "");
    assert_false(poll_with(w, "pulse=1"));
    introduce(w, &app, "pulse=1", "hangs\x1b");
    introduce(w, &app, "pulse=2", "polls");
    introduce(w, &app, "pulse=3", "stops");
    assert_true(poll_with(w, "pulse=3&ends=1"));
    assert_null(only_one(w, "gateways_silent"));
    w->now_s += 9;
    assert_true(poll_with(w, "pulse=2"));
    assert_string_equal(field_text(only_one(w, "gateways_silent"), "name"), "hangs?");
    assert_true(poll_with(w, "pulse=1"));
    assert_null(only_one(w, "gateways_silent"));
    w->now_s += DAY_S + 1;
    assert_null(only_one(w, "gateways_silent"));
    process_end(&stranger);
    process_end(&app);
}

static void a_new_process_of_one_name_is_a_restart_unless_the_old_one_polls(void **state)
{
    struct cas_world *w = *state;
    struct process app = new_client(w, "app", json_pack("[s]", "read:app/"));
    struct process other = new_client(w, "other", json_pack("[s]", "read:other/"));

    introduce(w, &app, "pulse=1", "a");
    w->now_s += 9;
    introduce(w, &other, "pulse=9", "a");
    assert_true(poll_with(w, "pulse=9&ends=1"));
    assert_non_null(only_one(w, "gateways_silent"));
    introduce(w, &app, "pulse=2", "a");
    introduce(w, &app, "pulse=3", "a");
    introduce(w, &app, "pulse=3", "a");
    assert_null(only_one(w, "gateways_silent"));
    assert_int_equal(field_number(only_one(w, "gateways_restarted"), "restarts"), 2);
    introduce(w, &app, "pulse=4", "a");
    assert_true(poll_with(w, "pulse=3"));
    assert_int_equal(field_number(only_one(w, "gateways_restarted"), "restarts"), 2);
    process_end(&other);
    process_end(&app);
}

static void a_client_cannot_displace_the_gateways_of_others_from_the_roll(void **state)
{
    struct cas_world *w = *state;
    struct process app = new_client(w, "app", json_pack("[s]", "read:app/"));
    struct process other = new_client(w, "other", json_pack("[s]", "read:other/"));

    introduce(w, &other, "pulse=1", "a");
    for (int pulse = 2; pulse <= 4 * CAS_GATEWAYS_MAX + 1; pulse++) {
        char query[32];

        (void)snprintf(query, sizeof(query), "pulse=%d", pulse);
        introduce(w, &app, query, "many");
    }
    assert_true(poll_with(w, "pulse=1"));
    assert_false(poll_with(w, "pulse=2"));
    process_end(&other);
    process_end(&app);
}

/* GW-60 */
static void a_policy_names_the_reads_of_a_user(void **state)
{
    static const struct {
        const char *key;
        bool is_accepted;
    } cases[] = {{"reads: zone", true}, {"reads: linearizable", true}, {"reads: near", false}};
    static const char role[] = "  - role: gateway\n    evidence: |\n      version: 1\n"
                               "      software:\n        mrenclave: ["
                               "a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5"
                               "a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5]\n";

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct cas_world w;
        char *policy;

        world_start(&w);
        policy = world_policy(&w, 2, role);
        world_ask(&w, &(struct process){.key = w.owner, .cert = w.owner_cert}, "POST", "/v1/policy",
                  json_pack("{s:s+++,s:s}", "policy", policy,
                            "gateway: |\n  users: [{user: cache, client: web, ", cases[i].key,
                            "}]\n", "new_evidence", "software"));
        assert_int_equal(w.status == 200, cases[i].is_accepted);
        free(policy);
        world_end(&w);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_outlasts_a_restart_and_the_policy_but_not_its_certificate),
        TEST(it_ends_with_the_ca_that_certified_it),
        TEST(one_process_and_its_restarts_are_one_gateway),
        TEST(the_state_is_bounded),
        TEST(a_client_with_the_right_counts_until_it_is_revoked),
        TEST(reports_and_keys_reach_only_those_with_the_right),
        TEST(only_a_gateway_can_raise_the_alarm_of_the_access_log),
        TEST(a_client_neither_replaces_nor_displaces_the_reports_of_others),
        TEST(a_gateway_is_silent_unless_it_polls_or_has_said_goodbye),
        TEST(a_new_process_of_one_name_is_a_restart_unless_the_old_one_polls),
        TEST(a_client_cannot_displace_the_gateways_of_others_from_the_roll),
        cmocka_unit_test(a_policy_names_the_reads_of_a_user),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
