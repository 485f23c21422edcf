// SPDX-License-Identifier: Apache-2.0
/* avocado gateway: turns a cluster's own gateways on or off, and prints their URL. */
#include "admin/accept.h"
#include "admin/gateways.h"
#include "admin/owner_files.h"
#include "admin/supervisor/machine/machine.h"
#include "cli/commands.h"
#include "cli/gateway_ca.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    WAIT_MS = 60000,
    REPORTS_MS = 8000, /* Every supervisor that runs has reported by then. */
    RENEWAL_MS = 4000, /* Gateways ask every 2 s whether they need a new certificate. */
    POLL_US = 200000,
};

struct command {
    struct cli *cli;
    struct owner owner;
    struct cas_link cas;
    int dir; /* the owner's folder, or -1 */
    struct gateways_settings settings;
    const char *accept, *password_file;
    struct gateway_ca_options ca;
    bool no_wait, is_changing, is_password_new;
    char password[PASSWORD_MAX + 1]; /* "": not known */
    json_t *health;
};

static enum err turn_on(struct command *k, struct explain *why)
{
    struct accepted accepted = {0};
    enum err err;

    TRY(gateways_read_password(AT_FDCWD, k->password_file, k->password, why));
    err = k->accept == NULL ? OK : accept_read("--accept", k->accept, "gateway", &accepted, why);
    k->settings.accepted = accepted.rules;
    err = err == OK ? gateways_enable(&k->cas, &k->settings, k->dir, why) : err;
    free(accepted.rules);
    TRY(err);
    TRY(gateways_add_default_user(&k->cas, k->password, &k->is_password_new, why));
    if (k->is_password_new && k->dir >= 0) { /* It is printed in any case. */
        (void)replace_file(k->dir, GATEWAYS_PASSWORD, 0600, k->password, strlen(k->password));
    } else if (!k->is_password_new && k->password_file != NULL) {
        cli_error("the user 'default' exists and keeps its password; 'avocado client rotate "
                  "default' changes that");
    }
    return OK;
}

/* ---- waiting ---- */

static bool serves(const json_t *node)
{
    return strcmp(gateways_state(node), "serving") == 0;
}

/* After a change, a report may still be about the former settings. */
static bool is_pending(const struct command *k, const json_t *node, uint64_t waited_ms)
{
    const json_t *gateway = json_object_get(node, "gateway");
    const int64_t port = field_number(k->health, "gateway_port");

    if (port == 0) {
        return gateway != NULL && k->is_changing;
    }
    return field_is(gateway, "state", "starting") ||
           (k->settings.names != NULL && waited_ms < RENEWAL_MS) ||
           (waited_ms < REPORTS_MS &&
            (gateway == NULL ||
             (k->is_changing && (!serves(node) || field_number(gateway, "port") != port))));
}

static enum err await_gateways(struct command *k, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_TIMEOUT};
    const uint64_t began_ms = clock_now_ms(),
                   most_ms = k->cli->timeout_ms == 0 ? WAIT_MS : k->cli->timeout_ms;

    for (;;) {
        const uint64_t waited_ms = clock_now_ms() - began_ms;
        const json_t *node;
        bool waits;
        size_t i;

        json_decref(k->health);
        k->health = NULL;
        TRY(cas_link_call(&k->cas, &ask, &k->health, why));
        /* Units that were just started may have yet to join. */
        waits = field_number(k->health, "vacancies") > 0 && waited_ms < REPORTS_MS;
        json_array_foreach(json_object_get(k->health, "nodes"), i, node)
        {
            waits |= is_pending(k, node, waited_ms);
        }
        if (!waits || k->no_wait || waited_ms >= most_ms) {
            return OK;
        }
        (void)usleep(POLL_US);
    }
}

/* ---- the result ---- */

/* The stored password is outdated once it was rotated, so it is tried before it is shown. */
static void find_password(struct command *k, const json_t *serving)
{
    char address[GATEWAYS_ADDRESS_MAX], reply[GATEWAYS_REPLY_MAX];
    const struct gateways_probe login = {gateways_address_of(serving, address), k->cas.ca_pem,
                                         k->password, NULL};

    if (k->is_password_new) {
        return;
    }
    if ((k->password_file == NULL && gateways_read_password(k->dir, GATEWAYS_PASSWORD, k->password,
                                                            &(struct explain){{0}}) != OK) ||
        (serving != NULL && gateways_probe(&login, reply)[0] == '-' &&
         strcmp(reply, "-NOAUTH") != 0)) {
        k->password[0] = '\0';
    }
}

static int provide_ca(const struct command *k, struct gateway_ca *ret)
{
    const char *dir = owner_folder(&k->owner);
    struct explain why = {{0}};
    struct owner_files files;
    enum err err;

    (void)(dir != NULL ? owner_files_in(dir, &files) : owner_find_files(k->cli, &k->owner, &files));
    err = gateway_ca_provide(&k->cas, files.ca, &k->ca, ret, &why);
    return err == OK ? CLI_OK : cli_fail_err(k->cli, err, why.text);
}

static void add_ca(json_t *result, const struct gateway_ca *ca)
{
    cli_json_bytes(result, "ca_file", ca->path, strlen(ca->path));
    (void)json_object_set_new(result, "ca_kind",
                              json_string(ca->is_redis_ca ? "redis" : "cluster"));
}

/* For a cluster whose gateways this command does not manage. */
static int report_only_ca(const struct command *k)
{
    struct gateway_ca ca = {0};
    const int code = provide_ca(k, &ca);

    if (code != CLI_OK) {
        return code;
    }
    if (k->cli->json) {
        json_t *result = json_pack("{s:s}", "status", "OK");

        add_ca(result, &ca);
        cli_json_print(result);
    } else {
        cli_print("CA:  %s\n", ca.path);
    }
    return CLI_OK;
}

static void print_text(const struct command *k, const json_t *result, bool has_name)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(k->health, "nodes"), i, node)
    {
        const char *state = gateways_state(node), *failure = gateways_failure(state);
        char address[GATEWAYS_ADDRESS_MAX];

        cli_print("node %lld  %s  %s\n", (long long)field_number(node, "node"),
                  json_object_get(node, "gateway") == NULL ? field_text(node, "address")
                                                           : gateways_address_of(node, address),
                  failure != NULL ? failure : state);
    }
    if (field_is(result, "url", "")) {
        return;
    }
    cli_print("URL: %s\nCA:  %s\n", field_text(result, "url"), field_text(result, "ca_file"));
    if (k->password[0] == '\0') {
        cli_print(
            "The URL lacks user and password, which are not known here; see 'avocado client'.\n");
    }
    if (!has_name) {
        cli_print("That URL names one machine. For one that survives its loss, point a DNS name or "
                  "a\nload balancer at all of them, and run 'avocado gateway on --names NAME'.\n");
    }
}

/* *ret_serving is the first node whose gateway serves, if there is one. */
static json_t *list_gateways(const json_t *health, const json_t **ret_serving)
{
    json_t *list = json_array();
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        *ret_serving = *ret_serving == NULL && serves(node) ? node : *ret_serving;
        (void)json_array_append_new(
            list, json_pack("{s:O?,s:s,s:O?,s:s}", "node", json_object_get(node, "node"), "address",
                            field_text(node, "address"), "port",
                            json_object_get(json_object_get(node, "gateway"), "port"), "state",
                            gateways_state(node)));
    }
    return list;
}

static int report(struct command *k)
{
    char name[GATEWAYS_ADDRESS_MAX], address[GATEWAYS_ADDRESS_MAX], url[GATEWAYS_URL_MAX] = "";
    const json_t *serving = NULL, *first = json_array_get(json_object_get(k->health, "nodes"), 0);
    struct explain why = {{0}};
    json_t *list, *result;
    struct gateway_ca ca = {0};
    bool good;
    int code;

    if (gateways_first_name(&k->cas, name, &why) != OK) {
        return cli_fail_err(k->cli, ERR_UNAVAILABLE, why.text);
    }
    code = provide_ca(k, &ca);
    if (code != CLI_OK) {
        return code;
    }
    list = list_gateways(k->health, &serving);
    good = serving != NULL || k->no_wait || (k->is_changing && first == NULL);
    find_password(k, serving);
    if (name[0] == '\0' && serving != NULL) {
        gateways_url(k->password, gateways_address_of(serving, address), url);
    } else if (good || k->is_password_new) {
        gateways_url(k->password,
                     gateways_address(name[0] != '\0' ? name
                                      : first != NULL ? field_text(first, "address")
                                                      : "HOST",
                                      field_number(k->health, "gateway_port"), address),
                     url);
    }
    result = json_pack("{s:s,s:s?,s:o}", "status", good ? "OK" : "UNAVAILABLE", "url",
                       url[0] == '\0' ? NULL : url, "gateways", list);
    add_ca(result, &ca);
    if (k->cli->json) {
        cli_json_print(result);
        return good ? CLI_OK : CLI_UNAVAILABLE;
    }
    print_text(k, result, name[0] != '\0');
    json_decref(result);
    (void)fflush(stdout);
    return good ? CLI_OK
                : cli_fail(k->cli, CLI_UNAVAILABLE, "UNAVAILABLE", "no gateway serves: %s",
                           first == NULL ? field_text(k->health, "advice")
                                         : "see the lines above, and 'avocado status'");
}

static int run(struct command *k, const char *order)
{
    const bool is_on = strcmp(order, "on") == 0, is_off = strcmp(order, "off") == 0;
    const char *dir = owner_folder(&k->owner);
    struct explain why = {{0}};
    enum err err;
    int code;

    k->is_changing = is_on || is_off;
    if ((!k->is_changing && order[0] != '\0') ||
        (!is_on && (k->settings.port != 0 || k->settings.names != NULL || k->accept != NULL ||
                    k->password_file != NULL))) {
        return cli_fail(k->cli, CLI_USAGE, "USAGE",
                        "say 'on', 'off' or neither; --port, --names, --password-file and --accept "
                        "go with 'on'");
    }
    code = owner_open(k->cli, &k->owner, &k->cas);
    if (code != CLI_OK) {
        return code;
    }
    if (dir != NULL && !machine_has_node_gateways(dir)) {
        if (!k->is_changing && k->ca.out != NULL) {
            return report_only_ca(k);
        }
        return cli_fail(
            k->cli, CLI_USAGE, "USAGE",
            "%s was not created by 'avocado init'. For a local cluster, 'avocado up' starts the "
            "gateway, and the file gateway.port in its folder has the port. A confidential VM "
            "runs a gateway if that is its role",
            dir);
    }
    /* A refusal of the CA file must come before the change, whose new password it would hide. */
    code = is_on ? provide_ca(k, &(struct gateway_ca){0}) : CLI_OK;
    if (code != CLI_OK) {
        return code;
    }
    k->dir = dir == NULL ? -1 : open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    err = is_on ? turn_on(k, &why) : is_off ? gateways_disable(&k->cas, k->dir, &why) : OK;
    err = err == OK ? await_gateways(k, &why) : err;
    if (err != OK) {
        return cli_fail_err(k->cli, err, why.text);
    }
    if (is_off) {
        (void)puts(k->cli->json ? "{\"status\":\"OK\"}"
                                : "The cluster's gateways are off; their users stay.");
        return CLI_OK;
    }
    return field_number(k->health, "gateway_port") != 0
               ? report(k)
               : cli_fail(k->cli, CLI_NOT_FOUND, "NOT_FOUND",
                          "this cluster has no gateways of its own; 'avocado gateway on' starts "
                          "one on each machine");
}

int cmd_gateway(struct cli *c, int argc, char **argv)
{
    struct command k = {.cli = c, .dir = -1};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = OUTPUT_OPTION("ca-out", &k.ca.out,
                                        "write the CA certificate for Redis clients to FILE"),
        CHOICE_OPTION("ca-kind", GATEWAY_CA_CHOICES, &k.ca.choice,
                      "which CA certificate to write (default auto: redis, which certifies only "
                      "gateways, but it refuses to replace the cluster's CA in FILE)"),
        TEXT_OPTION("names", "LIST", &k.settings.names,
                    "DNS names or load balancer addresses at which applications reach the "
                    "gateways"),
        {"port", "P", "port for Redis clients (default 6379)", OPTION_NUMBER, &k.settings.port, 1,
         UINT16_MAX, NULL},
        TEXT_OPTION("password-file", "FILE", &k.password_file,
                    "password of the user 'default', if that user does not exist yet (default: "
                    "a random one)"),
        TEXT_OPTION("accept", "HEX|FILE", &k.accept,
                    "admit only gateways in TEEs that have this measurement, or meet the rules "
                    "in this file"),
        FLAG_OPTION("no-wait", &k.no_wait, "do not wait until the gateways are running"),
        {0},
    };
    int rest, code;

    owner_options(&k.owner, specs);
    if (cli_parse(c, &(struct cli_line){"gateway", specs, 0, 1}, argc, argv, &rest, &code)) {
        code = run(&k, rest < argc ? argv[rest] : "");
    }
    json_decref(k.health);
    cas_link_close(&k.cas);
    if (k.dir >= 0) {
        (void)close(k.dir);
    }
    return code;
}
