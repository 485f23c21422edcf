// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/directory.h"

#include "daemons/enroll/acl_json.h"
#include "gateway/commands/server/categories.h"
#include "gateway/resp/word.h"
#include "gateway/server/connection.h"
#include "gateway/server/log_keeper.h"
#include "gateway/server/report.h"
#include "gateway/server/threads.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

enum { DENIALS_MAX = 512 };

struct directory {
    struct acl *list;
    json_t *users;   /* the hash of each one's password, or ""; may be NULL */
    json_t *clients; /* the entries, for the fields that only gateways read */
    uint64_t taken_ms;
    struct own_identity own;
};

void directory_free(struct directory *d)
{
    if (d != NULL) {
        acl_free(d->list);
        json_decref(d->users);
        json_decref(d->clients);
        free(d);
    }
}

const char *directory_judge(const struct gateway *g, const struct identity_name *certificate,
                            struct access *ret)
{
    return acl_judge(g->directory == NULL ? NULL : g->directory->list, certificate, ret);
}

static const struct acl_entry *find_entry(const struct directory *d, struct bytes name)
{
    char text[NAME_MAX_LEN + 1];

    if (d == NULL || name.n == 0 || name.n > NAME_MAX_LEN || memchr(name.p, 0, name.n) != NULL) {
        return NULL;
    }
    memcpy(text, name.p, name.n);
    text[name.n] = '\0';
    return acl_find(d->list, text);
}

bool directory_knows(const struct gateway *g, struct bytes name)
{
    return find_entry(g->directory, name) != NULL;
}

/* NULL: there is no such user. */
static const struct acl_entry *find_user(const struct directory *d, struct bytes name,
                                         const char **ret_hash)
{
    const struct acl_entry *e = find_entry(d, name);

    if (e == NULL || e->is_revoked) {
        return NULL;
    }
    *ret_hash = json_string_value(json_object_get(d->users, e->name));
    return *ret_hash == NULL ? NULL : e;
}

const char *directory_hash(const struct gateway *g, struct bytes name)
{
    const char *hash;

    return find_user(g->directory, name, &hash) == NULL ? "" : hash;
}

const char *directory_former_hash(const struct gateway *g, struct bytes name)
{
    const struct directory *d = g->directory;
    const char *hash;
    const struct acl_entry *e = find_user(d, name, &hash);
    const json_t *former;

    if (e == NULL) {
        return "";
    }
    former = json_object_get(json_object_get(d->clients, e->name), "former");
    return (g->engine.now_ms - d->taken_ms) / 1000 < field_unsigned(former, "for_s")
               ? field_text(former, "hash")
               : "";
}

/* The user of a file is served while the CAS is away. So that a restart does not lift its denials
 * then, they are kept in a file beside its client.yaml. Returns the list that applies. */
static const char *remember_denials(const struct account *a, const char *list,
                                    char saved[static DENIALS_MAX])
{
    char path[PROFILE_PATH_MAX + 8];

    (void)snprintf(path, sizeof(path), "%s.denied", a->path);
    (void)slurp_into(AT_FDCWD, path, saved, DENIALS_MAX);
    if (a->gateway->directory == NULL) {
        return saved;
    }
    if (strcmp(saved, list) != 0 &&
        !replace_file(AT_FDCWD, path, 0600 | REPLACE_CONCURRENT, list, strlen(list))) {
        node_log("warning",
                 "cannot write %s: %s; after a restart, the denials of user %s apply only once the "
                 "CAS answers",
                 path, strerror(errno), a->driver.user.name);
    }
    return list;
}

void directory_apply_denials(struct account *a)
{
    const struct directory *d = a->gateway->directory;
    const char *list =
        d == NULL ? "" : field_text(json_object_get(d->clients, a->identity.client), "deny");
    struct user *u = &a->driver.user;
    char saved[DENIALS_MAX] = "";
    struct bytes unknown;

    if (!a->is_guest && a->path[0] != '\0') {
        list = remember_denials(a, list, saved);
    }
    u->copied.has_denials = list[0] != '\0';
    if (!denials_parse(&a->gateway->engine.table, word_of(list), &u->copied.denied, &unknown)) {
        node_log(
            "warning",
            "user %s is denied '%.*s', which this gateway does not know; see 'avocado client show'",
            u->name, WORD_QUOTE(unknown));
    }
}

void directory_apply_timeout(struct account *a)
{
    const struct directory *d = a->gateway->main->directory;
    const json_t *client = d == NULL ? NULL : json_object_get(d->clients, a->identity.client);
    const uint64_t ms = field_unsigned(client, "timeout_ms");
    const bool is_set = ms >= GATEWAY_TIMEOUT_MS_MIN && ms <= GATEWAY_TIMEOUT_MS_MAX;

    driver_set_timeout(&a->driver, is_set ? (uint32_t)ms : a->description.habits.timeout_ms);
}

static void describe_guest(struct account *a, const struct acl_entry *e, const char *hash)
{
    (void)snprintf(a->description.password_hash, sizeof(a->description.password_hash), "%s", hash);
    a->driver.user.copied.access = e->rules == NULL ? (struct access){0} : *e->rules;
    a->guest_since = e->since;
    directory_apply_denials(a);
    directory_apply_timeout(a);
}

/* Gives a guest the gateway's present identity. False: there is none, or no memory. */
static bool renew_guest(const struct directory *d, const struct account *a)
{
    struct grant grant = {0};
    struct explain why;

    return d != NULL && d->own.lend != NULL && d->own.lend(d->own.source, &grant, &why) == OK &&
           (grant.path != NULL || client_take_papers(a->driver.client, &grant.papers));
}

static void update_guest(const struct directory *d, struct account *a)
{
    const char *hash;
    const struct acl_entry *e = find_user(d, word_of(a->driver.user.name), &hash);

    if (a->writes_log) {
        /* After `avocado gateway off` the CAS refuses us before our supervisor stops us, and the
         * log still needs its last events. */
        a->is_retired = d != NULL && !renew_guest(d, a);
    } else if (e == NULL || e->since != a->guest_since || !renew_guest(d, a)) {
        account_retire(a);
    } else {
        describe_guest(a, e, hash);
    }
}

void directory_declare(struct account *a)
{
    const struct directory *d = a->gateway->main->directory;
    json_t *name;

    if (d == NULL) {
        /* LOG-3. An attested gateway's certificate tells the version of its list. */
        if (a->tenant.acl_version == 0 && a->gateway->options.cas == NULL) {
            a->tenant.acl_version = ACL_VERSION_MAX;
        }
        return;
    }
    name = report_name(a->gateway->main);
    (void)snprintf(a->tenant.name, sizeof(a->tenant.name), "%s",
                   name == NULL ? "" : json_string_value(name));
    json_decref(name);
    a->tenant.acl_version = d->list->version == 0 ? 1 : d->list->version;
    a->tenant.acl_needed = 0;
    if (a->driver.client != NULL) {
        client_tell_acl_version(a->driver.client);
        a->driver.is_due = true;
    }
}

void directory_check_age(const struct account *a)
{
    struct gateway *g = a->gateway->main;

    if (a->tenant.acl_needed > a->tenant.acl_version && !g->is_behind) {
        node_log("warning",
                 "access rights have changed, and the CAS has not told this gateway how; "
                 "nobody is served until it does. Check the network path to the CAS");
        g->is_behind = g->engine.lacks_users = true;
    }
}

bool directory_take(struct gateway *g, json_t *list, const struct own_identity *own)
{
    struct directory *d = list == NULL ? NULL : calloc(1, sizeof(*d));
    struct account *a;

    threads_pause(g);
    if (list != NULL && (d == NULL || (d->list = acl_from_json(list)) == NULL ||
                         !log_keeper_configure(g, &d->list->log))) {
        directory_free(d);
        return false;
    }
    if (d != NULL) {
        d->clients = json_incref(json_object_get(list, "clients"));
        d->taken_ms = g->engine.now_ms;
        g->engine.copied.is_paused = field_flag(list, "paused");
    }
    if (d != NULL && own != NULL) {
        d->users = json_incref(json_object_get(list, "users"));
        d->own = *own;
    }
    directory_free(g->directory);
    g->directory = d;
    g->directory_changes++;
    g->is_behind = false;
    g->engine.lacks_users = d == NULL;
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (!a->is_guest) {
            account_judge(a);
        } else if (!a->is_retired) {
            update_guest(d, a);
        }
    }
    accounts_note_default(g);
    /* The host could delay the next tick, so connections end before replicas hear of the list. */
    connections_tick(g);
    TAILQ_FOREACH (a, &g->accounts, link) {
        directory_declare(a);
    }
    return true;
}

bool directory_is_full(const struct gateway *g)
{
    const struct account *a;
    unsigned n = 0;

    TAILQ_FOREACH (a, &g->accounts, link) {
        n += a->is_guest && !a->writes_log && a->driver.user.references > 0;
    }
    return n >= DIRECTORY_GUESTS_MAX;
}

/* Closes an idle guest if there are too many. */
static bool has_room(struct gateway *g)
{
    struct account *a, *idle = NULL;
    unsigned n = 0;

    TAILQ_FOREACH (a, &g->accounts, link) {
        n += a->is_guest && !a->writes_log;
        idle = idle == NULL && a->is_guest && a->driver.user.references == 0 ? a : idle;
    }
    if (n >= DIRECTORY_GUESTS_MAX && idle != NULL) {
        account_free(idle);
    }
    return n < DIRECTORY_GUESTS_MAX || idle != NULL;
}

static enum err connect_guest(struct gateway *g, const char *client, struct account **ret,
                              struct explain *why)
{
    const struct own_identity *own = &g->directory->own;
    struct gateway_user user = {.uid = GATEWAY_UID_NONE, .habits = own->habits};
    struct identity_name name = {.role = ROLE_CLIENT};
    struct grant grant = {.description = &user, .name = &name, .is_borrowed = true};

    (void)snprintf(user.name, sizeof(user.name), "%s", client);
    (void)snprintf(name.client, sizeof(name.client), "%s", client);
    memcpy(name.cluster, own->cluster, sizeof(name.cluster));
    TRY(own->lend(own->source, &grant, why));
    TRY(account_new(g, &grant, ret, why));
    (*ret)->is_guest = true;
    return OK;
}

static struct account *open_guest(struct gateway *g, const struct acl_entry *e, const char *hash)
{
    struct explain why = {"128 users of 'avocado client' are logged in; start another gateway"};
    struct account *a = NULL;

    if (!has_room(g) || connect_guest(g, e->name, &a, &why) != OK) {
        gateway_complain(g, e->name, why.text);
        return NULL;
    }
    describe_guest(a, e, hash);
    return a;
}

/* No client can have this name. Without rights on keys the engine gives the account no work. */
struct account *directory_open_log_account(struct gateway *g)
{
    static const char name[] = "(access-log)";
    struct account *a = NULL;
    struct explain why;

    if (g->directory == NULL || g->directory->own.lend == NULL) {
        return NULL;
    }
    if (connect_guest(g, name, &a, &why) != OK) {
        gateway_complain(g, name, why.text);
        return NULL;
    }
    a->writes_log = true;
    a->driver.user.copied.access =
        (struct access){.rules_n = 1, .rule = {{.rights = ACCESS_STATUS}}};
    return a;
}

struct account *directory_account(struct gateway *g, struct bytes name)
{
    const char *hash;
    const struct acl_entry *e = find_user(g->directory, name, &hash);
    struct account *a;

    if (e == NULL || g->is_behind) {
        return NULL;
    }
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (a->is_guest && !a->is_retired && strcmp(a->driver.user.name, e->name) == 0) {
            return account_is_open(a) ? a : NULL;
        }
    }
    return open_guest(g, e, hash);
}

struct account *directory_account_of(struct gateway *g, const struct identity_name *certificate)
{
    if (g->directory == NULL || certificate->role != ROLE_CLIENT ||
        memcmp(certificate->cluster, g->directory->own.cluster, CLUSTER_ID_LEN) != 0) {
        return NULL;
    }
    return directory_account(g, word_of(certificate->client));
}
