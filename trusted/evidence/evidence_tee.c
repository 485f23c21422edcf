// SPDX-License-Identifier: Apache-2.0
/* Asks the TEE of a source for its evidence, and checks what it has bound (EVD-3). */
#include "trusted/evidence/evidence_internal.h"

#include "common/check.h"

/* EVD-3: if the source returns old evidence, or another process's, say so here, where the cause can
 * be named. A remote verifier could only refuse it. */
static enum err check_report_data(const struct evidence_source *s, const struct evidence *e,
                                  struct bytes wanted, struct explain *why)
{
    struct bytes found;

    if (attest_report_data(s->kind, evidence_bytes(e), &found) != OK) {
        explain(why, "%s gave no %s evidence that we know; is it the right source?", s->path,
                attest_kind_name(s->kind));
        return ERR_MALFORMED;
    }
    if (!bytes_equal(found, wanted)) {
        explain(why,
                "%s gave evidence over other report data than asked for; does another process "
                "use the same entry?",
                s->path);
        return ERR_BUSY;
    }
    return OK;
}

enum err evidence_of_tee(const struct evidence_source *s, struct bytes report_data,
                         struct evidence *ret, struct explain *why)
{
    switch (s->kind) {
    case ATTEST_SGX:
        TRY(evidence_gramine(s, report_data, ret, why));
        break;
    case ATTEST_TDX:
    case ATTEST_SNP:
        TRY(evidence_tsm(s, report_data, ret, why));
        break;
    case ATTEST_SOFTWARE:
        TRY(evidence_software(s, report_data, ret, why));
        break;
    case ATTEST_KINDS_N:
    default:
        CHECK(false);
    }
    return check_report_data(s, ret, report_data, why);
}
