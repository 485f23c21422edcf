// SPDX-License-Identifier: Apache-2.0
/* avocado attest make: records this machine's evidence, to be judged offline. */
#include "cli/attest/cmd_attest.h"

#include "common/hex.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/evidence/evidence_internal.h"

#include <errno.h>
#include <stdio.h>

static bool write_collateral(const char *dir, struct evidence *e)
{
    char path[PATH_MAX];
    bool good = mkdir_flushed(AT_FDCWD, dir, 0755) || errno == EEXIST;

    for (size_t i = 0, at; good && i < EVIDENCE_FILES_N; i++) {
        const struct bytes *file = evidence_slot(&e->collateral, evidence_file_name(i), &at);

        if (snprintf(path, sizeof(path), "%s/%s", dir, evidence_file_name(i)) >= PATH_MAX) {
            errno = ENAMETOOLONG;
            return false;
        }
        good = file->n == 0 || replace_file(AT_FDCWD, path, 0644, file->p, file->n);
    }
    return good;
}

static int record(const struct cli *c, const struct attest_options *o, struct evidence *e)
{
    if (output_file_holds_key(o->evidence)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "--evidence %s: " OUTPUT_FILE_REFUSAL, o->evidence);
    }
    if (!replace_file(AT_FDCWD, o->evidence, 0644, e->p, e->n)) {
        return cli_fail(c, CLI_USAGE, "IO", "%s: %s", o->evidence, strerror(errno));
    }
    if (!write_collateral(o->collateral, e)) {
        return cli_fail(c, CLI_USAGE, "IO", "%s: %s", o->collateral, strerror(errno));
    }
    if (c->json) {
        cli_json_print(json_pack("{s:s,s:s}", "status", "OK", "kind", attest_kind_name(e->kind)));
    } else {
        cli_print("%s evidence is in %s, and the collateral that came with it in %s\n",
                  attest_kind_name(e->kind), o->evidence, o->collateral);
    }
    return CLI_OK;
}

int attest_make(const struct cli *c, const char *source, const struct attest_options *o,
                const char *report_data)
{
    uint8_t data[EVIDENCE_REPORT_DATA_LEN] = {0};
    struct evidence_source from;
    struct evidence e = {0};
    struct explain why = {{0}};
    enum err err;
    int code;

    if (o->evidence == NULL || o->collateral == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "attest make needs --evidence and --collateral");
    }
    if (report_data != NULL &&
        !hex_decode(report_data, strlen(report_data), HEX_ANY, data, sizeof(data))) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--report-data: found '%s', permitted are 128 hex digits", report_data);
    }
    err = evidence_source_parse(source, &from, &why);
    err = err == OK ? evidence_make(&from, data, &e, &why) : err;
    if (err != OK) {
        return cli_fail(c, err == ERR_UNAVAILABLE || err == ERR_BUSY ? CLI_UNAVAILABLE : CLI_USAGE,
                        err_name(err), "%s", why.text);
    }
    code = record(c, o, &e);
    evidence_free(&e);
    return code;
}
