// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_GOOGLE_ENDORSEMENT_H
#define CLI_ATTEST_GOOGLE_ENDORSEMENT_H

/* Google's signed statement that an MRTD is that of its firmware: the message VMLaunchEndorsement
 * of github.com/google/gce-tcb-verifier. */

#include "common/bytes.h"
#include "trusted/config/explain.h"

/* The SHA-256 of the certificate GCE-cc-tcb-root_1.crt, in hex. */
const char *google_endorsement_root(void);
/* `root` is such a hash; the certificate itself is part of the file. MALFORMED, AUTH */
enum err google_endorsement_verify(struct bytes file, const char *root, struct bytes mrtd,
                                   struct explain *why);

#endif
