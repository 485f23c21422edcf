// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/passwords.h"

#include "gateway/commands/connection/login.h"
#include "gateway/engine/call.h"
#include "gateway/server/acl_poll.h"
#include "gateway/server/directory.h"
#include "gateway/server/gateway.h"
#include "gateway/server/sources.h"
#include "os/net/worker.h"
#include "os/password.h"
#include "trusted/crypto/entropy.h"

#include <stdlib.h>
#include <sys/mman.h>

enum {
    WAIT_MS = 4000,
    /* A refusal takes this long, which is more than a hash does, and a queue gets one try in it. */
    TRY_MS = 100,
    POLL_US = 20000,
    QUEUES = 16384,
    WRONG_MAX = 4096,
};

struct passwords {
    struct gateway *gateway;
    struct worker worker;
    struct event *poll;
    bool is_due, has_learned_password;
    struct logins arrived; /* They wait for a fresh list of users. */
    struct logins waiting;
    struct logins refused; /* They wait for their due_ms. */
    uint8_t print_key[SIPHASH_KEY_LEN];
    uint64_t next_try_ms[QUEUES]; /* by a hash of name and address */
    uint64_t wrong[WRONG_MAX][2]; /* the prints of recent refusals */
    /* The job. */
    struct login *login;
    char password[PASSWORD_MAX + 1], hashes[PASSWORDS_PER_USER][GATEWAY_HASH_LEN + 1];
    size_t match;      /* the index of the hash, or PASSWORDS_PER_USER */
    bool lacks_memory; /* yescrypt maps 16 MiB, and libcrypt reports any failure as EINVAL. */
    struct crypt_data scratch;
};

/* Tells a lack of memory from the other reasons for which a hash or a user's client can fail. */
static bool is_memory_short(void)
{
    enum { PROBE_BYTES = 32 << 20 };
    void *p = mmap(NULL, PROBE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    return p == MAP_FAILED || munmap(p, PROBE_BYTES) != 0;
}

static void give_up(const struct passwords *p, struct login *l)
{
    if (is_memory_short()) {
        login_lack_memory(l);
    } else if (directory_is_full(p->gateway)) {
        login_give_up(l, "This gateway has reached its limit of 128 users that are logged in "
                         "at once; use another gateway");
    } else {
        login_give_up(l, "The gateway cannot serve this login now; try again, and see its log");
    }
}

static bool matches(struct passwords *p, const char *stored)
{
    const char *hash =
        stored[0] == '\0' ? NULL : crypt_rn(p->password, stored, &p->scratch, sizeof(p->scratch));

    p->lacks_memory |= hash == NULL && stored[0] != '\0' && is_memory_short();
    return hash != NULL && strlen(hash) == strlen(stored) &&
           CRYPTO_memcmp(hash, stored, strlen(hash)) == 0;
}

static void compare(void *job)
{
    struct passwords *p = job;

    p->match = 0;
    p->lacks_memory = false;
    while (p->match < PASSWORDS_PER_USER && !matches(p, p->hashes[p->match])) {
        p->match++;
    }
    OPENSSL_cleanse(p->password, sizeof(p->password));
}

/* `which` is PASSWORD_CURRENT or PASSWORD_FORMER. "" if the name has no such password. */
static const char *hash_of(const struct gateway *g, struct bytes name, size_t which)
{
    const struct account *a = account_by_name(g, name);

    if (which == PASSWORD_FORMER) {
        return a == NULL || a->is_guest ? directory_former_hash(g, name) : "";
    }
    return a != NULL ? a->description.password_hash : directory_hash(g, name);
}

/* Stands for the name, the password, and the hash that it is held against. A former password never
 * becomes valid without a change of that hash. */
static void set_print(const struct passwords *p, struct login *l)
{
    const char *hash = hash_of(p->gateway, l->name, PASSWORD_CURRENT);
    uint64_t parts[4] = {siphash(p->print_key, l->name), siphash(p->print_key, word_of(hash))};

    siphash_wide(p->print_key, l->password, parts + 2);
    siphash_wide(p->print_key, (struct bytes){(const uint8_t *)parts, sizeof(parts)}, l->print);
}

static uint64_t queue_of(const struct passwords *p, const struct login *l)
{
    const char *peer = l->call->session->peer, *port = strrchr(peer, ':');
    const struct bytes address = {(const uint8_t *)peer, port == NULL ? 0 : (size_t)(port - peer)};

    return (siphash(p->print_key, l->name) + 3 * siphash(p->print_key, address)) % QUEUES;
}

static void refuse(struct passwords *p, struct login *l)
{
    set_print(p, l);
    STAILQ_INSERT_TAIL(&p->refused, l, link);
}

/* The user may have been changed while the hash was computed. */
static void on_compared(void *job)
{
    struct passwords *p = job;
    struct account *a = account_by_name(p->gateway, p->login->name);

    gateway_awake(p->gateway);
    p->is_due = true;
    for (size_t i = 0; i < PASSWORDS_PER_USER; i++) {
        if (strcmp(hash_of(p->gateway, p->login->name, i), p->hashes[i]) != 0) {
            STAILQ_INSERT_TAIL(&p->arrived, p->login, link);
            return;
        }
    }
    if (p->match == PASSWORDS_PER_USER && p->lacks_memory) {
        login_lack_memory(p->login);
        return;
    }
    if (p->match == PASSWORDS_PER_USER) {
        refuse(p, p->login);
        return;
    }
    a = a != NULL ? a : directory_account(p->gateway, p->login->name);
    if (a == NULL) {
        give_up(p, p->login);
        return;
    }
    p->has_learned_password = true;
    memcpy(a->known[p->match].hash, p->hashes[p->match], sizeof(p->hashes[0]));
    siphash_wide(p->print_key, p->login->password, a->known[p->match].print);
    login_finish(p->login, &a->driver.user);
}

/* Pools log in often, so the right password is hashed slowly only once. */
static bool finish_if_known(const struct passwords *p, struct login *l)
{
    struct account *a = account_by_name(p->gateway, l->name);
    uint64_t print[2];

    siphash_wide(p->print_key, l->password, print);
    for (size_t i = 0; a != NULL && i < PASSWORDS_PER_USER; i++) {
        const struct known_password *k = &a->known[i];

        if (k->hash[0] != '\0' && strcmp(k->hash, hash_of(p->gateway, l->name, i)) == 0 &&
            CRYPTO_memcmp(print, k->print, sizeof(print)) == 0) {
            login_finish(l, &a->driver.user);
            return true;
        }
    }
    return false;
}

/* Many clients may try one old password. */
static bool is_known_wrong(const struct passwords *p, const struct login *l)
{
    return memcmp(p->wrong[l->print[0] % WRONG_MAX], l->print, sizeof(l->print)) == 0;
}

static bool needs_hash(const struct passwords *p, const struct login *l)
{
    const struct account *a = account_by_name(p->gateway, l->name);
    bool has_unknown = false;

    for (size_t i = 0; i < PASSWORDS_PER_USER; i++) {
        const char *hash = hash_of(p->gateway, l->name, i);

        has_unknown |= hash[0] != '\0' && (a == NULL || strcmp(a->known[i].hash, hash) != 0);
    }
    return has_unknown && l->password.n > 0 && l->password.n <= PASSWORD_MAX &&
           memchr(l->password.p, 0, l->password.n) == NULL;
}

static void begin_try(struct passwords *p, struct login *l)
{
    l->due_ms = p->next_try_ms[l->queue] = p->gateway->engine.now_ms + TRY_MS;
}

static void start_job(struct passwords *p, struct login *l)
{
    begin_try(p, l);
    p->login = l;
    for (size_t i = 0; i < PASSWORDS_PER_USER; i++) {
        (void)snprintf(p->hashes[i], sizeof(p->hashes[i]), "%s", hash_of(p->gateway, l->name, i));
    }
    (void)snprintf(p->password, sizeof(p->password), "%.*s", (int)l->password.n,
                   (const char *)l->password.p);
    p->gateway->engine.counters.passwords_hashed++;
    if (!worker_start(&p->worker)) {
        give_up(p, l);
    }
}

static void answer_refused(struct passwords *p)
{
    struct logins all = STAILQ_HEAD_INITIALIZER(all);
    struct login *l;

    STAILQ_CONCAT(&all, &p->refused);
    while ((l = STAILQ_FIRST(&all)) != NULL) {
        STAILQ_REMOVE_HEAD(&all, link);
        if (p->gateway->engine.now_ms < l->due_ms) {
            STAILQ_INSERT_TAIL(&p->refused, l, link);
        } else {
            memcpy(p->wrong[l->print[0] % WRONG_MAX], l->print, sizeof(l->print));
            login_finish(l, NULL);
        }
    }
}

/* A login that cannot succeed costs no hash. It takes its turn and its time all the same, so that
 * its answer does not tell whether the name exists. The worker goes to the queue that had its last
 * try longest ago, so a storm delays only logins with its name and its address. */
static void serve_waiting(struct passwords *p)
{
    const uint64_t now_ms = p->gateway->engine.now_ms;
    struct logins all = STAILQ_HEAD_INITIALIZER(all);
    struct login *l, *best = NULL;

    STAILQ_CONCAT(&all, &p->waiting);
    while ((l = STAILQ_FIRST(&all)) != NULL) {
        const bool has_turn = p->next_try_ms[l->queue] <= now_ms;

        STAILQ_REMOVE_HEAD(&all, link);
        if ((has_turn || p->has_learned_password) && finish_if_known(p, l)) {
            continue;
        }
        if (is_known_wrong(p, l)) {
            l->due_ms = l->since_ms + TRY_MS;
            STAILQ_INSERT_TAIL(&p->refused, l, link);
        } else if (now_ms - l->since_ms > WAIT_MS && !p->worker.is_busy) {
            login_give_up(l, "The command did not get its turn in time; nothing was done");
        } else if (has_turn && !needs_hash(p, l)) {
            begin_try(p, l);
            refuse(p, l);
        } else {
            STAILQ_INSERT_TAIL(&p->waiting, l, link);
            if (has_turn &&
                (best == NULL || p->next_try_ms[l->queue] < p->next_try_ms[best->queue])) {
                best = l;
            }
        }
    }
    p->has_learned_password = false;
    if (best != NULL && !p->worker.is_busy) {
        STAILQ_REMOVE(&p->waiting, best, login, link);
        start_job(p, best);
    }
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
    struct passwords *p = arg;

    (void)fd;
    (void)what;
    gateway_awake(p->gateway);
    p->is_due = true;
}

void passwords_serve(struct passwords *p)
{
    struct engine *e = &p->gateway->engine;
    struct login *l;

    while ((l = STAILQ_FIRST(&e->logins)) != NULL) {
        STAILQ_REMOVE_HEAD(&e->logins, link);
        if (e->lacks_users && account_by_name(p->gateway, l->name) == NULL) {
            login_ask_to_retry(l);
        } else if (!finish_if_known(p, l)) {
            l->queue = queue_of(p, l);
            STAILQ_INSERT_TAIL(&p->arrived, l, link);
        }
    }
    /* A password that `avocado client` has just printed works at once. */
    while ((l = STAILQ_FIRST(&p->arrived)) != NULL &&
           acl_poll_is_fresh(p->gateway->acl_poll, l->since_ms) &&
           attested_is_fresh(p->gateway->attested, l->since_ms)) {
        STAILQ_REMOVE_HEAD(&p->arrived, link);
        if (!finish_if_known(p, l)) {
            set_print(p, l);
            p->is_due |= STAILQ_EMPTY(&p->waiting);
            STAILQ_INSERT_TAIL(&p->waiting, l, link);
        }
    }
    if (p->is_due) {
        p->is_due = false;
        answer_refused(p);
        serve_waiting(p);
    }
    if (!(STAILQ_EMPTY(&p->arrived) && STAILQ_EMPTY(&p->waiting) && STAILQ_EMPTY(&p->refused)) &&
        !evtimer_pending(p->poll, NULL)) {
        (void)evtimer_add(p->poll, &(struct timeval){.tv_usec = POLL_US});
    }
}

struct passwords *passwords_start(struct gateway *g)
{
    struct passwords *p = calloc(1, sizeof(*p));

    if (p == NULL) {
        return NULL;
    }
    p->gateway = g;
    p->worker = (struct worker){.base = g->base, .work = compare, .done = on_compared, .job = p};
    p->poll = evtimer_new(g->base, on_poll, p);
    STAILQ_INIT(&p->arrived);
    STAILQ_INIT(&p->waiting);
    STAILQ_INIT(&p->refused);
    entropy_fill(p->print_key, sizeof(p->print_key));
    if (p->poll == NULL || !worker_init(&p->worker)) {
        passwords_stop(p);
        return NULL;
    }
    return p;
}

void passwords_stop(struct passwords *p)
{
    if (p != NULL) {
        worker_fini(&p->worker);
        if (p->poll != NULL) {
            event_free(p->poll);
        }
        free(p);
    }
}
