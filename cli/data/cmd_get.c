// SPDX-License-Identifier: Apache-2.0
/* avocado get, stat: the value of one key of any kind, and what is known about it. */
#include "admin/backup/object_tools.h"
#include "admin/objects/object_fetch.h"
#include "cli/commands.h"
#include "cli/data/print_object.h"
#include "cli/data/records.h"
#include "cli/data/terms.h"
#include "gateway/objects/long_key.h"
#include "gateway/objects/string_layout.h"
#include "gateway/objects/types.h"
#include "os/json_field.h"
#include "trusted/crypto/kdf.h"

#include <inttypes.h>
#include <stdlib.h>

struct lookup {
    const struct cli *cli;
    struct avo_client *client;
    struct text name;
    uint64_t db;
    struct bytes key; /* as it is stored */
    uint8_t key_bytes[KEY_MAX];
};

static enum avo_status read_key(const struct lookup *l, uint32_t flags, struct avo_result *ret)
{
    const struct avo_request get = {
        .op = AVO_GET, .flags = flags, .key = l->key.p, .key_len = l->key.n};

    return avo_run(l->client, &get, ret);
}

static json_t *json_of(const struct lookup *l, struct avo_result result)
{
    json_t *object;

    result.kind = kind_is_string(result.kind) ? AVO_STRING : result.kind;
    object = terms_json(&(struct avo_request){.key = l->name.p, .key_len = l->name.n}, &result);
    if (l->db != 0) {
        field_set_unsigned(object, "db", l->db);
    }
    return object;
}

static int fail_read(const struct lookup *l, enum avo_status status)
{
    if (status == AVO_NOT_FOUND && (l->name.n == 0 || l->name.n > KEY_MAX)) {
        return cli_fail(l->cli, CLI_USAGE, "TOO_BIG",
                        "a key has 1 to %d bytes, this one has %zu; only the Redis gateway stores "
                        "other keys, and it has not stored this one",
                        KEY_MAX, l->name.n);
    }
    return cli_fail_status(l->cli, status, avo_last_error(l->client));
}

static int fail_broken(const struct cli *c)
{
    return cli_fail_status(c, AVO_INTEGRITY,
                           "the key is broken: a part of its value is missing or malformed; "
                           "'avocado restore FILE --existing keep' replaces it from a backup");
}

static int get_object(const struct lookup *l)
{
    struct tool_client tool = tool_client_of(l->client, l->cli->timeout_ms);
    struct fetched_object f;
    enum avo_status status = object_fetch(&tool, l->key, &f);
    bool is_printed = false;

    if (status == AVO_OK && !f.is_broken) {
        struct avo_result head = {.version = f.version, .ttl_ms = f.ttl_ms};

        head.kind = stored_user_view(&f.object.root).kind;
        is_printed = print_object(&f.object, l->cli->json ? json_of(l, head) : NULL);
        status = record_spool_status(&f.spool, &tool.why);
    }
    fetched_object_free(&f);
    if (status != AVO_OK) {
        return cli_fail_status(l->cli, status, tool.why.text);
    }
    return is_printed ? CLI_OK : fail_broken(l->cli);
}

static int get(const struct lookup *l)
{
    struct avo_result r;

    if (read_key(l, l->cli->json ? AVO_RETURN_TTL : 0, &r) == AVO_WRONG_KIND) {
        return get_object(l);
    }
    if (r.status != AVO_OK) {
        return fail_read(l, r.status);
    }
    if (l->cli->json) {
        cli_json_print(json_of(l, r));
        return CLI_OK;
    }
    return text_print(l->cli, &l->name, &(struct text){.p = r.value, .n = r.value_len});
}

struct value_size {
    uint64_t bytes, elements;
};

/* A root states the sizes of its pages. False: it is malformed. */
static bool measure(const struct stored_record *view, struct value_size *ret)
{
    struct allocator allocator = {.take = malloc, .give = free, .limit = SIZE_MAX};
    struct memory memory = {.allocator = &allocator, .limit = SIZE_MAX};
    struct object *o = view->kind == AVO_STRING ? NULL : object_open(&memory, NULL, view->value);
    bool is_good;

    *ret = (struct value_size){.bytes = view->value.n};
    if (o == NULL) {
        return view->kind == AVO_STRING;
    }
    if (view->kind == AVO_LARGE_STRING || view->kind == KIND_JSON) {
        ret->bytes = large_string_length(o);
    } else if (object_root_id(view->value) != 0) {
        ret->bytes = object_bytes(o);
    }
    ret->elements = tree_count(o, 0);
    is_good = !object_has_failed(o);
    object_free(o);
    return is_good;
}

static int stat_key(const struct lookup *l)
{
    struct stored_record view;
    struct value_size size;
    struct avo_result r;

    if (read_key(l, AVO_RETURN_TTL | AVO_ANY_KIND, &r) != AVO_OK) {
        return fail_read(l, r.status);
    }
    view = stored_record_of(l->key, &r);
    view = stored_user_view(&view);
    if (!measure(&view, &size)) {
        return fail_broken(l->cli);
    }
    if (l->cli->json) {
        json_t *object;

        r.value = NULL;
        r.kind = view.kind;
        object = json_of(l, r);
        field_set_unsigned(object, "bytes", size.bytes);
        if (!kind_is_string(view.kind) && view.kind != KIND_JSON) {
            field_set_unsigned(object, "elements", size.elements);
        }
        cli_json_print(object);
        return CLI_OK;
    }
    if (view.kind == KIND_JSON) {
        (void)printf("kind     %s\n", records_kind_name(view.kind));
    } else if (!kind_is_string(view.kind)) {
        (void)printf("kind     %s\nelements %" PRIu64 "\n", records_kind_name(view.kind),
                     size.elements);
    }
    (void)printf("version  %s\nbytes    %" PRIu64 "\n", terms_version(r.version).text, size.bytes);
    if (r.ttl_ms == 0) {
        (void)puts("expires  never");
    } else {
        (void)printf("expires  in %" PRIu64 ".%03" PRIu64 "s\n", r.ttl_ms / 1000, r.ttl_ms % 1000);
    }
    return CLI_OK;
}

/* An alias itself, as `avocado scan` lists it, names the same key. */
static void set_stored_key(struct lookup *l)
{
    struct bytes name = {l->name.p, l->name.n};
    uint8_t alias[ALIAS_LEN];

    if (name_needs_alias((unsigned)l->db, name) && !key_is_alias(name)) {
        name = alias_of(name, sha256, alias);
    }
    l->key = key_space_join((unsigned)l->db, name, l->key_bytes);
}

static int look_up(struct cli *c, const char *command, int argc, char **argv,
                   int (*show)(const struct lookup *l))
{
    struct lookup l = {.cli = c};
    bool key_hex = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("key-hex", &key_hex, "KEY is hexadecimal"),
        {"db", "N", "the Redis database (default 0)", OPTION_NUMBER, &l.db, 0,
         KEY_SPACE_DATABASES - 1, NULL},
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){command, specs, 1, 1}, argc, argv, &rest, &code) ||
        !text_name(c, argv[rest], key_hex, &l.name, &code)) {
        return code;
    }
    l.client = cli_open(c, NULL, &code);
    if (l.client != NULL) {
        set_stored_key(&l);
        code = show(&l);
        avo_close(l.client);
    }
    text_release(&l.name);
    return code;
}

int cmd_get(struct cli *c, int argc, char **argv)
{
    return look_up(c, "get", argc, argv, get);
}

int cmd_stat(struct cli *c, int argc, char **argv)
{
    return look_up(c, "stat", argc, argv, stat_key);
}
