// SPDX-License-Identifier: Apache-2.0
/* Transactions through the shared library, mistakes included. test_library_txn.py runs it. */
#include <avocado.h>
#include <err.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MUST(x) must((x), __LINE__, #x)
#define OK(x) MUST((x) == AVO_OK)
#define S(text) text, strlen(text)

static struct avo_client *c;
static struct avo_txn *t;

static void must(bool holds, int line, const char *text)
{
    if (!holds) {
        errx(1, "line %d: %s (%s)", line, text, avo_last_error(c));
    }
}

static bool says(const char *words)
{
    return strstr(avo_last_error(c), words) != NULL;
}

static void begin(uint32_t flags)
{
    avo_txn_free(t);
    OK(avo_txn_begin(c, flags, &t));
}

static struct avo_result get(const char *key)
{
    const struct avo_request q = {
        .op = AVO_GET, .flags = AVO_RETURN_TTL, .key = key, .key_len = strlen(key)};
    struct avo_result r;

    (void)avo_run(c, &q, &r);
    return r;
}

/* Whether a scan of the transaction has these values, of one byte each. */
static bool lists(uint32_t flags, uint64_t limit, const char *values)
{
    const struct avo_scan_options o = {
        .prefix = "r/", .prefix_len = 2, .limit = limit, .flags = flags | AVO_SCAN_VALUES};
    enum avo_status status;
    struct avo_scan *s;
    struct avo_entry e;

    OK(avo_txn_scan(t, &o, &s));
    while ((status = avo_scan_next(s, &e, -1)) == AVO_OK && *(const char *)e.value == *values) {
        values++;
    }
    avo_scan_close(s);
    return status == AVO_NOT_FOUND && *values == '\0';
}

static void mistakes(void)
{
    const struct avo_request q = {.op = AVO_GET, .key = "m", .key_len = 1};
    char *longest = calloc(1, avo_value_max(c) + 1);

    begin(0);
    OK(avo_txn_put(t, S("m"), longest, avo_value_max(c)));
    OK(avo_txn_put(t, S("n"), S("1")));
    MUST(avo_txn_put(t, S("o"), longest, avo_value_max(c) + 1) == AVO_TOO_BIG && says("value_max"));
    MUST(avo_txn_commit(t) == AVO_TOO_BIG && says("131072 keys"));
    MUST(get("m").status == AVO_NOT_FOUND);
    begin(0);
    for (int i = 0; i <= AVO_TXN_KEYS_MAX; i++) {
        OK(avo_txn_delete(t, &i, sizeof(i)));
    }
    free(longest);
    begin(AVO_TXN_READ_ONLY);
    MUST(avo_txn_delete(t, S("m")) == AVO_USAGE && says("READ_ONLY"));
    begin(0);
    MUST(avo_txn_put(t, S(""), S("1")) == AVO_USAGE && says("empty key"));
    MUST(avo_txn_commit(t) == AVO_USAGE);
    begin(0);
    OK(avo_txn_start_get(t, &q, 0));
    MUST(avo_in_flight(c) == 1 && avo_txn_commit(t) == AVO_USAGE && says("in flight"));
    begin(0);
    OK(avo_txn_put(t, S("m"), S("first")));
    OK(avo_txn_put(t, S("m"), S("2")));
    OK(avo_txn_commit(t));
    MUST(avo_txn_put(t, S("m"), S("33")) == AVO_USAGE && says("committed"));
    MUST(avo_txn_commit(t) == AVO_USAGE && avo_txn_abort(t) == AVO_USAGE);
    MUST(get("m").value_len == 1 && avo_txn_commit(NULL) == AVO_USAGE);
}

static void rewrite(void)
{
    OK(avo_txn_get(t, S("r/a"), NULL, NULL));
    OK(avo_txn_put(t, S("r/b"), S("B")));
    OK(avo_txn_delete(t, S("r/c")));
    MUST(lists(0, 0, "aBe") && lists(AVO_SCAN_REVERSE, 2, "eB"));
}

static void ranges(void)
{
    OK(avo_put(c, S("r/a"), S("a")));
    OK(avo_put(c, S("r/c"), S("c")));
    OK(avo_put(c, S("r/e"), S("e")));
    begin(0);
    rewrite();
    OK(avo_put(c, S("r/d"), S("d")));
    MUST(avo_txn_commit(t) == AVO_CONFLICT);
    OK(avo_delete(c, S("r/d")));
    OK(avo_txn_restart(t)); /* Now it scans through its own hold. */
    rewrite();
    OK(avo_txn_commit(t));
    begin(0);
    MUST(lists(0, 2, "aB"));
    OK(avo_put(c, S("r/d"), S("d"))); /* beyond what it has passed */
    OK(avo_txn_commit(t));
}

static void snapshots(void)
{
    struct avo_scan *s;
    struct avo_entry e;

    OK(avo_put(c, S("!"), S("first")));
    for (int writes = 0; writes < 2; writes++) {
        enum avo_status status;

        OK(avo_scan_open(c, &(struct avo_scan_options){.flags = AVO_SCAN_SNAPSHOT}, &s));
        OK(avo_scan_next(s, &e, -1));
        MUST(writes == 0 || avo_put(c, S("!"), S("again")) == AVO_OK);
        do {
            status = avo_scan_next(s, &e, 1);
        } while (status == AVO_OK || status == AVO_BUSY);
        MUST(status == (writes == 0 ? AVO_NOT_FOUND : AVO_CONFLICT));
        avo_scan_close(s);
    }
}

static void versions_and_leases(void)
{
    struct avo_request q = {.op = AVO_PUT, .key = "v", .key_len = 1, .ttl_ms = 900000};
    struct avo_result r;

    OK(avo_run(c, &q, &r));
    begin(0);
    OK(avo_txn_restart(t));
    OK(avo_txn_expect(t, S("v"), r.version));
    MUST(avo_txn_expect(t, S("w"), r.version) == AVO_MISMATCH);
    OK(avo_txn_abort(t));
    q.when = AVO_IF_VERSION;
    q.version = r.version;
    OK(avo_run(c, &q, NULL));
    begin(0);
    q = (struct avo_request){.op = AVO_PUT, .key = "v", .key_len = 1, .flags = AVO_KEEP_TTL};
    OK(avo_txn_request(t, &q, NULL));
    q = (struct avo_request){.op = AVO_PUT, .key = "w", .key_len = 1, .ttl_ms = 400000};
    OK(avo_txn_request(t, &q, NULL));
    OK(avo_txn_commit(t));
    MUST(get("v").ttl_ms > 400000 && get("w").ttl_ms - 1 < 400000);
}

static void for_update(void)
{
    struct avo_txn *none;

    MUST(avo_txn_begin(c, AVO_TXN_READ_ONLY | AVO_TXN_FOR_UPDATE, &none) == AVO_USAGE);
    OK(avo_put(c, S("u/a"), S("1")));
    OK(avo_put(c, S("u/b"), S("1")));
    begin(AVO_TXN_FOR_UPDATE);
    for (int is_overwritten = 1; is_overwritten >= 0; is_overwritten--) {
        OK(avo_txn_get(t, S("u/a"), NULL, NULL));
        OK(avo_txn_get(t, S("u/b"), NULL, NULL));
        OK(avo_txn_put(t, S("u/a"), S("22")));
        OK(avo_txn_put(t, S("u/b"), S("22")));
        MUST(!is_overwritten || avo_put(c, S("u/b"), S("333")) == AVO_OK);
        MUST(avo_txn_commit(t) == (is_overwritten ? AVO_CONFLICT : AVO_OK));
        MUST(get("u/a").value_len == (is_overwritten ? 1 : 2));
        MUST(get("u/b").value_len == (is_overwritten ? 3 : 2));
        OK(avo_txn_restart(t));
    }
}

/* Its first refusal rests on values that do not fit together, and must not come out. */
static enum avo_status refuse(struct avo_txn *txn, void *calls)
{
    (void)avo_txn_get(txn, S("p"), NULL, NULL);
    MUST(++*(int *)calls > 1 || avo_put(c, S("p"), S("1")) == AVO_OK);
    (void)avo_txn_get(txn, S("q"), NULL, NULL);
    (void)avo_txn_put(txn, S("q"), S("1"));
    return *(int *)calls == 1 ? AVO_OVERFLOW : AVO_MISMATCH;
}

int main(int argc, char **argv)
{
    const struct avo_options options = {.timeout_ms = 30000, .connect_ms = 50000};
    struct avo_scan *s;
    struct avo_entry e;
    int calls = 0;

    OK(avo_open(argv[1], &options, &c, NULL, 0));
    if (argc == 3) { /* It dies while it holds this key. */
        begin(0);
        OK(avo_txn_restart(t));
        OK(avo_txn_get(t, S(argv[2]), NULL, NULL));
        _exit(0);
    }
    mistakes();
    ranges();
    snapshots();
    versions_and_leases();
    for_update();
    MUST(avo_txn_run(c, 0, refuse, &calls) == AVO_MISMATCH && get("q").status == AVO_NOT_FOUND);
    OK(avo_txn_restart(t));
    OK(avo_txn_get(t, S("p"), NULL, NULL));
    OK(avo_txn_scan(t, NULL, &s));
    avo_close(c);
    c = NULL;
    MUST(avo_txn_commit(t) == AVO_USAGE && avo_scan_next(s, &e, 0) == AVO_USAGE);
    avo_txn_free(t);
    avo_scan_close(s);
    return 0;
}
