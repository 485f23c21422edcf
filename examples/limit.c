// SPDX-License-Identifier: Apache-2.0
/*
 * A rate limit that any number of processes share. Each line of input names a user, who is allowed
 * COUNT requests in the SECONDS that follow the first of them.
 *
 *     cc limit.c $(pkg-config --cflags --libs libavocado) -o limit
 *     yes ada | head -5 | ./limit avocado-data/client.yaml 3 60
 */
#include <avocado.h>
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* We do not call the client while we wait for input, so its connections may have ended. */
enum { RECONNECT_MS = 250 };

static bool allow(struct avo_client *store, const char *user, long most, long seconds)
{
    char key[1024], sum[24];
    struct avo_request q = {.op = AVO_INCR,
                            .flags = AVO_TTL_IF_NEW,
                            .key = key,
                            .delta = 1,
                            .ttl_ms = (uint64_t)seconds * 1000};
    struct avo_result r;

    q.key_len = (size_t)snprintf(key, sizeof(key), "limit:%.1000s", user);
    if (avo_ready(store, RECONNECT_MS) != AVO_OK || avo_run(store, &q, &r) != AVO_OK) {
        warnx("%s", avo_last_error(store));
        return false; /* Denying keeps the limit, whether this request was counted or not. */
    }
    /* A lent value has no zero byte behind it. */
    (void)snprintf(sum, sizeof(sum), "%.*s", (int)r.value_len, (const char *)r.value);
    return strtol(sum, NULL, 10) <= most;
}

static long positive(const char *text)
{
    char *end;
    long n = strtol(text, &end, 10);

    if (*end != '\0' || n < 1 || n > INT32_MAX) {
        errx(2, "'%s' is no number from 1 to %d", text, INT32_MAX);
    }
    return n;
}

int main(int argc, char **argv)
{
    struct avo_client *store;
    char why[512], *user = NULL;
    size_t size = 0;
    long most, seconds;

    if (argc != 4) {
        errx(2, "usage: limit CLIENT.YAML COUNT SECONDS < USERS");
    }
    most = positive(argv[2]);
    seconds = positive(argv[3]);
    if (avo_open(argv[1], NULL, &store, why, sizeof(why)) != AVO_OK) {
        errx(1, "%s", why);
    }
    while (getline(&user, &size, stdin) > 0) {
        user[strcspn(user, "\r\n")] = '\0';
        (void)printf("%s %s\n", allow(store, user, most, seconds) ? "allow" : "deny", user);
        (void)fflush(stdout);
    }
    free(user);
    avo_close(store);
    return 0;
}
