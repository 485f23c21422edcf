// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_COLLECTION_SEQUENCE_H
#define GATEWAY_COMMANDS_COLLECTION_SEQUENCE_H

/* What the commands of lists and streams share. */

#include "gateway/engine/blocking/blocking.h"
#include "gateway/engine/pages/large.h"
#include "gateway/objects/sequence_layout.h"
#include "gateway/pubsub/events.h"

/* A count of zero means all. */
static inline uint64_t at_most(uint64_t n, uint64_t count)
{
    return count != 0 && count < n ? count : n;
}

/* Replies "ERR" and the complaint unless the word is an integer of at least `min`. */
static inline bool call_at_least(struct call *c, struct bytes word, int64_t min,
                                 const char *complaint, int64_t *ret)
{
    if (word_to_integer(word, ret) && *ret >= min) {
        return true;
    }
    reply_error(&c->reply, "ERR %s", complaint);
    return false;
}

/* Collects the elements of an aggregate whose length is known only afterwards. */
struct elements {
    struct reply reply;
    size_t n;
};

static inline struct elements elements_for(const struct call *c)
{
    return (struct elements){.reply = {{.memory = c->reply.buffer.memory}, c->reply.resp3}};
}

/* Counts an element, which the caller writes to what is returned. */
static inline struct reply *elements_add(struct elements *e)
{
    e->n++;
    return &e->reply;
}

static inline void reply_elements(struct reply *r, struct elements *e)
{
    reply_array(r, e->n);
    buffer_move(&r->buffer, &e->reply.buffer);
}

#endif
