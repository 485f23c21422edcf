// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/failure.h"

#include "gateway/engine/internal.h"

enum failure_kind failure_kind_of(enum avo_status status)
{
    if (status == AVO_OK) {
        return FAILURE_NONE;
    }
    if (status == AVO_CONFLICT) {
        return FAILURE_CONFLICT;
    }
    if (status == AVO_UNAVAILABLE || status == AVO_BUSY || status == AVO_INDETERMINATE) {
        return FAILURE_STORE;
    }
    return FAILURE_REFUSAL;
}

void batch_fail(struct batch *b, enum avo_status status)
{
    if (status != AVO_OK && !batch_has_failed(b)) {
        b->failure.kind = failure_kind_of(status);
        b->failure.status = status;
    }
}

void batch_fail_with_error(struct batch *b, enum avo_status status, struct bytes error,
                           const char *suffix)
{
    if (status != AVO_OK && !batch_has_failed(b)) {
        reply_error(&b->failure.error, "%.*s%s", (int)error.n, (const char *)error.p, suffix);
        batch_fail(b, buffer_length(&b->failure.error.buffer) > 0 ? status : AVO_NO_MEMORY);
    }
}

void batch_refuse(struct batch *b, const char *error)
{
    batch_fail_with_error(b, AVO_USAGE, word_of(error), "");
}

void batch_interrupt(struct batch *b)
{
    if (!batch_has_failed(b)) {
        b->failure.kind = FAILURE_INTERRUPTION;
    }
}

void batch_clear_failure(struct batch *b)
{
    b->failure.kind = FAILURE_NONE;
    b->failure.status = AVO_OK;
    buffer_clear(&b->failure.error.buffer);
}

void batch_replace_failure(struct batch *b, enum avo_status status)
{
    batch_clear_failure(b);
    batch_fail(b, status);
}

void batch_swap_failure(struct batch *b, struct failure *other)
{
    const struct failure own = b->failure;

    b->failure = *other;
    *other = own;
}
