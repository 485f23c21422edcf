// SPDX-License-Identifier: Apache-2.0
/*
 * Five years of a CAS in virtual time. 1,000 clients and 200 machines come and go, the CA is
 * replaced every year, and no limit is used up. One application stays all the time: it is never
 * refused, by the CAS or by the access list, and no key that was revoked is ever admitted.
 */
#include "os/json_field.h"
#include "tests/cas/acl_world.h"
#include "trusted/cas/cas_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

enum {
    STEPS = 1000,
    STEP_S = 5 * 365 * 86400 / STEPS,
    YEAR = STEPS / 5,
    RENEWAL = 8, /* steps; less than half of a certificate's life */
    LIFE = 17,   /* steps; more than that life */
    STAY = 12,   /* of a client */
    MACHINE = 5, /* steps between two machines */
    NODES_RUN = WORLD_NODES + 1,
};

struct node {
    uint32_t number; /* 0: none runs here */
    struct process process;
    uint64_t epoch, ca_step;
};

static struct cas_world w;
static struct node nodes[NODES_RUN];
static struct process application, clients[STAY], revoked[LIFE];

static void renew(struct process *p)
{
    struct process next = process_new();

    world_ask(&w, p, "POST", "/v1/renew", process_key_json(&next, NULL));
    world_expect(&w, "OK", "");
    process_use_certificate(&next, &w);
    process_end(p);
    *p = next;
}

/* As a node does that copies in no time. */
static void report(struct node *n)
{
    char query[32];

    (void)snprintf(query, sizeof(query), "ca=%llu", (unsigned long long)n->ca_step);
    w.query = query;
    world_ask(&w, &n->process, "POST", "/v1/report",
              json_pack("{s:I,s:[i],s:[i,i]}", "installed", (json_int_t)n->epoch, "copied", 0,
                        "levels", LEVEL_FLOOR, LEVEL_NEWEST));
    w.query = NULL;
    world_expect(&w, "OK", "");
    n->epoch = field_unsigned(w.answer, "epoch");
    if (field_unsigned(w.answer, "ca_step") != n->ca_step) {
        n->ca_step = field_unsigned(w.answer, "ca_step");
        renew(&n->process);
    }
}

static void pass_a_poll(void)
{
    w.now_s += CAS_POLL_S;
    for (struct node *n = nodes; n < nodes + NODES_RUN; n++) {
        if (n->number != 0) {
            report(n);
        }
    }
}

static void settle(uint32_t members_n)
{
    for (unsigned i = 0; cas_cluster(w.cas)->members_n != members_n ||
                         register_health(&w.cas->reg) != REGISTER_HEALTH_WHOLE;
         i++) {
        assert_true(i < 30);
        pass_a_poll();
    }
}

static void start_node(struct node *n, uint32_t number)
{
    n->process = world_join_well(&w, number);
    world_expect(&w, "OK", "");
    process_use_certificate(&n->process, &w);
    n->number = number;
    n->epoch = field_unsigned(w.answer, "epoch");
    n->ca_step = field_unsigned(w.answer, "ca_step");
}

static void start_las(unsigned serial)
{
    struct process las = process_new();
    struct software_body body = world_challenged(&w, &las, &las);

    memset(body.mrenclave, 0x11, sizeof(body.mrenclave));
    world_ask(&w, &las, "POST", "/v1/las",
              json_pack("{s:o,s:o}", "name", json_sprintf("las.host-%u", serial), "evidence",
                        world_evidence(&w, &body)));
    world_expect(&w, "OK", "");
    process_end(&las);
}

/* A new machine joins, and the oldest vanishes without a word to anybody. */
static void replace_machine(unsigned serial)
{
    struct node *new = &nodes[(serial + WORLD_NODES) % NODES_RUN],
                *old = &nodes[serial % NODES_RUN];
    struct process machine = process_new();
    uint32_t number;

    world_publish(&w, serial + 1);
    start_las(serial);
    owner_asks(&w, "POST", "/v1/invite",
               json_pack("{s:b,s:i,s:i}", "machines", true, "uses", 2, "valid_s", 3600));
    world_ask(&w, &machine, "POST", "/v1/enroll",
              json_pack("{s:s,s:s,s:o,s:i,s:i}", "invite", field_text(w.answer, "secret"),
                        "evidence", "software", "address", json_sprintf("127.0.2.%u", serial + 1),
                        "control_port", 7100, "data_port", 7200));
    world_expect(&w, "OK", "");
    number = cas_number(w.answer, "node");
    for (unsigned i = 0; cas_find_member(cas_cluster(w.cas), number) == NULL; i++) {
        assert_true(i < 30);
        pass_a_poll();
    }
    start_node(new, number);
    settle(NODES_RUN);
    old->number = 0;
    process_end(&old->process);
    settle(WORLD_NODES);
    process_end(&machine);
}

static void replace(struct process *place, struct process with)
{
    if (place->key != NULL) {
        process_end(place);
    }
    *place = with;
}

static struct process order(const char *what, unsigned serial, const char *rule)
{
    struct process p = {0};
    char name[32];

    (void)snprintf(name, sizeof(name), "client-%u", serial);
    owner_orders(&w, what, name, rule);
    world_expect(&w, "OK", "");
    if (json_object_get(w.answer, "secret") != NULL) {
        p = client_logs_in(&w);
        world_expect(&w, "OK", "");
    }
    return p;
}

/* One client goes and one comes; every fourth loses its key on the way. */
static void turn_clients(unsigned step)
{
    struct process *place = &clients[step % STAY], *leaked = &clients[(step + STAY - 2) % STAY];

    if (step >= STAY) {
        (void)order("revoke", step - STAY, NULL);
        replace(&revoked[step % LIFE], *place);
    }
    *place = order("add", step, "write:own:");
    if (step % 4 == 2) {
        replace(&revoked[step % LIFE], *leaked);
        *leaked = order("rotate", step - 2, NULL);
    }
    if (step >= RENEWAL) {
        renew(&clients[(step - RENEWAL) % STAY]);
    }
}

static void check_access(void)
{
    struct acl *l = acl_of(&w, &nodes[nodes[0].number == 0].process);

    assert_true(acl_lets_write(l, &application, "any"));
    for (const struct process *p = clients; p < clients + STAY; p++) {
        assert_true(p->key == NULL ||
                    (acl_lets_write(l, p, "own:1") && !acl_lets_write(l, p, "any")));
    }
    for (const struct process *p = revoked; p < revoked + LIFE; p++) {
        assert_true(p->key == NULL || !acl_lets_write(l, p, "own:1"));
    }
    acl_free(l);
}

static void live(unsigned step)
{
    static const char *const ca_steps[] = {"add", "switch", "retire"};
    const unsigned of_year = step % YEAR;

    w.now_s += STEP_S;
    pass_a_poll();
    if (step % RENEWAL == 0) {
        renew(&application);
        for (struct node *n = nodes; n < nodes + NODES_RUN; n++) {
            if (n->number != 0) {
                renew(&n->process);
            }
        }
    }
    if (step % MACHINE == 0) {
        replace_machine(step / MACHINE);
    }
    if (of_year % LIFE == 1 && of_year / LIFE < 3) {
        owner_asks(&w, "POST", "/v1/ca", json_pack("{s:s}", "step", ca_steps[of_year / LIFE]));
        world_expect(&w, "OK", "");
    }
    turn_clients(step);
    if (step % (YEAR / 2) == YEAR / 4) {
        world_restart(&w);
    }
    if (step % MACHINE == 2) {
        check_access();
    }
}

static void test_years(void **state)
{
    /* Two years pass the limits that release 0.2 had on revocations, machines and LAS. */
    const unsigned steps = getenv("AVOCADO_LONG") != NULL ? STEPS : 2 * YEAR;
    struct stat file;

    (void)state;
    world_start(&w);
    owner_edits(&w, "lifetime: 24h", "lifetime: 30d");
    owner_asks(&w, "POST", "/v1/member",
               json_pack("{s:s,s:i}", "do", "replace-after", "seconds", CAS_REPLACE_AFTER_MIN_S));
    for (uint32_t i = 0; i < WORLD_NODES; i++) {
        start_node(&nodes[i], i + 1);
    }
    owner_orders(&w, "add", "application", "write:");
    application = client_logs_in(&w);
    for (unsigned step = 0; step < steps; step++) {
        live(step);
    }
    assert_in_range(w.cas->las_n, 1, LIFE / MACHINE + 2);
    assert_int_equal(stat(w.path, &file), 0);
    print_message("%llu commits, %llu entries in the audit log, %lld bytes\n",
                  (unsigned long long)cas_store_version(w.store),
                  (unsigned long long)w.cas->audit_n, (long long)file.st_size);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_years)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
