// SPDX-License-Identifier: Apache-2.0
/* avocado del: a key, several keys, or all that begin alike. */
#include "cli/commands.h"
#include "cli/data/terms.h"
#include "os/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    BATCH = 4096, /* keys that are deleted together */
    TRIES = 3,    /* in a row that delete nothing */
    PAUSE_MS = 250,
    PAUSES = 40, /* in a row after which there is still no room */
};

struct batch {
    struct avo_item items[BATCH];
    size_t n;
};

static void clear(struct batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        free((void *)(uintptr_t)b->items[i].key);
    }
    b->n = 0;
}

/* Up to a batch of the next keys, copied. NOT_FOUND: there are no more. */
static enum avo_status collect(struct avo_scan *scan, struct batch *b)
{
    while (b->n < BATCH) {
        struct avo_entry e;
        enum avo_status status = avo_scan_next(scan, &e, -1);
        void *key;

        if (status != AVO_OK) {
            return status;
        }
        key = malloc(e.key_len);
        if (key == NULL) {
            return AVO_NO_MEMORY;
        }
        memcpy(key, e.key, e.key_len);
        b->items[b->n++] =
            (struct avo_item){.key = key, .key_len = e.key_len, .flags = AVO_ITEM_DELETE};
    }
    return AVO_OK;
}

/* The keys that were not deleted stay in the batch. */
static enum avo_status delete_once(struct avo_client *client, struct batch *b)
{
    struct avo_batch *batch = NULL;
    enum avo_status worst = avo_mput(client, b->items, b->n, &batch);
    size_t left = 0;

    if (worst != AVO_OK) {
        return worst;
    }
    (void)avo_batch_wait(batch, -1);
    avo_batch_free(batch);
    for (size_t i = 0; i < b->n; i++) {
        if (b->items[i].status == AVO_OK) {
            free((void *)(uintptr_t)b->items[i].key);
        } else {
            worst = b->items[i].status;
            b->items[left++] = b->items[i];
        }
    }
    b->n = left;
    return worst;
}

static enum avo_status delete_batch(struct avo_client *client, struct batch *b)
{
    enum avo_status status = AVO_OK;

    /* Nodes that are short of memory take a batch key by key, which can outlast one timeout. */
    for (int futile = 0; futile < TRIES && b->n > 0;) {
        const size_t before = b->n;

        status = delete_once(client, b);
        futile = b->n < before ? 0 : futile + 1;
        if (status != AVO_INDETERMINATE && status != AVO_UNAVAILABLE) {
            break;
        }
    }
    return status;
}

/* Deletes what begins so, or only counts it; *ret_n is how many. */
static enum avo_status go_through(struct avo_client *client, const struct text *prefix,
                                  bool deletes, uint64_t *ret_n)
{
    const struct avo_scan_options o = {.prefix = prefix->p, .prefix_len = prefix->n};
    struct batch *b = calloc(1, sizeof(*b));
    struct avo_scan *scan = NULL;
    enum avo_status status = b == NULL ? AVO_NO_MEMORY : avo_scan_open(client, &o, &scan);

    while (status == AVO_OK) {
        enum avo_status deleted;

        status = collect(scan, b);
        *ret_n += b->n;
        deleted = deletes ? delete_batch(client, b) : AVO_OK;
        if (deleted != AVO_OK) {
            *ret_n -= b->n;
            status = deleted;
        }
        clear(b);
    }
    avo_scan_close(scan);
    free(b);
    return status == AVO_NOT_FOUND ? AVO_OK : status;
}

/* A scan has to finish the writes that it meets, for which full disks may have no room. What has
 * been deleted so far makes room with the nodes' next snapshots. */
static enum avo_status delete_all(struct avo_client *client, const struct text *prefix,
                                  uint64_t *ret_n)
{
    const struct timespec pause = clock_timespec(PAUSE_MS * UINT64_C(1000000));
    enum avo_status status = go_through(client, prefix, true, ret_n);

    for (int futile = 0; status == AVO_HOST_MEMORY && *ret_n > 0 && futile < PAUSES;) {
        const uint64_t before = *ret_n;

        (void)nanosleep(&pause, NULL);
        status = go_through(client, prefix, true, ret_n);
        futile = *ret_n > before ? 0 : futile + 1;
    }
    return status;
}

static int delete_prefix(const struct cli *c, const struct text *prefix, bool is_sure)
{
    struct avo_client *client;
    enum avo_status status;
    uint64_t n = 0;
    int code;

    client = cli_open(c, NULL, &code);
    if (client == NULL) {
        return code;
    }
    status = is_sure ? delete_all(client, prefix, &n) : go_through(client, prefix, false, &n);
    if (status != AVO_OK) {
        const char *why = avo_last_error(client);

        code = cli_fail(c, cli_exit_of(status), avo_status_name(status),
                        "%" PRIu64 " keys were %s, then: %s; the same command goes on", n,
                        is_sure ? "deleted" : "counted",
                        why[0] == '\0' ? avo_status_text(status) : why);
    } else if (!is_sure) {
        code = cli_fail(c, CLI_USAGE, "USAGE",
                        "%" PRIu64 " keys begin so, nothing was deleted; --yes deletes them", n);
    } else if (c->json) {
        json_t *object = json_object();

        (void)json_object_set_new(object, "status", json_string("OK"));
        (void)json_object_set_new(object, "deleted", json_integer((json_int_t)n));
        cli_json_print(object);
    } else {
        (void)printf("%" PRIu64 " keys deleted\n", n);
    }
    avo_close(client);
    return code;
}

static int delete_one(const struct cli *c, const char *word, bool key_hex,
                      const struct terms *terms)
{
    struct avo_request request = {.op = AVO_DELETE};
    struct text key = {0};
    int code;

    if (terms_apply(c, terms, &request, &code) && text_key(c, word, key_hex, &key, &code)) {
        code = terms_run(c, &key, &request);
    }
    text_release(&key);
    return code;
}

int cmd_del(struct cli *c, int argc, char **argv)
{
    bool key_hex = false, is_sure = false;
    const char *prefix = NULL;
    struct terms terms = {0};
    const struct option_spec specs[] = {
        FLAG_OPTION("key-hex", &key_hex, "every KEY, and P, is hexadecimal"),
        TEXT_OPTION("prefix", "P", &prefix,
                    "delete all keys that begin with P; without --yes they are only counted"),
        FLAG_OPTION("yes", &is_sure, "confirm the deletion by --prefix"),
        TERMS_IF_PRESENT(terms),
        TERMS_IF_VERSION(terms),
        {0},
    };
    struct text begin = {0};
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"del", specs, 0, 1 << 20}, argc, argv, &rest, &code)) {
        return code;
    }
    if ((rest == argc) != (prefix != NULL)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "usage: avocado del %s",
                        cli_command_named(c, "del")->synopsis);
    }
    if (argc - rest != 1 && (terms.if_present || terms.if_version != NULL)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "a condition is for one key; nothing was deleted");
    }
    if (prefix == NULL) {
        return argc - rest == 1 ? delete_one(c, argv[rest], key_hex, &terms)
                                : multi_delete(c, argv + rest, (size_t)(argc - rest), key_hex);
    }
    if (prefix[0] != '\0' && !text_key(c, prefix, key_hex, &begin, &code)) {
        return code;
    }
    code = delete_prefix(c, &begin, is_sure);
    text_release(&begin);
    return code;
}
