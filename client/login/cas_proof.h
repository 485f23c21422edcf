// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_LOGIN_CAS_PROOF_H
#define CLIENT_LOGIN_CAS_PROOF_H

/* Does this address run the CAS that we want? Its evidence is asked for over a nonce of ours,
 * judged, and tied to the key of the TLS channel. Only then is the CA that it names believed. CAS-2
 */

#include "trusted/attest/attest.h"
#include "trusted/evidence/evidence.h"
#include "trusted/https/https.h"

/* Begins zeroed; too large for a stack. */
struct cas_proof {
    struct attest_policy policy;
    struct attest_roots software_roots;
    /* From cas_proof_ask: */
    const char *address;
    struct evidence_binding binding; /* that the evidence must have */
    struct evidence evidence;
    struct attest_input in;
    char *ca_pem;
    json_t *founded_with; /* NULL: the process that answers did not found the cluster */
    /* From cas_proof_judge: */
    struct attest_verdict verdict;
    const char *refusal; /* the stable name of what failed, or NULL */
};

/* `address` is borrowed. AUTH: no evidence came; UNAVAILABLE, USAGE, MALFORMED. */
enum err cas_proof_ask(struct cas_proof *p, const char *address, uint32_t timeout_ms,
                       struct explain *why);
/* Judges p->in, whose collateral the caller may have replaced. AUTH */
enum err cas_proof_judge(struct cas_proof *p, struct explain *why);
void cas_proof_end(struct cas_proof *p);

#endif
