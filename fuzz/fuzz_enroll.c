// SPDX-License-Identifier: Apache-2.0
/*
 * Invites and enrolment at a new CAS with three vacant seats. Each line of the input is a request:
 * a digit for who asks (0 is the owner), a digit for the path, and the body. An "invite" of "$"
 * stands for the newest secret, and an empty line lets a minute pass. A line of "?" and an
 * incarnation's digit is the query in which that replica tells how much of its disk it has loaded.
 * A line of "!" is the query of GET /v1/acl, from the newest client that has logged in.
 *
 * To hold: no stranger gets in without a secret, or more often or later than the invite says; and
 * whatever the CAS has stored, it can load again.
 */
#include "client/login/invite.h"
#include "common/check.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/https/https.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/pem.h>

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ASKERS = 8, REQUESTS_MAX = 40, BEGIN_S = 1790000000 };
enum path { INVITE, ENROLL, CLIENT, MEMBER, PLACE, PATHS };

static const char *const paths[PATHS] = {"/v1/invite", "/v1/enroll", "/v1/client", "/v1/member",
                                         "/v1/place"};

static const char policy[] =
    "version: 1\npolicy: 1\ncertificate_lifetime: 24h\nconfiguration: |\n"
    "  version: 1\n  cluster: a102030405060708090a0b0c0d0e0f10\n  name: fuzz\n  epoch: 1\n"
    "  replication_factor: 3\n  shards: 2\n  members:\n"
    "    - {node: 1, incarnation: 1, address: '100::', control_port: 1, data_port: 1}\n"
    "    - {node: 2, incarnation: 2, address: '100::', control_port: 3, data_port: 3}\n"
    "    - {node: 3, incarnation: 3, address: '100::', control_port: 5, data_port: 5}\n"
    "roles:\n  - role: replica\n    evidence: |\n      version: 2\n      sgx:\n"
    "        mrenclave: [a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5]\n";

static X509 *askers[ASKERS];
static char *owner_pem;

struct run {
    struct cas *cas;
    uint64_t now_s;
    bool is_machine[ASKERS];
    X509 *client;
    /* Of the newest invite: */
    char secret[64];
    json_int_t uses;
    uint64_t until_s;
};

static void make_askers(void)
{
    BIO *bio = BIO_new(BIO_s_mem());
    struct explain why;

    for (size_t i = 0; i < ASKERS; i++) {
        EVP_PKEY *key = NULL;

        CHECK(https_new_key(&key, &askers[i], &why) == OK);
        CHECK(i > 0 || PEM_write_bio_PUBKEY(bio, key) == 1);
        EVP_PKEY_free(key);
    }
    owner_pem = pki_take_text(bio);
}

static void judge(struct run *r, unsigned who, enum path path, const json_t *body,
                  const json_t *answer)
{
    const char *made = json_string_value(json_object_get(answer, "secret"));
    const char *shown = json_string_value(json_object_get(body, "invite"));
    bool has_place = path == ENROLL && json_object_get(answer, "node") != NULL;

    CHECK(who == 0 || (path != INVITE && path != MEMBER));
    if (made != NULL) {
        (void)snprintf(r->secret, sizeof(r->secret), "%s", made);
        r->uses = json_integer_value(json_object_get(body, "uses"));
        r->until_s = r->now_s + (uint64_t)json_integer_value(json_object_get(body, "valid_s"));
    }
    if ((has_place && !r->is_machine[who]) || (path == CLIENT && who != 0)) {
        CHECK(shown != NULL && strcmp(shown, r->secret) == 0);
        CHECK(r->uses > 0 && r->now_s <= r->until_s);
        r->uses--;
    }
    r->is_machine[who] |= has_place;
    if (path == CLIENT) {
        X509_free(r->client);
        r->client = pki_cert_read(field_text(answer, "certificate"));
        CHECK(r->client != nullptr);
    }
}

static void ask(struct run *r, struct bytes line)
{
    unsigned who = line.p[0] % ASKERS;
    enum path path = (enum path)(line.p[1] % 16 % PATHS);
    struct cas_request request = {.method = "POST",
                                  .path = paths[path],
                                  .query = "",
                                  .body = {line.p + 2, line.n - 2},
                                  .peer = askers[who],
                                  .now_s = r->now_s};
    json_t *body = json_loadb((const char *)request.body.p, request.body.n, 0, NULL);
    json_t *invite = json_object_get(body, "invite");
    struct cas_response response;
    struct explain why;
    char *text = NULL;

    if (json_is_string(invite) && strcmp(json_string_value(invite), "$") == 0) {
        (void)json_string_set(invite, r->secret);
        text = json_dumps(body, 0);
        CHECK(text != NULL);
        request.body = (struct bytes){(const uint8_t *)text, strlen(text)};
    }
    cas_handle(r->cas, &request, &response);
    CHECK(!cas_is_broken(r->cas, &why) && response.body != NULL && response.status != 500);
    if (response.status == 200) {
        judge(r, who, path, body, response.body);
    }
    json_decref(response.body);
    json_decref(body);
    free(text);
}

/* The progress is then read as the ledger and the status do. */
static void tell_progress(struct run *r, struct bytes line)
{
    char *query = strndup((const char *)line.p + 2, line.n - 2);
    struct reach reach;

    CHECK(query != NULL);
    cas_clock_read(&r->cas->clock, ++r->now_s, 0, r->cas->policy->certificate_s);
    cas_troubles_hear_load(r->cas, line.p[1] % ASKERS, query);
    reach = cas_reach(r->cas);
    for (uint32_t place = 0; place < r->cas->cluster.members_n; place++) {
        json_t *member = json_object();

        cas_troubles_estimate(r->cas, place, &(struct ledger_member){0});
        cas_troubles_describe_member(r->cas, &reach, place, member);
        json_decref(member);
    }
    (void)cas_troubles_progress(r->cas, &reach, &(struct explain){{0}});
    free(query);
}

/* BAK-21: about a signer, a client learns only these two facts. */
static void ask_access_list(struct run *r, struct bytes line)
{
    char *query = strndup((const char *)line.p + 1, line.n - 1);
    const struct cas_request request = {
        .method = "GET", .path = "/v1/acl", .query = query, .peer = r->client, .now_s = r->now_s};
    struct cas_response response;

    CHECK(query != nullptr);
    cas_handle(r->cas, &request, &response);
    CHECK(response.body != nullptr && response.status != 500);
    CHECK(response.status != 200 || r->client != nullptr);
    if (response.status == 200 && strstr(query, "signer=") != nullptr) {
        const json_t *clients = json_object_get(response.body, "clients");
        const char *name = strstr(query, "signer=") + strlen("signer=");

        CHECK(json_object_size(response.body) == 1 && json_object_size(clients) == 1);
        CHECK(identity_is_name(name) && json_object_size(json_object_get(clients, name)) == 2);
    }
    json_decref(response.body);
    free(query);
}

/* Each line is also tried as the text of an invite. */
static void parse_invite(struct bytes line)
{
    char *text = strndup((const char *)line.p, line.n);
    struct invite v;

    CHECK(text != NULL);
    CHECK(!invite_parse(text, &v) ||
          (strlen(v.pin) == INVITE_PIN_LEN && strlen(v.secret) == INVITE_SECRET_LEN));
    free(text);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[] = "/dev/shm/avocado-fuzz-XXXXXX", db[64], anchor[64];
    const struct secret key = {{1}};
    const struct cas_store_options place = {
        .path = db, .anchor = anchor, .key = &key, .create = true};
    struct cas_founding founding = {
        .policy = policy, .policy_n = strlen(policy), .now_s = BEGIN_S, .level = LEVEL_NEWEST};
    struct run r = {.now_s = BEGIN_S};
    struct cas_store *store = NULL;
    struct explain why;

    if (owner_pem == NULL) {
        make_askers();
    }
    founding.owner_key_pem = owner_pem;
    CHECK(mkdtemp(dir) != NULL);
    (void)snprintf(db, sizeof(db), "%s/db", dir);
    (void)snprintf(anchor, sizeof(anchor), "%s/anchor", dir);
    CHECK(cas_store_open_any_age(&place, NULL, &store, &why) == OK);
    CHECK(cas_found(&founding, store, &r.cas, &why) == OK);
    for (size_t at = 0, i = 0; at < size && i < REQUESTS_MAX; i++) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        const struct bytes line = {data + at, end == NULL ? size - at : (size_t)(end - data) - at};

        parse_invite(line);
        if (line.n < 2) {
            r.now_s += 60;
        } else if (line.p[0] == '?') {
            tell_progress(&r, line);
        } else if (line.p[0] == '!') {
            ask_access_list(&r, line);
        } else {
            ask(&r, line);
        }
        at += line.n + 1;
    }
    X509_free(r.client);
    cas_free(r.cas);
    CHECK(cas_load(store, &r.cas, &why) == OK);
    cas_free(r.cas);
    cas_store_close(store);
    CHECK(nftw(dir, remove_entry, 4, FTW_DEPTH | FTW_PHYS) == 0);
    return 0;
}
