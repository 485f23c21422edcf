// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_FAILURE_H
#define GATEWAY_ENGINE_FAILURE_H

/*
 * Why an attempt of a batch has failed. Only failure.c writes this record. The first failure of an
 * attempt is kept, because later ones are usually its consequences.
 */

#include "client/avocado.h"
#include "gateway/resp/reply.h"

struct batch;

/* The kind decides what follows the attempt (attempts.c). */
enum failure_kind {
    FAILURE_NONE,
    FAILURE_INTERRUPTION, /* The gateway has given the attempt up. The next one follows at once. */
    FAILURE_CONFLICT,     /* A key has changed. The batch queues for its locks again. */
    FAILURE_REFUSAL,      /* One step may be the cause, so a batch of several is split (GW-19). */
    FAILURE_STORE,        /* The store has not answered. Any batch would fail, so none is split. */
};

struct failure {
    enum failure_kind kind;
    enum avo_status status; /* AVO_OK for an interruption, which no client sees */
    struct reply error;     /* If it is empty, clients get the usual error for the status. */
};

static inline bool status_is_full_store(enum avo_status status)
{
    return status == AVO_HOST_MEMORY || status == AVO_ENCLAVE_MEMORY;
}

enum failure_kind failure_kind_of(enum avo_status status);

/* These do nothing if the attempt has failed already, or if the status is AVO_OK. */
void batch_fail(struct batch *b, enum avo_status status);
void batch_fail_with_error(struct batch *b, enum avo_status status, struct bytes error,
                           const char *suffix);
/* The same with AVO_USAGE. */
void batch_refuse(struct batch *b, const char *error);
void batch_interrupt(struct batch *b);

void batch_clear_failure(struct batch *b);
/* For a status that clients must see, whatever has failed before. */
void batch_replace_failure(struct batch *b, enum avo_status status);
/* Exchanges the batch's record with one that the caller keeps aside. */
void batch_swap_failure(struct batch *b, struct failure *other);

#endif
