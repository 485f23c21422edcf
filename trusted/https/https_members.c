// SPDX-License-Identifier: Apache-2.0
/* QRM-13: a CAS of several members is asked at one address after the other. */
#include "trusted/https/https_internal.h"

#include "os/clock.h"
#include "os/replace.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { ADDRESSES_MAX = 16, FIRST_TRY_MS = 400, NOTHING_DONE = 502 };
enum { PATIENT_TRY_MS = 2000, PATIENCE_MS = 30000 };

/* QRM-13: an abandoned handshake has still cost the member its work. If all members are too slow,
 * quick attempts only keep them so, and this process makes fewer and longer ones for a while. */
static _Atomic uint64_t patient_until_ms;
static _Atomic size_t patient_first; /* the member to begin with, which moves on after a failure */

struct address {
    char host[HTTPS_HOST_MAX + 1];
    uint16_t port;
    bool is_spent; /* it has failed, and not for lack of time */
};

static size_t add(struct address *all, size_t n, const struct https_peer *p)
{
    for (size_t i = 0; i < n; i++) {
        if (all[i].port == p->port && strcmp(all[i].host, p->host) == 0) {
            return n;
        }
    }
    all[n] = (struct address){.port = p->port};
    memcpy(all[n].host, p->host, sizeof(p->host));
    return n + 1;
}

static size_t list(const struct https_peer *p, struct address ret[static ADDRESSES_MAX])
{
    char text[sizeof(p->members)], *rest = text, *word;
    struct https_peer one;
    struct explain why;
    size_t n = 0;

    memcpy(text, p->members, sizeof(text));
    while (n + 1 < ADDRESSES_MAX && (word = strsep(&rest, ", \r\n")) != NULL) {
        n = https_peer_parse(word, &one, &why) == OK ? add(ret, n, &one) : n;
    }
    return add(ret, n, p);
}

enum err https_line_call(const struct https_peer *peer, const struct https_ask *ask,
                         struct https_answer *ret, struct explain *why)
{
    uint64_t until_ms = clock_now_ms() + ask->timeout_ms;
    struct https_try try = {.greeted_ms = until_ms, .until_ms = until_ms};

    return https_line_try(peer, ask, &try, ret, why);
}

/* The machine of a kept line may have died without a word, so time is left for other members. */
static bool ask_over_line(const struct https_peer *peer, const struct https_ask *ask,
                          const struct address *all, size_t n, bool is_patient,
                          struct https_answer *ret)
{
    struct https_peer one = *peer;
    uint32_t brief_ms = ask->timeout_ms;
    struct https_answer answer;
    struct explain why;

    if (n > 1) {
        brief_ms = (is_patient ? 3 : 1) * (brief_ms / 4);
    }
    for (const struct address *a = all; a < all + n; a++) {
        const uint64_t until_ms = clock_now_ms() + brief_ms;
        struct https_try try = {
            .greeted_ms = until_ms, .until_ms = until_ms, .timeout_ms = ask->timeout_ms};

        memcpy(one.host, a->host, sizeof(one.host));
        one.port = a->port;
        if (https_line_fits(*peer->line, &one, ask) &&
            https_line_try(&one, ask, &try, &answer, &why) == OK) {
            if (answer.status != NOTHING_DONE) {
                *ret = answer;
                return true;
            }
            https_answer_free(&answer);
        }
    }
    return false;
}

static uint64_t handshake_deadline(uint64_t until_ms, size_t members_left, bool is_first_try,
                                   bool is_patient)
{
    const uint64_t now_ms = clock_now_ms(), rest_ms = now_ms < until_ms ? until_ms - now_ms : 0;
    const uint64_t share_ms = is_patient && is_first_try ? rest_ms : rest_ms / members_left;
    const uint64_t most_ms = is_patient ? PATIENT_TRY_MS : FIRST_TRY_MS;

    return now_ms + (is_first_try && share_ms > most_ms ? most_ms : share_ms);
}

/* A prompt handshake ends the patience, because other members that are cut off would otherwise
 * use up whole calls. A slow one prolongs it. */
static enum err try_member(const struct https_peer *member, const struct https_ask *ask,
                           struct https_try *try, struct https_answer *ret, struct explain *why)
{
    const uint64_t began_ms = clock_now_ms(), former_ms = try->connected_ms;
    const enum err err = member->line != NULL ? https_line_try(member, ask, try, ret, why)
                                              : https_try(member, ask, try, ret, why);

    if (try->connected_ms != former_ms && began_ms < patient_until_ms) {
        const bool is_prompt = try->connected_ms - began_ms < FIRST_TRY_MS;

        patient_until_ms = is_prompt ? 0 : try->connected_ms + PATIENCE_MS;
    }
    return err;
}

/* First each gets a moment to shake hands, then those that were too slow share what is left. */
enum err https_call(const struct https_peer *peer, const struct https_ask *ask,
                    struct https_answer *ret, struct explain *why)
{
    const bool is_patient = clock_now_ms() < patient_until_ms;
    struct https_try try = {.until_ms = clock_now_ms() + ask->timeout_ms,
                            .timeout_ms = ask->timeout_ms};
    const size_t first = is_patient ? patient_first : 0;
    struct https_answer answer, refusal = {0};
    struct address all[ADDRESSES_MAX];
    struct https_peer one = *peer;
    size_t n = list(peer, all), left = n, forged = 0;
    enum err err = ERR_UNAVAILABLE;

    if (peer->line != NULL && ask_over_line(peer, ask, all, n, is_patient, ret)) {
        return OK;
    }
    for (size_t k = 0; k < 2 * n && left > 0 && (k == 0 || clock_now_ms() < try.until_ms); k++) {
        struct address *a = &all[(first + k) % n];

        if (a->is_spent || (k >= n && refusal.body != NULL)) {
            continue;
        }
        memcpy(one.host, a->host, sizeof(one.host));
        one.port = a->port;
        try.greeted_ms = handshake_deadline(try.until_ms, left, k < n && n > 1, is_patient);
        err = try_member(&one, ask, &try, &answer, why);
        if (err == OK && answer.status == NOTHING_DONE) {
            https_answer_free(&refusal);
            refusal = answer;
        } else if (err == OK || (try.was_sent && strcmp(ask->method, "GET") != 0)) {
            https_answer_free(&refusal);
            *ret = err == OK ? answer : *ret;
            return err;
        }
        forged += err == ERR_AUTH;
        a->is_spent = k >= n || try.was_sent || err == ERR_AUTH || clock_now_ms() < try.greeted_ms;
        left -= a->is_spent;
        if (is_patient) {
            patient_first = (first + k + 1) % n;
        }
    }
    if (n > 1 && try.connected_ms == 0 && clock_now_ms() >= try.until_ms) {
        patient_until_ms = clock_now_ms() + PATIENCE_MS;
    }
    if (peer->ret_is_occupied != NULL && (forged > 0 || refusal.body != NULL)) {
        *peer->ret_is_occupied = true;
    }
    if (refusal.body != NULL) {
        *ret = refusal;
        return OK;
    }
    return err == ERR_AUTH && forged < n ? ERR_UNAVAILABLE : err;
}

enum err https_peer_resolve(struct https_peer *p, struct explain *why)
{
    struct address all[ADDRESSES_MAX];
    size_t n = list(p, all), used = 0;
    struct https_peer one = *p;

    for (size_t i = 0; n > 1 && i < n && used < sizeof(p->members); i++) {
        memcpy(one.host, all[i].host, sizeof(one.host));
        one.port = all[i].port;
        if (https_resolve_host(&one, why) == OK) {
            used += (size_t)snprintf(p->members + used, sizeof(p->members) - used, "[%s]:%u,",
                                     one.host, (unsigned)one.port);
        }
    }
    return https_resolve_host(p, why) == OK || used > 0 ? OK : ERR_UNAVAILABLE;
}

void https_members_read(struct https_peer *p, int dir, const char *ca_file)
{
    char path[PATH_MAX];
    int fd = snprintf(path, sizeof(path), "%s.cas", ca_file) >= PATH_MAX
                 ? -1
                 : openat(dir, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    if (fd >= 0) {
        ssize_t n = read(fd, p->members, sizeof(p->members) - 1);

        p->members[n < 0 ? 0 : n] = '\0';
        (void)close(fd);
    }
}

void https_members_write(const char *members, int dir, const char *ca_file)
{
    char path[PATH_MAX];
    struct https_peer known = {0};

    if (members == NULL || members[0] == '\0' ||
        snprintf(path, sizeof(path), "%s.cas", ca_file) >= PATH_MAX) {
        return;
    }
    https_members_read(&known, dir, ca_file);
    if (strcmp(known.members, members) != 0) {
        (void)replace_file(dir, path, 0644 | REPLACE_CONCURRENT, members, strlen(members));
    }
}
