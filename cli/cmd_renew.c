// SPDX-License-Identifier: Apache-2.0
/*
 * avocado renew: a new key and certificate for who client.yaml says we are, before the present one
 * ends. Clients that run go over to them by themselves (CLI-17).
 */
#include "admin/cas_link.h"
#include "cli/commands.h"
#include "client/identity/renew.h"
#include "os/replace.h"
#include "trusted/attest/attest.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { NODE_MS = 1000, WHY_MAX = 256 };

struct renew {
    struct cli *cli;
    const char *yaml;
    bool is_auto;
    struct profile profile;
    struct cas_link owner; /* without a key unless the owner's lies beside client.yaml */
};

/* Nodes know where their CAS is. True: they refuse this client. */
static bool ask_nodes(const struct renew *r, char to[static PROFILE_CAS_MAX],
                      char why[static WHY_MAX])
{
    struct avo_client *client = NULL;
    enum avo_status status = avo_open(r->yaml, NULL, &client, why, WHY_MAX);
    char *text = NULL;

    to[0] = '\0';
    if (status != AVO_OK) {
        return status == AVO_REFUSED;
    }
    for (size_t i = 0; i < avo_nodes(client) && to[0] == '\0'; i++) {
        if (avo_node_report(client, i, NODE_MS, &text, why, WHY_MAX) == AVO_OK) {
            json_t *report = json_loads(text, 0, NULL);
            const char *cas = json_string_value(json_object_get(report, "cas"));

            (void)snprintf(to, PROFILE_CAS_MAX, "%s", cas == NULL ? "" : cas);
            json_decref(report);
            free(text);
        }
    }
    avo_close(client);
    return false;
}

/* In the folder of a cluster of ours its owner's key certifies everybody, also after the end. */
static enum err open_as_owner(struct renew *r, struct explain *why)
{
    const char *slash = strrchr(r->yaml, '/');
    char dir[PATH_MAX];
    enum err err = OK;
    int fd;

    (void)snprintf(dir, sizeof(dir), "%.*s", slash == NULL ? 1 : (int)(slash - r->yaml + 1),
                   slash == NULL ? "." : r->yaml);
    fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return OK;
    }
    if (faccessat(fd, "owner.key", R_OK, 0) == 0) {
        err = cas_link_open(fd, &r->owner, why);
    }
    if (err == ERR_IO) {
        cli_error("warning: renewing without the owner's key: %s", why->text);
    }
    (void)close(fd);
    return err == ERR_AUTH ? err : OK;
}

/* CLI-21: client.yaml gets the address as a comment, in the place of a former one. A file that a
 * tool has made JSON of would be none with a comment. */
static enum err name_cas(const struct renew *r, struct explain *why)
{
    char path[PATH_MAX], *text = NULL, *next = NULL;
    const char *former;
    struct stat st;
    size_t n = 0;
    int next_n;
    bool good;

    TRY(profile_keep_cas(r->profile.cert_file, r->profile.cas, why));
    TRY(profile_read_text(r->yaml, &text, &n, why));
    former = profile_cas_comment(text);
    next_n = former != NULL   ? asprintf(&next, "%.*s%s%s", (int)(former - text), text,
                                         r->profile.cas, former + strcspn(former, " \t\r\n"))
             : text[0] != '{' ? asprintf(&next, "%s\n#@1 cas: %s\n", text, r->profile.cas)
                              : asprintf(&next, "%s", text);
    good = next_n > 0 && realpath(r->yaml, path) != NULL && stat(path, &st) == 0 &&
           replace_file(AT_FDCWD, path, (st.st_mode & 0777) | REPLACE_EXACT_MODE, next,
                        (size_t)next_n);
    explain(why, "the certificate is renewed, but %s cannot be written: %s", r->yaml,
            strerror(errno));
    file_free(text, n);
    free(next_n > 0 ? next : NULL);
    return good ? OK : ERR_IO;
}

static int report(const struct renew *r)
{
    struct renew_dates d = renew_dates_of(&r->profile);
    char until[32];

    if (r->cli->json) {
        cli_json_print(
            json_pack("{s:s,s:I}", "status", "OK", "certificate_until", (json_int_t)d.until_s));
    } else {
        cli_print("%s is good until %s; clients that run go over to it by themselves\n",
                  r->profile.cert_file, attest_time_format(d.until_s, until));
        cli_print("%s",
                  r->is_auto ? "clients that are opened from now on renew it by themselves\n" : "");
    }
    return CLI_OK;
}

static int exit_of(enum err err)
{
    if (err == ERR_POLICY || err == ERR_AUTH) {
        return CLI_REFUSED;
    }
    return err == ERR_USAGE || err == ERR_MALFORMED || err == ERR_IO ? CLI_USAGE : CLI_UNAVAILABLE;
}

static int go(struct renew *r, const char *cas)
{
    struct renew_order order = {.timeout_ms = cas_link_wait_ms(CAS_LINK_TIMEOUT)};
    struct explain why = {{0}};
    char silent[WHY_MAX] = "";
    bool is_refused = false;
    enum err err = profile_load(r->yaml, &r->profile, &why);

    if (err != OK) {
        return cli_fail(r->cli, exit_of(err), err_name(err), "%s", why.text);
    }
    if (r->is_auto && r->profile.has_cas_key) {
        return cli_fail(
            r->cli, CLI_USAGE, "USAGE",
            "--auto would have no effect: the key 'cas' of %s counts; edit or remove it", r->yaml);
    }
    if (cas == NULL && open_as_owner(r, &why) != OK) {
        return cli_fail_err(r->cli, ERR_AUTH, why.text);
    }
    if (r->owner.key != NULL) {
        cas = r->owner.address;
        order.owner_key = r->owner.key;
        order.owner_cert = r->owner.cert;
    }
    if (r->is_auto && order.owner_key != NULL) {
        return cli_fail(r->cli, CLI_USAGE, "USAGE",
                        "--auto is for clients outside the cluster's folder; the supervisor of "
                        "'avocado up' renews this one");
    }
    if (cas != NULL) {
        (void)snprintf(r->profile.cas, sizeof(r->profile.cas), "%s", cas);
    } else if (r->profile.cas[0] == '\0') {
        /* Finishing a former call takes no CAS. */
        is_refused = ask_nodes(r, r->profile.cas, silent);
    }
    err = renew_files(&r->profile, &order, &why);
    if ((err == ERR_USAGE || r->is_auto) && r->profile.cas[0] == '\0') {
        return cli_fail(r->cli, is_refused ? CLI_REFUSED : CLI_USAGE,
                        is_refused ? "REFUSED" : "USAGE",
                        "no node says where the CAS is, so say --cas HOST:PORT%s%s",
                        silent[0] == '\0' ? "" : ": ", silent);
    }
    err = err == OK && r->is_auto ? name_cas(r, &why) : err;
    return err == OK ? report(r) : cli_fail(r->cli, exit_of(err), err_name(err), "%s", why.text);
}

int cmd_renew(struct cli *c, int argc, char **argv)
{
    struct renew *r = calloc(1, sizeof(*r));
    char yaml[PATH_MAX + 16];
    const char *cas = NULL, *dir = NULL;
    bool is_auto = false;
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &dir, "renew the client.yaml in this folder"),
        TEXT_OPTION("cas", "HOST:PORT", &cas,
                    "the cluster's CAS (default: as client.yaml or the nodes say)"),
        FLAG_OPTION("auto", &is_auto,
                    "also write the address of the CAS into client.yaml, so that the library "
                    "renews automatically from now on"),
        FLAG_OPTION("client-only", &(bool){},
                    "has no effect: no server can use any new certificate"),
        {0},
    };
    int rest, code;

    if (r == NULL) {
        return cli_fail_status(c, AVO_NO_MEMORY, NULL);
    }
    if (cli_parse(c, &(struct cli_line){"renew", specs, 0, 0}, argc, argv, &rest, &code)) {
        (void)snprintf(yaml, sizeof(yaml), "%s/client.yaml", dir == NULL ? "" : dir);
        r->cli = c;
        r->is_auto = is_auto;
        r->yaml = dir == NULL ? cli_cluster_path(c) : yaml;
        code = dir != NULL && c->cluster != NULL
                   ? cli_fail(c, CLI_USAGE, "USAGE", "give --dir or --cluster, not both")
                   : go(r, cas);
        cas_link_close(&r->owner);
    }
    free(r);
    return code;
}
