// SPDX-License-Identifier: Apache-2.0
#include "admin/gateways.h"

#include "admin/accept.h"
#include "admin/cli.h"
#include "admin/measure_program.h"
#include "admin/policy_edit.h"
#include "admin/redis_ca.h"
#include "admin/role_rules.h"
#include "admin/secret_line.h"
#include "common/hex.h"
#include "os/address.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    PASSWORD_BYTES = 16,
};

/* The policy in force, and the text of its successor. */
struct edit {
    json_t *answer;
    struct cas_policy *now;
    char *text; /* NULL after an edit that failed */
};

/* Takes `body` over. `ret` may be NULL. */
static enum err ask(const struct cas_link *cas, const char *path, json_t *body, json_t **ret,
                    struct explain *why)
{
    const struct cas_link_ask request = {body == NULL ? "GET" : "POST", path, body,
                                         CAS_LINK_TIMEOUT};
    json_t *unused = NULL;
    enum err err = cas_link_call(cas, &request, ret == NULL ? &unused : ret, why);

    json_decref(unused);
    return err;
}

/* ---- the policy ---- */

static enum err edit_begin(const struct cas_link *cas, struct edit *e, struct explain *why)
{
    const char *text;

    TRY(ask(cas, "/v1/policy", NULL, &e->answer, why));
    text = field_text(e->answer, "text");
    e->text = strdup(text);
    return cas_policy_parse(text, strlen(text), &e->now, why);
}

static void edit_end(struct edit *e)
{
    json_decref(e->answer);
    cas_policy_free(e->now);
    free(e->text);
}

static void edit_apply(struct edit *e, char *(*change)(const char *, const char *, const char *),
                       const char *what, const char *value)
{
    char *next = e->text == NULL || value == NULL ? NULL : change(e->text, what, value);

    free(e->text);
    e->text = next;
}

static enum err edit_commit(const struct cas_link *cas, const struct edit *e, int dir,
                            struct explain *why)
{
    char *next;
    enum err err;

    if (e->text != NULL && field_is(e->answer, "text", e->text)) {
        return OK;
    }
    next = e->text == NULL ? NULL : policy_edit_next(e->text);
    if (next == NULL) {
        explain(why, "the policy's `roles` or `gateway` is not written as a block; change them "
                     "with 'avocado policy edit' (docs/reference/policy.md)");
        return ERR_POLICY;
    }
    /* The edit adds no other evidence than that of the gateways, which the owner has asked for. */
    err = ask(cas, "/v1/policy",
              json_pack("{s:s,s:s}", "policy", next, "new_evidence", "software,sgx,snp,tdx"), NULL,
              why);
    if (err == OK && dir >= 0) {
        (void)replace_file(dir, "policy.yaml", 0600, next, strlen(next));
    }
    free(next);
    return err;
}

/* Gateways that were off have missed upgrades, so a role that exists may lack this program. */
static enum err admit_own_program(struct edit *e, struct explain *why)
{
    const struct cas_role *role = &e->now->role[CAS_ROLE_GATEWAY];
    char own[2 * MEASUREMENT_LEN + 1], former[2 * MEASUREMENT_LEN + 1], rules[160];

    TRY(measure_program("avocado-gateway", own, why));
    if (!role->given) {
        (void)snprintf(rules, sizeof(rules), "version: 1\nsoftware:\n  mrenclave: [%s]\n", own);
        edit_apply(e, policy_edit_add_role, "gateway", rules);
    } else if (accept_nth_program(role, 0, former) &&
               !policy_edit_names(field_text(e->answer, "text"), own)) {
        edit_apply(e, policy_edit_add, former, own);
    }
    return OK;
}

static enum err edit_role(struct edit *e, const char *accepted, struct explain *why)
{
    const bool has_role = e->now->role[CAS_ROLE_GATEWAY].given;

    if (accepted == NULL &&
        e->now->role[CAS_ROLE_REPLICA].evidence.section[ATTEST_SOFTWARE].given) {
        return has_role && e->now->gateway.port != 0 ? OK : admit_own_program(e, why);
    }
    if (accepted == NULL && !has_role) {
        explain(why, "the replicas run in TEEs, and gateways see all data; say with --accept what "
                     "evidence gateways must show");
        return ERR_USAGE;
    }
    if (!has_role) {
        char *rules = NULL;
        enum err err = role_rules_make(
            accepted, "gateway", role_rules_products(&e->now->role[CAS_ROLE_REPLICA]), &rules, why);

        if (err == OK) {
            edit_apply(e, policy_edit_add_role, "gateway", rules);
        }
        free(rules);
        TRY(err);
    } else if (accepted != NULL) {
        cli_error("the policy's role `gateway` stays as it is; 'avocado policy edit' changes the "
                  "evidence that it accepts");
    }
    return OK;
}

/* As a list of YAML; heap. */
static char *format_names(const char *names)
{
    json_t *list = json_array();
    char *text;

    while (*names != '\0') {
        const size_t n = strcspn(names, ",");

        (void)json_array_append_new(list, json_stringn(names, n));
        names += n + (names[n] == ',');
    }
    text = json_dumps(list, 0);
    json_decref(list);
    return text;
}

enum err gateways_check_names(const char *names, struct explain *why)
{
    static const char alphabet[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-";

    for (unsigned i = 0; names != NULL && *names != '\0'; i++) {
        const size_t n = strcspn(names, ",");
        char name[GATEWAY_HOST_LEN + 1];

        (void)snprintf(name, sizeof(name), "%.*s", (int)n, names);
        if (i == GATEWAY_HOSTS_MAX || n == 0 ||
            (strspn(name, alphabet) != n && !address_parse(name, 0, &(struct address){0}))) {
            explain(why,
                    "'%.80s' cannot be a name of the gateways: give up to %d host names or IP "
                    "addresses, without ports and separated by commas",
                    name, GATEWAY_HOSTS_MAX);
            return ERR_USAGE;
        }
        names += n + (names[n] == ',');
    }
    return OK;
}

static char *append(const char *policy, const char *key, const char *block)
{
    char *text = NULL;

    return asprintf(&text, "%s%s%s: |\n%s", policy, policy[strlen(policy) - 1] == '\n' ? "" : "\n",
                    key, block) < 0
               ? NULL
               : text;
}

static const char port_label[] = "Port of the gateways before they were turned off";

/* A block that its owner has written keeps its rule about certificates. */
static void edit_block(struct edit *e, const struct gateways_settings *s)
{
    char port[24];

    if (e->now->gateway_text[0] == '\0') {
        edit_apply(e, append, "gateway", "  client_certificates: optional\n  users: []\n");
    }
    if (s->names != NULL) {
        char *list = format_names(s->names);

        edit_apply(e, policy_edit_gateway, "hosts", list);
        free(list);
    }
    if (s->port != 0 || e->now->gateway.port == 0) {
        policy_edit_read_note(field_text(e->answer, "text"), port_label, port, sizeof(port));
        if (s->port != 0 || port[0] == '\0') {
            (void)snprintf(port, sizeof(port), "%u",
                           s->port != 0 ? (unsigned)s->port : GATEWAYS_PORT);
        }
        edit_apply(e, policy_edit_gateway, "port", port);
        edit_apply(e, policy_edit_note, port_label, "");
    }
}

static enum err enable(const struct cas_link *cas, const struct gateways_settings *s,
                       struct edit *e, struct explain *why)
{
    TRY(gateways_check_names(s->names, why));
    TRY(edit_begin(cas, e, why));
    edit_block(e, s);
    return edit_role(e, s->accepted, why);
}

enum err gateways_enable(const struct cas_link *cas, const struct gateways_settings *s, int dir,
                         struct explain *why)
{
    struct edit e = {0};
    enum err err = enable(cas, s, &e, why);

    /* No Redis client depends on the cluster's CA yet, so `avocado gateway` may name this file. If
     * it cannot be written, that command warns. */
    if (err == OK && dir >= 0 && e.now->gateway_text[0] == '\0') {
        (void)redis_ca_fetch(cas, dir, "ca/" REDIS_CA_FILE, &(struct explain){{0}});
    }
    err = err == OK ? edit_commit(cas, &e, dir, why) : err;
    edit_end(&e);
    return err;
}

enum err gateways_disable(const struct cas_link *cas, int dir, struct explain *why)
{
    struct edit e = {0};
    enum err err = edit_begin(cas, &e, why);

    if (err == OK && e.now->gateway.port != 0) {
        char port[24];

        (void)snprintf(port, sizeof(port), "%u", (unsigned)e.now->gateway.port);
        edit_apply(&e, policy_edit_gateway, "port", "0");
        edit_apply(&e, policy_edit_note, port_label, port);
        err = edit_commit(cas, &e, dir, why);
    }
    edit_end(&e);
    return err;
}

enum err gateways_first_name(const struct cas_link *cas, char ret[static GATEWAYS_ADDRESS_MAX],
                             struct explain *why)
{
    struct edit e = {0};
    enum err err = edit_begin(cas, &e, why);

    (void)snprintf(ret, GATEWAYS_ADDRESS_MAX, "%s", err == OK ? e.now->gateway.hosts[0] : "");
    edit_end(&e);
    return err;
}

/* ---- the first user ---- */

enum err gateways_add_default_user(const struct cas_link *cas, const char *password,
                                   bool *ret_added, struct explain *why)
{
    char hash[GATEWAY_HASH_LEN + 1];
    json_t *answer = NULL;
    bool is_known;

    *ret_added = false;
    TRY(ask(cas, "/v1/clients?name=default", NULL, &answer, why));
    is_known = json_is_object(json_object_get(answer, "client"));
    json_decref(answer);
    if (is_known) {
        return OK;
    }
    if (!password_hash(password, hash, sizeof(hash))) {
        explain(why, "libcrypt cannot compute yescrypt here");
        return ERR_UNAVAILABLE;
    }
    TRY(ask(cas, "/v1/clients",
            json_pack("{s:s,s:s,s:[],s:s}", "order", "add", "name", "default", "may",
                      "password_hash", hash),
            NULL, why));
    *ret_added = true;
    return OK;
}

enum err gateways_read_password(int dir, const char *path, char ret[static PASSWORD_MAX + 1],
                                struct explain *why)
{
    uint8_t drawn[PASSWORD_BYTES];
    struct secret_line line = {0};
    struct explain flaw;
    enum err err = ERR_IO;
    int fd;

    if (path == NULL) {
        entropy_fill(drawn, sizeof(drawn));
        (void)hex_encode(drawn, sizeof(drawn), ret);
        return OK;
    }
    fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : openat(dir, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        explain(&flaw, "%s", strerror(errno));
    } else {
        err = secret_line_read(fd, true, PASSWORD_MAX, &line, &flaw);
        (void)close(fd);
    }
    memcpy(ret, line.text, PASSWORD_MAX + 1);
    explicit_bzero(&line, sizeof(line));
    if (err != OK) {
        explain(why, "the password in %s: %s", path, flaw.text);
        return ERR_USAGE;
    }
    return OK;
}
