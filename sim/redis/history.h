// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_HISTORY_H
#define SIM_REDIS_HISTORY_H

/* The requests of a run and the changes of rights, and the verdict on them. */

#include "sim/redis/request.h"
#include "sim/run.h"

/* The key whose rights are withdrawn and granted again. It can still be listed meanwhile. */
enum { GUARDED_KEY = 0 };

/* A time during which the user of a gateway had no rights to the guarded key. */
struct revocation {
    uint8_t gateway;
    uint64_t from_ns, until_ns;
};

struct redis_history {
    struct request *requests; /* Those of a pipeline are neighbors. */
    size_t n, cap;
    struct revocation *revocations;
    size_t revocations_n, revocations_cap;
    uint64_t added_ns[MODEL_ELEMENTS_MAX + 1]; /* When each element was sent to a gateway. */
};

/* Appends a copy, and returns it. It moves with the next call. */
struct request *redis_history_add(struct redis_history *h, const struct request *q);
/* Returns the revocation that is in force at the gateway, or NULL. */
struct revocation *redis_history_revocation(const struct redis_history *h, uint8_t gateway);
void redis_history_revoke(struct redis_history *h, uint8_t gateway, uint64_t now_ns);
/* For a request that has its outcome. Returns how that contradicts its rights, or NULL. */
const char *redis_history_check_rights(const struct redis_history *h, const struct request *q);
/* Fails the run unless the history is strictly serializable, and frees the history. */
void redis_history_judge(struct run *r, struct redis_history *h);

#endif
