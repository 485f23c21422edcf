// SPDX-License-Identifier: Apache-2.0
/* Atomic reads, for the gateway (embed.h). client/core/core_read.c encodes them. */
#include "client/client.h"
#include "client/core/core_read.h"
#include "client/embed.h"

#include <stdlib.h>

static struct core_read core_read_of(const struct client_read *read)
{
    return (struct core_read){.keys = read->keys,
                              .n = read->n,
                              .values = (read->flags & AVO_NO_VALUE) == 0,
                              .times = (read->flags & AVO_RETURN_TTL) != 0};
}

bool client_reads_atomically(const struct avo_client *c)
{
    return c->core != NULL && core_stages_commits(c->core);
}

enum avo_status client_start_read(struct avo_client *c, struct client_read *read, uint64_t user)
{
    const struct core_read keys = core_read_of(read);
    struct core_request q = {.timeout_ms = c->options.timeout_ms,
                             .user = user,
                             .needs_flush = (read->flags & CLIENT_READ_FLUSHED) != 0};
    struct mbytes body = {.n = core_read_body_max(&keys)};
    enum avo_status status = client_admit(c, 0);

    if (status != AVO_OK) {
        return status;
    }
    body.p = malloc(body.n);
    if (body.p == NULL) {
        return AVO_NO_MEMORY;
    }
    read->began_ns = core_read_prepare(c->core, &keys, body, &q);
    status = client_submit(c, &q);
    free(body.p);
    return status;
}

void client_finish_read(struct avo_client *c, const struct client_read *read,
                        const struct avo_result *result,
                        void (*found)(void *context, const struct avo_result *result),
                        void *context)
{
    const struct core_read keys = core_read_of(read);
    struct reader results = {.rest = {result->value, result->value_len}};
    const uint32_t n = get_u16(&results);
    struct avo_result key = {.op = AVO_GET};
    struct read_result r;

    for (uint32_t i = 0; i < n && i < read->n; i++) {
        if (!core_read_next(c->core, &keys, read->began_ns, read->keys[i], &results, &r)) {
            return;
        }
        key.status = r.item.state == LOOK_LIVE ? AVO_OK : AVO_NOT_FOUND;
        key.version = (struct avo_tag){r.item.tag.ts, r.item.tag.writer, r.item.tag.rmwc};
        key.kind = (enum avo_kind)r.item.kind;
        key.value = r.item.value.p;
        key.value_len = r.item.value.n;
        key.ttl_ms = r.ttl_ms;
        found(context, &key);
    }
}
