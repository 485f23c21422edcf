// SPDX-License-Identifier: Apache-2.0
/* Requests with conditions and times to live: docs/internals/protocol/client.md, CLI-40. */
#include "client/client.h"
#include "client/embed.h"
#include "trusted/wire/key_space.h"

#include <stdcountof.h>

_Static_assert((int)AVO_IF_ABSENT == (int)CLIENT_IF_ABSENT &&
                   (int)AVO_IF_PRESENT == (int)CLIENT_IF_PRESENT &&
                   (int)AVO_IF_VERSION == (int)CLIENT_IF_VERSION &&
                   (int)AVO_IF_VALUE == (int)CLIENT_IF_VALUE,
               "conditions travel as they are");
_Static_assert((int)AVO_RETURN_OLD == (int)CLIENT_RETURN_OLD &&
                   (int)AVO_KEEP_TTL == (int)CLIENT_KEEP_TTL &&
                   (int)AVO_RETURN_TTL == (int)CLIENT_RETURN_TTL &&
                   (int)AVO_TTL_IF_NEW == (int)CLIENT_TTL_IF_NEW,
               "flags travel as they are");
_Static_assert((int)AVO_NO_VALUE == (int)CLIENT_NO_VALUE &&
                   (int)AVO_ANY_KIND == (int)CLIENT_ANY_KIND,
               "these too");

/* The kind of read-modify-write that each write is, unless it is a plain one. */
static const enum client_rmw kinds[AVO_EXPIRE + 1] = {
    [AVO_PUT] = CLIENT_RMW_SET,       [AVO_DELETE] = CLIENT_RMW_DELETE,
    [AVO_INCR] = CLIENT_RMW_INCR,     [AVO_APPEND] = CLIENT_RMW_APPEND,
    [AVO_EXPIRE] = CLIENT_RMW_EXPIRE,
};

static struct tag tag_of(struct avo_tag t)
{
    return (struct tag){.ts = t.ts, .writer = t.writer, .rmwc = t.rmwc};
}

AVO_API int avo_tag_compare(struct avo_tag a, struct avo_tag b)
{
    return tag_compare_fields(tag_of(a), tag_of(b));
}

static const char *fault_of(const struct avo_request *r, uint32_t flags, uint64_t ttl_ms,
                            size_t first_unused_word)
{
    bool is_get = r->op == AVO_GET;
    uint64_t reserved = r->reserved[0] >> 32; /* The first half is the kind. */

    for (size_t i = first_unused_word; i < countof(r->reserved); i++) {
        reserved |= r->reserved[i];
    }
    if (reserved != 0) {
        return "a reserved field of the request is not zero; start from all zeroes";
    }
    if (!is_get && ((unsigned)r->op > AVO_EXPIRE || !rmw_is_known(kinds[r->op]))) {
        return "a request is AVO_GET, AVO_PUT, AVO_DELETE, AVO_INCR, AVO_APPEND or AVO_EXPIRE";
    }
    if ((unsigned)r->kind > (r->op == AVO_PUT ? AVO_LONG_KEY : AVO_STRING)) {
        return "an unknown kind, or a kind in another request than AVO_PUT";
    }
    if ((unsigned)r->when > (is_get ? AVO_ALWAYS : AVO_IF_VALUE)) {
        return "an unknown condition, or a condition on a get";
    }
    if ((flags & ~(uint32_t)AVO_ANY_KIND &
         ~(uint32_t)(is_get ? AVO_RETURN_TTL | AVO_NO_VALUE
                            : rmw_rules[kinds[r->op]].term_flags)) != 0) {
        return "a flag that this operation does not take";
    }
    if ((r->expect_len != 0 && r->when != AVO_IF_VALUE) ||
        (!tag_is_zero(tag_of(r->version)) && r->when != AVO_IF_VERSION)) {
        return "`expect` needs the condition AVO_IF_VALUE, and `version` needs AVO_IF_VERSION";
    }
    if (ttl_ms != 0 && (is_get || r->op == AVO_DELETE || (r->flags & AVO_KEEP_TTL) != 0)) {
        return "ttl_ms does not go with a get, a delete or AVO_KEEP_TTL";
    }
    return r->ttl_ms > TTL_MS_MAX ? "ttl_ms is above 2^63 - 1; was it negative?" : NULL;
}

const char *client_request_fault(const struct avo_request *r)
{
    return fault_of(r, r->flags, r->ttl_ms, 1);
}

/* The same for a request that may have the flags of near.h. */
static const char *embedded_fault_of(const struct avo_request *r)
{
    const uint32_t embedded =
        CLIENT_READ_NEAR | CLIENT_READ_FLUSHED | CLIENT_YIELDS | CLIENT_ABORTS_WRITER;

    return fault_of(r, r->flags & ~embedded, r->ttl_ms, CLIENT_SENT_DATE_WORD + 1);
}

uint32_t client_format_level(const struct avo_client *c)
{
    return c->level;
}

uint64_t client_config_epoch(const struct avo_client *c)
{
    return c->map_epoch;
}

static bool is_plain(const struct avo_request *r)
{
    return r->op == AVO_GET || (r->op <= AVO_DELETE && r->when == AVO_ALWAYS &&
                                (r->flags & ~(uint32_t)AVO_ANY_KIND) == 0);
}

/* As in struct core_request. */
struct origin {
    uint64_t user;
    uint32_t late_places;
    bool was_checked;
};

static enum avo_status start(struct avo_client *c, const struct avo_request *r, const char *fault,
                             struct origin origin)
{
    uint8_t version[TAG_WIRE_LEN];
    enum avo_status status = client_admit(c, 0);
    struct core_request q;
    struct write_name name;

    if (status != AVO_OK) {
        return status;
    }
    if (fault != NULL) {
        return client_refuse(c, AVO_USAGE, fault);
    }
    q = (struct core_request){
        .op = (enum client_op)r->op,
        .timeout_ms = c->options.timeout_ms,
        .user = origin.user,
        .was_checked = origin.was_checked,
        .late_places = origin.late_places,
        .key = {r->key, r->key_len},
        .value = {r->value, r->value_len},
        .delta = r->delta,
        .may_read_near = (r->flags & CLIENT_READ_NEAR) != 0,
        .yields = (r->flags & CLIENT_YIELDS) != 0,
        .aborts_writer = (r->flags & CLIENT_ABORTS_WRITER) != 0,
        .needs_flush = (r->flags & CLIENT_READ_FLUSHED) != 0,
        .terms = {.ttl_ms = r->ttl_ms,
                  .sent_date_ms = r->reserved[CLIENT_SENT_DATE_WORD],
                  .when = (uint8_t)r->when,
                  .flags = (uint8_t)r->flags,
                  .kind = (uint8_t)r->kind},
    };
    if (r->id != NULL && (r->op == AVO_GET || !client_name_of(c, r->id, q.key, &name))) {
        return client_refuse(c, AVO_USAGE,
                             "this id was not made by avo_write_id_new for a write of this key "
                             "in this cluster, or has been damaged since");
    }
    q.name = r->id != NULL ? &name : NULL;
    if (!is_plain(r)) {
        q.op = CLIENT_RMW;
        q.rmw = kinds[r->op];
    }
    if (q.op == CLIENT_PUT || q.op == CLIENT_DELETE) {
        q.terms.flags &= (uint8_t)~CLIENT_ANY_KIND;
    }
    if (r->when == AVO_IF_VERSION) {
        put_tag(&(struct writer){.to = {version, sizeof(version)}}, tag_of(r->version));
        return client_submit_expecting(c, &q, (struct bytes){version, sizeof(version)});
    }
    return client_submit_expecting(c, &q, (struct bytes){r->expect, r->expect_len});
}

enum avo_status client_start(struct avo_client *c, const struct avo_request *request, uint64_t user)
{
    return start(c, request, embedded_fault_of(request), (struct origin){.user = user});
}

enum avo_status client_start_after_check(struct avo_client *c, const struct avo_request *request,
                                         uint32_t late_places, uint64_t user)
{
    return start(c, request, embedded_fault_of(request), (struct origin){user, late_places, true});
}

AVO_API enum avo_status avo_start(struct avo_client *c, const struct avo_request *request,
                                  uint64_t user)
{
    return start(c, request,
                 request == NULL ? "the request is NULL" : client_request_fault(request),
                 (struct origin){.user = user});
}

AVO_API enum avo_status avo_run(struct avo_client *c, const struct avo_request *request,
                                struct avo_result *ret_result)
{
    struct avo_result result = {.op = request == NULL ? AVO_GET : request->op};

    result.status = client_admit_blocking(c);
    if (result.status == AVO_OK) {
        result.status = avo_start(c, request, 0);
    }
    if (result.status == AVO_OK) {
        while (avo_collect(c, &result, 1, -1) == 0) {
        }
    }
    if (ret_result != NULL) {
        *ret_result = result;
    }
    return result.status;
}
