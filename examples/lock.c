// SPDX-License-Identifier: Apache-2.0
/*
 * A lock with a lease and a fencing token. Each line of input is a job that is done under the lock.
 *
 *     cc lock.c $(pkg-config --cflags --libs libavocado) -o lock
 *     seq 3 | ./lock avocado-data/client.yaml printer
 *
 * A holder may sleep past its lease without noticing. So whatever the lock protects must refuse a
 * token below the highest that it has seen. The token is the pair (generation, count): it rises
 * even when the cluster has lost the counter.
 */
#include <avocado.h>
#include <err.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

enum { LEASE_MS = 2000, POLL_US = 10000, NAME_LEN_MAX = 200 };

struct lock {
    struct avo_client *store;
    char key[256], counter[256];
    uint8_t holder[16]; /* random, and new for each acquisition */
    uint64_t generation;
    char count[24];
};

/* Asks until the answer is certain. Every request of this program does no harm if done twice. */
static struct avo_result insist(struct avo_client *store, const char *key, struct avo_request q)
{
    struct avo_result r;

    q.key = key;
    q.key_len = strlen(key);
    while (avo_run(store, &q, &r) == AVO_UNAVAILABLE || r.status == AVO_INDETERMINATE) {
        warnx("%s; trying again", avo_last_error(store));
    }
    if (r.status != AVO_OK && r.status != AVO_NOT_FOUND && r.status != AVO_MISMATCH) {
        errx(1, "%s", avo_last_error(store));
    }
    return r;
}

static bool is_ours(const struct lock *l, const struct avo_result *r)
{
    return r->value_len == sizeof(l->holder) && memcmp(r->value, l->holder, r->value_len) == 0;
}

static bool try_acquire(struct lock *l)
{
    const struct avo_request take = {.op = AVO_PUT,
                                     .when = AVO_IF_ABSENT,
                                     .value = l->holder,
                                     .value_len = sizeof(l->holder),
                                     .ttl_ms = LEASE_MS};
    struct avo_result r = insist(l->store, l->key, take);
    struct avo_tag taken = r.version;

    /* A mismatch with our own value means that an attempt of unknown outcome succeeded. */
    if (r.status != AVO_OK && !is_ours(l, &r)) {
        return false;
    }
    l->generation = avo_generation(l->store);
    r = insist(l->store, l->counter, (struct avo_request){.op = AVO_INCR, .delta = 1});
    (void)snprintf(l->count, sizeof(l->count), "%.*s", (int)r.value_len, (const char *)r.value);

    /* The count is in order only if we held the lock all the time while we drew it. */
    r = insist(l->store, l->key, (struct avo_request){.op = AVO_GET});
    return is_ours(l, &r) && avo_tag_compare(r.version, taken) == 0 &&
           avo_generation(l->store) == l->generation;
}

static void acquire(struct lock *l)
{
    if (getentropy(l->holder, sizeof(l->holder)) != 0) {
        err(1, "getentropy");
    }
    while (!try_acquire(l)) {
        (void)usleep(POLL_US);
    }
}

/* False: the lease may have ended before. */
static bool release(const struct lock *l)
{
    const struct avo_request q = {.op = AVO_DELETE,
                                  .when = AVO_IF_VALUE,
                                  .expect = l->holder,
                                  .expect_len = sizeof(l->holder)};

    return insist(l->store, l->key, q).status == AVO_OK;
}

static void say(const struct lock *l, const char *what, const char *job)
{
    (void)printf("%s %" PRIu64 " %s %s\n", what, l->generation, l->count, job);
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    struct lock l = {0};
    char why[512], job[1024];

    if (argc != 3 || strlen(argv[2]) > NAME_LEN_MAX) {
        errx(2, "usage: lock CLIENT.YAML NAME < JOBS (a name has up to %d bytes)", NAME_LEN_MAX);
    }
    (void)snprintf(l.key, sizeof(l.key), "lock:%s", argv[2]);
    (void)snprintf(l.counter, sizeof(l.counter), "fence:%s", argv[2]);
    if (avo_open(argv[1], NULL, &l.store, why, sizeof(why)) != AVO_OK) {
        errx(1, "%s", why);
    }
    while (fgets(job, sizeof(job), stdin) != NULL) {
        job[strcspn(job, "\r\n")] = '\0';
        acquire(&l);
        say(&l, "begin", job);
        (void)usleep(POLL_US); /* The work. Longer work renews the lease with AVO_EXPIRE. */
        say(&l, "end", job);
        say(&l, release(&l) ? "released" : "lost", job);
    }
    avo_close(l.store);
    return 0;
}
