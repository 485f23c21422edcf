// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/searchers.h"

#include "gateway/resp/word.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/redis/load.h"
#include "sim/redis/resp.h"
#include "sim/replicas.h"

#include <stdarg.h>
#include <stdio.h>

/* Each client at an even place writes its own keys, one write after the other. */
enum { SEARCHERS_MAX = SEARCHERS_SESSIONS * REDIS_GATEWAYS_MAX, RESULTS_MAX = SEARCHERS_MAX };
enum { SELDOM = 40 };
enum { LONG_KEY_LEN = 300, LONGEST_TTL_MS = 20, TTL_SLACK_MS = 3, REQUEST_MAX = 1000 };

static const uint64_t MS = UINT64_C(1000000), NEVER = UINT64_MAX;

/* The field of a document is the number of the write that has made it. */
struct write {
    uint32_t key, ttl_ms;
    bool makes_document, has_failed;
    uint64_t began_ns;
    uint64_t known_ns; /* when it was acknowledged, or a search that has found it has ended */
};

struct client {
    enum { IDLE, WRITING, SEARCHING, CREATING } state;
    bool has_event, lacks_index, has_succeeded_when_healed;
    uint32_t replies_n; /* that are still to come; the last one counts */
    size_t write;
    uint64_t began_ns;
};

struct searchers {
    struct run *run;
    struct proxy *const *gateways;
    size_t first_session, clients_n;
    uint32_t event, jobs_left, key_len;
    uint64_t think_ns, created_ns;
    bool searches_seldom; /* Deleted keys can then be collected between two searches. */
    struct prng prng;
    struct client clients[SEARCHERS_MAX];
    struct write *writes;
    size_t writes_n;
};

static bool is_writer(size_t client)
{
    return client % 2 == 0;
}

static struct proxy *gateway_of(const struct searchers *all, size_t client)
{
    return all->gateways[client / SEARCHERS_SESSIONS];
}

static size_t session_of(const struct searchers *all, size_t client)
{
    return all->first_session + client % SEARCHERS_SESSIONS;
}

static void schedule(struct searchers *all, size_t client, uint64_t within_ns)
{
    struct world *w = &all->run->world;

    all->clients[client].has_event = true;
    world_push(w, w->now_ns + 1 + prng_below(&all->prng, within_ns), EVENT_REDIS, all->event,
               (uint32_t)client, nullptr);
}

/* ---- requests ---- */

/* Blanks separate the words. */
__attribute__((format(printf, 3, 4))) static void add_command(struct searchers *all, size_t client,
                                                              const char *format, ...)
{
    char text[REQUEST_MAX];
    va_list arguments;

    va_start(arguments, format);
    const int n = vsnprintf(text, sizeof(text), format, arguments);

    va_end(arguments);
    buffer_append(&proxy_requests(gateway_of(all, client))->buffer,
                  (struct bytes){(const uint8_t *)text, (size_t)n});
    buffer_append(&proxy_requests(gateway_of(all, client))->buffer, word_of("\r\n"));
    all->clients[client].replies_n++;
}

/* A string and a DEL are plain writes, which may reach only one replica for a while. */
static void send_write(struct searchers *all, size_t client)
{
    const size_t number = all->writes_n++;
    struct write *w = &all->writes[number];
    const uint64_t lot = prng_below(&all->prng, 10);
    char key[LONG_KEY_LEN + 8];

    *w = (struct write){.key = (uint32_t)(client + prng_below(&all->prng, 2)),
                        .makes_document = lot >= 4,
                        .ttl_ms =
                            lot == 9 ? 1 + (uint32_t)prng_below(&all->prng, LONGEST_TTL_MS) : 0,
                        .began_ns = all->run->world.now_ns,
                        .known_ns = NEVER};
    (void)snprintf(key, sizeof(key), "s:%0*u", (int)all->key_len, w->key);
    all->clients[client].write = number;
    all->clients[client].state = WRITING;
    if (!w->makes_document) {
        add_command(all, client, lot < 2 ? "del %s" : "set %s text", key);
        return;
    }
    add_command(all, client, "multi");
    add_command(all, client, "del %s", key);
    add_command(all, client, "hset %s n %zu", key, number);
    if (w->ttl_ms != 0) {
        add_command(all, client, "pexpire %s %u", key, w->ttl_ms);
    }
    add_command(all, client, "exec");
}

/* An aggregation answers from the copy alone, and a search also reads its results. */
static void send_search(struct searchers *all, size_t client)
{
    struct client *c = &all->clients[client];

    c->state = c->lacks_index ? CREATING : SEARCHING;
    if (c->lacks_index) {
        add_command(all, client, "ft.create s prefix 1 s: schema n numeric sortable");
    } else if (prng_chance(&all->prng, 3, 4)) {
        add_command(all, client, "ft.aggregate s * groupby 1 @n");
    } else {
        add_command(all, client, "ft.search s * return 1 n limit 0 %d", RESULTS_MAX);
    }
}

void searchers_event(struct searchers *all, uint32_t client)
{
    struct client *c = &all->clients[client];
    const bool is_owed = all->run->healed && !is_writer(client) && !c->has_succeeded_when_healed;

    c->has_event = false;
    if (c->state != IDLE || gateway_of(all, client) == nullptr) {
        return;
    }
    if (all->jobs_left == 0 && !is_owed) {
        return;
    }
    all->jobs_left -= all->jobs_left > 0;
    c->began_ns = all->run->world.now_ns;
    (is_writer(client) ? send_write : send_search)(all, client);
    proxy_send(gateway_of(all, client), session_of(all, client));
}

/* ---- the judge ---- */

/* Whether a later write of the key was known to have happened by that time. */
static bool is_overwritten(const struct searchers *all, uint32_t key, uint64_t known_ns,
                           uint64_t by_ns)
{
    for (const struct write *w = all->writes; w < all->writes + all->writes_n; w++) {
        if (w->key == key && w->began_ns >= known_ns && w->known_ns < by_ns) {
            return true;
        }
    }
    return false;
}

static bool may_be_absent(const struct searchers *all, uint32_t key, uint64_t began_ns)
{
    const bool has_true_timers = all->run->swarm.redis.is_calm;

    for (const struct write *w = all->writes; w < all->writes + all->writes_n; w++) {
        const bool may_have_expired =
            w->ttl_ms != 0 && (!has_true_timers || w->began_ns + w->ttl_ms * MS <=
                                                       all->run->world.now_ns + TTL_SLACK_MS * MS);

        if (w->key == key && !w->has_failed && (!w->makes_document || may_have_expired) &&
            !is_overwritten(all, key, w->known_ns, began_ns)) {
            return true;
        }
    }
    return !is_overwritten(all, key, 0, began_ns);
}

/* Returns the set that has the key of the document. */
static uint32_t judge_document(struct searchers *all, size_t client, struct bytes field)
{
    const uint64_t began_ns = all->clients[client].began_ns;
    int64_t number = -1;

    if (!word_to_integer(field, &number) || number < 0 || (size_t)number >= all->writes_n ||
        all->writes[number].has_failed || !all->writes[number].makes_document) {
        run_fault(all->run, VERDICT_WRONG, "searcher %zu has found what nobody has written",
                  client);
        return 0;
    }
    struct write *w = &all->writes[number];

    if (is_overwritten(all, w->key, w->known_ns, began_ns)) {
        run_fault(all->run, VERDICT_WRONG, "searcher %zu has found the overwritten write %d",
                  client, (int)number);
    } else if (w->ttl_ms != 0 && all->run->swarm.redis.is_calm && w->known_ns != NEVER &&
               w->known_ns + (w->ttl_ms + TTL_SLACK_MS) * MS < began_ns) {
        run_fault(all->run, VERDICT_WRONG, "searcher %zu has found the expired write %d", client,
                  (int)number);
    }
    w->known_ns = w->known_ns < all->run->world.now_ns ? w->known_ns : all->run->world.now_ns;
    return UINT32_C(1) << w->key;
}

static void judge_result(struct searchers *all, size_t client, struct bytes reply)
{
    struct resp_token token, before = {};
    uint32_t found = 0;

    for (; resp_take_token(&reply, &token); before = token) {
        if (before.kind == '$' && word_is(before.text, "n")) {
            const uint32_t key = judge_document(all, client, token.text);

            if ((found & key) != 0) {
                run_fault(all->run, VERDICT_WRONG, "searcher %zu has found a key twice", client);
            }
            found |= key;
        }
    }
    for (uint32_t key = 0; key < all->clients_n; key++) {
        if ((found >> key & 1) == 0 && !may_be_absent(all, key, all->clients[client].began_ns)) {
            run_fault(all->run, VERDICT_WRONG, "searcher %zu has missed the key %u", client, key);
        }
    }
}

/* ---- replies ---- */

static bool is_failure_of_store(struct bytes error)
{
    static const char *const words[] = {"INDETERMINATE", "UNAVAILABLE", "CLUSTERDOWN",
                                        "OVERLOADED",    "OOM",         "EXECABORT"};

    for (size_t i = 0; i < countof(words); i++) {
        if (word_has_prefix(error, word_of(words[i]))) {
            return true;
        }
    }
    return false;
}

static void take_reply(struct searchers *all, size_t client, struct bytes reply)
{
    struct client *c = &all->clients[client];
    const struct resp_token first = resp_first(reply);
    const uint64_t now_ns = all->run->world.now_ns;

    if (first.kind == '-' && is_failure_of_store(first.text) && !all->run->swarm.redis.is_calm) {
        if (c->state == WRITING) {
            all->writes[c->write].has_failed = !word_has_prefix(first.text, word_of("INDET"));
        }
    } else if (c->state == CREATING &&
               (first.kind == '+' || word_is(first.text, "index already exists"))) {
        c->lacks_index = false;
        all->created_ns = all->created_ns < now_ns ? all->created_ns : now_ns;
    } else if (first.kind == '-' && word_is(first.text, "s: no such index") &&
               c->began_ns <= all->created_ns) {
        c->lacks_index = true;
    } else if (first.kind == '-') {
        run_fault(all->run, VERDICT_WRONG, "client %zu of the index has got '%.*s'", client,
                  WORD_QUOTE(first.text));
    } else if (c->state == WRITING) {
        struct write *w = &all->writes[c->write];

        w->known_ns = w->known_ns < now_ns ? w->known_ns : now_ns;
        if (!all->searches_seldom || prng_chance(&all->prng, 1, SELDOM)) { /* a search at once */
            schedule(all, 1 + 2 * prng_below(&all->prng, all->clients_n / 2), 1);
        }
    } else {
        judge_result(all, client, reply);
        c->has_succeeded_when_healed = all->run->healed;
    }
}

/* Keys with a time to live are often left to expire. */
static uint64_t pause_ns(const struct searchers *all, size_t client)
{
    if (!is_writer(client)) {
        return all->think_ns * (all->searches_seldom ? SELDOM : 1);
    }
    return all->think_ns + 4 * MS * all->writes[all->clients[client].write].ttl_ms;
}

void searchers_receive(struct searchers *all, const struct proxy *gateway)
{
    for (size_t i = 0; i < all->clients_n; i++) {
        struct client *c = &all->clients[i];

        while (gateway_of(all, i) == gateway && c->replies_n > 0) {
            struct buffer *replies = proxy_replies(gateway_of(all, i), session_of(all, i));
            struct bytes rest = buffer_bytes(replies), reply;

            if (rest.n == 0 || !resp_take_value(&rest, &reply)) {
                break;
            }
            if (--c->replies_n == 0) {
                take_reply(all, i, reply);
                c->state = IDLE;
                schedule(all, i, pause_ns(all, i));
            }
            buffer_drop(replies, reply.n);
        }
    }
}

/* ---- life ---- */

struct searchers *searchers_open(struct run *r, struct proxy *const *gateways, size_t n,
                                 size_t first_session, uint32_t event)
{
    struct searchers *all = zeroed(1, sizeof(*all));

    *all = (struct searchers){.run = r,
                              .gateways = gateways,
                              .first_session = first_session,
                              .clients_n = n * SEARCHERS_SESSIONS,
                              .event = event,
                              .jobs_left = r->swarm.redis.searchers_jobs_n,
                              .created_ns = NEVER,
                              .prng.state = r->seed ^ 0x736561726368};
    all->writes = zeroed(all->jobs_left, sizeof(*all->writes));
    all->key_len = (uint32_t)PICK(&all->prng, 2, LONG_KEY_LEN); /* Few long names fill a lap. */
    all->think_ns = PICK(&all->prng, 1, 4, 16) * r->swarm.redis.think_ns + 1;
    all->searches_seldom = r->swarm.collect_ns != 0 && prng_chance(&all->prng, 1, 2);
    for (size_t i = 0; i < all->clients_n; i++) {
        schedule(all, i, all->think_ns);
    }
    return all;
}

void searchers_reconnect(struct searchers *all, size_t gateway)
{
    for (size_t i = gateway * SEARCHERS_SESSIONS; i < (gateway + 1) * SEARCHERS_SESSIONS; i++) {
        all->clients[i].state = IDLE;
        all->clients[i].replies_n = 0;
        schedule(all, i, all->think_ns);
    }
}

bool searchers_have_jobs(const struct searchers *all)
{
    return all->jobs_left > 0;
}

bool searchers_are_waiting(struct searchers *all)
{
    const bool must_succeed = !run_may_stay_broken(all->run) && !all->run->swarm.tight;
    bool is_waiting = false;

    for (size_t i = 0; i < all->clients_n; i++) {
        struct client *c = &all->clients[i];

        c->has_succeeded_when_healed |= is_writer(i) || !must_succeed;
        if (c->state == IDLE && !c->has_event && !c->has_succeeded_when_healed) {
            schedule(all, i, 1);
        }
        is_waiting |= c->state != IDLE || !c->has_succeeded_when_healed;
    }
    return is_waiting;
}

void searchers_close(struct searchers *all)
{
    if (all != nullptr) {
        free(all->writes);
        free(all);
    }
}
