// SPDX-License-Identifier: Apache-2.0
/* The whole evidence of a source: that of its TEE or vTPM, and the collateral. */
#include "trusted/evidence/evidence_internal.h"

enum err evidence_make(const struct evidence_source *s,
                       const uint8_t report_data[static EVIDENCE_REPORT_DATA_LEN],
                       struct evidence *ret, struct explain *why)
{
    struct bytes data = {report_data, EVIDENCE_REPORT_DATA_LEN};
    struct evidence e = {.kind = s->kind};
    enum err err;

    if (s->is_agent) {
        err = evidence_agent(s, data, &e, why);
    } else if (s->vtpm != ATTEST_VTPM_NONE) {
        err = evidence_vtpm(s, data, &e, why);
    } else {
        err = evidence_of_tee(s, data, &e, why);
    }
    if (err == OK && s->collateral != NULL) {
        err = evidence_load_folder(s->collateral, &e, why);
    }
    if (err != OK) {
        evidence_free(&e);
        return err;
    }
    *ret = e;
    return OK;
}
