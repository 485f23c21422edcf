// SPDX-License-Identifier: Apache-2.0
/* avocado watch: prints the changes of a key or a prefix as they happen. */
#include "cli/commands.h"
#include "cli/data/records.h"
#include "cli/data/terms.h"
#include "common/hex.h"
#include "common/limits.h"

#include <stdio.h>
#include <string.h>

struct watch_line {
    const char *prefix, *after;
    uint64_t count;
    bool is_keys_only, key_hex;
};

static const char *name_of(const struct watch_line *line, const struct avo_event *e)
{
    if (e->type != AVO_EVENT_CHANGED) {
        return e->type == AVO_EVENT_RESCAN ? "rescan" : "interrupted";
    }
    if (line->is_keys_only) {
        return "changed";
    }
    return e->status == AVO_OK ? "put" : e->status == AVO_NOT_FOUND ? "absent" : "damaged";
}

static void print_json(const struct watch_line *line, const struct avo_event *e)
{
    json_t *object = json_object();

    (void)json_object_set_new(object, "event", json_string(name_of(line, e)));
    if (e->type == AVO_EVENT_CHANGED) {
        cli_json_bytes(object, "key", e->key, e->key_len);
    }
    if (e->value != NULL) {
        cli_json_bytes(object, "value", e->value, e->value_len);
    }
    if (e->kind != AVO_STRING) {
        (void)json_object_set_new(object, "kind",
                                  json_string(records_kind_name_at(e->key, e->key_len, e->kind)));
    }
    if (avo_tag_compare(e->version, (struct avo_tag){0}) != 0) {
        (void)json_object_set_new(object, "version", json_string(terms_version(e->version).text));
    }
    cli_json_print(object);
}

static void print_plain(const struct watch_line *line, const struct avo_event *e)
{
    (void)fputs(e->kind != AVO_STRING ? records_kind_name_at(e->key, e->key_len, e->kind)
                                      : name_of(line, e),
                stdout);
    if (e->type == AVO_EVENT_CHANGED) {
        (void)putchar('\t');
        if (line->key_hex) {
            char hex[2 * KEY_MAX + 1];

            (void)fputs(hex_encode(e->key, e->key_len, hex), stdout);
        } else {
            cli_write(e->key, e->key_len, ESCAPE_LINE);
        }
    }
    if (e->value != NULL) {
        (void)putchar('\t');
        cli_write(e->value, e->value_len, ESCAPE_LINE);
    }
    (void)putchar('\n');
}

static int print_events(const struct cli *c, const struct watch_line *line,
                        struct avo_client *client)
{
    for (uint64_t n = 0; line->count == 0 || n < line->count;) {
        struct avo_event e;
        const enum avo_status status = avo_watch_next(client, &e, -1);

        if (status != AVO_OK || e.type == AVO_EVENT_ENDED) {
            return cli_fail_status(c, status != AVO_OK ? status : e.status, avo_last_error(client));
        }
        (c->json ? print_json : print_plain)(line, &e);
        if (fflush(stdout) != 0) {
            break; /* main reports it. */
        }
        n += e.type == AVO_EVENT_CHANGED;
    }
    return CLI_OK;
}

static int run(const struct cli *c, const struct watch_line *line,
               const struct avo_watch_options *options)
{
    struct avo_watcher *watcher;
    enum avo_status status;
    int code;
    struct avo_client *client = cli_open(c, NULL, &code);

    if (client == NULL) {
        return code;
    }
    status = avo_watch(client, options, &watcher);
    code = status == AVO_OK ? print_events(c, line, client)
                            : cli_fail_status(c, status, avo_last_error(client));
    avo_watch_close(watcher);
    avo_close(client);
    return code;
}

static int watch(const struct cli *c, const struct watch_line *line, const char *word)
{
    struct avo_watch_options o = {.flags = (line->prefix != NULL ? AVO_WATCH_PREFIX : 0U) |
                                           (line->after != NULL ? AVO_WATCH_FROM_VERSION : 0U) |
                                           (line->is_keys_only ? AVO_WATCH_KEYS_ONLY : 0U)};
    struct text key = {0};
    int code;

    if (line->after != NULL && strcmp(line->after, "absent") != 0 &&
        !terms_parse_version(line->after, &o.version)) {
        return cli_fail(
            c, CLI_USAGE, "USAGE",
            "--after: found '%s'; give 'absent', or a version as 'avocado stat KEY' prints it",
            line->after);
    }
    if ((line->prefix == NULL || word[0] != '\0') &&
        !text_key(c, word, line->key_hex, &key, &code)) {
        return code;
    }
    o.key = key.p;
    o.key_len = key.n;
    code = run(c, line, &o);
    text_release(&key);
    return code;
}

int cmd_watch(struct cli *c, int argc, char **argv)
{
    struct watch_line line = {0};
    const struct option_spec specs[] = {
        TEXT_OPTION("prefix", "P", &line.prefix,
                    "watch all keys that begin with P, instead of one KEY"),
        TEXT_OPTION("after", "V", &line.after,
                    "print nothing while KEY has version V (see 'stat'), or is 'absent'"),
        {"count", "N", "exit after N changes", OPTION_NUMBER, &line.count, 1, UINT32_MAX, NULL},
        FLAG_OPTION("keys-only", &line.is_keys_only, "print only the keys, without their values"),
        FLAG_OPTION("key-hex", &line.key_hex, "KEY and P are hexadecimal, as are printed keys"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"watch", specs, 0, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    if ((line.prefix != NULL) == (rest < argc)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give either a KEY or --prefix; --prefix '' is all");
    }
    if (line.prefix != NULL && line.after != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "a prefix has no version; --after needs a KEY");
    }
    return watch(c, &line, line.prefix != NULL ? line.prefix : argv[rest]);
}
