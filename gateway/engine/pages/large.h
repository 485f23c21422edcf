// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_LARGE_H
#define GATEWAY_ENGINE_PAGES_LARGE_H

/* What a handler uses to pass over an object of any size in bounded memory. All of it is only for
 * calls that run on copies. */

#include "gateway/engine/call.h"
#include "gateway/objects/storage.h"

extern const struct pager pager;

/* About how much of an object a handler should hold at a time. */
static inline size_t call_large_bytes(const struct call *c)
{
    return c->session->engine->large_bytes;
}

/* ---- stored.c ---- */

/* Declares that the handler no longer uses the bytes of any entry that it has read, so their pages
 * may leave memory. It is cheap enough to be called for each entry. */
void call_release_pages(struct call *c);
/* Fails the batch with the error for a failure of the key's object. */
void call_fail_object(struct call *c, enum object_failure failure);
/* Whether a removal may write what remains as a new object. If the store then turns out to have no
 * room for that, the step runs again and gets false. */
bool call_may_rewrite(struct call *c);

/* ---- reply_stream.c ---- */

/* call_release_pages for a read of one key, which also declares that its reply so far is final and
 * may be sent. It blocks while the client is behind. False: the handler has to return. */
bool call_stream_reply(struct call *c);
/* For a read of one key that knows the length of its reply beforehand. False: as above. */
bool call_expect_reply(struct call *c, size_t bytes);
/* False in MULTI and in scripts, where a reply is held whole. */
bool call_may_stream(const struct call *c);
void call_refuse_long_reply(struct call *c);

#endif
