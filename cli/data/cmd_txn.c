// SPDX-License-Identifier: Apache-2.0
/* avocado txn: runs the commands of a file as one transaction, and prints what it read. */
#include "admin/backup/snapshot.h"
#include "cli/commands.h"
#include "cli/data/txn_script.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <unistd.h>

enum { KEY_SHOWN_MAX = 100 };

struct run {
    struct avo_client *client;
    struct txn_script script;
    struct snapshot read_keys;
    unsigned attempts;
    /* Of the last attempt: */
    struct snapshot output;
    const struct txn_command *stopped_at;
    const char *objection; /* to what that command found */
};

static enum avo_status put(struct avo_txn *txn, const struct txn_command *command,
                           struct bytes value)
{
    const struct avo_request request = {
        .op = AVO_PUT,
        .flags = command->keeps_ttl || command->verb == VERB_INCR ? AVO_KEEP_TTL : 0,
        .key = command->key.p,
        .key_len = command->key.n,
        .value = value.p,
        .value_len = value.n,
        .ttl_ms = command->ttl_ms,
    };

    return avo_txn_request(txn, &request, NULL);
}

static enum avo_status increment(struct run *r, struct avo_txn *txn,
                                 const struct txn_command *command, struct bytes value)
{
    enum avo_status status;
    char digits[24];
    int64_t sum = 0;

    if (value.p != NULL && !txn_script_number(value, &sum)) {
        r->objection = "holds no decimal number of 64 bits";
        return AVO_NOT_NUMBER;
    }
    if (ckd_add(&sum, sum, command->delta)) {
        r->objection = "would hold a sum that does not fit 64 bits";
        return AVO_OVERFLOW;
    }
    value.p = (const uint8_t *)digits;
    value.n = (size_t)snprintf(digits, sizeof(digits), "%" PRId64, sum);
    status = put(txn, command, value);
    return status == AVO_OK ? snapshot_add(&r->output, (struct snapshot_entry){.key = command->key,
                                                                               .value = value})
                            : status;
}

static enum avo_status read_key(struct run *r, struct avo_txn *txn,
                                const struct txn_command *command)
{
    const void *p;
    size_t n;
    enum avo_status status = avo_txn_get(txn, command->key.p, command->key.n, &p, &n);
    struct bytes value = {p, n};

    if (status != AVO_OK && status != AVO_NOT_FOUND) {
        return status;
    }
    if (command->verb == VERB_GET) {
        return snapshot_add(&r->output,
                            (struct snapshot_entry){.key = command->key, .value = value});
    }
    if (command->verb == VERB_INCR) {
        return increment(r, txn, command, value);
    }
    if (command->verb == VERB_EXPECT_ABSENT) {
        r->objection = status == AVO_OK ? "exists" : NULL;
    } else if (status != AVO_OK || !bytes_equal(value, command->value)) {
        r->objection = status == AVO_OK ? "does not hold the expected value" : "does not exist";
    }
    return r->objection == NULL ? AVO_OK : AVO_MISMATCH;
}

static enum avo_status scan_prefix(struct run *r, struct avo_txn *txn, struct bytes prefix)
{
    const struct avo_scan_options options = {
        .prefix = prefix.p, .prefix_len = prefix.n, .flags = AVO_SCAN_VALUES};
    struct avo_scan *scan;
    enum avo_status status = avo_txn_scan(txn, &options, &scan);

    return status == AVO_OK ? snapshot_add_scan(&r->output, scan) : status;
}

static bool reads_key(const struct txn_command *command)
{
    return command->verb != VERB_PUT && command->verb != VERB_DEL && command->verb != VERB_SCAN;
}

static enum avo_status attempt(struct avo_txn *txn, void *arg)
{
    struct run *r = arg;
    enum avo_status status = snapshot_read_keys(&r->read_keys, r->client, txn);

    snapshot_clear(&r->output);
    r->objection = NULL;
    r->attempts++;
    for (size_t i = 0; status == AVO_OK && i < r->script.n; i++) {
        const struct txn_command *command = r->stopped_at = &r->script.commands[i];

        if (reads_key(command)) {
            status = read_key(r, txn, command);
        } else if (command->verb == VERB_PUT) {
            status = put(txn, command, command->value);
        } else if (command->verb == VERB_DEL) {
            status = avo_txn_delete(txn, command->key.p, command->key.n);
        } else {
            status = scan_prefix(r, txn, command->key);
        }
    }
    return status;
}

static void print_json(const struct run *r)
{
    json_t *reads = json_array();

    for (size_t i = 0; i < r->output.n; i++) {
        const struct snapshot_entry *e = &r->output.entries[i];
        json_t *object = json_object();

        cli_json_bytes(object, "key", e->key.p, e->key.n);
        if (e->value.p != NULL) {
            cli_json_bytes(object, "value", e->value.p, e->value.n);
        } else {
            (void)json_object_set_new(object, "value", json_null());
        }
        (void)json_array_append_new(reads, object);
    }
    cli_json_print(json_pack("{s:s s:I s:o}", "status", "OK", "attempts", (json_int_t)r->attempts,
                             "reads", reads));
}

static void print_lines(const struct run *r)
{
    for (size_t i = 0; i < r->output.n; i++) {
        const struct snapshot_entry *e = &r->output.entries[i];

        escape_write(stdout, e->key.p, e->key.n, ESCAPE_FILE);
        if (e->value.p != NULL) {
            (void)putchar('\t');
            escape_write(stdout, e->value.p, e->value.n, ESCAPE_FILE);
        }
        (void)putchar('\n');
    }
}

static int run_script(const struct cli *c, struct run *r)
{
    enum avo_status status = AVO_OK;

    for (size_t i = 0; status == AVO_OK && i < r->script.n; i++) {
        if (reads_key(&r->script.commands[i])) {
            status = snapshot_add(&r->read_keys,
                                  (struct snapshot_entry){.key = r->script.commands[i].key});
        }
    }
    status = status == AVO_OK ? avo_txn_run(r->client, 0, attempt, r) : status;
    if (r->objection != NULL &&
        (status == AVO_MISMATCH || status == AVO_NOT_NUMBER || status == AVO_OVERFLOW)) {
        return cli_fail(c, cli_exit_of(status), avo_status_name(status),
                        "line %zu: key '%.*s' %s; nothing was done", r->stopped_at->line,
                        KEY_SHOWN_MAX, (const char *)r->stopped_at->key.p, r->objection);
    }
    if (status != AVO_OK) {
        return cli_fail_status(c, status, avo_last_error(r->client));
    }
    (c->json ? print_json : print_lines)(r);
    /* Exit code 3, which main gives for lost output, would invite the caller to run it again. */
    if (fflush(stdout) != 0 || ferror(stdout)) {
        cli_error("the transaction was committed, but what it read is lost");
        return CLI_INDETERMINATE;
    }
    return CLI_OK;
}

int cmd_txn(struct cli *c, int argc, char **argv)
{
    struct run r = {0};
    struct explain why;
    const char *path;
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"txn", NULL, 0, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    path = rest < argc ? argv[rest] : "-";
    if (strcmp(path, "-") == 0 && isatty(STDIN_FILENO)) {
        cli_error("type one command a line; Ctrl-D runs them all, Ctrl-C none");
    }
    if (txn_script_read(path, &r.script, &why) != OK) {
        code = cli_fail(c, CLI_USAGE, "USAGE", "%s: %s; nothing was done",
                        strcmp(path, "-") == 0 ? "standard input" : path, why.text);
    } else {
        r.client = cli_open(c, NULL, &code);
        code = r.client != NULL ? run_script(c, &r) : code;
    }
    avo_close(r.client);
    snapshot_clear(&r.read_keys);
    snapshot_clear(&r.output);
    txn_script_free(&r.script);
    return code;
}
