// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_ACCESS_H
#define TRUSTED_REPLICA_REPLICA_ACCESS_H

#include "trusted/replica/replica.h"

/* ACL-2: the further requests of a client's session are judged by these rules. An unknown session
 * is ignored. ENCLAVE_MEMORY: the caller must close the session. */
RESULT replica_session_set_rules(struct replica *r, uint32_t index, const struct access *rules);

#endif
