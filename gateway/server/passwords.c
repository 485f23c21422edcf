// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/passwords.h"

#include "gateway/server/acl_poll.h"
#include "gateway/server/directory.h"
#include "gateway/server/worker.h"
#include "os/password.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>

enum { WAIT_MS = 4000 };

struct passwords {
    struct gateway *gateway;
    struct worker worker;
    struct logins waiting;
    uint8_t print_key[SIPHASH_KEY_LEN];
    char decoy[CRYPT_GENSALT_OUTPUT_SIZE];
    /* The job. */
    struct login *login;
    char password[PASSWORD_MAX + 1], hash[CRYPT_OUTPUT_SIZE];
    bool matches;
    struct crypt_data scratch;
};

static void compare(void *job)
{
    struct passwords *p = job;
    const char *hash = crypt_rn(p->password, p->hash, &p->scratch, sizeof(p->scratch));

    p->matches = hash != NULL && strlen(hash) == strlen(p->hash) &&
                 CRYPTO_memcmp(hash, p->hash, strlen(hash)) == 0;
    OPENSSL_cleanse(p->password, sizeof(p->password));
}

/* "" if nobody logs in by password under that name. */
static const char *hash_of(const struct gateway *g, struct bytes name)
{
    const struct account *a = account_by_name(g, name);

    return a != NULL ? a->description.password_hash : directory_hash(g, name);
}

/* The user may have been changed while the hash was computed. */
static void on_compared(void *job)
{
    struct passwords *p = job;
    struct account *a = account_by_name(p->gateway, p->login->name);

    if (!p->matches || strcmp(hash_of(p->gateway, p->login->name), p->hash) != 0) {
        login_finish(p->login, NULL);
        return;
    }
    a = a != NULL ? a : directory_account(p->gateway, p->login->name);
    if (a == NULL) {
        login_give_up(p->login);
        return;
    }
    a->knows_password = true;
    siphash_wide(p->print_key, p->login->password, a->password_print);
    login_finish(p->login, &a->user);
}

/* Pools log in often, so the right password is hashed slowly only once. Wrong ones always are. */
static bool finish_if_known(const struct passwords *p, struct login *l)
{
    struct account *a = account_by_name(p->gateway, l->name);
    uint64_t print[2];

    siphash_wide(p->print_key, l->password, print);
    if (a == NULL || !a->knows_password ||
        CRYPTO_memcmp(print, a->password_print, sizeof(print)) != 0) {
        return false;
    }
    login_finish(l, &a->user);
    return true;
}

/* A login that cannot succeed takes the same work, so that its time does not tell why. */
static bool start_job(struct passwords *p, struct login *l)
{
    const char *hash = hash_of(p->gateway, l->name);
    bool is_possible = hash[0] != '\0' && l->password.n > 0 && l->password.n <= PASSWORD_MAX &&
                       memchr(l->password.p, 0, l->password.n) == NULL;

    p->login = l;
    (void)snprintf(p->hash, sizeof(p->hash), "%s", is_possible ? hash : p->decoy);
    (void)snprintf(p->password, sizeof(p->password), "%.*s", is_possible ? (int)l->password.n : 0,
                   (const char *)l->password.p);
    return worker_start(&p->worker);
}

void passwords_serve(struct passwords *p)
{
    struct engine *e = &p->gateway->engine;
    struct login *l;

    while ((l = STAILQ_FIRST(&e->logins)) != NULL) {
        STAILQ_REMOVE_HEAD(&e->logins, link);
        if (!finish_if_known(p, l)) {
            STAILQ_INSERT_TAIL(&p->waiting, l, link);
        }
    }
    /* A password that `avocado client` has just printed works at once. */
    while (!p->worker.is_busy && (l = STAILQ_FIRST(&p->waiting)) != NULL &&
           acl_poll_is_fresh(p->gateway->acl_poll, l->since_ms)) {
        STAILQ_REMOVE_HEAD(&p->waiting, link);
        if (!finish_if_known(p, l) && (e->now_ms - l->since_ms > WAIT_MS || !start_job(p, l))) {
            login_give_up(l);
        }
    }
}

struct passwords *passwords_start(struct gateway *g)
{
    struct passwords *p = calloc(1, sizeof(*p));

    if (p == NULL) {
        return NULL;
    }
    p->gateway = g;
    p->worker = (struct worker){.gateway = g, .work = compare, .done = on_compared, .job = p};
    STAILQ_INIT(&p->waiting);
    entropy_fill(p->print_key, sizeof(p->print_key));
    if (!password_new_setting(p->decoy) || !worker_init(&p->worker)) {
        passwords_stop(p);
        return NULL;
    }
    return p;
}

void passwords_stop(struct passwords *p)
{
    if (p != NULL) {
        worker_fini(&p->worker);
        free(p);
    }
}
