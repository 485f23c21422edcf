// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_ACCESS_H
#define TRUSTED_REPLICA_REPLICA_ACCESS_H

#include "trusted/replica/replica.h"
#include "trusted/wire/client_wire.h"
#include "trusted/wire/key_space.h"

/* ACL-2: the further requests of a client's session are judged by these rules. An unknown session
 * is ignored. ENCLAVE_MEMORY: the caller must close the session. */
enum err replica_session_set_rules(struct replica *r, uint32_t index, const struct access *rules);
/* LOG-2. A new session has LOG_ACCESS_NONE. An unknown session is ignored. */
void replica_session_set_log_access(struct replica *r, uint32_t index, enum log_access access);

bool replica_access_scans_log(const struct client_request *m);
/* LOG-2: whether the request names a key of the access log, or scans a range within it. */
static inline bool replica_access_names_log(const struct client_request *m)
{
    return key_is_of_access_log(m->key) || (m->op == CLIENT_SCAN && replica_access_scans_log(m));
}
/* For such a request: the rights that its session lacks. Rules on keys play no part. */
unsigned replica_access_judge_log(uint64_t user, const struct client_request *m);

#endif
