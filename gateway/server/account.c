// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/account.h"

#include "gateway/commands/server/access_log.h"
#include "gateway/resp/word.h"
#include "gateway/server/acl_poll.h"
#include "gateway/server/directory.h"
#include "gateway/server/peer_uid.h"
#include "gateway/server/threads.h"
#include "os/log.h"

#include <stdlib.h>
#include <unistd.h>

enum { CONNECT_MS = 2000, GUEST_IDLE_MS = 60000 };

static void tick_channels(struct driver_user *d)
{
    const struct account *a = (const struct account *)d;

    if (account_is_open(a)) {
        driver_tick(d, !a->is_guest);
    }
}

static const struct driver_hooks hooks = {tick_channels, account_fetch_usage,
                                          account_is_clock_checked};

void account_free(struct account *a)
{
    TAILQ_REMOVE(&a->gateway->accounts, a, link);
    driver_remove_user(&a->driver);
    account_disconnect(a);
    free(a);
}

enum err account_new(struct gateway *g, const struct grant *grant, struct account **ret,
                     struct explain *why)
{
    struct account *a = calloc(1, sizeof(*a));
    enum err err;

    if (a == NULL) {
        identity_free(grant->papers.identity);
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    a->gateway = g;
    a->description = *grant->description;
    a->identity = *grant->name;
    (void)snprintf(a->path, sizeof(a->path), "%s", grant->path == NULL ? "" : grant->path);
    a->is_granted = true;
    a->readiness_logged = AVO_BUSY;
    a->opened_ms = a->used_ms = g->engine.now_ms;
    a->driver.user.name = a->description.name;
    a->driver.user.habits = a->description.habits;
    a->driver.keeps_commands = g->options.is_forwarding_off;
    driver_add_user(&g->engine, &a->driver, &hooks);
    TAILQ_INSERT_TAIL(&g->accounts, a, link);
    err = account_connect(a, grant, why);
    if (err != OK) {
        account_free(a);
        return err;
    }
    client_ask_dates(a->driver.client, 0);
    *ret = a;
    return OK;
}

void account_judge(struct account *a)
{
    a->is_denied = directory_judge(a->gateway, &a->identity, &a->driver.user.copied.access) != NULL;
    directory_apply_denials(a);
    directory_apply_timeout(a);
}

void account_retire(struct account *a)
{
    node_log("info", "user %s was changed or removed; its connections end", a->driver.user.name);
    a->is_retired = true;
}

static bool is_same_client(const struct identity_name *a, const struct identity_name *b)
{
    return a->role == ROLE_CLIENT && b->role == ROLE_CLIENT && strcmp(a->client, b->client) == 0 &&
           memcmp(a->cluster, b->cluster, sizeof(a->cluster)) == 0;
}

static bool fits(const struct account *a, const struct grant *grant)
{
    return !a->is_retired && !a->is_guest &&
           gateway_user_equal(&a->description, grant->description) &&
           (grant->name == NULL || is_same_client(&a->identity, grant->name));
}

enum err accounts_grant(struct gateway *g, const struct grant *grant, struct explain *why)
{
    struct account *a;

    threads_pause(g); /* The twins have to follow. */
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (fits(a, grant)) {
            a->is_granted = true;
            a->identity = grant->name == NULL ? a->identity : *grant->name;
            account_judge(a);
            if (grant->path == NULL && !client_take_papers(a->driver.client, &grant->papers)) {
                explain(why, "out of memory");
                return ERR_UNAVAILABLE;
            }
            return OK;
        }
    }
    if (grant->name != NULL) {
        TRY(account_new(g, grant, &a, why));
        account_judge(a);
    }
    return OK;
}

void accounts_note_default(struct gateway *g)
{
    const struct account *a;

    g->engine.default_has_password = directory_hash(g, word_of("default"))[0] != '\0';
    TAILQ_FOREACH (a, &g->accounts, link) {
        g->engine.default_has_password |= !a->is_retired &&
                                          strcmp(a->driver.user.name, "default") == 0 &&
                                          a->description.password_hash[0] != '\0';
    }
}

void accounts_retire_others(struct gateway *g)
{
    struct account *a;

    threads_pause(g);
    TAILQ_FOREACH (a, &g->accounts, link) {
        if (!a->is_granted && !a->is_retired && !a->is_guest) {
            account_retire(a);
        }
        a->is_granted = false;
    }
    acl_poll_refresh(g->acl_poll);
    accounts_note_default(g);
}

static void check_readiness(struct account *a)
{
    a->driver.readiness = avo_ready(a->driver.client, 0);
    a->driver.readiness = client_is_refused(a->driver.client) ? AVO_REFUSED : a->driver.readiness;
    a->driver.is_due = true;
    if (a->driver.readiness == a->readiness_logged) {
        return;
    }
    if (a->driver.readiness == AVO_OK) {
        node_log("info", "user %s reaches the cluster as client %s", a->driver.user.name,
                 a->identity.client);
        a->readiness_logged = a->driver.readiness;
    } else if (a->gateway->engine.now_ms - a->opened_ms > CONNECT_MS) {
        node_log("warning", "user %s cannot use the cluster: %s", a->driver.user.name,
                 avo_last_error(a->driver.client));
        a->readiness_logged = a->driver.readiness;
    }
}

/* Readiness is judged by TCP until a request fails, so this tries UDP before there is one. The
 * first tick may only have come before the first answer. */
static void check_udp(struct account *a)
{
    enum { LOGGED_AT = 2 };
    struct explain why;

    (void)client_udp_greet(a->driver.client);
    if (!client_udp_is_silent(a->driver.client, &why)) {
        if (a->udp_silent_ticks >= LOGGED_AT && a->driver.readiness == AVO_OK) {
            node_log("info", "user %s gets answers by UDP again", a->driver.user.name);
        }
        a->udp_silent_ticks = 0;
    } else if (++a->udp_silent_ticks == LOGGED_AT) {
        node_log("warning", "user %s gets %s", a->driver.user.name, why.text);
    }
}

void accounts_tick(struct gateway *g)
{
    acl_poll_tick(g->acl_poll);
    for (struct account *a = TAILQ_FIRST(&g->accounts), *next; a != NULL; a = next) {
        next = TAILQ_NEXT(a, link);
        directory_check_age(a);
        a->used_ms = a->driver.user.references > 0 ? g->engine.now_ms : a->used_ms;
        a->is_retired |= a->is_guest && g->engine.now_ms - a->used_ms > GUEST_IDLE_MS;
        a->driver.user.is_leaving = a->is_retired || g->is_ending;
        driver_allow_forwarding(&a->driver, !g->options.is_forwarding_off && !g->is_ending &&
                                                account_is_open(a));
        if (!a->is_retired) {
            check_readiness(a);
            check_udp(a);
            account_check_clock(a);
            client_trim(a->driver.client);
            tick_channels(&a->driver);
        } else if (a->driver.user.references == 0) {
            account_free(a);
        }
    }
    accounts_report_clock(g);
}

void accounts_close(struct gateway *g)
{
    for (struct account *a = TAILQ_FIRST(&g->accounts), *next; a != NULL; a = next) {
        next = TAILQ_NEXT(a, link);
        account_free(a);
    }
    acl_poll_free(g->acl_poll);
    directory_free(g->directory);
}

bool account_is_open(const struct account *a)
{
    return !a->is_retired && !a->is_denied && a->driver.readiness != AVO_REFUSED &&
           !a->gateway->is_behind;
}

/* A user of the gateway's own source goes before a guest. */
struct account *account_by_name(const struct gateway *g, struct bytes name)
{
    struct account *a, *found = NULL;

    TAILQ_FOREACH (a, &g->accounts, link) {
        if (account_is_open(a) && a->description.password_hash[0] != '\0' &&
            bytes_equal(name, word_of(a->driver.user.name)) && (found == NULL || found->is_guest)) {
            found = a;
        }
    }
    return found;
}

/* A user that names the number goes before one that says `own`. */
struct account *account_by_uid(const struct gateway *g, uint32_t uid)
{
    struct account *a, *found = NULL;

    TAILQ_FOREACH (a, &g->accounts, link) {
        if (!a->is_retired && uid < GATEWAY_UID_OWN &&
            (a->description.uid == uid ||
             (found == NULL && a->description.uid == GATEWAY_UID_OWN && uid == geteuid()))) {
            found = a;
        }
    }
    return found != NULL && account_is_open(found) ? found : NULL;
}

void accounts_vouch_by_uid(const struct gateway *g, struct session *s, int fd, bool is_open)
{
    uint32_t uid = geteuid();
    struct account *a = is_open || (fd >= 0 && peer_uid(fd, &uid)) ? account_by_uid(g, uid) : NULL;

    if (a != NULL) {
        session_vouch(s, &a->driver.user, &(struct access){0});
        access_log_login(s, word_of(a->driver.user.name), "local", true);
    }
}

/* Of several users that act as this client, the one that also has its name goes first. */
struct account *account_by_certificate(const struct gateway *g, const struct identity_name *name)
{
    struct account *a, *found = NULL;

    TAILQ_FOREACH (a, &g->accounts, link) {
        if (account_is_open(a) && !a->is_guest && is_same_client(&a->identity, name) &&
            (found == NULL || strcmp(a->driver.user.name, name->client) == 0)) {
            found = a;
        }
    }
    return found;
}
