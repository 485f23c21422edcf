// SPDX-License-Identifier: Apache-2.0
/* KND-11: translates requests for extended keys (key_names.h) into those for their aliases, and the
 * results back. The engine sends no request that would make a replica evaluate such a value. */
#include "common/level.h"
#include "gateway/driver/internal.h"

enum avo_status driver_translate_request(struct driver_user *d, const struct avo_request *request)
{
    const struct bytes key = {request->key, request->key_len};
    const struct named_value value = {
        key_name(key), {request->value, request->value_len}, request->kind};
    struct avo_request *q = &d->translated;
    uint8_t *to;

    *q = *request;
    q->key_len = key_in_store(key).n;
    if (q->op == AVO_GET) { /* Only the value tells the inner kind. */
        q->flags = (q->flags & ~(uint32_t)AVO_NO_VALUE) | AVO_ANY_KIND;
    }
    if (q->op != AVO_PUT) {
        return AVO_OK;
    }
    buffer_clear(&d->translated_value);
    to = buffer_extend(&d->translated_value, named_value_len(&value));
    if (to == NULL) {
        return AVO_NO_MEMORY;
    }
    q->kind = AVO_LONG_KEY;
    q->value = to;
    q->value_len = named_value_encode(&value, to).n;
    return AVO_OK;
}

/* A native client's value under an alias gets the kind KIND_ALIASED, which no command takes. */
void driver_translate_result(const struct avo_request *request, struct avo_result *result)
{
    struct named_value value;

    if (request->op != AVO_GET || result->status != AVO_OK) {
        return;
    }
    if (result->kind != AVO_LONG_KEY ||
        !named_value_decode((struct bytes){result->value, result->value_len}, &value)) {
        result->kind = KIND_ALIASED;
        return;
    }
    result->kind = value.kind;
    result->value = value.value.p;
    result->value_len = (request->flags & AVO_NO_VALUE) != 0 ? 0 : value.value.n;
}
