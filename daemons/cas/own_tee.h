// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_OWN_TEE_H
#define DAEMONS_CAS_OWN_TEE_H

/* CAS-80: the TEE of this CAS, by evidence that its platform makes, not by an option. */

#include "trusted/cas/cas_tee.h"
#include "trusted/evidence/evidence.h"

/* `source` may be NULL. Unknown if the platform makes none. The caller frees *e, the evidence. */
struct cas_tee own_tee(const struct evidence_source *source, struct evidence *e);
void own_tee_log(const struct cas_tee *tee);

#endif
