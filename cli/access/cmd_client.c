// SPDX-License-Identifier: Apache-2.0
/* avocado client: who may use the cluster, and for what. This file reads the command line. */
#include "admin/supervisor/capture.h"
#include "cli/access/client.h"
#include "cli/commands.h"
#include "common/decimal.h"
#include "os/output_file.h"
#include "trusted/config/gateway_habits.h"
#include "trusted/control/identity.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum takes {
    TAKES_RULES = 1,
    TAKES_PASSWORD = 2,
    TAKES_OUT = 4,
    TAKES_FORCE = 8,
    TAKES_NO_NAME = 16
};

static const struct order {
    const char *name;
    unsigned takes;
    int (*run)(struct client_command *k);
} orders[] = {
    {"list", TAKES_NO_NAME, client_list},
    {"show", 0, client_show},
    {"add", TAKES_RULES | TAKES_PASSWORD | TAKES_OUT, client_change},
    {"grant", TAKES_RULES | TAKES_PASSWORD | TAKES_FORCE, client_change},
    {"rotate", TAKES_PASSWORD | TAKES_OUT | TAKES_FORCE, client_change},
    {"revoke", TAKES_FORCE, client_change},
    {"pause", TAKES_NO_NAME, client_change},
    {"resume", TAKES_NO_NAME, client_change},
};

/* NULL, or what is wrong. */
static const char *add_rule(struct access *to, const char *rule)
{
    const enum err err = access_add_typed(to, rule);

    if (err == ERR_TOO_BIG) {
        return "a client has up to 8 rules, with 200 bytes of prefixes in all";
    }
    if (err != OK && strpbrk(rule, "*?[") != NULL) {
        return "a prefix is no pattern: 'user:' covers every key that begins so";
    }
    return err == OK ? NULL
                     : "a rule is RIGHTS:PREFIX, with rights of read,write,scan,status,audit "
                       "in this order; in a prefix write %XX for bytes other than letters, "
                       "digits and ._~-/" ACCESS_TYPED;
}

static const char *take_prefix(void *rules, const char *prefix)
{
    char rule[ACCESS_RULE_TEXT + 4];

    if (prefix[0] == '\0') { /* An unset variable of a script must not grant every key. */
        return "it is empty; for every key give the rule read,write,scan: or --all";
    }
    (void)snprintf(rule, sizeof(rule), "read,write,scan:%s", prefix);
    return add_rule(rules, rule);
}

static const char *take_deny(void *command, const char *list)
{
    struct client_command *k = command;
    size_t n = strlen(k->deny);

    if (list[0] == '\0') { /* An unset variable of a script must not lift the denials. */
        return "it is empty; to deny nothing, give --deny none";
    }
    if (n + (n > 0) + strlen(list) >= sizeof(k->deny)) {
        return "the list has more than 255 bytes; use categories, such as @admin";
    }
    if (n > 0) {
        k->deny[n++] = ',';
    }
    for (; *list != '\0'; list++) {
        k->deny[n++] = (char)tolower((unsigned char)*list);
    }
    k->has_deny = true;
    return NULL;
}

/* A misspelt command would stay allowed, and only the gateway knows the names. */
static int check_deny(struct client_command *k)
{
    char program[PATH_MAX], option[sizeof(k->deny) + 16], line[CAPTURE_LINE_MAX];
    bool is_valid;
    int dir;

    if (!k->has_deny || strcmp(k->deny, "none") == 0) {
        k->deny[0] = '\0';
        return CLI_OK;
    }
    if (!cli_find_program("avocado-gateway", program)) {
        return cli_fail(
            k->cli, CLI_USAGE, "USAGE",
            "--deny needs avocado-gateway to check the names, and that is neither beside this "
            "program nor in PATH; install it");
    }
    (void)snprintf(option, sizeof(option), "--check-deny=%s", k->deny);
    dir = open(".", O_PATH | O_CLOEXEC);
    is_valid = capture_last_line(dir, (const char *[]){program, option, NULL}, "", line);
    if (dir >= 0) {
        (void)close(dir);
    }
    return is_valid ? CLI_OK : cli_fail(k->cli, CLI_USAGE, "USAGE", "--deny: %s", line);
}

static const char *take_timeout(void *command, const char *text)
{
    struct client_command *k = command;
    uint64_t ms = 0;

    if (strcmp(text, "default") != 0 &&
        (!decimal_parse(text, GATEWAY_TIMEOUT_MS_MAX, &ms) || ms < GATEWAY_TIMEOUT_MS_MIN)) {
        return "give 10 to 60000 milliseconds, or 'default'";
    }
    k->has_timeout = true;
    k->timeout_ms = (uint32_t)ms;
    return NULL;
}

/* NULL if the options fit the order and each other. */
static const char *misfit(const struct client_command *k, const struct order *o)
{
    const bool has_rules = k->rules.rules_n > 0 || k->has_all_rights;
    const bool has_role = k->is_gateway || k->is_no_gateway || k->has_deny || k->has_timeout;
    const bool has_password = k->wants_password || k->password_file != NULL;

    if ((has_rules || has_role) && (o->takes & TAKES_RULES) == 0) {
        return "only 'add' and 'grant' take rules, --prefix, --all, --deny, --timeout-ms and "
               "--gateway";
    }
    if ((k->overlap_ms != 0 || k->ends_overlap) &&
        (strcmp(o->name, "rotate") != 0 || k->out != NULL)) {
        return "only 'rotate' takes --overlap and --end-overlap; they are for passwords, so "
               "leave out --out";
    }
    if (k->ends_overlap && (k->overlap_ms != 0 || has_password)) {
        return "--end-overlap only ends the former password; leave out the other options";
    }
    if (has_password && (o->takes & TAKES_PASSWORD) == 0) {
        return "only 'add', 'grant' and 'rotate' take a password";
    }
    if (k->out != NULL && (o->takes & TAKES_OUT) == 0) {
        return "only 'add' and 'rotate' take --out";
    }
    if (k->force && (o->takes & TAKES_FORCE) == 0) {
        return "only 'grant', 'rotate' and 'revoke' take --force";
    }
    if ((k->rules.rules_n > 0 && k->has_all_rights) || (k->is_gateway && k->is_no_gateway) ||
        (k->wants_password && k->password_file != NULL)) {
        return "give only one of --all and rules, of --gateway and --no-gateway, and of --password "
               "and --password-file";
    }
    if (strcmp(o->name, "grant") == 0 && !has_rules && !has_role && !has_password) {
        return "say what to grant: --prefix PREFIX, rules, --all, --deny, --timeout-ms, "
               "--password or --gateway";
    }
    return NULL;
}

static int read_operands(struct client_command *k, const struct order *o, char **words, int n)
{
    const bool takes_no_name = (o->takes & TAKES_NO_NAME) != 0;
    const char *wrong;

    if ((n == 0) != takes_no_name || (n > 1 && (o->takes & TAKES_RULES) == 0)) {
        return cli_fail(k->cli, CLI_USAGE, "USAGE", "'client %s' takes %s", o->name,
                        takes_no_name ? "no name" : "one name");
    }
    if (n > 0 && !identity_is_name(words[0])) {
        return cli_fail(k->cli, CLI_USAGE, "USAGE",
                        "'%.80s' is no name of a client: " IDENTITY_NAME_RULE, words[0]);
    }
    for (int i = 1; i < n; i++) {
        /* The word is not repeated if it may be a password. */
        if (k->wants_password && strchr(words[i], ':') == NULL) {
            return cli_fail(k->cli, CLI_USAGE, "USAGE",
                            "--password takes no value but makes one up; to choose your own, use "
                            "--password-file");
        }
        wrong = add_rule(&k->rules, words[i]);
        if (wrong != NULL) {
            return cli_fail(k->cli, CLI_USAGE, "USAGE", "'%.80s': %s", words[i], wrong);
        }
    }
    k->order = o->name;
    k->name = n == 0 ? "owner" : words[0];
    wrong = misfit(k, o);
    return wrong == NULL ? check_deny(k) : cli_fail(k->cli, CLI_USAGE, "USAGE", "%s", wrong);
}

int cmd_client(struct cli *c, int argc, char **argv)
{
    struct client_command k = {.cli = c};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = CALL_OPTION("prefix", "PREFIX", take_prefix, &k.rules,
                                      "allow reading, writing and listing the keys with this "
                                      "prefix; may be repeated"),
        FLAG_OPTION("all", &k.has_all_rights, "allow everything on all keys"),
        CALL_OPTION("deny", "LIST", take_deny, &k,
                    "Redis commands that the client may not run, such as flushall,@admin; or "
                    "'none'"),
        CALL_OPTION("timeout-ms", "MS", take_timeout, &k,
                    "how long the client's Redis commands wait for unreachable replicas before "
                    "they fail; or 'default'"),
        FLAG_OPTION("password", &k.wants_password, "generate a Redis password, and print it"),
        TEXT_OPTION("password-file", "FILE", &k.password_file,
                    "take the password from this file; '-' is standard input"),
        {"overlap", "TIME", "rotate only the password, and accept the old one for TIME", OPTION_MS,
         &k.overlap_ms, 1000, UINT64_C(366) * 86400000, NULL},
        FLAG_OPTION("end-overlap", &k.ends_overlap, "stop accepting the former password now"),
        OUTPUT_OPTION("out", &k.out,
                      "write the client's client.yaml to FILE, with key and certificate beside it, "
                      "instead of printing an invite"),
        FLAG_OPTION("client-only", &(bool){},
                    "has no effect: no server can use any new certificate"),
        FLAG_OPTION("gateway", &k.is_gateway,
                    "let a gateway that runs as this client act for the other clients"),
        FLAG_OPTION("no-gateway", &k.is_no_gateway, "undo --gateway"),
        FLAG_OPTION("force", &k.force, "accept a name of which the CAS has no record"),
        {0},
    };
    const struct order *o = orders, *end = orders + countof(orders);
    int rest, code;

    owner_options(&k.owner, specs);
    if (!cli_parse(c, &(struct cli_line){"client", specs, 1, INT_MAX}, argc, argv, &rest, &code)) {
        return code;
    }
    while (o < end && strcmp(o->name, argv[rest]) != 0) {
        o++;
    }
    if (o == end) {
        return cli_fail(
            c, CLI_USAGE, "USAGE",
            "'%.32s' is none of add, list, show, grant, rotate, revoke, pause and resume",
            argv[rest]);
    }
    code = read_operands(&k, o, argv + rest + 1, argc - rest - 1);
    code = code == CLI_OK ? owner_open(c, &k.owner, &k.cas) : code;
    code = code == CLI_OK ? o->run(&k) : code;
    cas_link_close(&k.cas);
    return code;
}
