// SPDX-License-Identifier: Apache-2.0
/*
 * A cluster in virtual time, drawn from a seed: certificates end and are renewed while members are
 * replaced, the CAS restarts, and its wall clock steps ahead and back. The CAS, the members'
 * control machines, their rule for renewing, and TLS are the production code. After every minute:
 *
 *   - all members have sessions with each other, and a node that died votes again;
 *   - a client that renews in time is let in, by the true time and by the stepped clock;
 *   - a certificate that the CAS has once found expired stays expired.
 *
 * CAS-28, CAS-34, CAS-36, CTL-11, CTL-15. AVOCADO_CAS_SEEDS=N tries more seeds.
 */
#include "tests/cas/cas_world.h"
#include "tests/control/net.h"

#include "daemons/replica/renewal_time.h"
#include "trusted/cas/cas_clock.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SEEDS = 2,
    SEED_TWO_STEPS = 7,        /* the clock steps again before the first step is followed */
    SEED_JOIN_AFTER_STEP = 19, /* a token is shown right after a step was followed */
    PLANT_SEEDS = 40,          /* within which a plant must be found */
    MINUTES = 40,
    MINUTE_S = 60,
    LIFETIME_S = 10 * MINUTE_S,
    ROUNDS_TO_VOTE = 4, /* of reports, until a learner votes and everybody knows */
};

/* ---- plants: ld's --wrap puts these functions in the place of the real ones ---- */

static enum plant {
    PLANT_NONE,
    PLANT_EPOCH_IN_NAME, /* a renewed certificate is not used once the epoch has changed */
    PLANT_RENEWS_BY_AGE, /* members do not renew when the clock has stepped */
    PLANT_BELIEVES_STEP, /* the CAS follows a step ahead at once */
    PLANT_GOES_BACK,     /* the CAS follows a step back */
    PLANT_NO_WITNESS,    /* a restarted CAS goes on from the time of its last commit */
    PLANTS_N,
} plant;

#define WRAPPED(name)                                                                              \
    __typeof__(name) real_##name __asm__("__real_" #name), planted_##name __asm__("__wrap_" #name)

WRAPPED(control_set_identity);
WRAPPED(renewal_time_is_due);
WRAPPED(cas_clock_read);
WRAPPED(cas_clock_witness);

enum err planted_control_set_identity(struct control *c, uint64_t now_ns, const struct identity *id)
{
    if (plant == PLANT_EPOCH_IN_NAME && identity_self(id)->epoch != control_cluster(c)->epoch) {
        return ERR_POLICY;
    }
    return real_control_set_identity(c, now_ns, id);
}

bool planted_renewal_time_is_due(const struct renewal_time *t, uint64_t up_s)
{
    return plant == PLANT_RENEWS_BY_AGE ? up_s >= t->schedule.due_up_s
                                        : real_renewal_time_is_due(t, up_s);
}

void planted_cas_clock_read(struct cas_clock *c, uint64_t wall_s, uint64_t up_s, uint64_t life_s)
{
    real_cas_clock_read(c, wall_s, up_s, life_s);
    if (plant == (wall_s > c->time_s ? PLANT_BELIEVES_STEP : PLANT_GOES_BACK)) {
        c->time_s = wall_s;
    }
}

void planted_cas_clock_witness(struct cas_clock *c, uint64_t told_s)
{
    if (plant != PLANT_NO_WITNESS) {
        real_cas_clock_witness(c, told_s);
    }
}

/* ---- the world ---- */

struct member {
    struct process process;
    struct renewal_time time;
};

struct sim {
    struct cas_world w;
    struct net *net;
    struct prng rng;
    struct member member[NET_NODES];
    struct process owner, las, client;
    struct identity *client_identity;
    struct process idler; /* a client that never renews */
    bool idler_has_expired;
    char trouble[512]; /* the first promise that was broken */
};

static void trouble(struct sim *s, const char *what, const char *detail)
{
    if (s->trouble[0] == '\0') {
        (void)snprintf(s->trouble, sizeof(s->trouble), "minute %u: %s: %.300s",
                       (unsigned)(s->w.up_s / MINUTE_S), what, detail);
    }
}

static bool is_granted(struct sim *s, const char *otherwise)
{
    if (s->w.status != 200) {
        trouble(s, otherwise, world_message(&s->w));
    }
    return s->w.status == 200;
}

static const char *answered(const struct sim *s, const char *key)
{
    return json_string_value(json_object_get(s->w.answer, key));
}

/* `p` shows the certificate of the last answer from now on. The identity is the caller's. */
static struct join take_certificate(const struct sim *s, struct process *p)
{
    struct explain why = {0};
    struct join given = {0};

    if (join_accept(s->w.answer, p->key, &given, &why) != OK) {
        fail_msg("%s", why.text);
    }
    X509_free(p->cert);
    p->cert = given.cert;
    return given;
}

static bool renew(struct sim *s, struct process *p, struct join *ret)
{
    struct process next = process_new();

    world_ask(&s->w, p, "POST", "/v1/renew", process_key_json(&next, NULL));
    if (!is_granted(s, "a renewal in time is refused")) {
        process_end(&next);
        return false;
    }
    process_end(p);
    *p = next;
    *ret = take_certificate(s, p);
    return true;
}

/* The configuration of the last answer becomes the one that the network hands to nodes. */
static void take_configuration(struct sim *s)
{
    struct cluster_signed config = {0};
    struct explain why = {0};
    struct net *n = s->net;

    assert_int_equal(join_read_config(s->w.answer, &config, &why), OK);
    free(n->ca.cert_pem);
    n->ca.cert_pem = strdup(answered(s, "ca"));
    free(n->config);
    n->config = strdup(answered(s, "cluster"));
    memcpy(n->config_sig, config.sig.p, config.sig.n);
    n->config_sig_n = config.sig.n;
    assert_int_equal(cluster_parse(n->config, config.text.n, &n->cluster, &why), OK);
    cluster_signed_free(&config);
}

static void attest_las(struct sim *s)
{
    struct software_body body = world_challenged(&s->w, &s->las, &s->las);

    memset(body.mrenclave, 0x11, sizeof(body.mrenclave));
    world_ask(&s->w, &s->las, "POST", "/v1/las",
              json_pack("{s:s,s:o}", "name", "las.m1", "evidence", world_evidence(&s->w, &body)));
    (void)is_granted(s, "the LAS is refused");
}

/* ---- members ---- */

static bool join(struct sim *s, int place)
{
    struct member *m = &s->member[place];
    struct join given;
    uint8_t nonce[32];
    json_t *body = NULL;

    process_end(&m->process);
    *m = (struct member){.process = process_new()};
    world_nonce(&s->w, &m->process, nonce);
    body = world_token(&s->las, &m->process, nonce, 0xa5, s->w.now_s);
    (void)json_object_set_new(body, "node", json_integer(place + 1));
    world_ask(&s->w, &m->process, "POST", "/v1/join", body);
    if (!is_granted(s, "a node cannot join")) {
        return false;
    }
    given = take_certificate(s, &m->process);
    renewal_time_begin(&m->time, &given, s->w.up_s);
    take_configuration(s);
    identity_free(s->net->ids[place]);
    s->net->ids[place] = given.identity;
    net_start(s->net, place, (uint8_t)identity_self(given.identity)->incarnation);
    net_run(s->net);
    return true;
}

static void renew_member(struct sim *s, int place)
{
    struct member *m = &s->member[place];
    struct join given;

    if (!renew(s, &m->process, &given)) {
        return;
    }
    renewal_time_begin(&m->time, &given, s->w.up_s);
    if (control_set_identity(s->net->nodes[place], s->net->now_ns, given.identity) == OK) {
        identity_free(s->net->ids[place]);
        s->net->ids[place] = given.identity;
    } else {
        identity_free(given.identity);
    }
}

/* One turn of the thread in daemons/replica/renewal.c. */
static void report(struct sim *s, int place)
{
    json_int_t epoch = (json_int_t)control_cluster(s->net->nodes[place])->epoch;
    struct member *m = &s->member[place];
    struct explain why = {0};
    char query[32];

    (void)snprintf(query, sizeof(query), "time=%llu", (unsigned long long)m->time.cas_time_s);
    s->w.query = query;
    world_ask(&s->w, &m->process, "POST", "/v1/report",
              json_pack("{s:I,s:[i]}", "installed", epoch, "copied", 0));
    s->w.query = NULL;
    if (!is_granted(s, "a member's report is refused")) {
        return;
    }
    renewal_time_hear(&m->time, s->w.answer);
    if (json_integer_value(json_object_get(s->w.answer, "epoch")) > epoch) {
        take_configuration(s);
        assert_int_equal(net_configure(s->net, place, &why), OK);
        net_run(s->net);
    }
    if (renewal_time_is_due(&m->time, s->w.up_s)) {
        renew_member(s, place);
    }
}

static void all_report(struct sim *s)
{
    for (int place = 0; place < NET_NODES; place++) {
        report(s, place);
    }
}

static void replace(struct sim *s, int place)
{
    int incarnation = (int)identity_self(s->net->ids[place])->incarnation;

    net_stop(s->net, place);
    world_ask(&s->w, &s->owner, "POST", "/v1/member",
              json_pack("{s:s,s:i}", "do", "lost", "incarnation", incarnation));
    if (!join(s, place)) {
        return;
    }
    for (int round = 0; round < ROUNDS_TO_VOTE; round++) {
        all_report(s);
    }
    world_ask(&s->w, &s->owner, "GET", "/v1/members", NULL);
    if (strcmp(answered(s, "health"), "whole") != 0) {
        trouble(s, "a node that died does not vote again", answered(s, "what"));
    }
}

/* ---- what is promised ---- */

static void check_members(struct sim *s)
{
    for (int place = 0; place < NET_NODES; place++) {
        if (control_members_up(s->net->nodes[place]) != (1U << NET_NODES) - 1) {
            trouble(s, "members are parted", s->net->log);
        }
    }
    s->net->log[0] = '\0';
}

/* Of the two clocks that a client may have, the later one finds more certificates expired. */
static void check_client(struct sim *s, int place)
{
    struct dialer_config k = net_client(s->net, s->client_identity, place);
    uint64_t true_s = WORLD_NOW_S + s->w.up_s;
    struct net_conn *c = NULL;

    k.now_s = s->w.now_s > true_s ? s->w.now_s : true_s;
    c = net_dial(s->net, &k, place);
    net_run(s->net);
    if (!dialer_ready(c->client)) {
        trouble(s, "a client is kept out", c->client_why.text);
    }
    net_hang_up(s->net, c);
}

static void check_idler(struct sim *s)
{
    world_ask(&s->w, &s->idler, "GET", "/v1/config", NULL);
    if (s->w.status == 200 && s->idler_has_expired) {
        trouble(s, "an expired certificate is good again", "the CAS answers its holder");
    }
    s->idler_has_expired |= s->w.status != 200;
}

/* ---- runs ---- */

static struct identity *new_client(struct sim *s, struct process *ret)
{
    *ret = process_new();
    world_ask(&s->w, &s->owner, "POST", "/v1/client", process_key_json(ret, "web"));
    return take_certificate(s, ret).identity;
}

static void begin(struct sim *s, uint64_t seed)
{
    char *policy = NULL, *lifetime = NULL;

    *s = (struct sim){.rng.state = seed, .net = net_open(CONTROL_WRITE_MAX), .las = process_new()};
    world_start(&s->w);
    s->w.up_s = 1;
    s->w.now_s++;
    s->owner = (struct process){.key = s->w.owner, .cert = s->w.owner_cert};
    policy = world_policy(&s->w, 2, "");
    lifetime = strstr(policy, "24h");
    memcpy(lifetime, (const char[]){'1', '0', 'm'}, 3);
    world_ask(&s->w, &s->owner, "POST", "/v1/policy", json_pack("{s:s}", "policy", policy));
    world_expect(&s->w, "OK", "");
    free(policy);
    attest_las(s);
    for (int place = 0; place < NET_NODES; place++) {
        assert_true(join(s, place));
    }
    all_report(s);
    s->client_identity = new_client(s, &s->client);
    identity_free(new_client(s, &s->idler));
}

static void end(struct sim *s)
{
    for (int place = 0; place < NET_NODES; place++) {
        process_end(&s->member[place].process);
    }
    process_end(&s->las);
    process_end(&s->client);
    process_end(&s->idler);
    net_close(s->net);
    identity_free(s->client_identity);
    world_end(&s->w);
}

static bool one_in(struct sim *s, uint32_t n)
{
    return prng_below(&s->rng, n) == 0;
}

/* The vendor's statements hold for 30 days: steps beyond them are in test_cas_clock.c. */
static void step_clock(struct sim *s)
{
    static const int64_t wrong_by_s[] = {-86400, -300, 0, 20, 400, 7200, 86400, 1728000};
    int64_t by_s = wrong_by_s[prng_below(&s->rng, countof(wrong_by_s))];

    s->w.now_s = WORLD_NOW_S + s->w.up_s + (uint64_t)by_s;
}

static void live_a_minute(struct sim *s)
{
    struct join given;

    s->w.up_s += MINUTE_S;
    s->w.now_s += MINUTE_S;
    net_pass(s->net, NET_MS * 1000 * MINUTE_S);
    check_members(s);
    if (one_in(s, 8)) {
        step_clock(s);
    }
    all_report(s);
    check_idler(s);
    if (one_in(s, 6)) {
        world_restart(&s->w);
        all_report(s);
        check_idler(s);
    }
    if (s->w.up_s % (LIFETIME_S / 2) / MINUTE_S == 3 && renew(s, &s->client, &given)) {
        identity_free(s->client_identity);
        s->client_identity = given.identity;
        attest_las(s);
    }
    check_client(s, (int)prng_below(&s->rng, NET_NODES));
    if (one_in(s, 6)) {
        replace(s, (int)prng_below(&s->rng, NET_NODES));
    }
}

/* True if all promises were kept. */
static bool holds(uint64_t seed)
{
    static struct sim s;

    begin(&s, seed);
    for (int minute = 0; minute < MINUTES && s.trouble[0] == '\0'; minute++) {
        live_a_minute(&s);
    }
    if (!s.idler_has_expired) {
        trouble(&s, "a certificate never expires", "the CAS answers its holder");
    }
    end(&s);
    if (s.trouble[0] != '\0') {
        (void)printf("plant %d, seed %llu, %s\n", (int)plant, (unsigned long long)seed, s.trouble);
    }
    return s.trouble[0] == '\0';
}

static void test_no_date_stops_the_cluster(void **state)
{
    const char *more = getenv("AVOCADO_CAS_SEEDS");
    uint64_t seeds = more == NULL ? SEEDS : strtoull(more, NULL, 10), failed = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        failed += !holds(seed);
    }
    failed += !holds(SEED_TWO_STEPS);
    failed += !holds(SEED_JOIN_AFTER_STEP);
    assert_int_equal(failed, 0);
}

static void test_plants_are_found(void **state)
{
    (void)state;
    for (plant = PLANT_NONE + 1; plant < PLANTS_N; plant++) {
        uint64_t seed = 1;

        while (holds(seed)) {
            assert_true(++seed <= PLANT_SEEDS);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_date_stops_the_cluster),
        cmocka_unit_test(test_plants_are_found),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
