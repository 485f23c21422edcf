// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_STREAM_HANDLERS_H
#define GATEWAY_COMMANDS_STREAM_HANDLERS_H

/* The handlers for streams, and what their files share. */

#include "gateway/commands/collection/sequence.h"
#include "gateway/engine/dates.h"

/* stream.c */
command_handler cmd_xadd, cmd_xlen, cmd_xrange, cmd_xrevrange, cmd_xsetid, cmd_xtrim;
/* stream_delete.c */
command_handler cmd_xackdel, cmd_xdel, cmd_xdelex;
/* stream_read.c */
command_handler cmd_xread, cmd_xreadgroup;
/* stream_groups.c */
command_handler cmd_xgroup_create, cmd_xgroup_createconsumer, cmd_xgroup_delconsumer,
    cmd_xgroup_destroy, cmd_xgroup_setid;
/* stream_pending.c */
command_handler cmd_xack, cmd_xautoclaim, cmd_xclaim, cmd_xpending;
/* stream_info.c */
command_handler cmd_xinfo_consumers, cmd_xinfo_groups, cmd_xinfo_stream;

/* ---- stream_id.c: ids as arguments and replies ---- */

#define STREAM_ID_MIN ((struct stream_id){0, 0})
#define STREAM_ID_MAX ((struct stream_id){UINT64_MAX, UINT64_MAX})

/* False: there is none. */
bool stream_id_next(struct stream_id *id);
/* "5-3", or "5" with the given sequence number. */
bool word_to_id(struct bytes word, uint64_t default_seq, struct stream_id *ret);
/* These reply with the error and return false. A bound may also be "-" or "+". */
bool call_id(struct call *c, struct bytes word, struct stream_id *ret);
bool call_id_bound(struct call *c, struct bytes word, uint64_t default_seq, struct stream_id *ret);
/* The ends of an interval, which "(" makes exclusive. */
bool call_id_start(struct call *c, struct bytes word, struct stream_id *ret);
bool call_id_end(struct call *c, struct bytes word, struct stream_id *ret);
/* Checks the arguments from `first` on, so that a bad one changes nothing. */
bool call_has_ids(struct call *c, size_t first);
void reply_id(struct reply *r, struct stream_id id);

/* ---- stream.c ---- */

/* Approximate trimming removes whole blocks of so many entries. */
uint64_t stream_block(const struct call *c);
/* ret->object is NULL for a key that does not exist. False: it has replied. */
bool call_stream(struct call *c, size_t key, bool create, struct stream *ret);
uint64_t stream_length(const struct stream *s);
/* 0-0 if it is empty. */
struct stream_id stream_first_id(struct stream *s);
/* The number of entries with this id or a lower one. */
uint64_t stream_entries_up_to(struct stream *s, struct stream_id id);
void reply_entry(struct reply *r, struct stream_entry e);
/* An array of the n entries from a rank on. */
void reply_entries(struct reply *r, struct stream *s, uint64_t first, uint64_t n);

/* ---- stream_delete.c ---- */

/* The options KEEPREF, DELREF and ACKED. */
enum reference_policy {
    REFERENCES_DEFAULT,
    REFERENCES_KEEP,
    REFERENCES_DELETE,
    REFERENCES_PROTECT
};

/* False: the word is none of them, or one was given before. */
bool stream_read_policy(struct bytes word, enum reference_policy *policy);
/* Applies the policy to the groups, and returns whether the entry may be deleted. */
bool stream_release_entry(struct stream *s, struct stream_id id, enum reference_policy policy);

/* ---- stream_groups.c ---- */

/* These reply with Redis' errors. */
void call_fail_no_group(struct call *c, struct bytes group);
void call_fail_subcommand(struct call *c);
/* Finds or creates a consumer, and sets its time seen. The caller stores it. */
struct stream_consumer call_consumer(struct call *c, size_t key, struct stream *s,
                                     const struct stream_group *g, struct bytes name);
/* Moves a group on to an entry that it has been given. */
void stream_group_advance(struct stream *s, struct stream_group *g, struct stream_id id);
/* How many entries it has yet to be given. False: deletions make that unknown. */
bool stream_group_lag(struct stream *s, const struct stream_group *g, int64_t *ret);

/* ---- small helpers ---- */

/* The clocks of gateways differ, so a stored time may lie ahead. */
static inline int64_t ms_since(int64_t now_ms, int64_t then_ms)
{
    return then_ms < 0 ? now_ms : then_ms < now_ms ? now_ms - then_ms : 0;
}

#endif
