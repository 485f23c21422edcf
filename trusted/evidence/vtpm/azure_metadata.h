// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_EVIDENCE_VTPM_AZURE_METADATA_H
#define TRUSTED_EVIDENCE_VTPM_AZURE_METADATA_H

/* Azure's instance metadata service, at IP:PORT. It speaks plain HTTP and belongs to the host, so
 * its answers are only passed on to a verifier. Blocking. EVD-8 */

#include "trusted/evidence/evidence_internal.h"

/* Turns a TD report into a quote, as the bytes of `to`. UNAVAILABLE: ask again later; IO. */
enum err azure_td_quote(const char *service, struct bytes td_report, struct evidence *to,
                        struct explain *why);
/* Adds VCEK, ASK and ARK to the collateral of `to`, if the service gives them. */
void azure_snp_certificates(const char *service, struct evidence *to);

#endif
