// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_ENROLL_LAS_ASK_H
#define DAEMONS_ENROLL_LAS_ASK_H

/* The process's end of the LAS's socket: LAS-3. */

#include "daemons/enroll/las_enclave.h"

/* A token over this binding: by our executable, or, inside an SGX enclave, by a local report.
 * UNAVAILABLE: nobody serves there, or it is not attested yet; otherwise the LAS's own error. */
enum err las_ask(const char *socket, const struct evidence_binding *b,
                 uint8_t ret[static LAS_TOKEN_MAX], size_t *ret_n, struct explain *why);

#endif
