// SPDX-License-Identifier: Apache-2.0
/* No role's certificate passes for another's (GW-52, CTL-1). */
#include "os/json_field.h"
#include "tests/cas/cas_world.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_link.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

static void ask_as_owner(struct cas_world *w, const char *path, json_t *body)
{
    world_ask(w, &(struct process){.key = w->owner, .cert = w->owner_cert}, "POST", path, body);
}

static void read_all(const char *pem, STACK_OF(X509) * to)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    X509 *cert;

    while ((cert = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL) {
        assert_true(sk_X509_push(to, cert) > 0);
    }
    BIO_free(bio);
}

/* As a client that checks no host name. The server sends every certificate that it could know. */
static bool is_valid(const struct cas_world *w, X509 *cert, const char *anchors_pem,
                     const char *chain_pem, int purpose)
{
    STACK_OF(X509) *anchors = sk_X509_new_null(), *chain = pki_links_read(cas_ca_pem(w->cas));
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    bool is;

    read_all(anchors_pem, anchors);
    read_all(chain_pem, chain);
    read_all(cas_ca_pem(w->cas), chain);
    assert_int_equal(X509_STORE_CTX_init(ctx, NULL, cert, chain), 1);
    X509_STORE_CTX_set0_trusted_stack(ctx, anchors);
    X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_X509_STRICT);
    X509_STORE_CTX_set_time(ctx, 0, (time_t)w->now_s);
    assert_int_equal(X509_STORE_CTX_set_purpose(ctx, purpose), 1);
    is = X509_verify_cert(ctx) == 1;
    X509_STORE_CTX_free(ctx);
    pki_links_free(anchors);
    pki_links_free(chain);
    return is;
}

static char *fetch_redis_ca(struct cas_world *w)
{
    world_ask(w, NULL, "GET", "/v1/issuer", NULL);
    return strdup(field_text(w->answer, "redis_ca"));
}

static X509 *take_certificate(char *pem)
{
    X509 *cert = pki_cert_read(pem);

    assert_non_null(cert);
    free(pem);
    return cert;
}

static X509 *answered(const struct cas_world *w)
{
    world_expect(w, "OK", "");
    return take_certificate(strdup(field_text(w->answer, "certificate")));
}

static json_t *client_request(const struct process *p, const char *name, bool client_only)
{
    json_t *body = process_key_json(p, name);

    (void)json_object_set_new(body, "client_only", json_boolean(client_only));
    return body;
}

/* The chain that a gateway would send. */
static char *attest_gateway(struct cas_world *w)
{
    struct process p = process_new();

    world_attest_gateway(w, &p, "a.test");
    world_expect(w, "OK", "");
    process_end(&p);
    return strdup(field_text(w->answer, "certificate"));
}

enum { GATEWAY, CAS_HOST, CAS, REPLICA, LAS, RESOLVER, CLIENT, OLD_CLIENT, KINDS };

static void issue_all(struct cas_world *w, const char *gateway, X509 *ret[static KINDS])
{
    struct process p = world_join_well(w, 1);
    struct software_body body;
    struct pki_pair resolver;
    struct identity_name name;
    struct explain why;
    char *pem;

    ret[REPLICA] = answered(w);
    ret[GATEWAY] = take_certificate(strdup(gateway));
    assert_int_equal(cas_host_certificate(w->cas, "a.test", w->now_s, p.key, &pem, &why), OK);
    ret[CAS_HOST] = take_certificate(pem);
    assert_int_equal(cas_identity(w->cas, w->now_s, p.key, &pem, &why), OK);
    ret[CAS] = take_certificate(pem);
    body = world_challenged(w, &p, &p);
    memset(body.mrenclave, 0x11, sizeof(body.mrenclave));
    world_ask(w, &p, "POST", "/v1/las",
              json_pack("{s:s,s:o}", "name", "las.a.test", "evidence", world_evidence(w, &body)));
    ret[LAS] = answered(w);
    assert_int_equal(cas_resolver_credentials(w->cas, w->now_s, &resolver, &why), OK);
    ret[RESOLVER] = take_certificate(strdup(resolver.cert_pem));
    pki_pair_free(&resolver);
    ask_as_owner(w, "/v1/client", client_request(&p, "web", true));
    ret[CLIENT] = answered(w);
    assert_int_equal(identity_name_of(ret[CLIENT], &name), OK);
    name.is_client_only = false; /* as a release before 0.9 has issued it */
    assert_int_equal(
        pki_issue_for(&w->cas->ca, &name, &(struct pki_dates){w->now_s, 3600}, p.key, &pem, &why),
        OK);
    ret[OLD_CLIENT] = take_certificate(pem);
    process_end(&p);
}

static void each_certificate_passes_only_for_its_role(void **state)
{
    static const struct {
        bool is_gateway, is_server, is_client;
        int role; /* what replicas, gateways and the CAS read in it; -1: no identity */
    } expected[KINDS] = {
        [GATEWAY] = {true, true, false, -1},
        [CAS_HOST] = {false, true, false, -1},
        [CAS] = {false, true, true, ROLE_SERVICE},
        [REPLICA] = {false, true, true, ROLE_REPLICA},
        [LAS] = {false, false, true, ROLE_SERVICE},
        [RESOLVER] = {false, false, true, ROLE_CLIENT},
        [CLIENT] = {false, false, true, ROLE_CLIENT},
        [OLD_CLIENT] = {false, true, true, ROLE_CLIENT},
    };
    struct cas_world w;
    char *redis_ca, *chain;
    X509 *certs[KINDS];

    (void)state;
    world_start(&w);
    world_admit_gateways(&w);
    redis_ca = fetch_redis_ca(&w);
    chain = attest_gateway(&w);
    issue_all(&w, chain, certs);
    for (int i = 0; i < KINDS; i++) {
        const char *ca = cas_ca_pem(w.cas);
        struct identity_name name;

        assert_int_equal(is_valid(&w, certs[i], redis_ca, chain, X509_PURPOSE_SSL_SERVER),
                         expected[i].is_gateway);
        assert_false(is_valid(&w, certs[i], redis_ca, chain, X509_PURPOSE_SSL_CLIENT));
        assert_int_equal(is_valid(&w, certs[i], ca, chain, X509_PURPOSE_SSL_SERVER),
                         expected[i].is_server);
        assert_int_equal(is_valid(&w, certs[i], ca, chain, X509_PURPOSE_SSL_CLIENT),
                         expected[i].is_client);
        assert_int_equal(identity_name_of(certs[i], &name) == OK ? (int)name.role : -1,
                         expected[i].role);
        X509_free(certs[i]);
    }
    free(chain);
    free(redis_ca);
    world_end(&w);
}

static bool serves_under(struct cas_world *w, const char *redis_ca)
{
    char *chain = attest_gateway(w);
    X509 *cert = pki_cert_read(chain);
    bool is = is_valid(w, cert, redis_ca, chain, X509_PURPOSE_SSL_SERVER);

    X509_free(cert);
    free(chain);
    return is;
}

static void take_step(struct cas_world *w, const char *step)
{
    ask_as_owner(w, "/v1/ca", json_pack("{s:s,s:b}", "step", step, "clients_know", true));
    world_expect(w, "OK", "");
}

static void the_file_changes_only_with_the_ca(void **state)
{
    char *first, *again, *both, *last, *old_chain;
    struct cas_world w;
    X509 *old;

    (void)state;
    world_start(&w);
    world_admit_gateways(&w);
    first = fetch_redis_ca(&w);
    old_chain = attest_gateway(&w);
    old = pki_cert_read(old_chain);
    world_restart(&w);
    again = fetch_redis_ca(&w);
    assert_string_equal(first, again);
    take_step(&w, "add");
    both = fetch_redis_ca(&w);
    assert_true(serves_under(&w, first) && serves_under(&w, both));
    take_step(&w, "switch");
    assert_true(serves_under(&w, both) && !serves_under(&w, first));
    assert_true(is_valid(&w, old, both, old_chain, X509_PURPOSE_SSL_SERVER));
    take_step(&w, "retire");
    last = fetch_redis_ca(&w);
    assert_true(serves_under(&w, last));
    assert_false(is_valid(&w, old, last, old_chain, X509_PURPOSE_SSL_SERVER));
    X509_free(old);
    free(old_chain);
    free(first);
    free(again);
    free(both);
    free(last);
    world_end(&w);
}

static bool got_client_only(const struct cas_world *w)
{
    X509 *cert = answered(w);
    bool is = (X509_get_extended_key_usage(cert) & XKU_SSL_SERVER) == 0;

    X509_free(cert);
    return is;
}

static int64_t count_exposed(struct cas_world *w)
{
    world_ask(w, NULL, "GET", "/v1/health", NULL);
    return field_number(w->answer, "clients_valid_as_servers");
}

static void no_client_can_ask_for_a_servers_certificate(void **state)
{
    struct process p[4] = {process_new(), process_new(), process_new(), process_new()};
    struct cas_world w;

    (void)state;
    world_start(&w);
    world_admit_gateways(&w);
    ask_as_owner(&w, "/v1/client", client_request(&p[0], "web", false));
    assert_true(got_client_only(&w));
    for (int i = 0; i < 3; i++) {
        process_use_certificate(&p[i], &w);
        assert_int_equal(count_exposed(&w), 0);
        world_ask(&w, &p[i], "POST", "/v1/renew", client_request(&p[i + 1], NULL, i == 1));
        assert_true(got_client_only(&w));
    }
    for (int i = 0; i < 4; i++) {
        process_end(&p[i]);
    }
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_certificate_passes_only_for_its_role),
        cmocka_unit_test(the_file_changes_only_with_the_ca),
        cmocka_unit_test(no_client_can_ask_for_a_servers_certificate),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
