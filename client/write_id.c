// SPDX-License-Identifier: Apache-2.0
/*
 * Names of writes that applications keep. This format is stored by them:
 *
 *   version u64 (1) | lane u64 | end_ms u64 | check u64, over all that, the key and the cluster
 */
#include "client/client.h"
#include "common/siphash.h"

enum { ID_VERSION = 1, CHECKED_LEN = 24, LIFE_MS_MIN = 1000 };

static uint64_t check_of(const struct avo_client *c, const struct avo_write_id *id,
                         struct bytes key)
{
    return siphash(c->profile.cluster, (struct bytes){id->bytes, CHECKED_LEN}) +
           siphash(c->profile.cluster, key);
}

bool client_name_of(const struct avo_client *c, const struct avo_write_id *id, struct bytes key,
                    struct write_name *ret)
{
    struct reader r = {.rest = {id->bytes, sizeof(id->bytes)}};
    bool is_known = get_u64(&r) == ID_VERSION;

    *ret = (struct write_name){.lane = get_u64(&r) | 1};
    ret->end_ms = get_u64(&r);
    return is_known && key.p != NULL && get_u64(&r) == check_of(c, id, key);
}

static enum avo_status read_clock(struct avo_client *c, struct bytes key, uint64_t *ret_ms)
{
    struct core_request q = {.op = CLIENT_CLOCK, .timeout_ms = c->options.timeout_ms, .key = key};
    enum avo_status status = client_submit_expecting(c, &q, (struct bytes){0});
    struct avo_completion done;

    if (status != AVO_OK) {
        return status;
    }
    while (avo_poll(c, &done, 1, -1) == 0) {
    }
    *ret_ms = done.tag_ts;
    return done.status;
}

AVO_API enum avo_status avo_write_id_new(struct avo_client *c, const void *key, size_t key_len,
                                         uint32_t life_ms, struct avo_write_id *ret_id)
{
    enum avo_status status = client_admit_blocking(c);
    uint64_t now_ms = 0;
    struct writer w;

    if (ret_id != NULL) {
        *ret_id = (struct avo_write_id){0};
    }
    if (status != AVO_OK) {
        return status;
    }
    if (ret_id == NULL || life_ms < LIFE_MS_MIN || life_ms > WRITE_LIFE_MS_MAX) {
        return client_refuse(c, AVO_USAGE, "ret_id is NULL, or life_ms is not 1,000 to 600,000");
    }
    status = read_clock(c, (struct bytes){key, key_len}, &now_ms);
    if (status != AVO_OK) {
        return status;
    }
    w = (struct writer){.to = {ret_id->bytes, sizeof(ret_id->bytes)}};
    put_u64(&w, ID_VERSION);
    put_u64(&w, prng_u64(&c->env.prng));
    put_u64(&w, now_ms + life_ms);
    put_u64(&w, check_of(c, ret_id, (struct bytes){key, key_len}));
    return AVO_OK;
}
