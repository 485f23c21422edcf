// SPDX-License-Identifier: Apache-2.0
/* When the CAS raises the floor for gateways (ACL-17), and what it gives them without evidence
 * (ACL-19). */
#include "daemons/enroll/acl_json.h"
#include "os/json_field.h"
#include "tests/cas/acl_world.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stddef.h>

#include <cmocka.h>

enum { GRACE_S = 6, DAY_S = 86400 };

static struct cas_world w;
static struct process nodes[WORLD_NODES];

/* Each node has the newest list, and a gateway with that version. Returns the floor. */
static struct acl_floor report(uint64_t gateway, uint64_t floor)
{
    for (size_t i = 0; i < WORLD_NODES; i++) {
        world_ask(&w, &nodes[i], "POST", "/v1/report",
                  json_pack("{s:i,s:[i,i],s:{s:I,s:{s:I},s:{s:I,s:I}}}", "installed", 1, "levels",
                            LEVEL_FLOOR, LEVEL_NEWEST, "gateways", "acl",
                            (json_int_t)ACL_VERSION_MAX, "floor", "list", (json_int_t)floor,
                            "oldest", "list", (json_int_t)gateway, "certificate",
                            (json_int_t)gateway));
        world_expect(&w, "OK", "");
    }
    return acl_floor_from_json(w.answer);
}

/* Time passes while a gateway lags. */
static struct acl_floor floor_after(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        (void)report(1, 0);
        w.now_s++;
    }
    return report(1, 0);
}

static uint64_t order(const char *what, const char *name, const char *rule)
{
    owner_orders(&w, what, name, rule);
    world_expect(&w, "OK", "");
    return field_unsigned(w.answer, "acl");
}

static int start(void **state)
{
    (void)state;
    world_start(&w);
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        nodes[i] = world_join_well(&w, i + 1);
        process_use_certificate(&nodes[i], &w);
    }
    (void)order("add", "shop", "read:shop/");
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (size_t i = 0; i < WORLD_NODES; i++) {
        process_end(&nodes[i]);
    }
    world_end(&w);
    return 0;
}

static void only_changes_that_take_access_away_raise_it(void **state)
{
    static const char *const narrowing[][2] = {{"grant", "read:s"},
                                               {"grant", "read:sh"},
                                               {"rotate", NULL},
                                               {"pause", NULL},
                                               {"revoke", NULL}};
    uint64_t version = 0;

    (void)state;
    (void)order("grant", "shop", "read,write:s");
    world_ask_policy(&w, 2, "");
    world_restart(&w);
    assert_int_equal(floor_after(GRACE_S).list, 0);
    for (size_t i = 0; i < countof(narrowing); i++) {
        version = order(narrowing[i][0], "shop", narrowing[i][1]);
        assert_int_equal(report(version, 0).list, version);
    }
    (void)order("add", "shop", "read:");
    (void)order("resume", "owner", NULL);
    assert_int_equal(floor_after(GRACE_S).list, version);
    owner_edits(&w, "read,write:log", "read:log");
    assert_true(floor_after(GRACE_S).list > version);
    assert_int_equal(floor_after(0).certificate, 0);
}

static void each_change_has_its_own_grace(void **state)
{
    const uint64_t first = order("rotate", "shop", NULL);
    uint64_t second;

    (void)state;
    assert_int_equal(floor_after(GRACE_S - 1).list, 0);
    second = order("revoke", "shop", NULL);
    assert_int_equal(floor_after(1).list, first);
    assert_int_equal(floor_after(GRACE_S - 2).list, first);
    assert_int_equal(floor_after(1).list, second);
    world_restart(&w);
    assert_int_equal(floor_after(0).list, second);
}

static void an_outage_does_not_count(void **state)
{
    const uint64_t version = order("revoke", "shop", NULL);

    (void)state;
    w.now_s += 60;
    assert_int_equal(floor_after(GRACE_S - 1).list, 0);
    world_restart(&w);
    assert_int_equal(floor_after(GRACE_S - 1).list, 0);
    assert_int_equal(floor_after(1).list, version);
}

static void the_list_overtakes_a_floor_that_a_recovery_has_lost(void **state)
{
    const uint64_t lost = (w.now_s + 100) * 1000;

    (void)state;
    (void)report(1, lost);
    assert_true(field_unsigned(w.answer, "acl") > lost);
}

static void update(const struct process *p, const char *code)
{
    world_ask(&w, p, "POST", "/v1/gateway-update", json_object());
    world_expect(&w, code, "");
}

static void updates_end_with_the_attestation(void **state)
{
    struct process gateway = process_new(), client = gateway;
    struct identity_dates dates;
    struct identity_name name;
    uint64_t version;

    (void)state;
    world_admit_gateways(&w);
    update(&gateway, "EVIDENCE");
    update(NULL, "EVIDENCE");
    world_attest_gateway(&w, &gateway, "a.test");
    w.now_s += DAY_S - 1;
    version = order("add", "later", "read:");
    world_restart(&w);
    update(&gateway, "OK");
    client.cert =
        pki_cert_read(field_text(json_object_get(w.answer, "access_list"), "certificate"));
    assert_int_equal(identity_name_of(client.cert, &name), OK);
    assert_int_equal(name.gateway_version, version);
    assert_true(identity_dates_of(client.cert, &dates));
    assert_int_equal(dates.until_s, WORLD_NOW_S + DAY_S);
    world_ask(&w, &client, "POST", "/v1/renew", process_key_json(&client, NULL));
    world_expect(&w, "ROLE", "only for replicas");
    w.now_s++;
    update(&gateway, "EVIDENCE");
    X509_free(client.cert);
    process_end(&gateway);
}

static void a_gateway_that_the_policy_drops_loses_its_certificates(void **state)
{
    struct process gateway = process_new();
    uint64_t version;

    (void)state;
    world_admit_gateways(&w);
    world_attest_gateway(&w, &gateway, "a.test");
    version = field_unsigned(w.answer, "acl");
    world_ask_policy(&w, 3, "");
    update(&gateway, "SHUT_OUT");
    assert_true(floor_after(GRACE_S).certificate > version);
    process_end(&gateway);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_changes_that_take_access_away_raise_it, start, end),
        cmocka_unit_test_setup_teardown(each_change_has_its_own_grace, start, end),
        cmocka_unit_test_setup_teardown(an_outage_does_not_count, start, end),
        cmocka_unit_test_setup_teardown(the_list_overtakes_a_floor_that_a_recovery_has_lost, start,
                                        end),
        cmocka_unit_test_setup_teardown(updates_end_with_the_attestation, start, end),
        cmocka_unit_test_setup_teardown(a_gateway_that_the_policy_drops_loses_its_certificates,
                                        start, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
