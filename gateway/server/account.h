// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_ACCOUNT_H
#define GATEWAY_SERVER_ACCOUNT_H

/*
 * A user with a client of its own at the replicas, which therefore judge its rules too (GW-14). An
 * account changes only in its rules: when its description does, it retires and another takes its
 * place.
 */

#include "client/embed.h"
#include "client/profile.h"
#include "client/tenant.h"
#include "gateway/driver/driver.h"
#include "gateway/rings/rings.h"
#include "gateway/server/gateway.h"
#include "trusted/config/gateway_users.h"
#include "trusted/control/identity.h"

enum { PASSWORD_CURRENT, PASSWORD_FORMER, PASSWORDS_PER_USER };

struct account {
    struct driver_user driver; /* first, so that the user leads back to the account */
    TAILQ_ENTRY(account) link;
    struct gateway *gateway;
    struct gateway_user description;
    struct identity_name identity;
    char path[PROFILE_PATH_MAX]; /* of its client.yaml, if it has one */
    struct tenant tenant;
    struct event *sockets[TENANT_SOCKETS]; /* or only one, for avo_fd */
    struct ring_port port;
    bool is_granted, is_retired;
    bool is_denied;       /* by the access list */
    bool is_guest;        /* directory.h */
    bool writes_log;      /* It is a guest without a user, for log_keeper.h. */
    uint64_t guest_since; /* as in its entry of the access list */
    uint64_t used_ms;
    uint64_t directory_changes; /* A twin has followed so many. */
    enum avo_status readiness_logged;
    uint64_t opened_ms;
    uint32_t udp_silent_ticks;
    struct {
        uint32_t awaited; /* places (bits) */
        uint64_t asked_ms;
        struct cluster_usage nodes[CLUSTER_MAX];
    } reports;
    struct {
        uint64_t asked_ms;
        int64_t seen_ms;  /* by how much the gateway's clock was ahead at the last tick */
        int64_t error_ms; /* the same once the nodes have confirmed it; 0: it is tolerable */
    } clock;
    /* A quick digest of the password that has matched each hash (passwords.c). */
    struct known_password {
        char hash[GATEWAY_HASH_LEN + 1];
        uint64_t print[2];
    } known[PASSWORDS_PER_USER];
};

/* A user as a source of users describes it. */
struct grant {
    const struct gateway_user *description;
    const struct identity_name *name; /* NULL: unknown for now, so keep the account as it is */
    const char *path;                 /* of a client.yaml, or else: */
    struct client_papers papers;
    bool is_borrowed; /* The identity is that of another account. */
};

/* A source grants every user and then calls accounts_retire_others. */
enum err accounts_grant(struct gateway *g, const struct grant *grant, struct explain *why);
void accounts_retire_others(struct gateway *g);
void accounts_tick(struct gateway *g);
void accounts_close(struct gateway *g);

enum err account_new(struct gateway *g, const struct grant *grant, struct account **ret,
                     struct explain *why);
/* Its connections end, and then it is freed. */
void account_retire(struct account *a);
void account_free(struct account *a); /* one without connections */
/* Applies the access list to one that is no guest. */
void account_judge(struct account *a);
/* Tells the engine whether the user `default` has a password. */
void accounts_note_default(struct gateway *g);

/* It is not retired, and neither the replicas nor the access list refuse it. */
bool account_is_open(const struct account *a);
/* These find open accounts only. */
struct account *account_by_name(const struct gateway *g, struct bytes name); /* with a password */
struct account *account_by_uid(const struct gateway *g, uint32_t uid);
struct account *account_by_certificate(const struct gateway *g, const struct identity_name *name);
/* Logs a new session in as the user of its socket's Unix user, if there is one. With `is_open`
 * that is the gateway's own Unix user. */
void accounts_vouch_by_uid(const struct gateway *g, struct session *s, int fd, bool is_open);

/* ---- account_io.c ---- */

/* Opens the account's client, and joins it to the event loop. A twin has no grant. */
enum err account_connect(struct account *a, const struct grant *grant, struct explain *why);
void account_disconnect(struct account *a); /* also after a failure */
/* Marks the clients whose deadlines have come, and returns the earliest deadline. */
uint64_t accounts_mark_due(struct gateway *g);

/* ---- usage.c ---- */

/* The driver's hook for an account whose user wants_usage. */
void account_fetch_usage(struct driver_user *d);

/* clock_check.c: the driver's hook, and the work of a tick for each account and for all. */
bool account_is_clock_checked(struct driver_user *d);
void account_check_clock(struct account *a);
void accounts_report_clock(struct gateway *g);
/* In each turn. While it returns true, no command may be evaluated. */
bool accounts_await_dates(struct gateway *g);

#endif
