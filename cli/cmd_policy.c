// SPDX-License-Identifier: Apache-2.0
/* avocado policy: what the owner of a cluster tells its CAS, and what that has
 * done. */
#include "admin/cas_link.h"
#include "admin/nearest.h"
#include "admin/owner.h"
#include "admin/policy_edit.h"
#include "admin/roster_report.h"
#include "admin/supervisor/found.h"
#include "admin/token.h"
#include "admin/utf.h"
#include "cli/access/client.h"
#include "cli/commands.h"
#include "cli/owner/owner_home.h"
#include "cli/owner/processors.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/cas/policy/cas_amd_fixes.h"
#include "trusted/control/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { POLICY_MAX = 1 << 20 };

struct policy {
    struct cli *cli;
    const char *new_evidence;
    bool is_offline, is_forced;
    uint64_t from; /* the first entry of the audit log that is wanted */
    struct owner owner;
    struct cas_link cas;
};

/* NULL: it was refused or there was no answer, and *ret_code is what to return. */
static json_t *ask(const struct policy *p, const char *method, const char *path, json_t *body,
                   int *ret_code)
{
    const struct cas_link_ask q = {method, path, body, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err = cas_link_call(&p->cas, &q, &answer, &why);

    *ret_code = CLI_OK;
    if (err != OK) {
        *ret_code = cli_fail_err(p->cli, err, why.text);
        return NULL;
    }
    return answer;
}

static int show(const struct policy *p, const char *word)
{
    int code;
    json_t *a = ask(p, "GET", "/v1/policy", NULL, &code);

    (void)word;
    if (a != NULL && p->cli->json) {
        cli_json_print(a);
    } else if (a != NULL) {
        cli_print("%s", field_text(a, "text"));
        json_decref(a);
    }
    return code;
}

/* The CAS has the policy; `avocado up` would miss it in the folder. */
static void keep_copy(const struct policy *p, const uint8_t *text, size_t n)
{
    const char *dir = owner_folder(&p->owner);
    char path[PATH_MAX];

    if (dir != NULL) {
        (void)snprintf(path, sizeof(path), "%s/policy.yaml", dir);
        if (!replace_file(AT_FDCWD, path, 0600, text, n)) {
            cli_error("%s cannot be written: %s", path, strerror(errno));
        }
    }
}

/* ATT-71: rules without `products` admit Milan, which only a cluster that does so already may keep.
 * If the present policy cannot be read, setting the new one reports the cause or warns. */
static bool adds_milan_unnamed(const struct policy *p, const char *text)
{
    const struct cas_link_ask get = {"GET", "/v1/policy", NULL, CAS_LINK_TIMEOUT};
    json_t *present = NULL;
    bool adds;

    if (!policy_admits_milan(text, true) ||
        cas_link_call(&p->cas, &get, &present, &(struct explain){{0}}) != OK) {
        return false;
    }
    adds = !policy_admits_milan(field_text(present, "text"), false);
    json_decref(present);
    return adds;
}

static void print_log_effect(const json_t *answer)
{
    if (field_flag(answer, "gateways_confirmed") &&
        json_array_size(json_object_get(answer, "nodes_behind")) == 0) {
        (void)puts("the nodes reserve the access log's size, and refuse any gateway that does not "
                   "record by this policy");
    } else {
        (void)puts("not every node has confirmed the change of access_log; a gateway that cannot "
                   "reach the CAS may still record by the former policy. See 'avocado status'");
    }
}

static int set(const struct policy *p, const char *path)
{
    struct explain why = {{0}};
    enum slurp_result got;
    uint64_t bad_line;
    bool changes_log;
    uint8_t *text = NULL;
    size_t n = 0;
    json_t *a;
    int code;

    got = slurp_at(AT_FDCWD, path, POLICY_MAX, &text, &n);
    if (got != SLURP_OK) {
        return cli_fail(p->cli, CLI_USAGE, "IO", "%s cannot be read: %s", path,
                        got == SLURP_TOO_BIG ? "it is too large; a policy has at most 480 KiB"
                                             : strerror(errno));
    }
    if (utf_decode(&text, &n, &why) != OK) {
        free(text);
        return cli_fail(p->cli, CLI_USAGE, "MALFORMED", "%s %s", path, why.text);
    }
    bad_line = utf8_bad_line(text, n);
    if (bad_line != 0 || strlen((const char *)text) != n) {
        code = cli_fail(p->cli, CLI_USAGE, "MALFORMED",
                        bad_line == 0 ? "%s is no text: it has zero bytes"
                                      : "%s, line %llu: not UTF-8 but perhaps a code page of "
                                        "Windows; save it as UTF-8",
                        path, (unsigned long long)bad_line);
        free(text);
        return code;
    }
    if (adds_milan_unnamed(p, (const char *)text)) {
        free(text);
        return cli_fail_err(
            p->cli, ERR_POLICY,
            "a section `snp` without `products` would admit Milan, but " CAS_MILAN_RISK
            "; name the processors that you trust, as in products: {Genoa: {}, Turin: {}}");
    }
    a = ask(p, "POST", "/v1/policy",
            json_pack("{s:s,s:s*}", "policy", text, "new_evidence", p->new_evidence), &code);
    if (a == NULL) {
        free(text);
        return code;
    }
    keep_copy(p, text, n);
    policy_warn_of_firmware((const char *)text);
    free(text);
    changes_log = json_object_get(a, "acl") != NULL;
    if (changes_log) {
        client_confirm(&p->cas, "owner", a);
    }
    if (p->cli->json) {
        cli_json_print(a);
        return CLI_OK;
    }
    (void)printf("policy %" PRId64 " is in force\n", field_number(a, "policy"));
    if (changes_log) {
        print_log_effect(a);
    }
    if (field_is(a, "at_restart", "memory")) {
        (void)puts("nodes get more memory when they restart: 'avocado grow' restarts them in turn");
    } else if (field_is(a, "at_restart", "disks")) {
        (void)puts("nodes use their disks as before until they restart: 'avocado restart' restarts "
                   "them in turn; on several machines give it --owner-key FILE in place of --dir");
    }
    roster_print(a, ROSTER_UNFIT, ROSTER_FIRMWARE_EXCUSED);
    json_decref(a);
    return CLI_OK;
}

/* The shell splits the variable, which may hold options, as for git. */
static bool run_editor(char *path)
{
    char sh[] = "sh", option[] = "-c", script[] = "${VISUAL:-${EDITOR:-vi}} \"$0\"";
    char *const words[] = {sh, option, script, path, NULL};
    int status = 1;
    pid_t pid;

    return posix_spawn(&pid, "/bin/sh", NULL, NULL, words, environ) == 0 &&
           waitpid(pid, &status, 0) == pid && status == 0;
}

/* The draft may hold secrets, so it lies beside the owner's key. One that was refused is kept. */
static int edit_draft(const struct policy *p, const char *draft)
{
    const char *dir = owner_folder(&p->owner);
    char path[PATH_MAX];
    uint8_t *text = NULL;
    size_t n = 0;
    int code = CLI_OK;

    if (dir == NULL && token_is_uri(p->owner.files.key)) {
        dir = ".";
    }
    (void)snprintf(path, sizeof(path), dir != NULL ? "%s/policy-%d.yaml" : "%s.policy-%d.yaml",
                   dir != NULL ? dir : p->owner.files.key, (int)getpid());
    if (!replace_file(AT_FDCWD, path, 0600 | REPLACE_NEVER, draft, strlen(draft))) {
        return cli_fail(p->cli, CLI_USAGE, "IO", "%s cannot be written: %s", path, strerror(errno));
    }
    if (!run_editor(path)) {
        code = cli_fail(p->cli, CLI_USAGE, "USAGE", "the editor failed; check $VISUAL and $EDITOR");
    } else if (slurp_at(AT_FDCWD, path, POLICY_MAX, &text, &n) == SLURP_OK &&
               strcmp((const char *)text, draft) == 0) {
        cli_error("nothing was changed");
    } else {
        code = set(p, path);
    }
    if (code == CLI_OK) {
        (void)unlink(path);
    } else {
        cli_error("the draft is kept in %s, for 'avocado policy set'", path);
    }
    free(text);
    return code;
}

static int edit(const struct policy *p, const char *word)
{
    int code;
    json_t *a = ask(p, "GET", "/v1/policy", NULL, &code);
    char *draft = a == NULL ? NULL : policy_edit_next(field_text(a, "text"));

    (void)word;
    if (a != NULL) {
        code = edit_draft(p, draft == NULL ? field_text(a, "text") : draft);
    }
    free(draft);
    json_decref(a);
    return code;
}

/* Takes over the edited text of the present policy. */
static int send_pins(const struct policy *p, char *edited, const json_t *health)
{
    char *next = policy_edit_next(edited);
    int code;
    json_t *a = ask(p, "POST", "/v1/policy",
                    json_pack("{s:s}", "policy", next == nullptr ? edited : next), &code);

    if (a != nullptr && next != nullptr) {
        keep_copy(p, (const uint8_t *)next, strlen(next));
    }
    if (a != nullptr && p->cli->json) {
        (void)json_object_set(a, "pinned", json_object_get(health, "processors"));
        cli_json_print(json_incref(a));
    } else if (a != nullptr) {
        cli_print("policy %" PRId64 " is in force\n", field_number(a, "policy"));
        if (health != nullptr) {
            processors_print(health);
        }
    }
    json_decref(a);
    free(next);
    free(edited);
    return code;
}

/* With an id it approves that processor, and without one it pins those that run. ROS-12 */
static int pin(const struct policy *p, const char *id)
{
    struct explain why = {"out of memory"};
    int code;
    json_t *a = ask(p, "GET", "/v1/policy", nullptr, &code), *health = nullptr;
    char *text = strdup(field_text(a, "text"));
    enum err err = ERR_FULL;

    json_decref(a);
    if (code == CLI_OK && id == nullptr) {
        health = ask(p, "GET", "/v1/health", nullptr, &code);
    }
    if (code == CLI_OK && text != nullptr) {
        err = id == nullptr ? processors_pin(&text, health, &why)
                            : processors_approve(&text, id, &why);
    }
    if (err == OK) {
        code = send_pins(p, text, health);
    } else {
        code = code == CLI_OK ? cli_fail_err(p->cli, err, why.text) : code;
        free(text);
    }
    json_decref(health);
    return code;
}

/* A recovery judges the new CAS by the folder's policy. */
static int approve_offline(const struct policy *p, const char *id)
{
    struct owner_home g = {0};
    struct explain why = {{0}};
    enum err err =
        owner_home_open(&g, p->owner.dir == nullptr ? cli_nearest_dir() : p->owner.dir, &why);

    err = err == OK ? processors_approve(&g.policy_text, id, &why) : err;
    err = err == OK ? owner_policy_store(&g, &why) : err;
    if (err == OK && p->cli->json) {
        cli_json_print(
            json_pack("{s:I,s:b}", "policy", (json_int_t)g.policy->version, "in_force", false));
    } else if (err == OK) {
        cli_print("The folder's policy admits it. After 'avocado recover', repeat this without "
                  "--offline.\n");
    }
    owner_home_close(&g);
    return err == OK ? CLI_OK : cli_fail_err(p->cli, err, why.text);
}

/* A first policy for the installed programs, as `avocado init` writes it. It asks no CAS. */
static int print_new(const struct policy *p, const char *root)
{
    const char *dir = owner_folder(&p->owner);
    struct found_measured measured;
    struct explain why = {{0}};
    struct cluster first;
    char path[PATH_MAX], *text = NULL;
    uint8_t *pem = NULL;
    uint16_t unused;
    size_t n = 0;

    (void)snprintf(path, sizeof(path),
                   root != NULL ? "%s/root/root_ca.pem" : "%s/sw/root/root_ca.pem",
                   root != NULL  ? root
                   : dir != NULL ? dir
                                 : cli_default_dir);
    if (found_measure(false, &measured, &why) != OK ||
        found_describe(&(struct found_wishes){.is_vacant = true}, NULL, &first, &unused, &why) !=
            OK) {
        return cli_fail_err(p->cli, ERR_IO, why.text);
    }
    if (slurp_at(AT_FDCWD, path, POLICY_MAX, &pem, &n) == SLURP_OK) {
        text = found_policy(&first, &measured, (struct bytes){pem, n}, 0, NULL);
    }
    free(pem);
    if (text == NULL) {
        return cli_fail(p->cli, CLI_USAGE, "USAGE",
                        "%s is no root of software evidence; make one with 'avocado attest found "
                        "SW', then say 'avocado policy new SW'",
                        path);
    }
    if (p->cli->json) {
        cli_json_print(json_pack("{s:i,s:s}", "policy", 1, "text", text));
    } else {
        cli_print("# For nodes that you start by hand, put in their addresses and ports.\n%s",
                  text);
    }
    free(text);
    return CLI_OK;
}

static int revoke_client(const struct policy *p, const char *name)
{
    int code;
    json_t *a;

    if (!identity_is_name(name)) {
        return cli_fail(p->cli, CLI_USAGE, "USAGE",
                        "'%.80s' is no name of a client: " IDENTITY_NAME_RULE, name);
    }
    a = ask(p, "POST", "/v1/revoke", json_pack("{s:s,s:b}", "name", name, "versions", true), &code);
    if (a != NULL) {
        client_confirm(&p->cas, name, a);
    }
    if (field_flag(a, "unused") && !p->is_forced) {
        json_decref(a);
        return cli_fail(p->cli, CLI_NOT_FOUND, "NOT_FOUND",
                        "nobody was shut out, because no certificate was ever issued to '%s'; "
                        "check its spelling with 'avocado client list', or add --force if you only "
                        "meant to keep this name from being used",
                        name);
    }
    if (a != NULL && p->cli->json) {
        cli_json_print(a);
    } else if (a != NULL) {
        cli_print("%s is revoked: no certificate is renewed.\n", name);
        client_print_nodes(a);
        client_print_gateways(a);
        json_decref(a);
    }
    return code;
}

/* All of the log, which comes in pieces: the first answer, with the entries of the others behind
 * its own. */
static json_t *whole_log(const struct policy *p, int *ret_code)
{
    json_t *all, *log, *more;
    char path[64];

    (void)snprintf(path, sizeof(path), "/v1/audit?from=%" PRIu64, p->from);
    all = ask(p, "GET", path, NULL, ret_code);
    log = json_object_get(all, "log");
    for (size_t n = 0; all != NULL && json_array_size(log) > n;) {
        json_int_t last;

        n = json_array_size(log);
        last = field_number(json_array_get(log, n - 1), "seq");
        if (last >= field_number(all, "entries")) {
            break;
        }
        (void)snprintf(path, sizeof(path), "/v1/audit?from=%lld", (long long)last + 1);
        more = ask(p, "GET", path, NULL, ret_code);
        if (more == NULL) {
            json_decref(all);
            return NULL;
        }
        (void)json_array_extend(log, json_object_get(more, "log"));
        json_decref(more);
    }
    return all;
}

/* One line for each entry, whatever somebody called himself: no name can look like an entry. */
static void print_entry(const json_t *e)
{
    char *line = NULL;
    int n = asprintf(&line, "%-21s %-10s %-24s %s", field_text(e, "at"), field_text(e, "what"),
                     field_text(e, "who"), field_text(e, "detail"));

    if (json_object_get(e, "after_gap") != NULL) {
        (void)puts("(entries before the next one may have been lost with the CAS)");
    }
    if (n >= 0) {
        escape_write(stdout, line, (size_t)n, ESCAPE_LINE);
        (void)putchar('\n');
        free(line);
    }
}

static int audit(const struct policy *p, const char *word)
{
    int code;
    json_t *a = whole_log(p, &code);
    const json_t *e;
    size_t i;

    (void)word;
    if (a == NULL) {
        return code;
    }
    if (p->cli->json) {
        cli_json_print(a);
        return CLI_OK;
    }
    e = json_array_get(json_object_get(a, "log"), 0);
    if (field_unsigned(e, "seq") > p->from && json_object_get(e, "after_gap") == NULL) {
        (void)printf("(the CAS keeps only the entries from number %" PRId64 " on)\n",
                     field_number(e, "seq"));
    }
    json_array_foreach(json_object_get(a, "log"), i, e)
    {
        print_entry(e);
    }
    (void)printf("%" PRId64 " entries; the head of their chain is %s\n", field_number(a, "entries"),
                 field_text(a, "head"));
    json_decref(a);
    return CLI_OK;
}

static int order(struct policy *p, char **words, int n)
{
    static const struct {
        const char *name;
        int operands;
        int (*run)(const struct policy *p, const char *word);
    } orders[] = {{"show", 0, show},  {"set", 1, set}, {"revoke", 1, revoke_client},
                  {"edit", 0, edit},  {"pin", 0, pin}, {"approve", 1, pin},
                  {"audit", 0, audit}};
    size_t k = 0;
    int code;

    if (p->is_offline) {
        return n == 2 && strcmp(words[0], "approve") == 0
                   ? approve_offline(p, words[1])
                   : cli_fail(p->cli, CLI_USAGE, "USAGE",
                              "only 'policy approve ID' takes --offline");
    }
    if (strcmp(words[0], "new") == 0) {
        return print_new(p, n > 1 ? words[1] : NULL);
    }
    while (k < countof(orders) && strcmp(orders[k].name, words[0]) != 0) {
        k++;
    }
    if (k == countof(orders) || n - 1 != orders[k].operands) {
        return cli_fail(p->cli, CLI_USAGE, "USAGE", "see avocado policy --help");
    }
    code = owner_open(p->cli, &p->owner, &p->cas);
    if (code != CLI_OK) {
        return code;
    }
    code = orders[k].run(p, n > 1 ? words[1] : NULL);
    cas_link_close(&p->cas);
    return code;
}

int cmd_policy(struct cli *c, int argc, char **argv)
{
    struct policy p = {.cli = c, .from = 1};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] =
            TEXT_OPTION("new-evidence", "KINDS", &p.new_evidence,
                        "with set: confirm that the new policy admits these kinds of evidence "
                        "for the first time (sgx, tdx, snp, software)"),
        FLAG_OPTION("offline", &p.is_offline,
                    "with approve: change only the folder's policy, before a recovery"),
        FLAG_OPTION("force", &p.is_forced, "with revoke: accept a name that was never used"),
        {"from", "N", "with audit: begin at entry N", OPTION_NUMBER, &p.from, 1, INT64_MAX, NULL},
        {0},
    };
    int rest, code;

    owner_options(&p.owner, specs);
    if (argc > 1 && strcmp(argv[1], "explain") == 0) { /* it has its own options and no CAS */
        return cmd_policy_explain(c, argc - 1, argv + 1);
    }
    if (!cli_parse(c, &(struct cli_line){"policy", specs, 1, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    return order(&p, argv + rest, argc - rest);
}
