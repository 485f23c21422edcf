// SPDX-License-Identifier: Apache-2.0
#include "cli/data/terms.h"

#include "cli/data/records.h"
#include "common/hex.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct version_text terms_version(struct avo_tag version)
{
    struct version_text v;

    (void)snprintf(v.text, sizeof(v.text), "%016" PRIx64 "%08" PRIx32 "%08" PRIx32, version.ts,
                   version.writer, version.rmwc);
    return v;
}

bool terms_parse_version(const char *text, struct avo_tag *ret)
{
    uint64_t first = 0, second = 0;

    if (strlen(text) != 32 || !hex_number(text, 16, &first) ||
        !hex_number(text + 16, 16, &second)) {
        return false;
    }
    *ret = (struct avo_tag){first, (uint32_t)(second >> 32), (uint32_t)second};
    return true;
}

bool terms_apply(const struct cli *c, const struct terms *t, struct avo_request *to, int *ret_exit)
{
    if (t->if_absent + t->if_present + (t->if_version != NULL) > 1) {
        *ret_exit = cli_fail(c, CLI_USAGE, "USAGE",
                             "give only one of --if-absent, --if-present and --if-version");
        return false;
    }
    if (t->if_version != NULL && !terms_parse_version(t->if_version, &to->version)) {
        *ret_exit = cli_fail(c, CLI_USAGE, "USAGE",
                             "--if-version: found '%s'; a version is 32 hexadecimal digits, as "
                             "'avocado stat KEY' prints them",
                             t->if_version);
        return false;
    }
    to->when = t->if_version != NULL ? AVO_IF_VERSION
               : t->if_absent        ? AVO_IF_ABSENT
               : t->if_present       ? AVO_IF_PRESENT
                                     : AVO_ALWAYS;
    to->ttl_ms = t->ttl_ms;
    to->flags |= t->keep_ttl ? AVO_TTL_IF_NEW : 0U;
    return true;
}

json_t *terms_json(const struct avo_request *r, const struct avo_result *result)
{
    json_t *object = json_pack("{s:s}", "status", avo_status_name(result->status));

    cli_json_bytes(object, "key", r->key, r->key_len);
    if (result->kind != AVO_STRING) {
        (void)json_object_set_new(
            object, "kind", json_string(records_kind_name_at(r->key, r->key_len, result->kind)));
    }
    if (result->value != NULL) {
        cli_json_bytes(object, "value", result->value, result->value_len);
    }
    if (avo_tag_compare(result->version, (struct avo_tag){0}) != 0) {
        (void)json_object_set_new(object, "version",
                                  json_string(terms_version(result->version).text));
    }
    if (result->ttl_ms != 0) {
        (void)json_object_set_new(object, "ttl_ms", json_integer((json_int_t)result->ttl_ms));
    }
    return object;
}

static bool ends_in_newline(struct avo_client *client, const struct text *key)
{
    const struct avo_request get = {.op = AVO_GET, .key = key->p, .key_len = key->n};
    struct avo_result r;

    return avo_run(client, &get, &r) == AVO_OK && r.value_len > 0 &&
           ((const char *)r.value)[r.value_len - 1] == '\n';
}

static int fail(const struct cli *c, struct avo_client *client, const struct text *key,
                const struct avo_request *r, enum avo_status status)
{
    char text[640];
    const char *why = text;

    (void)snprintf(text, sizeof(text), "%s", avo_last_error(client));
    if (status == AVO_MISMATCH) {
        why = r->when == AVO_IF_ABSENT
                  ? "the key exists, nothing was done"
                  : "the key has another version, nothing was done; read it again";
    } else if (status == AVO_NOT_NUMBER && ends_in_newline(client, key)) {
        why = "increment: the value ends in a newline, as 'echo 5 | avocado put KEY -' stores it, "
              "so it is no number, and nothing was done; 'avocado put KEY 5' stores none";
    }
    return cli_fail_status(c, status, why);
}

int terms_run(const struct cli *c, const struct text *key, struct avo_request *r)
{
    struct avo_result result;
    int code;
    struct avo_client *client = cli_open(c, NULL, &code);

    if (client == NULL) {
        return code;
    }
    r->key = key->p;
    r->key_len = key->n;
    code = cli_exit_of(avo_run(client, r, &result));
    if (c->json && (result.status == AVO_OK || result.status == AVO_MISMATCH)) {
        cli_json_print(terms_json(r, &result));
    } else if (result.status != AVO_OK) {
        code = fail(c, client, key, r, result.status);
    } else if (result.value != NULL) {
        cli_write(result.value, result.value_len, ESCAPE_LINE);
        (void)putchar('\n');
    }
    avo_close(client);
    return code;
}
