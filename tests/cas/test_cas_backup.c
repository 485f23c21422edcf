// SPDX-License-Identifier: Apache-2.0
/* Who may read the data for a scheduled backup (BAK-12). */
#include "os/json_field.h"
#include "tests/cas/cas_world.h"
#include "trusted/cas/cas_programs.h"
#include "trusted/pki/wrap.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define RULES(digit)                                                                               \
    "    evidence: |\n      version: 1\n      software:\n        mrenclave: [" digit digit         \
        digit digit "]\n"

/* The program of world_body has the measurement a5a5... */
static const char backup_role[] = "  - role: backup\n" RULES("a5a5a5a5a5a5a5a5");
static const char other_backup_role[] = "  - role: backup\n" RULES("b6b6b6b6b6b6b6b6");
static const char listed_cas[] =
    "  - role: cas\n    addresses: [\"a:1\"]\n" RULES("c7c7c7c7c7c7c7c7");

static void ask_as_owner(struct cas_world *w, const char *path, json_t *body)
{
    world_ask(w, &(struct process){.key = w->owner, .cert = w->owner_cert}, "POST", path, body);
}

static void set_policy(struct cas_world *w, unsigned version, const char *roles)
{
    char *text = world_policy(w, version, roles);
    const char *rest = strstr(text, "clients:\n") + strlen("clients:\n");

    ask_as_owner(w, "/v1/policy",
                 json_pack("{s:s%+++,s:s}", "policy", text, (size_t)(rest - text),
                           "  - client: backup\n", rest, "backup: {every: 1h, folder: b}\n",
                           "new_evidence", "software"));
    free(text);
}

static void log_in_as_backup(struct cas_world *w, const struct process *p)
{
    ask_as_owner(w, "/v1/client", process_key_json(p, "backup"));
}

static void attest(struct cas_world *w, const struct process *p)
{
    const struct software_body body = world_challenged(w, p, p);

    world_ask(w, p, "POST", "/v1/backup-reader",
              json_pack("{s:o}", "evidence", world_evidence(w, &body)));
}

static const char *obstacle(struct cas_world *w)
{
    world_ask(w, NULL, "GET", "/v1/health", NULL);
    return field_text(w->answer, "backup_obstacle");
}

/* BAK-21: an upgrade replaces the program's certificates, and revokes none of its backups. */
static void expect_earlier_backups_to_be_trusted(struct cas_world *w, const struct process *client)
{
    const json_t *entry;

    w->query = "signer=backup";
    world_ask(w, nullptr, "GET", "/v1/acl", nullptr);
    world_expect(w, "CERTIFICATE", "");
    world_ask(w, client, "GET", "/v1/acl", nullptr);
    w->query = nullptr;
    entry = json_object_get(json_object_get(w->answer, "clients"), "backup");
    assert_true(json_is_false(json_object_get(entry, "revoked")));
    assert_int_equal(field_number(entry, "since"), 0);
}

static void only_the_attested_program_gets_certificate_and_recipients(void **state)
{
    struct process host = process_new(), program = process_new();
    char *private_pem, *public_pem;
    struct cas_world w;
    struct explain why;

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    log_in_as_backup(&w, &host);
    world_expect(&w, "OK", "");
    process_use_certificate(&host, &w);
    attest(&w, &program);
    world_expect(&w, "ROLE", "no role backup");

    set_policy(&w, 3, other_backup_role);
    log_in_as_backup(&w, &host);
    world_expect(&w, "CLIENT", "only an attested");
    world_ask(&w, &host, "POST", "/v1/renew", process_key_json(&program, NULL));
    world_expect(&w, "CLIENT", "only an attested");
    attest(&w, &program);
    world_expect(&w, "measurement", "");

    set_policy(&w, 4, backup_role);
    assert_non_null(strstr(obstacle(&w), "no recovery key"));
    attest(&w, &program);
    world_expect(&w, "POLICY", "no recovery key");
    assert_int_equal(wrap_make_key(&private_pem, &public_pem, &why), OK);
    ask_as_owner(&w, "/v1/holders", json_pack("{s:s,s:i}", "keys", public_pem, "need", 1));
    assert_string_equal(obstacle(&w), "");
    attest(&w, &program);
    world_expect(&w, "OK", "");
    assert_string_equal(field_text(w.answer, "recipients"), public_pem);
    process_use_certificate(&program, &w);
    assert_int_equal(X509_check_private_key(program.cert, program.key), 1);

    /* ROS-7: the certificate ends when its program is shut out, and not at any other policy. */
    set_policy(&w, 5, backup_role);
    world_ask(&w, &program, "GET", "/v1/config", NULL);
    world_expect(&w, "OK", "");
    set_policy(&w, 6, other_backup_role);
    world_ask(&w, &program, "GET", "/v1/config", NULL);
    world_expect(&w, "REVOKED", "");
    set_policy(&w, 7, backup_role);
    attest(&w, &program);
    process_use_certificate(&program, &w);
    world_ask(&w, &program, "GET", "/v1/config", NULL);
    world_expect(&w, "OK", "");
    expect_earlier_backups_to_be_trusted(&w, &program);
    free(private_pem);
    free(public_pem);
    process_end(&host);
    process_end(&program);
    world_end(&w);
}

static void without_the_role_only_the_owner_takes_backups(void **state)
{
    static const struct {
        enum attest_kind own;
        const char *roles;
    } cases[] = {{ATTEST_SGX, ""}, {ATTEST_SOFTWARE, listed_cas}, {ATTEST_SOFTWARE, ""}};
    struct process host = process_new();

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        struct cas_world w;

        world_start(&w);
        cas_set_self(w.cas,
                     &(struct cas_self){.address = "a:1",
                                        .tee = cas_tee_of(cases[i].own, ATTEST_VTPM_NONE, false)});
        set_policy(&w, 2, cases[i].roles);
        world_expect(&w, "OK", "");
        world_ask(&w, &host, "POST", "/v1/client", process_key_json(&host, "backup"));
        world_expect(&w, "OWNER", "");
        log_in_as_backup(&w, &host);
        world_expect(&w, "OK", "");
        assert_string_equal(obstacle(&w), "");
        assert_true(field_flag(w.answer, "backup_due"));
        set_policy(&w, 3, backup_role);
        world_expect(&w, "OK", "");
        world_end(&w);
    }
    process_end(&host);
}

static void the_pass_opens_the_schedule_and_nothing_else(void **state)
{
    static const char *const closed[] = {
        "/v1/client", "/v1/clients", "/v1/invite", "/v1/policy",        "/v1/holders",
        "/v1/root",   "/v1/owner",   "/v1/renew",  "/v1/backup-reader", "/v1/seat-files"};
    const struct cas_self self = {.seat = cas_id_new(), .address = "a:1"};
    const struct cas_id pass = cas_programs_pass(&self.seat);
    struct process host = process_new();
    struct cas_world w;

    (void)state;
    world_start(&w);
    cas_set_self(w.cas, &self);
    set_policy(&w, 2, backup_role);
    world_ask(&w, NULL, "POST", "/v1/backup",
              json_pack("{s:s,s:i}", "pass", self.seat.hex, "found", 0));
    world_expect(&w, "OWNER", "");
    world_ask(&w, NULL, "POST", "/v1/backup", json_pack("{s:s,s:i}", "pass", pass.hex, "found", 0));
    world_expect(&w, "OK", "");
    assert_true(field_flag(w.answer, "attested"));
    for (size_t i = 0; i < countof(closed); i++) {
        json_t *body = process_key_json(&host, "backup");

        (void)json_object_set_new(body, "pass", json_string(pass.hex));
        world_ask(&w, &host, "POST", closed[i], body);
        assert_in_range(w.status, 400, 403);
    }
    process_end(&host);
    world_end(&w);
}

static void ask_with_pass(struct cas_world *w, const struct cas_id *seat, const char *path,
                          json_t *body)
{
    (void)json_object_set_new(body, "pass", json_string(cas_programs_pass(seat).hex));
    world_ask(w, nullptr, "POST", path, body);
}

/* BAK-24 */
static void only_a_member_in_software_takes_backups_by_its_pass(void **state)
{
    static const struct {
        enum attest_kind own;
        const char *roles;
        bool may;
    } cases[] = {{ATTEST_SOFTWARE, "", true},
                 {ATTEST_SGX, "", false},
                 {ATTEST_SOFTWARE, listed_cas, false},
                 {ATTEST_SOFTWARE, backup_role, false}};
    struct process host = process_new();

    (void)state;
    for (size_t i = 0; i < countof(cases); i++) {
        const struct cas_self self = {.seat = cas_id_new(),
                                      .address = "a:1",
                                      .tee = cas_tee_of(cases[i].own, ATTEST_VTPM_NONE, false)};
        const struct cas_id stranger = cas_id_new();
        struct cas_world w;

        world_start(&w);
        cas_set_self(w.cas, &self);
        ask_with_pass(&w, &self.seat, "/v1/client", process_key_json(&host, "backup"));
        world_expect(&w, "OWNER", ""); /* There is no schedule yet. */
        set_policy(&w, 2, cases[i].roles);
        ask_with_pass(&w, &self.seat, "/v1/client", process_key_json(&host, "backup"));
        world_expect(&w, cases[i].may ? "OK" : "OWNER", "");
        ask_with_pass(&w, &self.seat, "/v1/client", process_key_json(&host, "owner"));
        world_expect(&w, "OWNER", "");
        ask_with_pass(&w, &stranger, "/v1/client", process_key_json(&host, "backup"));
        world_expect(&w, "OWNER", "");
        ask_with_pass(&w, &self.seat, "/v1/backup", json_pack("{s:i}", "found", 0));
        world_expect(&w, cases[i].may || cases[i].roles == backup_role ? "OK" : "OWNER", "");
        world_end(&w);
    }
    process_end(&host);
}

static bool is_due_after(struct cas_world *w, unsigned seconds)
{
    for (unsigned i = 0; i <= seconds; i++, w->now_s++) {
        world_ask(w, nullptr, "GET", "/v1/health", nullptr);
    }
    return field_flag(w->answer, "backup_due");
}

/* BAK-11 */
static void a_backup_that_is_lost_with_its_machine_is_taken_again(void **state)
{
    struct cas_world w;
    json_int_t at;

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    ask_as_owner(&w, "/v1/backup", json_object());
    at = field_number(w.answer, "at");
    ask_as_owner(&w, "/v1/backup", json_pack("{s:I}", "taken", at));
    for (int i = 0; i < 4; i++) {
        assert_false(is_due_after(&w, 30));
        ask_as_owner(&w, "/v1/backup", json_pack("{s:I}", "found", at));
    }
    assert_true(is_due_after(&w, 50));
    world_end(&w);
}

/* BAK-25 */
static void recipients_must_be_public_keys(void **state)
{
    char *private_pem, *public_pem;
    struct cas_world w;
    struct explain why;

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    assert_int_equal(wrap_make_key(&private_pem, &public_pem, &why), OK);
    const char *const given[] = {private_pem, "", "no key", public_pem};

    for (size_t i = 0; i < countof(given); i++) {
        ask_as_owner(
            &w, "/v1/holders",
            json_pack("{s:s,s:i,s:s}", "keys", public_pem, "need", 1, "recipients", given[i]));
        world_expect(&w, given[i] == public_pem ? "OK" : "USAGE", "");
    }
    free(private_pem);
    free(public_pem);
    world_end(&w);
}

static const json_t *failures_for(struct cas_world *w, bool is_owner)
{
    const struct process owner = {.key = w->owner, .cert = w->owner_cert};

    world_ask(w, is_owner ? &owner : NULL, "GET", "/v1/health", NULL);
    return json_object_get(w->answer, "backup_failures");
}

/* BAK-14 */
static void only_the_owner_learns_why_a_destination_fails(void **state)
{
    struct cas_world w;

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    ask_as_owner(&w, "/v1/backup",
                 json_pack("{s:i,s:{s:s,s:s}}", "found", 0, "failed", "s3", "no\033way", "x", "y"));
    assert_int_equal(json_object_size(failures_for(&w, true)), 1);
    assert_string_equal(field_text(json_object_get(failures_for(&w, true), "s3"), "error"),
                        "no?way");
    assert_int_equal(json_object_size(json_object_get(failures_for(&w, false), "s3")), 1);
    assert_true(field_flag(w.answer, "backup_failing"));
    ask_as_owner(&w, "/v1/backup", json_pack("{s:i}", "taken", 1));
    assert_int_equal(json_object_size(failures_for(&w, true)), 0);
    world_end(&w);
}

/* BAK-20 */
static void two_backups_never_get_the_same_time(void **state)
{
    struct cas_world w;
    json_int_t first;

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    ask_as_owner(&w, "/v1/backup", json_object());
    first = field_number(w.answer, "at");
    ask_as_owner(&w, "/v1/backup", json_object());
    world_expect(&w, "BUSY", "");
    ask_as_owner(&w, "/v1/backup", json_pack("{s:I}", "taken", first));
    world_restart(&w);
    ask_as_owner(&w, "/v1/backup", json_object());
    world_expect(&w, "BUSY", "");
    w.now_s++;
    ask_as_owner(&w, "/v1/backup", json_object());
    assert_int_equal(field_number(w.answer, "at"), first + 1);
    world_end(&w);
}

static bool is_retained(struct cas_world *w, const char *series, int day)
{
    char name[96];

    (void)snprintf(name, sizeof(name), "avocado-%s-2030010%dT000000Z.backup", series, day);
    ask_as_owner(w, "/v1/backup", json_pack("{s:i,s:s}", "found", 0, "verified", name));
    return field_is(w->answer, "verified", name);
}

/* BAK-15 */
static void the_newest_verified_backup_of_the_series_is_remembered(void **state)
{
    struct cas_world w;
    char series[32];

    (void)state;
    world_start(&w);
    set_policy(&w, 2, "");
    ask_as_owner(&w, "/v1/backup", json_pack("{s:i}", "found", 0));
    (void)snprintf(series, sizeof(series), "%s", field_text(w.answer, "series"));
    assert_true(is_retained(&w, series, 2));
    assert_false(is_retained(&w, "another-0", 3));
    ask_as_owner(&w, "/v1/backup", json_pack("{s:i}", "taken", 1));
    world_restart(&w);
    assert_false(is_retained(&w, series, 1));
    assert_true(is_retained(&w, series, 3));
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_attested_program_gets_certificate_and_recipients),
        cmocka_unit_test(without_the_role_only_the_owner_takes_backups),
        cmocka_unit_test(the_pass_opens_the_schedule_and_nothing_else),
        cmocka_unit_test(only_the_owner_learns_why_a_destination_fails),
        cmocka_unit_test(two_backups_never_get_the_same_time),
        cmocka_unit_test(only_a_member_in_software_takes_backups_by_its_pass),
        cmocka_unit_test(a_backup_that_is_lost_with_its_machine_is_taken_again),
        cmocka_unit_test(recipients_must_be_public_keys),
        cmocka_unit_test(the_newest_verified_backup_of_the_series_is_remembered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
