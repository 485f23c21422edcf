// SPDX-License-Identifier: Apache-2.0
/* avocado expire, stat: the time to live and the version of a key. */
#include "cli/commands.h"
#include "cli/data/records.h"
#include "cli/data/terms.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

int cmd_expire(struct cli *c, int argc, char **argv)
{
    struct terms terms = {0};
    bool key_hex = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("key-hex", &key_hex, "KEY is hexadecimal"),
        TERMS_IF_VERSION(terms),
        {0},
    };
    struct avo_request request = {.op = AVO_EXPIRE};
    struct text key = {0};
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"expire", specs, 2, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    if (strcmp(argv[rest + 1], "never") != 0 &&
        (!options_ms(argv[rest + 1], &terms.ttl_ms) || terms.ttl_ms == 0 ||
         terms.ttl_ms > TERMS_TTL_MS_MAX)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "found '%s'; TIME is 'never', or 1ms to 36500d, as 30s or 10m",
                        argv[rest + 1]);
    }
    if (terms_apply(c, &terms, &request, &code) && text_key(c, argv[rest], key_hex, &key, &code)) {
        code = terms_run(c, &key, &request);
    }
    text_release(&key);
    return code;
}

static int show(const struct cli *c, struct avo_client *client, const struct text *key)
{
    const struct avo_request get = {
        .op = AVO_GET, .flags = AVO_RETURN_TTL | AVO_ANY_KIND, .key = key->p, .key_len = key->n};
    struct avo_result r;

    if (avo_run(client, &get, &r) != AVO_OK) {
        return cli_fail_status(c, r.status, avo_last_error(client));
    }
    if (c->json) {
        json_t *object;

        r.value = NULL;
        object = terms_json(&get, &r);
        (void)json_object_set_new(object, "bytes", json_integer((json_int_t)r.value_len));
        cli_json_print(object);
        return CLI_OK;
    }
    if (r.kind != AVO_STRING) {
        (void)printf("kind     %s\n", records_kind_name(r.kind));
    }
    (void)printf("version  %s\nbytes    %zu\n", terms_version(r.version).text, r.value_len);
    if (r.ttl_ms == 0) {
        (void)puts("expires  never");
    } else {
        (void)printf("expires  in %" PRIu64 ".%03" PRIu64 "s\n", r.ttl_ms / 1000, r.ttl_ms % 1000);
    }
    return CLI_OK;
}

int cmd_stat(struct cli *c, int argc, char **argv)
{
    bool key_hex = false;
    const struct option_spec specs[] = {
        FLAG_OPTION("key-hex", &key_hex, "KEY is hexadecimal"),
        {0},
    };
    struct avo_client *client;
    struct text key = {0};
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"stat", specs, 1, 1}, argc, argv, &rest, &code) ||
        !text_key(c, argv[rest], key_hex, &key, &code)) {
        return code;
    }
    client = cli_open(c, NULL, &code);
    if (client != NULL) {
        code = show(c, client, &key);
        avo_close(client);
    }
    text_release(&key);
    return code;
}
