// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/cas_trust.h"

#include "admin/accept.h"
#include "admin/role_rules.h"
#include "cli/attest/cmd_attest.h"
#include "common/hex.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

enum { POLICY_MAX = 1024, HEX_MAX = 96 };

/* Digits of either case; what sha256sum prints behind them, and ends of lines, go away. Returns how
 * many there are, 0 if there is anything else. */
static size_t take_hex(const char *text, char to[static HEX_MAX + 1])
{
    size_t n = hex_span(text, HEX_ANY);

    if (n > HEX_MAX || (text[n] != '\0' && !isspace((unsigned char)text[n]))) {
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        to[i] = (char)tolower((unsigned char)text[i]);
    }
    to[n] = '\0';
    return n;
}

/* A policy of one measurement, for every kind of evidence whose measurements are so long. */
static int pin_measurement(const struct cli *c, const struct cas_trust *t, struct attest_policy *to)
{
    struct explain why = {{0}};
    char text[POLICY_MAX], hex[HEX_MAX + 1];
    size_t n = take_hex(t->measurement, hex);

    if (n == 64) {
        (void)snprintf(text, sizeof(text), "version: 2\nsgx:\n  mrenclave: [%s]\n%s%s%s", hex,
                       t->software == NULL ? "" : "software:\n  mrenclave: [",
                       t->software == NULL ? "" : hex, t->software == NULL ? "" : "]\n");
    } else if (n == 96) {
        (void)snprintf(text, sizeof(text),
                       "version: 2\nsnp:\n  measurement: [%s]\ntdx:\n  mrtd: [%s]\n", hex, hex);
    } else {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "--measurement: found '%s', permitted are 64 hex digits (SGX, "
                        "software) or 96 (SEV-SNP, TDX); see avocado measure",
                        t->measurement);
    }
    if (attest_policy_parse(text, strlen(text), to, &why) != OK) {
        return cli_fail(c, CLI_USAGE, "POLICY", "%s", why.text);
    }
    return CLI_OK;
}

/* The file may be that of `avocado guests`, with lines for several roles. */
static enum err read_rules(const char *path, struct attest_policy *to, struct explain *why)
{
    struct accepted file = {0};
    char *selected = NULL;
    enum err err = accept_read("--policy", path, "cas", &file, why);

    err = err == OK ? role_rules_select(file.rules, "cas", &selected, to, why) : err;
    free(selected);
    free(file.rules);
    return err;
}

int cas_trust_read_root(const struct cli *c, const char *path, struct cas_proof *to)
{
    struct attest_files files = {0};
    struct explain why = {{0}};
    struct bytes root = {0};
    int code = CLI_OK;

    if (path == NULL) {
        return CLI_OK;
    }
    if (attest_files_evidence(path, &files, &root, &why) != OK) {
        code = cli_fail(c, CLI_USAGE, "IO", "%s", why.text);
    } else if (attest_roots_add(&to->software_roots, root) != OK) {
        code = cli_fail(c, CLI_USAGE, "MALFORMED", "%s: no certificate", path);
    }
    attest_files_free(&files);
    return code;
}

int cas_trust_read(const struct cli *c, const struct cas_trust *t, struct cas_proof *to)
{
    struct explain why = {{0}};
    int code = CLI_OK;

    if ((t->measurement == NULL) == (t->policy == NULL)) {
        return cli_fail(c, CLI_USAGE, "USAGE", "give either --measurement or --policy, not both");
    }
    if (t->measurement != NULL) {
        code = pin_measurement(c, t, &to->policy);
    } else if (read_rules(t->policy, &to->policy, &why) != OK) {
        code = cli_fail(c, CLI_USAGE, "POLICY", "%s", why.text);
    }
    return code == CLI_OK ? cas_trust_read_root(c, t->software, to) : code;
}
