// SPDX-License-Identifier: Apache-2.0
/* avocado attest fetch and list: fills, renews and shows a collateral folder. ATT-52 */
#include "cli/attest/cmd_attest.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { THROTTLED_TRIES = 4, WAIT_MAX_S = 120 };

struct fetch {
    const struct cli *cli;
    const struct attest_fetch_wishes *w;
    struct collateral_fetcher fetcher;
    struct attest_roots roots;
    uint64_t now_s;
    json_t *errors;                      /* by the name of the set */
    uint32_t intel_pause_s, amd_pause_s; /* asked for, and not waited out */
    int code;
};

static enum err request_named(const struct fetch *f, struct explain *why)
{
    struct collateral_set set;

    if (!collateral_set_parse(f->w->set, &set) || set.scope == COLLATERAL_CHIP) {
        explain(why,
                "'%s' names no set: permitted are such as sgx/00606a000000-platform, "
                "tdx/00806f050000-processor, snp/Milan-vcek and snp/Genoa-vlek; or give "
                "--evidence",
                f->w->set);
        return ERR_USAGE;
    }
    return collateral_request(f->fetcher.folder.dir, &set, (struct bytes){0}, why);
}

static enum err request_for_evidence(const struct fetch *f, struct attest_files *files,
                                     struct explain *why)
{
    const char *dir = f->fetcher.folder.dir, *path = f->w->of->evidence;
    const struct collateral_found *sets = &files->sets;
    struct attest_input in = {0};

    TRY(attest_files_evidence(path, files, &in.evidence, why));
    if (attest_kind_guess(in.evidence, &in.kind) == OK) {
        collateral_find(dir, &in, &files->sets);
    }
    if (sets->shared.scope == COLLATERAL_NONE && sets->chip.scope == COLLATERAL_NONE) {
        explain(why,
                "%s is no quote with a PCK certificate, and no report that names its chip or "
                "product; see 'avocado attest show', or name the set",
                path);
        return ERR_USAGE;
    }
    if (sets->chip.scope != COLLATERAL_NONE) {
        TRY(collateral_request(dir, &sets->chip, in.evidence, why));
    }
    return sets->shared.scope == COLLATERAL_NONE
               ? OK
               : collateral_request(dir, &sets->shared, in.evidence, why);
}

static enum err prepare(struct fetch *f, struct explain *why)
{
    const struct attest_fetch_wishes *w = f->w;
    const struct vendor_http_options http = {.ca_file = w->sources.vendor_ca,
                                             .timeout_ms = (uint32_t)f->cli->timeout_ms};
    struct attest_files files = {0};
    enum err err;

    if (w->of->collateral == NULL || w->of->collateral[0] == '\0') {
        explain(why, "name the folder with --collateral DIR");
        return ERR_USAGE;
    }
    if (w->of->roots != NULL) {
        TRY(attest_files_roots(w->of->roots, &f->roots, why));
        f->fetcher.folder.roots = &f->roots;
    }
    if (w->only_lists) {
        return OK;
    }
    if (w->sources.pcs == NULL && w->sources.kds == NULL) {
        explain(why, "name the vendor's service with --pcs URL or --kds URL; no address is built "
                     "in, avocado-attest(1) has them");
        return ERR_USAGE;
    }
    TRY(collateral_sources_check(&w->sources, why));
    TRY(vendor_http_open(&http, &f->fetcher.http, why));
    if (w->set != NULL) {
        TRY(request_named(f, why));
    }
    err = w->of->evidence == NULL ? OK : request_for_evidence(f, &files, why);
    attest_files_free(&files);
    return err;
}

static enum err fetch_set(struct fetch *f, const struct collateral_set *set, struct explain *why)
{
    uint32_t *pause_s = set->kind == ATTEST_SNP ? &f->amd_pause_s : &f->intel_pause_s;

    if (collateral_source(&f->w->sources, set->kind) == NULL) {
        explain(why, "fetching it needs %s", set->kind == ATTEST_SNP ? "--kds" : "--pcs");
        return ERR_USAGE;
    }
    for (unsigned i = 0; i < THROTTLED_TRIES && *pause_s <= WAIT_MAX_S; i++) {
        enum err err;

        if (*pause_s > 0) {
            cli_error("waiting %u s, as the service asks", *pause_s);
            (void)sleep(*pause_s);
        }
        f->now_s = f->w->of->at == NULL ? (uint64_t)time(NULL) : f->now_s;
        err = collateral_fetch(&f->fetcher, set, f->now_s, why);
        if (f->fetcher.early_trouble.text[0] != '\0') {
            cli_error(
                "warning: no early statements for %s, so a demotion will not be announced: %s",
                set->name, f->fetcher.early_trouble.text);
        }
        *pause_s = f->fetcher.retry_after_s;
        if (*pause_s == 0) {
            return err;
        }
    }
    explain(why, "the service is busy; try again in %u s", *pause_s);
    return ERR_UNAVAILABLE;
}

static void fetch_all(struct fetch *f)
{
    struct collateral_set *sets;
    size_t n = collateral_list(f->fetcher.folder.dir, &sets);

    for (size_t i = 0; i < n; i++) {
        struct collateral_dates dates;
        struct explain why;
        enum err err = collateral_inspect(&f->fetcher.folder, &sets[i], &dates, NULL);

        if (err == OK && collateral_is_settled(&sets[i], &dates, f->now_s)) {
            continue;
        }
        if (isatty(STDERR_FILENO)) {
            cli_error("fetching %.26s (%zu of %zu)", sets[i].name, i + 1, n);
        }
        err = fetch_set(f, &sets[i], &why);
        if (err != OK) {
            (void)json_object_set_new(f->errors, sets[i].name, json_string(why.text));
            f->code = err == ERR_AUTH || f->code == CLI_REFUSED ? CLI_REFUSED : CLI_UNAVAILABLE;
        }
    }
    free(sets);
}

/* Prints the set's line, unless JSON is asked for, and returns it as an object. */
static json_t *show_set(struct fetch *f, const struct collateral_set *set)
{
    const char *error = json_string_value(json_object_get(f->errors, set->name));
    struct collateral_dates d;
    struct explain flaw;
    bool is_whole = collateral_inspect(&f->fetcher.folder, set, &d, &flaw) == OK;
    bool holds = is_whole && d.until_s >= f->now_s;
    json_int_t days = holds ? (json_int_t)((d.until_s - f->now_s) / COLLATERAL_DAY_S) : 0;
    const char *state = !is_whole ? "missing" : holds ? "valid" : "expired";
    char text[32];
    const char *until = is_whole ? attest_time_format(d.until_s, text) : NULL;

    error = error == NULL && !is_whole ? flaw.text : error;
    f->code = f->code == CLI_OK && !holds ? CLI_UNAVAILABLE : f->code;
    if (!f->cli->json) {
        cli_print("%-8s %-11.10s %5lld  %s\n", state, is_whole ? until : "-", (long long)days,
                  set->name);
        if (error != NULL) {
            (void)fflush(stdout);
            cli_error("%.26s: %s", set->name, error);
        }
    }
    return json_pack("{s:s,s:s,s:s*,s:I,s:I,s:s*}", "name", set->name, "state", state,
                     "valid_until", until, "days_left", days, "tcb_evaluation",
                     (json_int_t)d.evaluation, "error", error);
}

static int show_all(struct fetch *f)
{
    struct collateral_set *sets;
    size_t n = collateral_list(f->fetcher.folder.dir, &sets);
    json_t *rows;

    if (n == 0) {
        return cli_fail(
            f->cli, CLI_USAGE, "USAGE",
            "no set of collateral is found in %s; 'avocado attest fetch --evidence FILE' "
            "adds those of a machine",
            f->fetcher.folder.dir);
    }
    if (!f->cli->json) {
        cli_print("%-8s %-11s %5s  %s\n", "STATE", "UNTIL", "DAYS", "SET");
    }
    rows = json_array();
    for (size_t i = 0; i < n; i++) {
        (void)json_array_append_new(rows, show_set(f, &sets[i]));
    }
    if (f->cli->json) {
        const char *failure = f->code == CLI_REFUSED ? "REFUSED" : "UNAVAILABLE";

        cli_json_print(
            json_pack("{s:s,s:O}", "status", f->code == CLI_OK ? "OK" : failure, "sets", rows));
    }
    json_decref(rows);
    free(sets);
    return f->code;
}

int attest_fetch(const struct cli *c, const struct attest_fetch_wishes *w)
{
    struct fetch f = {
        .cli = c, .w = w, .fetcher = {.folder = {.dir = w->of->collateral}, .sources = w->sources}};
    struct explain why = {{0}};
    int code = attest_options_time(c, w->of, &f.now_s);
    enum err err = code == CLI_OK ? prepare(&f, &why) : OK;

    if (err != OK) {
        code = cli_fail(c, err == ERR_UNAVAILABLE ? CLI_UNAVAILABLE : CLI_USAGE, err_name(err),
                        "%s", why.text);
    }
    if (code == CLI_OK) {
        f.errors = json_object();
        if (!w->only_lists) {
            fetch_all(&f);
        }
        code = show_all(&f);
    }
    json_decref(f.errors);
    vendor_http_close(f.fetcher.http);
    return code;
}
