// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_FOUNDING_H
#define DAEMONS_CAS_CAS_FOUNDING_H

/* Bootstraps a cluster, from files or by its owner's request. CAS-4 */

#include "daemons/cas/cas_home.h"

/* Finds what can be found before a state is written. `policy_name` begins complaints about the
 * policy. MALFORMED, USAGE; POLICY: a cluster exists. */
enum err cas_founding_check(const struct cas_founding *f, const char *policy_name,
                            struct explain *why);
/* Writes the first state into h->store, which is empty, and sets h->cas and h->founded_with. */
enum err cas_founding_commit(const struct cas_founding *f, struct cas_home *h, struct explain *why);

#endif
