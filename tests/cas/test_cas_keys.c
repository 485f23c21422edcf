// SPDX-License-Identifier: Apache-2.0
/* Rotation of the CA, the owner's key and the root key: CAS-43 to CAS-46, QRM-28.
 * `test_cas_keys FIRST N` runs other seeds. */
#include "tests/cas/group_net.h"
#include "trusted/cas/keys/cas_keys.h"
#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/pki/pki_link.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { DAY_S = 86400, REQUESTS = 30 };

static uint64_t first_seed = 1, seeds = 3;

static bool order(struct cas_world *w, const char *path, json_t *body)
{
    const struct process owner = {.key = w->owner, .cert = w->owner_cert};

    world_ask(w, &owner, body == NULL ? "GET" : "POST", path, body);
    return w->status == 200;
}

static const json_t *facts(struct cas_world *w)
{
    assert_true(order(w, "/v1/keys", NULL));
    return json_object_get(w->answer, "rotation");
}

static struct process client(struct cas_world *w, const char *name)
{
    struct process p = process_new();

    assert_true(order(w, "/v1/client", process_key_json(&p, name)));
    process_use_certificate(&p, w);
    return p;
}

static bool renew(struct cas_world *w, struct process *p)
{
    struct process next = process_new();

    world_ask(w, p, "POST", "/v1/renew", process_key_json(&next, NULL));
    if (w->status != 200) {
        process_end(&next);
        return false;
    }
    process_use_certificate(&next, w);
    process_end(p);
    *p = next;
    return true;
}

/* A node renews, and says so. */
static void follow(struct cas_world *w, struct process *node)
{
    char query[32];

    assert_true(renew(w, node));
    (void)snprintf(query, sizeof(query), "ca=%lld", (long long)field_number(w->answer, "ca_step"));
    w->query = query;
    world_ask(w, node, "GET", "/v1/config", NULL);
    w->query = NULL;
}

static struct process node_of(struct cas_world *w)
{
    struct process p = process_new();
    struct software_body body = world_challenged(w, &p, &p);

    world_join(w, &p, 1, &body);
    process_use_certificate(&p, w);
    return p;
}

static void rotate_now(struct cas_world *w, struct process *node)
{
    assert_true(order(w, "/v1/ca", json_pack("{s:s}", "rotate", "now")));
    follow(w, node);
    follow(w, node);
    assert_string_equal(field_text(facts(w), "ca_next"), "retire");
    w->now_s += CAS_HURRIED_S;
    follow(w, node);
    follow(w, node);
    assert_null(json_object_get(facts(w), "ca_next"));
}

static bool verifies(const char *anchor_pem, const char *links_pem, X509 *cert)
{
    BIO *bio = BIO_new_mem_buf(anchor_pem, -1);
    STACK_OF(X509) *links = pki_links_read(links_pem);
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    X509_STORE *store = X509_STORE_new();
    X509 *ca;
    bool good;

    while ((ca = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL) {
        assert_true(X509_STORE_add_cert(store, ca));
        X509_free(ca);
    }
    assert_true(X509_STORE_set_flags(store, X509_V_FLAG_NO_CHECK_TIME));
    good = X509_STORE_CTX_init(ctx, store, cert, links) == 1 && X509_verify_cert(ctx) == 1;
    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    pki_links_free(links);
    BIO_free(bio);
    return good;
}

/* ---- the CA ---- */

static void test_the_cas_takes_the_steps_when_nodes_and_clients_have_had_their_time(void **state)
{
    struct cas_world w;
    struct process node;

    (void)state;
    world_start_at(&w, LEVEL_NEWEST);
    node = node_of(&w);
    order(&w, "/v1/ca", json_pack("{s:i}", "rotate", 1));
    world_expect(&w, "USAGE", "neither");
    for (int i = 0; i < 2; i++) { /* An order that is repeated begins no second rotation. */
        assert_true(order(&w, "/v1/ca", json_pack("{s:s}", "rotate", "gradual")));
        assert_int_equal(field_number(facts(&w), "ca_step"), 1);
    }
    assert_int_equal(field_number(facts(&w), "ca_done_in_s"), 2 * DAY_S);
    for (int step = 1; step < 3; step++) {
        assert_int_equal(field_number(facts(&w), "ca_waits_for_node"), 1);
        w.now_s += DAY_S - 1;
        follow(&w, &node);
        assert_int_equal(field_number(facts(&w), "ca_step"), step);
        w.now_s++;
        follow(&w, &node);
        world_restart(&w);
        assert_int_equal(field_number(facts(&w), "ca_step"), step + 1);
    }
    w.now_s += DAY_S;
    follow(&w, &node);
    assert_int_equal(field_number(facts(&w), "ca_step"), 3);
    process_end(&node);
    world_end(&w);
}

static void test_a_client_that_was_away_renews_and_a_forged_one_does_not(void **state)
{
    struct process node, web, audit, revoked, late;
    struct cas_world w;
    char *first_ca;
    X509 *own;

    (void)state;
    world_start_at(&w, LEVEL_NEWEST);
    node = node_of(&w);
    first_ca = strdup(cas_ca_pem(w.cas));
    web = client(&w, "web");
    late = client(&w, "web");
    audit = client(&w, "audit");
    revoked = client(&w, "audit");
    rotate_now(&w, &node);
    rotate_now(&w, &node);
    world_restart(&w);

    assert_false(verifies(cas_ca_pem(w.cas), cas_ca_pem(w.cas), web.cert));
    world_ask(&w, &web, "GET", "/v1/config", NULL);
    world_expect(&w, "CERTIFICATE", "must be issued here");

    /* With the CA's key a thief can put any name beside a key of its own, or of another client. */
    own = late.cert;
    late.cert = X509_dup(own);
    assert_true(X509_set_pubkey(late.cert, w.owner));
    assert_false(renew(&w, &late));
    assert_true(X509_set_pubkey(late.cert, audit.key));
    assert_false(renew(&w, &late));
    X509_free(late.cert);
    late.cert = own;

    assert_true(renew(&w, &web));
    assert_true(verifies(cas_ca_pem(w.cas), "", web.cert));
    assert_false(verifies(first_ca, "", web.cert));
    assert_true(verifies(first_ca, cas_ca_pem(w.cas), web.cert));

    assert_true(
        order(&w, "/v1/clients", json_pack("{s:s,s:s}", "order", "rotate", "name", "audit")));
    assert_false(renew(&w, &revoked));
    world_expect(&w, "REVOKED", "");
    w.now_s += DAY_S;
    assert_false(renew(&w, &late));
    free(first_ca);
    process_end(&node);
    process_end(&web);
    process_end(&late);
    process_end(&audit);
    process_end(&revoked);
    world_end(&w);
}

/* ---- the owner's key ---- */

static void test_the_former_owner_is_refused(void **state)
{
    struct process next = process_new();
    struct cas_world w;

    (void)state;
    world_start_at(&w, LEVEL_NEWEST);
    world_ask(&w, &next, "POST", "/v1/owner", process_key_json(&next, NULL));
    world_expect(&w, "OWNER", "");
    order(&w, "/v1/owner", process_key_json(&(struct process){.key = w.owner}, NULL));
    world_expect(&w, "USAGE", "another one");
    assert_true(order(&w, "/v1/owner", process_key_json(&next, NULL)));
    for (int i = 0; i < 2; i++) {
        assert_false(order(&w, "/v1/policy", NULL));
        world_ask(&w, &next, "GET", "/v1/policy", NULL);
        world_expect(&w, "OK", "");
        world_restart(&w);
    }
    process_end(&next);
    world_end(&w);
}

/* ---- the root key ---- */

static bool order_root(struct cas_world *w, EVP_PKEY **ret_holder)
{
    char *private, *public;
    struct explain why;
    bool good;

    assert_int_equal(wrap_make_key(&private, &public, &why), OK);
    good = order(w, "/v1/root", json_pack("{s:s,s:i}", "keys", public, "need", 1));
    if (ret_holder != NULL) {
        assert_int_equal(wrap_read_private((struct bytes){(uint8_t *)private, strlen(private)},
                                           ret_holder, &why),
                         OK);
    }
    free(private);
    free(public);
    return good;
}

static bool opens(EVP_PKEY *holder, const json_t *pack, struct secret *ret_root)
{
    const json_t *first = json_array_get(json_object_get(pack, "holders"), 0);
    struct secret shares[CAS_HOLDERS_MAX];
    size_t n = 0;
    uint8_t *der = cas_json_unbytes(json_object_get(first, "share"), &n);
    bool good = wrap_open(holder, (struct bytes){der, n}, &shares[0]) == OK &&
                cas_pack_open(pack, shares, 1, ret_root);

    free(der);
    return good;
}

static void test_a_former_recovery_key_opens_no_later_state(void **state)
{
    EVP_PKEY *former, *present;
    struct secret stolen, root;
    struct cas_store *s = NULL;
    struct explain why;
    struct cas_world w;
    char seen[128];

    (void)state;
    world_start_at(&w, LEVEL_NEWEST);
    order(&w, "/v1/root", json_pack("{s:s,s:i}", "keys", "none", "need", 1));
    world_expect(&w, "USAGE", "");
    assert_true(order_root(&w, &former));
    assert_true(opens(former, cas_pack(w.cas), &stolen));
    assert_true(order(&w, "/v1/members", NULL));
    (void)snprintf(seen, sizeof(seen), "seen=%lld&mark=%s",
                   (long long)field_number(w.answer, "state_version"),
                   field_text(w.answer, "state_mark"));
    assert_true(order_root(&w, &present));
    world_restart(&w);
    assert_false(opens(former, cas_pack(w.cas), &root));
    assert_true(opens(present, cas_pack(w.cas), &root));
    assert_memory_equal(&root, cas_store_key(w.store), sizeof(root));
    w.query = seen; /* of a node that was away */
    assert_true(order(&w, "/v1/audit", NULL));
    assert_string_equal(field_text(json_array_get(json_object_get(w.answer, "log"), 0), "what"),
                        "found");

    cas_store_close(w.store);
    w.store = NULL;
    assert_int_equal(
        cas_store_open_any_age(&(struct cas_store_options){w.path, w.anchor, &w.key, false},
                               &stolen, &s, &why),
        ERR_AUTH);
    EVP_PKEY_free(former);
    EVP_PKEY_free(present);
    world_end(&w);
}

/* ---- a group, among drawn faults ---- */

static struct net net;
static unsigned size;

static unsigned draw(unsigned n)
{
    return (unsigned)prng_below(&net.random, n);
}

static void start_all(void)
{
    for (struct member *m = net.member; m < net.member + size; m++) {
        m->side = 0;
        if (m->fate == OK) {
            net_start(m);
        }
    }
}

static void meddle(struct net *n)
{
    struct member *m;

    if (draw(60) != 0) {
        return;
    }
    m = draw(2) == 0 && net_leader(n) != NULL ? net_leader(n) : &n->member[draw(size)];
    switch (draw(8)) {
    case 0:
    case 1:
        net_kill(m);
        break;
    case 2:
        m->side ^= 1;
        break;
    case 3: /* a power cut */
        for (unsigned i = 0; i < size; i++) {
            net_kill(&n->member[i]);
        }
        start_all();
        break;
    default:
        start_all();
    }
}

/* What avocado-cas does when it hears that its root key is superseded. */
static void rejoin(void)
{
    net.meddle = NULL;
    for (struct member *m = net.member; m < net.member + size; m++) {
        if (m->fate != ERR_EPOCH || net_leader(&net) == NULL) {
            continue;
        }
        net.asked = (unsigned)(net_leader(&net) - net.member);
        if (order(&net.w, "/v1/health", NULL)) {
            net.mischief = 0;
            net_apply(&net, m, 0xcc);
        }
        if (cas_json_array(json_object_get(net.w.answer, "root"), m->root.b, sizeof(m->root.b))) {
            m->has_root = true;
            m->fate = OK;
            (void)unlink(m->path);
            net_start(m);
        }
    }
}

static bool is_healed(void)
{
    start_all();
    net_run(&net, 3000);
    rejoin();
    net.asked = draw(size);
    return order(&net.w, "/v1/keys", NULL) && field_number(net.w.answer, "cas_voters") == size &&
           field_number(net.w.answer, "cas_voters_live") == size &&
           !field_flag(json_object_get(net.w.answer, "rotation"), "root_wanted");
}

static void run_seed(uint64_t seed)
{
    json_t *states = json_array();
    struct secret first;

    size = seed % 3 == 0 ? 5 : 3;
    net_open(&net, seed, LEVEL_NEWEST);
    net_grow(&net, size);
    first = *cas_store_key(net.member[0].store);
    for (unsigned k = 0; k < REQUESTS; k++) {
        net.meddle = k == 0 ? NULL : meddle;
        net.mischief = k == 0 ? 0 : draw(3);
        net.asked = k == 0 ? 0 : draw(size);
        if (k == 0 || draw(4) == 0) {
            assert_true(order_root(&net.w, NULL) || k > 0);
        } else if (order(&net.w, "/v1/client", process_key_json(&net.owner, "web"))) {
            json_array_append_new(
                states, json_sprintf("seen=%lld&mark=%s",
                                     (long long)field_number(net.w.answer, "state_version"),
                                     field_text(net.w.answer, "state_mark")));
        }
        net.meddle = meddle;
        net_run(&net, draw(1500));
        rejoin();
    }
    net.mischief = 0;
    for (int round = 0; !is_healed(); round++) {
        if (round == 12) {
            fail_msg("no healing: AVOCADO_TRACE=1 test_cas_keys %llu 1", (unsigned long long)seed);
        }
    }
    for (size_t i = 0; i < json_array_size(states); i++) { /* Nothing acknowledged is lost. */
        net.w.query = json_string_value(json_array_get(states, i));
        assert_true(order(&net.w, "/v1/health", NULL));
    }
    for (unsigned i = 0; i < size; i++) {
        assert_memory_not_equal(cas_store_key(net.member[i].store), &first, sizeof(first));
    }
    json_decref(states);
    net_close(&net);
}

static void test_a_group_gets_a_new_root_key_among_faults(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++) {
        run_seed(seed);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_cas_takes_the_steps_when_nodes_and_clients_have_had_their_time),
        cmocka_unit_test(test_a_client_that_was_away_renews_and_a_forged_one_does_not),
        cmocka_unit_test(test_the_former_owner_is_refused),
        cmocka_unit_test(test_a_former_recovery_key_opens_no_later_state),
        cmocka_unit_test(test_a_group_gets_a_new_root_key_among_faults),
    };

    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seeds = strtoull(argv[2], NULL, 10);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
