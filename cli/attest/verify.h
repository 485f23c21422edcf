// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_VERIFY_H
#define CLI_ATTEST_VERIFY_H

/* The state of `avocado verify`, which cmd_verify.c fills in and verify_report.c prints. */

#include "admin/accept.h"
#include "admin/verify_files.h"
#include "cli/attest/admission.h"
#include "cli/attest/cas_session.h"
#include "cli/attest/cas_trust.h"
#include "cli/attest/cmd_attest.h"

struct verify {
    struct cli *cli;
    const char *address;
    struct cas_trust trust;
    const char *accept, *ca, *ca_out, *fingerprint, *collateral, *accept_firmware;
    struct verify_wishes files;
    uint32_t timeout_ms;
    bool allows_emergency;

    /* Read from the options' files. */
    struct accepted accepted;
    struct cloud_list images; /* if accepted.is_cloud_list */
    char *ca_pem;
    struct attest_files collateral_files;

    /* Of one attempt. */
    struct cas_session session;
    struct cas_proof proof;
    bool is_judged;
    const char
        *firmware_rule; /* that refuses the CAS's firmware, and nothing else of it; or NULL */
    struct explain firmware_refusal;
    json_t *issuer, *health, *admission;
    const char *pinned_ca; /* borrowed: the CA under which the CAS has proven itself */
    struct admission_result admitted;
    const struct cloud_platform *cloud; /* NULL without a list of guest images */
    json_t *cloud_firmware;             /* {register, value, endorsed, finding} of each value */
    bool has_unverified_firmware;       /* A value is neither endorsed nor named by the user. */
};

static inline bool verify_admits_more(const struct verify *v)
{
    return json_array_size(v->admitted.excess) > 0;
}

/* Takes the rules of the cloud that the CAS's evidence is from. AUTH */
enum err verify_cloud_choose(struct verify *v, struct explain *why);
/* Adds firmware that the user does not accept to the excess. AUTH: the CAS itself has such. */
enum err verify_cloud_firmware(struct verify *v, struct explain *why);

void verify_report(const struct verify *v, const struct verify_written *w);
/* Returns the exit code. */
int verify_report_excess(const struct verify *v);

#endif
