// SPDX-License-Identifier: Apache-2.0
/* avocado restore: checks all of a backup, and what it would meet, and only then writes (BAK-6). */
#include "admin/backup/backup_chain.h"
#include "admin/backup/backup_scan.h"
#include "cli/commands.h"
#include "cli/data/transfer.h"
#include "gateway/objects/root_id.h"
#include "os/clock.h"
#include "trusted/config/explain.h"
#include "trusted/wire/key_space.h"

#include <inttypes.h>

enum existing { REFUSE, KEEP, REPLACE, RULES };

struct restore {
    const struct cli *cli;
    const char *key, *ca;
    enum existing existing;
    struct backup_head wanted; /* its prefix */
    struct backup_chain chain;
    struct avo_client *client;
    bool is_proven, has_kinds;
    uint64_t records, expired, number;
    struct transfer_result result;
};

/* The next record of the prefix that has not expired. */
static enum err next_wanted(struct restore *r, struct backup_record *ret, uint64_t *ret_ttl_ms,
                            struct explain *why)
{
    for (;;) {
        uint64_t now_ms;

        TRY(backup_chain_next(&r->chain, ret, why));
        if (ret->key.n == 0) {
            return ERR_NOT_FOUND;
        }
        if (!key_space_has_prefix(ret->key,
                                  (struct bytes){r->wanted.prefix, r->wanted.prefix_len})) {
            continue;
        }
        now_ms = ret->expires_ms == 0 ? 0 : clock_wall_ms();
        if (ret->expires_ms == 0 || ret->expires_ms > now_ms) {
            *ret_ttl_ms = ret->expires_ms - now_ms;
            return OK;
        }
        r->expired++;
    }
}

/* Pages are judged with their roots, whose ids a restore changes. */
static bool is_conflict(const struct backup_record *held, const struct backup_record *b)
{
    if (!bytes_equal(held->key, b->key) || key_space_has_pages(key_space_of(b->key))) {
        return false;
    }
    return held->kind != b->kind ||
           !(b->kind == AVO_STRING ? bytes_equal : object_roots_match)(held->value, b->value);
}

/* Reads the backup to its end, beside what the cluster holds if `held` is open. */
static enum err survey(struct restore *r, struct backup_scan *held, struct explain *why)
{
    struct backup_progress progress = {.what = "checking"};
    struct backup_record b;
    uint64_t conflicts = 0;
    struct explain first;
    size_t longest = 0;
    enum err err;

    while ((err = next_wanted(r, &b, &(uint64_t){0}, why)) == OK) {
        while (held->record.key.n != 0 && bytes_compare(held->record.key, b.key) < 0) {
            TRY(backup_scan_next(held, why));
        }
        if (is_conflict(&held->record, &b) && conflicts++ == 0) {
            explain(&first, "%.*s", (int)key_space_strip(b.key).n,
                    (const char *)key_space_strip(b.key).p);
        }
        r->has_kinds |= b.kind != AVO_STRING || key_space_of(b.key) != 0;
        longest = b.value.n > longest ? b.value.n : longest;
        backup_progress_show(&progress, ++r->records);
    }
    TRY(err == ERR_NOT_FOUND ? OK : err);
    TRY(backup_chain_origin(r->cli, &r->chain, r->ca, &r->is_proven, why));
    if (longest > avo_value_max(r->client)) {
        explain(why, "a value has %zu bytes, and this cluster takes at most %zu (value_max)",
                longest, avo_value_max(r->client));
        return ERR_USAGE;
    }
    if (conflicts > 0) {
        explain(why,
                "the cluster holds other values for %" PRIu64 " of the backup's keys, first "
                "'%.100s'; choose with --existing keep or --existing replace",
                conflicts, first.text);
        return ERR_POLICY;
    }
    return OK;
}

static enum err check(struct restore *r, struct explain *why)
{
    const struct backup_head *taken = &r->chain.link[0].reader.head;
    const struct backup_head *h = taken->prefix_len > r->wanted.prefix_len ? taken : &r->wanted;
    struct backup_scan held = {0};
    enum err err = OK;

    if (r->existing == REFUSE) {
        err = backup_scan_open(r->client, (struct bytes){h->prefix, h->prefix_len},
                               RANGE_KEY_BY_KEY, 0, &held, why);
    }
    err = err == OK ? survey(r, &held, why) : err;
    backup_scan_close(&held);
    backup_progress_end();
    if (err == OK && r->has_kinds && !transfer_takes_kinds(r->client, why)) {
        return ERR_USAGE;
    }
    return err;
}

static enum err next_to_write(void *restore, struct record *ret, struct explain *why)
{
    struct restore *r = restore;
    struct backup_record b;
    uint64_t ttl_ms;

    TRY(next_wanted(r, &b, &ttl_ms, why));
    *ret = (struct record){.key = b.key.p,
                           .key_len = b.key.n,
                           .value = b.value.p,
                           .value_len = b.value.n,
                           .ttl_ms = ttl_ms,
                           .kind = (enum avo_kind)b.kind,
                           .line = ++r->number};
    return OK;
}

static int report(const struct restore *r, double seconds)
{
    const struct transfer_result *t = &r->result;
    uint64_t done = t->done_n - t->failed_n, written = done - t->kept_n;

    if (t->is_bad_file || t->first_failure != AVO_OK) {
        enum avo_status status = t->is_bad_file ? AVO_INTEGRITY : t->first_failure;

        return cli_fail(r->cli, cli_exit_of(status), avo_status_name(status),
                        "the restore is INCOMPLETE, with %" PRIu64 " of %" PRIu64
                        " records done; the same command completes it once this is mended: %s",
                        done, r->records, t->why);
    }
    if (r->cli->json) {
        json_t *object =
            json_pack("{s:s,s:I,s:I,s:I,s:I,s:f}", "status", "OK", "records", (json_int_t)done,
                      "written", (json_int_t)written, "existing", (json_int_t)t->kept_n, "expired",
                      (json_int_t)r->expired, "seconds", seconds);

        backup_chain_describe(r->cli, &r->chain, r->is_proven, object);
        cli_json_print(object);
        return CLI_OK;
    }
    cli_print("restore: %" PRIu64 " records written in %.2f s; %" PRIu64
              " existed and were left, %" PRIu64 " had expired\n",
              written, seconds, t->kept_n, r->expired);
    backup_chain_describe(r->cli, &r->chain, r->is_proven, NULL);
    return CLI_OK;
}

static void write_all(struct restore *r)
{
    struct backup_progress progress = {.what = "restoring", .total = r->records};
    const struct transfer_order order = {
        .next = next_to_write,
        .from = r,
        .unit = "record",
        .client = r->client,
        .timeout_ms = r->cli->timeout_ms,
        .keeps_existing = r->existing != REPLACE,
        .progress = backup_progress_show,
        .arg = &progress,
    };

    backup_chain_rewind(&r->chain);
    r->expired = 0;
    transfer_run(&order, &r->result);
    backup_progress_end();
}

static int run(struct restore *r, const char *path)
{
    uint64_t began_ms = clock_now_ms();
    struct explain why;
    enum err err = backup_chain_open(r->cli, path, r->key, &r->chain, &why);
    int code;

    if (err == OK) {
        r->client =
            cli_open(r->cli, &(struct avo_options){.in_flight_max = TRANSFER_WINDOW}, &code);
        if (r->client == NULL) {
            return code;
        }
        err = check(r, &why);
    }
    if (err != OK) {
        return backup_fail(r->cli, err, &why, "; nothing was written");
    }
    write_all(r);
    return report(r, (double)(clock_now_ms() - began_ms) / 1000);
}

int cmd_restore(struct cli *c, int argc, char **argv)
{
    static const char *const rules[RULES] = {"refuse", "keep", "replace"};
    const char *prefix = NULL, *rule = rules[REFUSE];
    struct restore r = {.cli = c};
    bool key_hex = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("key", "FILE", &r.key,
                    "the private key that opens it (default: recovery.key beside client.yaml)"),
        TEXT_OPTION("existing", "RULE", &rule,
                    "if keys exist with other values: refuse to begin (default), keep "
                    "them, or replace them"),
        TEXT_OPTION("prefix", "P", &prefix, "only keys that begin with P"),
        FLAG_OPTION("key-hex", &key_hex, "P is hexadecimal"),
        TEXT_OPTION("ca", "FILE", &r.ca, "refuse a backup that no client of this CA has signed"),
        {0},
    };
    struct explain why;
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"restore", specs, 1, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    while (r.existing < RULES && strcmp(rule, rules[r.existing]) != 0) {
        r.existing++;
    }
    if (r.existing == RULES) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--existing %s: must be refuse, keep or replace",
                        rule);
    }
    if (backup_read_prefix(prefix, key_hex, &r.wanted, &why) != OK) {
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    code = run(&r, argv[rest]);
    avo_close(r.client);
    backup_chain_close(&r.chain);
    return code;
}
