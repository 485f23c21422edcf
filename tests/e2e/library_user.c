// SPDX-License-Identifier: Apache-2.0
/* What applications do with the shared library, mistakes included. test_library.py runs it. */
#include <avocado.h>
#include <err.h>
#include <poll.h>
#include <stdbool.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define MUST(x) must((x), __LINE__, #x)
#define GARBAGE ((void *)&path)

static const char *path;
static struct avo_client *c;
static char why[512];

static void must(bool holds, int line, const char *text)
{
    if (!holds) {
        errx(1, "line %d: %s (%s%s)", line, text, why, avo_last_error(c));
    }
}

static bool says(const char *words)
{
    return strstr(avo_last_error(c), words) != NULL;
}

static void open_with(uint32_t timeout_ms, uint32_t no_wait)
{
    const struct avo_options o = {
        .timeout_ms = timeout_ms, .connect_ms = 50000, .no_wait = no_wait};

    MUST(avo_open(path, &o, &c, why, sizeof(why)) == AVO_OK);
}

/* The test does something to the cluster. */
static void ask_for(const char *what)
{
    MUST(puts(what) >= 0 && fflush(stdout) == 0 && getchar() == '\n');
}

static void sleep_as_told(void)
{
    struct pollfd p = {.fd = avo_fd(c), .events = POLLIN};

    (void)poll(&p, 1, avo_next_ms(c));
}

static void out_parameters(void)
{
    const avo_rmw_args swap = {.op = AVO_CAS, .key = "none", .key_len = 4};
    struct avo_batch *batch = GARBAGE;
    struct avo_scan *scan = GARBAGE;
    struct avo_entry entry = {.key = GARBAGE};
    void *value = GARBAGE;
    char *json = GARBAGE;
    int64_t sum = 77;
    size_t n = 77;

    open_with(30000, 0);
    MUST(avo_get(c, "none", 4, &value, &n) == AVO_NOT_FOUND && value == NULL && n == 0);
    value = GARBAGE;
    MUST(avo_rmw(c, &swap, &value, &n) == AVO_NOT_FOUND && value == NULL);
    MUST(avo_incr(c, "", 0, 1, &sum) == AVO_USAGE && sum == 0);
    MUST(avo_mget(c, NULL, 0, &batch) == AVO_USAGE && batch == NULL);
    MUST(avo_scan_open(NULL, NULL, &scan) == AVO_USAGE && scan == NULL);
    MUST(avo_scan_next(scan, &entry, 0) == AVO_USAGE && entry.key == NULL);
    MUST(avo_node_report(c, 99, 0, &json, NULL, 0) == AVO_USAGE && json == NULL);
    MUST(avo_put(c, "out", 3, "4", 1) == AVO_OK && avo_incr(c, "out", 3, 1, &sum) == AVO_OK);
    MUST(avo_get(c, "out", 3, &value, &n) == AVO_OK && strcmp(value, "5") == 0 && sum == 5);
    avo_free(value);
}

static void causes(void)
{
    avo_rmw_args m = {.op = AVO_CAS, .key = "k", .key_len = 1, .delta = 1};

    open_with(30000, 0);
    MUST(avo_submit(c, AVO_INCR, "k", 1, NULL, 0, 0) == AVO_USAGE && says("avo_submit_rmw"));
    MUST(avo_put(c, "", 0, "v", 1) == AVO_USAGE && says("empty key") && !says("value"));
    MUST(avo_submit(c, AVO_GET, "k", 1, "v", 1, 0) == AVO_USAGE && says("value") && !says("key"));
    MUST(avo_rmw(c, &m, NULL, NULL) == AVO_USAGE && says("delta"));
    m = (avo_rmw_args){.op = AVO_INCR, .key = "k", .key_len = 1, .expect = "1", .expect_len = 1};
    MUST(avo_rmw(c, &m, NULL, NULL) == AVO_USAGE && says("expect"));
}

static void closing_order(void)
{
    struct avo_item item = {.key = "k", .key_len = 1, .value = "v", .value_len = 1}, other = item;
    struct avo_batch *ended, *running;
    struct avo_scan *scan;
    struct avo_entry entry;

    open_with(30000, 0);
    MUST(avo_mput(c, &item, 1, &running) == AVO_OK);
    avo_batch_free(running);
    MUST(avo_put(c, "k", 1, "v", 1) == AVO_OK);
    MUST(avo_mget(c, &item, 1, &ended) == AVO_OK && avo_batch_wait(ended, -1) == AVO_OK);
    MUST(avo_scan_open(c, NULL, &scan) == AVO_OK && avo_scan_next(scan, &entry, -1) == AVO_OK);
    for (int i = 0; i < 100; i++) {
        MUST(avo_submit(c, AVO_PUT, "k", 1, "v", 1, 0) == AVO_OK);
    }
    MUST(avo_mget(c, &other, 1, &running) == AVO_OK);
    avo_close(c);
    c = NULL;
    MUST(item.value_len == 1 && memcmp(item.value, "v", 1) == 0);
    MUST(avo_batch_wait(running, -1) == AVO_USAGE && avo_scan_next(scan, &entry, -1) == AVO_USAGE);
    avo_batch_free(ended);
    avo_batch_free(running);
    avo_scan_close(scan);
}

static void count_up(int times)
{
    for (int i = 0; i < times; i++) {
        MUST(avo_incr(c, "forks", 5, 1, NULL) == AVO_OK);
    }
}

static void prefork(void)
{
    int64_t sum;
    int status;

    open_with(30000, 0);
    MUST(avo_delete(c, "forks", 5) == AVO_OK);
    for (int i = 0; i < 2; i++) {
        if (fork() == 0) {
            MUST(avo_put(c, "forks", 5, "x", 1) == AVO_USAGE && says("fork"));
            MUST(avo_ready(c, 0) == AVO_USAGE && avo_generation(c) == 0);
            avo_close(c);
            open_with(30000, 0);
            count_up(20);
            avo_close(c);
            exit(0);
        }
    }
    count_up(20);
    while (wait(&status) > 0) {
        MUST(status == 0);
    }
    MUST(avo_incr(c, "forks", 5, 0, &sum) == AVO_OK && sum == 60);
}

static void descriptors(void)
{
    const struct avo_options o = {.connect_ms = 30000};
    struct rlimit before, limit;
    enum avo_status status;

    MUST(getrlimit(RLIMIT_NOFILE, &before) == 0);
    limit = (struct rlimit){.rlim_cur = 2, .rlim_max = before.rlim_max};
    do {
        limit.rlim_cur++;
        MUST(limit.rlim_cur <= 10 && setrlimit(RLIMIT_NOFILE, &limit) == 0);
        status = avo_open(path, &o, &c, why, sizeof(why));
        MUST(status == AVO_OK || (status == AVO_NO_MEMORY && strstr(why, "ulimit -n") != NULL));
    } while (status != AVO_OK);
    MUST(avo_put(c, "k", 1, "v", 1) == AVO_OK && setrlimit(RLIMIT_NOFILE, &before) == 0);
}

/* Together the values are longer than a replica's enclave memory. */
static void long_reads(void)
{
    enum { READS = 128, MANY = 8 };
    static char value[1 << 20];
    struct avo_item items[MANY];
    struct avo_batch *batch;
    struct avo_result r;

    open_with(50000, 0);
    memset(value, 'x', sizeof(value));
    MUST(avo_put(c, "long", 4, value, sizeof(value)) == AVO_OK);
    for (int i = 0; i < READS; i++) {
        MUST(avo_submit(c, AVO_GET, "long", 4, NULL, 0, 0) == AVO_OK);
        items[i % MANY] = (struct avo_item){.key = "long", .key_len = 4};
    }
    MUST(avo_mget(c, items, MANY, &batch) == AVO_OK);
    for (int i = 0; i < READS; i++) {
        MUST(avo_collect(c, &r, 1, -1) == 1 && r.status == AVO_OK);
        MUST(r.value_len == sizeof(value) && memcmp(r.value, value, sizeof(value)) == 0);
    }
    MUST(avo_batch_wait(batch, -1) == AVO_OK);
    for (int i = 0; i < MANY; i++) {
        MUST(items[i].status == AVO_OK && items[i].value_len == sizeof(value));
    }
    avo_batch_free(batch);
}

/* A loop that has just looked at one batch must hear that it ended in another call. */
static void two_batches(void)
{
    struct avo_item item = {.key = "none", .key_len = 4}, other = item;
    struct avo_batch *first, *second;

    open_with(30000, 0);
    MUST(avo_mget(c, &item, 1, &first) == AVO_OK);
    while (item.status != AVO_NOT_FOUND) {
        MUST(avo_mget(c, &other, 1, &second) == AVO_OK && avo_batch_wait(second, -1) == AVO_OK);
        avo_batch_free(second);
    }
    MUST(avo_next_ms(c) == 0);
    avo_batch_free(first);
}

/* A result stays uncollected while a batch waits for replicas that are stopped. */
static void outage(void)
{
    struct avo_item item = {.key = "k", .key_len = 1};
    struct avo_batch *batch;
    struct avo_result r;
    int turns = 0;

    open_with(1500, 0);
    MUST(avo_ready(c, 0) == AVO_OK);
    for (size_t place = 0; place < avo_nodes(c); place++) {
        char *json;

        MUST(avo_node_report(c, place, 30000, &json, NULL, 0) == AVO_OK);
        avo_free(json);
    }
    MUST(avo_submit(c, AVO_GET, "k", 1, NULL, 0, 0) == AVO_OK && avo_poll(c, NULL, 0, -1) == 0);
    ask_for("pause");
    MUST(avo_mget(c, &item, 1, &batch) == AVO_OK);
    for (; avo_batch_wait(batch, 0) == AVO_BUSY; turns++) {
        sleep_as_told();
    }
    avo_batch_free(batch);
    MUST(turns < 5000 && item.status == AVO_UNAVAILABLE && says("multi-get"));
    MUST(avo_collect(c, &r, 1, 0) == 1);
    for (int i = 0; avo_ready(c, 0) == AVO_OK; i++) {
        MUST(i < 10 && avo_put(c, "k", 1, "v", 1) != AVO_OK);
    }
    MUST(says("no majority") && says("does not answer"));
    ask_for("resume");
    MUST(avo_ready(c, 30000) == AVO_OK);
}

static void before_the_cluster(void)
{
    const struct avo_request get = {.op = AVO_GET, .key = "k", .key_len = 1};
    struct avo_request put = {.op = AVO_PUT, .key = "k", .key_len = 1, .ttl_ms = 1};
    struct avo_item item = {.key = "k", .key_len = 1};
    struct avo_batch *batch;
    struct avo_scan *scan;
    struct avo_result r;
    char *json;

    open_with(30000, 1);
    avo_close(c);
    open_with(30000, 1);
    MUST(avo_generation(c) == 0 && avo_value_max(c) == 0 && avo_in_flight(c) == 0);
    MUST(avo_ready(c, 50) == AVO_UNAVAILABLE && says("none of the 3 nodes"));
    MUST(avo_start(c, &get, 0) == AVO_UNAVAILABLE && avo_start(c, &put, 0) == AVO_UNAVAILABLE);
    MUST(avo_mput(c, &item, 1, &batch) == AVO_UNAVAILABLE);
    MUST(avo_scan_open(c, NULL, &scan) == AVO_UNAVAILABLE);
    MUST(avo_node_report(c, 0, 0, &json, NULL, 0) == AVO_UNAVAILABLE);
    MUST(avo_collect(c, &r, 1, -1) == 0);
    ask_for("up");
    while (avo_generation(c) == 0) {
        sleep_as_told();
        MUST(avo_collect(c, &r, 1, 0) == 0);
    }
    MUST(avo_run(c, &get, &r) == AVO_NOT_FOUND);
    avo_close(c);
    open_with(30000, 1);
    MUST(avo_run(c, &get, &r) == AVO_NOT_FOUND); /* A blocking call waits for the connection. */
}

static void generations(void)
{
    const struct avo_request get = {.op = AVO_GET, .key = "k", .key_len = 1};
    uint64_t first, second;

    open_with(30000, 0);
    MUST(avo_put(c, "k", 1, "v", 1) == AVO_OK);
    first = avo_generation(c);
    ask_for("found");
    MUST(avo_run(c, &get, NULL) == AVO_NOT_FOUND && avo_generation(c) > first && first != 0);
    second = avo_generation(c);
    ask_for("replace");
    avo_close(c);
    open_with(30000, 0);
    MUST(avo_generation(c) == second);
    ask_for("lose");
    MUST(avo_run(c, &get, NULL) == AVO_NOT_FOUND && avo_generation(c) > second);
}

#define SCENE(name) {#name, name}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*play)(void);
    } scenes[] = {SCENE(out_parameters), SCENE(causes),      SCENE(closing_order),
                  SCENE(prefork),        SCENE(descriptors), SCENE(long_reads),
                  SCENE(two_batches),    SCENE(outage),      SCENE(before_the_cluster),
                  SCENE(generations)};

    (void)alarm(300);
    path = argv[1];
    for (int arg = 2; arg < argc; arg++) {
        size_t i = 0;

        while (strcmp(scenes[i].name, argv[arg]) != 0) {
            MUST(++i < countof(scenes));
        }
        scenes[i].play();
        avo_close(c);
        c = NULL;
    }
    return 0;
}
