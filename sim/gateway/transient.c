// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/transient.h"

#include "gateway/resp/word.h"
#include "sim/gateway/proxy.h"
#include "sim/redis/resp.h"

#include <stdcountof.h>

enum { LISTS = 4, ELEMENT_BYTES = 150 };

static const char *const names[LISTS] = {TRANSIENT_PREFIX "a", TRANSIENT_PREFIX "ab",
                                         TRANSIENT_PREFIX "c", TRANSIENT_PREFIX "d"};

static void send(struct worker *w, const char *const *words, size_t n)
{
    reply_array(proxy_requests(w->client->proxy), n);
    for (size_t i = 0; i < n; i++) {
        reply_text(proxy_requests(w->client->proxy), words[i]);
    }
    w->object_replies_n++;
}

#define SEND(w, ...)                                                                               \
    send(w, (const char *const[]){__VA_ARGS__}, countof((const char *const[]){__VA_ARGS__}))

/* All elements of a list are equal, and begin with their number. Most lists have one page, since
 * deleting a page in the root's shard would flush the root's removal too. */
static void send_new_list(struct worker *w, const char *key, struct prng *p)
{
    char element[ELEMENT_BYTES + 1] = {0};

    memset(element, 'a' + (int)prng_below(p, 26), ELEMENT_BYTES);
    SEND(w, "multi");
    SEND(w, "del", key);
    element[0] = prng_chance(p, 1, 4) ? '3' : '1';
    for (int i = 0; i < element[0] - '0'; i++) {
        SEND(w, "rpush", key, element);
    }
    if (prng_chance(p, 1, 3)) {
        SEND(w, "pexpire", key, prng_chance(p, 1, 2) ? "5" : "60");
    }
    SEND(w, "exec");
}

static void end_job(struct worker *w)
{
    proxy_send(w->client->proxy, w->user);
    w->is_busy = true;
}

enum transient_job { NEW_LIST, SET, READ, READ_AGAIN, DELETE, JOBS_N };

/* Where power cuts follow jobs, each worker takes one key through the jobs in their order. A random
 * order would mostly overwrite a torn list before it is read. */
void transient_send(struct worker *w, struct prng *p)
{
    const bool is_in_order = w->run->swarm.txn.blackout_chance != 0;
    const char *key = names[is_in_order ? w->user : prng_below(p, LISTS)];
    const uint64_t job = is_in_order ? w->transient_n % DELETE : prng_below(p, JOBS_N);

    w->job.is_plain = job != SET; /* This keeps the load from cutting the power. */
    if (job == NEW_LIST) {
        send_new_list(w, key, p);
    } else if (job == SET) {
        SEND(w, "set", key, "a string");
    } else if (job == DELETE) {
        SEND(w, "del", key);
    } else {
        SEND(w, "lrange", key, "0", "-1");
    }
    end_job(w);
}

void transient_send_for_all(struct worker *w, bool deletes)
{
    SEND(w, "multi");
    for (int i = 0; i < LISTS; i++) {
        if (deletes) {
            SEND(w, "del", names[i]);
        } else {
            SEND(w, "lrange", names[i], "0", "-1");
        }
    }
    SEND(w, "exec");
    end_job(w);
}

void transient_check(struct worker *w, struct bytes reply)
{
    struct bytes first = {0};
    struct resp_token token;
    int missing_n = 0;
    bool is_mixed = false;

    w->status = resp_first(reply).kind == '-' ? ERR_UNAVAILABLE : OK;
    w->transient_n += w->status == OK || word_has_prefix(reply, word_of("-WRONGTYPE"));
    while (resp_take_token(&reply, &token)) {
        if (token.kind == '-' && (word_has_prefix(token.text, word_of("ERR A page")) ||
                                  word_has_prefix(token.text, word_of("ERR The stored")))) {
            run_fault(w->run, VERDICT_WRONG, "%.*s", (int)token.text.n, token.text.p);
        }
        if (token.kind == '$') {
            first = missing_n == 0 ? token.text : first;
            missing_n = (missing_n == 0 ? token.text.p[0] - '0' : missing_n) - 1;
            is_mixed |= !bytes_equal(token.text, first);
        }
    }
    if (is_mixed || missing_n != 0) {
        run_fault(w->run, VERDICT_WRONG, "a list was read that nobody has written");
    }
}
