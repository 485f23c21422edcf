// SPDX-License-Identifier: Apache-2.0
/* The CAS counts a gateway for as long as its certificates are valid (CAS-81). */
#include "os/json_field.h"
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_outlasts_a_restart_and_the_policy_but_not_its_certificate),
        TEST(it_ends_with_the_ca_that_certified_it),
        TEST(one_process_and_its_restarts_are_one_gateway),
        TEST(the_state_is_bounded),
        TEST(a_client_with_the_right_counts_until_it_is_revoked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
