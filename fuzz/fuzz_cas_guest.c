// SPDX-License-Identifier: Apache-2.0
/*
 * A CAS guest without a state. Each line of the input is a request: a digit for who asks (0 is the
 * owner, 1 a stranger, 2 shows no key), a digit for the path, and the body. The first "$" in a body
 * stands for the recovery's code.
 *
 * To hold: only the owner learns the code or the event logs, or founds a cluster, nothing follows a
 * founding, and what was founded can serve. QRM-32
 */
#include "common/check.h"
#include "common/hex.h"
#include "daemons/cas/cas_guest.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int refuse_connection(int fd, const struct sockaddr *to, socklen_t n) __asm__("__wrap_connect");

enum { ASKERS = 3, REQUESTS_MAX = 16, NOW_S = 1790000000 };
enum path { FOUND, CODE, RECOVER, WITNESS, OTHER, LOGS, PATHS };

static const char *const paths[PATHS] = {"/v1/found",   "/v1/recover-code", "/v1/recover",
                                         "/v1/witness", "/v1/join",         "/v1/event-logs"};
static const char address[] = "192.0.2.1:7000";

static X509 *askers[ASKERS];
static char owner[2 * HTTPS_KEY_HASH_LEN + 1];

/* A founding probes the addresses in its policy, which the fuzzer chooses. */
int refuse_connection(int fd, const struct sockaddr *to, socklen_t n)
{
    (void)fd;
    (void)to;
    (void)n;
    errno = ECONNREFUSED;
    return -1;
}

static void make_askers(void)
{
    uint8_t hash[HTTPS_KEY_HASH_LEN];
    struct explain why;

    for (size_t i = 0; i < ASKERS - 1; i++) {
        EVP_PKEY *key = NULL;

        CHECK(https_new_key(&key, &askers[i], &why) == OK);
        EVP_PKEY_free(key);
    }
    CHECK(https_key_hash(askers[0], hash) == OK);
    (void)hex_encode(hash, sizeof(hash), owner);
}

static void ask(struct cas_home *home, struct bytes line)
{
    const unsigned who = line.p[0] % ASKERS;
    const enum path path = (enum path)(line.p[1] % 16 % PATHS);
    const bool was_done = cas_guest_is_done(home->guest);
    struct cas_request request = {.method = "POST",
                                  .path = paths[path],
                                  .query = "",
                                  .body = {line.p + 2, line.n - 2},
                                  .peer = askers[who],
                                  .now_s = NOW_S,
                                  .up_s = 1};
    const char *body = (const char *)request.body.p, *mark = memchr(body, '$', request.body.n);
    struct cas_response response;
    char *text = NULL;

    if (mark != NULL) {
        CHECK(asprintf(&text, "%.*s%s%.*s", (int)(mark - body), body, home->code.hex,
                       (int)(body + request.body.n - mark - 1), mark + 1) > 0);
        request.body = (struct bytes){(const uint8_t *)text, strlen(text)};
    }
    cas_guest_handle(home->guest, &request, &response);
    CHECK(response.status != 200 || !was_done);
    CHECK(response.status != 200 || who == 0 || (path != FOUND && path != CODE && path != LOGS));
    CHECK(cas_guest_is_done(home->guest) ==
          (was_done || (path == FOUND && response.status == 200)));
    json_decref(response.body);
    free(text);
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[] = "/dev/shm/avocado-fuzz-XXXXXX", db[64], anchor[64];
    struct cas_home home = {.state = db, .anchor = anchor};
    const struct cas_guest_options alone = {.peers = address, .owner = owner};
    struct explain why;

    if (askers[0] == NULL) {
        make_askers();
    }
    CHECK(mkdtemp(dir) != NULL);
    (void)snprintf(db, sizeof(db), "%s/db", dir);
    (void)snprintf(anchor, sizeof(anchor), "%s/anchor", dir);
    (void)snprintf(home.self.address, sizeof(home.self.address), "%s", address);
    CHECK(cas_guest_open(&alone, &home, &why) == OK);
    for (size_t at = 0, i = 0; at < size && i < REQUESTS_MAX; i++) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        const struct bytes line = {data + at, end == NULL ? size - at : (size_t)(end - data) - at};

        if (line.n >= 2) {
            ask(&home, line);
        }
        at += line.n + 1;
    }
    if (cas_guest_is_done(home.guest) && cas_guest_finish(&home, &why) == OK) {
        CHECK(cas_policy(home.cas) != NULL && !cas_is_broken(home.cas, &why));
    }
    cas_guest_close(home.guest);
    cas_home_close(&home);
    json_decref(home.founded_with);
    CHECK(nftw(dir, remove_entry, 4, FTW_DEPTH | FTW_PHYS) == 0);
    return 0;
}
