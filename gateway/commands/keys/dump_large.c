// SPDX-License-Identifier: Apache-2.0
/* DUMP of a large collection. The payload's length and its count of elements come before them, so a
 * first pass over the object measures it, and a second one streams it (GW-40). */
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/pages/large.h"
#include "gateway/rdb/crc64.h"
#include "gateway/rdb/object_items.h"
#include "gateway/rdb/writer.h"

struct dump_pass {
    struct call *call;
    bool is_sending;
    struct rdb_writer writer;
    uint64_t length, crc;
};

/* Empties the buffer, but leaves it its memory. */
static void emit(struct dump_pass *p, struct buffer *part)
{
    p->length += buffer_length(part);
    if (p->is_sending) {
        p->crc = crc64(p->crc, buffer_bytes(part));
        buffer_append(&p->call->reply.buffer, buffer_bytes(part));
    }
    part->end = part->start;
}

static bool dump_item(void *arg, const struct rdb_item *item)
{
    struct dump_pass *p = arg;

    if (!dump_omits(p->call, item)) {
        rdb_writer_add(&p->writer, item);
    }
    emit(p, &p->writer.elements.bytes);
    if (p->length > STEP_BYTES_MAX && !call_may_stream(p->call)) {
        call_refuse_long_reply(p->call);
    }
    /* The names of groups and consumers stay in use for several items. */
    return item->what == RDB_ELEMENT || item->what == RDB_ENTRY ? call_stream_reply(p->call)
                                                                : !call_has_failed(p->call);
}

/* Emits all that lies between the head and the checksum, and makes the head. */
static void run_pass(struct dump_pass *p, struct object *o, struct buffer *head)
{
    struct buffer rest = {.memory = head->memory};

    object_visit(o, p->writer.kind, head->memory, dump_item, p);
    rdb_writer_finish_parts(&p->writer, head, &rest);
    emit(p, &rest);
    buffer_clear(&rest);
}

void dump_large(struct call *c, struct object *o, const struct rdb_writer *empty)
{
    struct dump_pass measuring = {.call = c}, sending = {.call = c, .is_sending = true};
    struct buffer head = {.memory = c->reply.buffer.memory};

    measuring.writer = sending.writer = *empty;
    run_pass(&measuring, o, &head);
    if (!call_has_failed(c)) {
        reply_bulk_begin(&c->reply, buffer_length(&head) + measuring.length + sizeof(sending.crc));
        emit(&sending, &head);
        run_pass(&sending, o, &head);
        rdb_put_u64(&c->reply.buffer, sending.crc);
        reply_bulk_end(&c->reply);
    }
    buffer_clear(&head);
}
