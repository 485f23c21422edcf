// SPDX-License-Identifier: Apache-2.0
/* avocado attest: explains and verifies evidence, fetches collateral.
 * docs/reference/man/avocado-attest.1 */
#include "cli/attest/cmd_attest.h"

#include "cli/attest/attest_explain.h"
#include "cli/commands.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct wishes {
    struct attest_options of;
    struct collateral_sources sources;
    const char *policy, *report_data, *role, *socket;
    uint64_t days;
    bool renew;
};

enum { DAYS_DEFAULT = 3650, DAYS_MAX = 36500 };

/* Too large for a stack. */
struct work {
    struct attest_files files;
    struct attest_input in;
    struct attest_policy policy;
    struct attest_verdict verdict;
};

/* Certificates hold what whoever made them wrote there. */
static void tell(const struct cli *c, const char *text)
{
    cli_write(text, strlen(text), c->json ? ESCAPE_JSON : ESCAPE_TEXT);
    (void)fputs(c->json ? "\n" : "", stdout);
}

static int show(const struct cli *c, const char *path)
{
    struct attest_files files = {0};
    struct bytes evidence = {0};
    struct explain why = {{0}};
    char *text = NULL;
    int code = CLI_OK;

    if (attest_files_evidence(path, &files, &evidence, &why) != OK) {
        code = cli_fail(c, CLI_USAGE, "IO", "%s", why.text);
    } else if (attest_explain_evidence(evidence, c->json ? ATTEST_FORM_JSON : ATTEST_FORM_TEXT,
                                       &text, &why) != OK) {
        code = cli_fail(c, CLI_USAGE, "MALFORMED", "%s: %s", path, why.text);
    } else {
        tell(c, text);
    }
    free(text);
    attest_files_free(&files);
    return code;
}

int attest_options_time(const struct cli *c, const struct attest_options *o, uint64_t *ret_s)
{
    if (o->at == NULL) {
        *ret_s = (uint64_t)time(NULL);
    } else if (attest_files_time(o->at, ret_s) != OK) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--at: found '%s', permitted is a time such as 2026-03-01T12:00:00Z",
                        o->at);
    }
    return CLI_OK;
}

int attest_options_load(const struct cli *c, const struct attest_options *o,
                        struct attest_files *files, struct attest_input *to)
{
    struct explain why = {{0}};
    enum err err = OK;

    if (!attest_kind_parse(o->kind, &to->kind)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--kind: found '%s', permitted are sgx, tdx, snp and software", o->kind);
    }
    if (to->kind != ATTEST_SOFTWARE) {
        attest_roots_vendor(to->kind, &to->roots);
    } else if (to->roots.n == 0 && o->roots == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "software evidence has no vendor: give the deployment's root with --roots");
    }
    if (attest_options_time(c, o, &to->now_s) != CLI_OK) {
        return CLI_USAGE;
    }
    if (o->roots != NULL) {
        err = attest_files_roots(o->roots, &to->roots, &why);
    }
    if (err == OK) {
        err = attest_files_collateral(o->collateral, files, &to->collateral, &why);
    }
    if (err == OK) {
        err = attest_files_evidence(o->evidence, files, &to->evidence, &why);
    }
    if (err == OK) {
        collateral_find(o->collateral, to, &files->sets);
        to->collateral = files->sets.preferred;
    }
    return err == OK ? CLI_OK : cli_fail(c, CLI_USAGE, err_name(err), "%s", why.text);
}

static int verify(const struct cli *c, const struct wishes *w, struct work *work)
{
    struct explain why = {{0}};
    char *text = NULL;
    int code;

    if (w->of.kind == NULL || w->of.evidence == NULL || w->of.collateral == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "attest verify needs --kind, --evidence and --collateral");
    }
    code = attest_options_load(c, &w->of, &work->files, &work->in);
    if (code != CLI_OK) {
        return code;
    }
    if (w->policy != NULL) {
        enum err err = attest_files_policy(w->policy, &work->files, &work->policy, &why);

        if (err != OK) {
            return cli_fail(c, CLI_USAGE, err_name(err), "%s", why.text);
        }
        work->in.policy = &work->policy;
    }
    collateral_verify(&work->files.sets, &work->in, &work->verdict);
    text = attest_explain_verdict(&work->verdict, c->json ? ATTEST_FORM_JSON : ATTEST_FORM_TEXT);
    if (text == NULL) {
        return cli_fail(c, CLI_UNAVAILABLE, "IO", "out of memory");
    }
    tell(c, text);
    free(text);
    return work->verdict.accepted ? CLI_OK : CLI_REFUSED;
}

static int verify_in_heap(const struct cli *c, const struct wishes *w)
{
    struct work *work = calloc(1, sizeof(*work));
    int code;

    if (work == NULL) {
        return cli_fail(c, CLI_UNAVAILABLE, "IO", "out of memory");
    }
    code = verify(c, w, work);
    attest_files_free(&work->files);
    free(work);
    return code;
}

static int found(const struct cli *c, const struct wishes *w, const char *dir)
{
    struct attest_found_wishes wishes = {.days = (uint32_t)w->days, .renew = w->renew};
    struct explain why = {{0}};
    bool renewed = false;
    enum err err = attest_found(dir, &wishes, &renewed, &why);

    if (err != OK) {
        return cli_fail(c, err == ERR_POLICY ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                        why.text);
    }
    if (c->json) {
        json_t *object = json_pack("{s:s,s:b}", "status", "OK", "renewed", renewed);

        cli_json_bytes(object, "dir", dir, strlen(dir));
        cli_json_print(object);
        return CLI_OK;
    }
    (void)printf("%s for software evidence in %s: proves no hardware\n",
                 renewed ? "a new platform under the same root" : "a root and a platform", dir);
    (void)printf("  processes make evidence with  --evidence software:%s/platform\n", dir);
    (void)printf("  verifiers trust               --roots %s/root\n", dir);
    return CLI_OK;
}

/* Options of `verify` alone. */
static bool has_verify_options(const struct wishes *w)
{
    return w->of.kind != NULL || w->of.evidence != NULL || w->of.collateral != NULL ||
           w->of.roots != NULL || w->policy != NULL || w->of.at != NULL;
}

static int dispatch(const struct cli *c, const struct wishes *w, int n, char **words)
{
    const struct collateral_sources *s = &w->sources;

    if (w->report_data != NULL && strcmp(words[0], "make") != 0) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "only 'avocado attest make' takes --report-data; a policy has report_data");
    }
    if ((w->role != NULL || w->socket != NULL) && strcmp(words[0], "serve") != 0) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "only 'avocado attest serve' takes --role and --socket");
    }
    if (strcmp(words[0], "fetch") == 0 && w->policy == NULL) {
        return attest_fetch(
            c, &(struct attest_fetch_wishes){&w->of, *s, n == 2 ? words[1] : NULL, false});
    }
    if (s->pcs != NULL || s->kds != NULL || s->pcs_root_crl != NULL || s->tcb_update != NULL ||
        s->vendor_ca != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "only 'avocado attest fetch' asks a vendor, and it takes no --policy");
    }
    if (strcmp(words[0], "list") == 0 && n == 1 && w->of.evidence == NULL) {
        return attest_fetch(c, &(struct attest_fetch_wishes){.of = &w->of, .only_lists = true});
    }
    if (strcmp(words[0], "show") == 0 && n == 2) {
        if (has_verify_options(w)) {
            return cli_fail(c, CLI_USAGE, "USAGE", "attest show takes a file and no option");
        }
        return show(c, words[1]);
    }
    if (strcmp(words[0], "verify") == 0 && n == 1) {
        return verify_in_heap(c, w);
    }
    if (strcmp(words[0], "make") == 0 && n == 2 && w->policy == NULL) {
        return attest_make(c, words[1], &w->of, w->report_data);
    }
    if (strcmp(words[0], "serve") == 0 && n == 2 && !has_verify_options(w)) {
        return attest_serve(c, &(struct attest_agent){words[1], w->role, w->socket});
    }
    if (strcmp(words[0], "found") == 0 && n == 2) {
        if (has_verify_options(w)) {
            return cli_fail(c, CLI_USAGE, "USAGE",
                            "attest found takes a folder, --days and --renew");
        }
        return found(c, w, words[1]);
    }
    return cli_fail(c, CLI_USAGE, "USAGE",
                    "usage: avocado attest show FILE | avocado attest found DIR [--days N] "
                    "[--renew] | avocado attest verify --kind KIND "
                    "--evidence FILE --collateral DIR [--roots DIR] [--policy FILE] [--at TIME] |"
                    " avocado attest fetch [SET] --collateral DIR [--evidence FILE] --pcs URL "
                    "--kds URL | avocado attest list --collateral DIR | avocado attest make SOURCE "
                    "--evidence FILE --collateral DIR [--report-data HEX] | "
                    "avocado attest serve SOURCE --role ROLE --socket PATH");
}

int cmd_attest(struct cli *c, int argc, char **argv)
{
    struct wishes w = {.days = DAYS_DEFAULT};
    const struct option_spec specs[] = {
        TEXT_OPTION("kind", "KIND", &w.of.kind, "sgx, tdx, snp or software"),
        TEXT_OPTION("evidence", "FILE", &w.of.evidence, "the quote or report"),
        TEXT_OPTION("collateral", "DIR", &w.of.collateral,
                    "folder with certificates, lists and statements"),
        TEXT_OPTION("roots", "DIR", &w.of.roots,
                    "trust these root certificates instead of the vendors'"),
        TEXT_OPTION("policy", "FILE", &w.policy, "also check TCB status, debugging, measurements"),
        TEXT_OPTION("at", "TIME", &w.of.at,
                    "verify at this time, as 2026-03-01T12:00:00Z (default: now)"),
        TEXT_OPTION("report-data", "HEX", &w.report_data,
                    "make: 64 bytes to sign (default: zeros)"),
        TEXT_OPTION("role", "ROLE", &w.role, "serve: the only role for which its evidence counts"),
        TEXT_OPTION("socket", "PATH", &w.socket, "serve: where that role asks for evidence"),
        TEXT_OPTION("pcs", "URL", &w.sources.pcs, "fetch: Intel's PCS, or a PCCS"),
        TEXT_OPTION("pcs-root-crl", "URL", &w.sources.pcs_root_crl,
                    "fetch: revocation list of Intel's root; a PCCS serves it itself"),
        TEXT_OPTION("tcb-update", "WHICH", &w.sources.tcb_update,
                    "fetch: Intel's standard (default) or early statements"),
        TEXT_OPTION("kds", "URL", &w.sources.kds, "fetch: AMD's KDS"),
        TEXT_OPTION("vendor-ca", "FILE", &w.sources.vendor_ca,
                    "fetch: CA of those servers, instead of the system's"),
        {"days", "N", "found: validity of certificates and collateral (default 3650)",
         OPTION_NUMBER, &w.days, 1, DAYS_MAX, NULL},
        FLAG_OPTION("renew", &w.renew, "found: recreate everything except the root"),
        {0},
    };
    int rest, code;

    if (!cli_parse(c, &(struct cli_line){"attest", specs, 1, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    return dispatch(c, &w, argc - rest, argv + rest);
}
