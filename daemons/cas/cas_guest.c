// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_guest.h"

#include "common/hex.h"
#include "daemons/cas/cas_founding.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"
#include "trusted/evidence/evidence.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    STACK_BYTES = 512 << 10, /* All of it is locked in memory. */
    PAUSE_US = 50000,
    PAUSES = 10, /* between two attempts */
    /* A refusal costs both sides evidence, and lasts until the owner acts. */
    PAUSES_AFTER_REFUSAL = 40,
    NOTHING_DONE = 502,
    EVENT_LOG_MAX = 512 << 10,
};

struct cas_guest {
    struct cas_home *home;
    uint8_t owner[HTTPS_KEY_HASH_LEN];
    json_t *founding; /* the owner's request, once it has passed its checks */
    struct https_peer peers;
    pthread_t thread;
    bool has_thread;
    atomic_bool must_stop, has_seat;
    struct secret root; /* written by the thread, before has_seat */
};

/* ---- joining, QRM-31 ---- */

/* Nobody vouches for who answers, because only the host could name a CA here. A false CAS gains a
 * member of its own cluster, and nothing of another. */
static void *ask_peers(void *guest)
{
    struct cas_guest *g = guest;
    struct explain why, said = {{0}};

    while (!g->must_stop) {
        enum err err = cas_home_ask_for_seat(g->home, &g->peers, &g->root, &why);
        unsigned pauses = err == ERR_UNAVAILABLE ? PAUSES : PAUSES_AFTER_REFUSAL;

        if (err == OK) {
            g->has_seat = true;
            break;
        }
        if (strcmp(said.text, why.text) != 0) {
            node_log(err == ERR_UNAVAILABLE ? "info" : "warning", "no seat in the CAS yet: %s",
                     why.text);
            said = why;
        }
        while (pauses-- > 0 && !g->must_stop) {
            (void)usleep(PAUSE_US);
        }
    }
    return NULL;
}

static bool start_thread(struct cas_guest *g)
{
    pthread_attr_t attributes;
    sigset_t all;

    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    (void)sigfillset(&all);
    g->has_thread = pthread_attr_setsigmask_np(&attributes, &all) == 0 &&
                    pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0 &&
                    pthread_create(&g->thread, &attributes, ask_peers, g) == 0;
    (void)pthread_attr_destroy(&attributes);
    return g->has_thread;
}

static void stop_thread(struct cas_guest *g)
{
    g->must_stop = true;
    if (g->has_thread) {
        (void)pthread_join(g->thread, NULL);
    }
    g->has_thread = false;
}

/* Leaves out our own address. The host stays empty if there is no other. */
static enum err read_peers(const char *list, const char *self, struct https_peer *ret,
                           struct explain *why)
{
    char text[HTTPS_MEMBERS_MAX], members[HTTPS_MEMBERS_MAX + 1] = "", *rest = text, *word;
    size_t n = 0;

    if (snprintf(text, sizeof(text), "%s", list) >= (int)sizeof(text) - 1) {
        explain(why, "--peers has more than %d bytes; name only the members of the CAS",
                HTTPS_MEMBERS_MAX - 2);
        return ERR_USAGE;
    }
    while ((word = strsep(&rest, ",")) != NULL) {
        if (strcmp(word, self) != 0) {
            TRY(https_peer_parse(word, ret, why));
            n += (size_t)snprintf(members + n, sizeof(members) - n, "%s,", word);
        }
    }
    memcpy(ret->members, members, n + 1);
    return OK;
}

/* ---- the owner, QRM-32 ---- */

static struct cas_response refusal(unsigned status, const char *code, const char *message)
{
    return (struct cas_response){
        .status = status,
        .body = json_pack("{s:{s:s,s:s}}", "error", "code", code, "message", message)};
}

/* False: the answer is given. */
static bool is_owner(const struct cas_guest *g, X509 *peer, struct cas_response *ret)
{
    uint8_t hash[HTTPS_KEY_HASH_LEN] = {0};
    char wanted[2 * sizeof(hash) + 1];
    struct explain text;

    if (peer != NULL && https_key_hash(peer, hash) == OK &&
        memcmp(hash, g->owner, sizeof(hash)) == 0) {
        return true;
    }
    (void)hex_encode(g->owner, sizeof(g->owner), wanted);
    explain(&text,
            "this CAS was started for another owner's key, %s; restart it with the setting "
            "that 'avocado owner settings' prints",
            wanted);
    *ret = refusal(403, "OWNER", text.text);
    return false;
}

static struct cas_founding founding_of(const json_t *request)
{
    const uint64_t need = field_unsigned(request, "recovery_need");

    return (struct cas_founding){.policy = field_text(request, "policy"),
                                 .policy_n = strlen(field_text(request, "policy")),
                                 .owner_key_pem = field_text(request, "owner_key"),
                                 .holders_pem = field_text(request, "recovery_keys"),
                                 .holders_needed = need > UINT32_MAX ? 0 : (uint32_t)need,
                                 .now_s = (uint64_t)time(NULL),
                                 .level = LEVEL_NEWEST};
}

/* Recovery keys are required: without them the first loss of a majority would be the last. */
static void on_found(struct cas_guest *g, struct bytes body, struct cas_response *ret)
{
    json_t *request = json_loadb((const char *)body.p, body.n, JSON_REJECT_DUPLICATES, NULL);
    const struct cas_founding f = founding_of(request);
    struct explain why = {"a recovery is under way here; finish it, or restart the guest"};
    enum err err = g->home->store != NULL ? ERR_POLICY : cas_founding_check(&f, "policy", &why);

    if (err != OK) {
        *ret =
            err == ERR_POLICY ? refusal(409, "POLICY", why.text) : refusal(400, "USAGE", why.text);
        json_decref(request);
        return;
    }
    g->founding = request;
    *ret = (struct cas_response){200, json_object(), "the owner founds a cluster"};
}

/* A guest's boot script leaves the firmware's logs there. Only the owner's command parses them. */
static json_t *read_event_logs(void)
{
    static const char *const files[][2] = {{"tpm", "/run/event-logs/tpm"},
                                           {"tdx", "/run/event-logs/tdx"}};
    json_t *logs = json_object();

    for (size_t i = 0; i < countof(files); i++) {
        struct mbytes log = {0};

        if (slurp_at(AT_FDCWD, files[i][1], EVENT_LOG_MAX, &log.p, &log.n) == SLURP_OK) {
            char *text = evidence_base64((struct bytes){log.p, log.n});

            (void)json_object_set_new(logs, files[i][0], json_string(text));
            free(text);
            free(log.p);
        }
    }
    return logs;
}

void cas_guest_handle(struct cas_guest *g, const struct cas_request *r, struct cas_response *ret)
{
    const bool is_over = g->founding != NULL || g->has_seat;

    if (!is_over && strcmp(r->path, "/v1/found") == 0) {
        if (is_owner(g, r->peer, ret)) {
            on_found(g, r->body, ret);
        }
        return;
    }
    if (!is_over && strcmp(r->path, "/v1/recover-code") == 0) {
        if (is_owner(g, r->peer, ret)) {
            *ret = (struct cas_response){200, json_pack("{s:s}", "code", g->home->code.hex), ""};
        }
        return;
    }
    if (!is_over && strcmp(r->path, "/v1/event-logs") == 0) {
        if (is_owner(g, r->peer, ret)) {
            *ret = (struct cas_response){200, read_event_logs(), ""};
        }
        return;
    }
    *ret = (struct cas_response){.status = NOTHING_DONE};
    if (!is_over) {
        cas_recovery_handle(g->home->recovery, r, ret);
    }
    /* QRM-33: a node stops at the first member that takes its capsule, and the owner may have
     * chosen a later one. */
    if (ret->status == NOTHING_DONE || (ret->status == 200 && json_object_size(ret->body) == 0)) {
        json_decref(ret->body);
        *ret = refusal(NOTHING_DONE, "RECOVERING",
                       "the CAS has no state; it waits for a majority of the members, "
                       "'avocado owner bootstrap' or 'avocado recover'");
    }
}

/* ---- life ---- */

enum err cas_guest_open(const struct cas_guest_options *o, struct cas_home *home,
                        struct explain *why)
{
    struct cas_guest *g = OPENSSL_zalloc(sizeof(*g));

    cas_home_close(home);
    json_decref(home->founded_with);
    home->founded_with = NULL;
    home->is_guest = true;
    home->guest = g;
    if (g == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    g->home = home;
    if (!hex_decode(o->owner, strlen(o->owner), HEX_LOWER, g->owner, sizeof(g->owner))) {
        explain(why, "--owner needs the 64 hex digits that 'avocado owner settings' prints");
        return ERR_USAGE;
    }
    TRY(read_peers(o->peers, home->self.address, &g->peers, why));
    TRY(cas_home_begin_recovery(home, why));
    if (g->peers.host[0] != '\0' && !start_thread(g)) {
        explain(why, "no thread can be started");
        return ERR_IO;
    }
    return OK;
}

bool cas_guest_has_seat(const struct cas_guest *g)
{
    return g->has_seat;
}

bool cas_guest_is_done(const struct cas_guest *g)
{
    return g->has_seat || g->founding != NULL || cas_recovery_is_done(g->home->recovery);
}

/* A recovery has fenced off the group that may have given us a seat meanwhile, and a group that
 * exists goes before a new one. */
static enum err take_state(struct cas_guest *g, struct cas_home *home, struct explain *why)
{
    const bool is_recovered = cas_recovery_is_done(home->recovery);
    const struct cas_founding f = founding_of(g->founding);

    cas_home_close(home);
    if (is_recovered) {
        return cas_home_open(home, why);
    }
    if (!g->has_seat) {
        entropy_fill(g->root.b, sizeof(g->root.b));
    }
    TRY(cas_home_take_root(home, &g->root, why));
    return g->has_seat ? cas_home_load(home, why) : cas_founding_commit(&f, home, why);
}

enum err cas_guest_finish(struct cas_home *home, struct explain *why)
{
    struct cas_guest *g = home->guest;
    enum err err;

    stop_thread(g);
    home->guest = NULL;
    err = take_state(g, home, why);
    cas_guest_close(g);
    return err;
}

void cas_guest_close(struct cas_guest *g)
{
    if (g != NULL) {
        stop_thread(g);
        json_decref(g->founding);
        OPENSSL_clear_free(g, sizeof(*g));
    }
}
