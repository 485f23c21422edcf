// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_KEYS_KEYS_H
#define GATEWAY_COMMANDS_KEYS_KEYS_H

/* What the commands for keys of any type offer to other commands. */

#include "gateway/engine/call.h"
#include "gateway/rdb/writer.h"

/* ---- keys.c ---- */

command_handler cmd_del;
/* Copies value and time to live. */
void copy_cell(struct call *c, struct cell *to, struct cell *from);

/* ---- expiry.c ---- */

/* Reads the positive time of SET and its kin as milliseconds from now, which are zero for a
 * date that has passed. `unit` has COMMAND_SECONDS and COMMAND_UNIX_TIME. False: it has replied. */
bool expiry_read(struct call *c, struct bytes word, unsigned unit, int64_t *ret_ms);
/* These three return false when they have replied. */
bool expiry_refuse_time(struct call *c);
bool expiry_to_date(struct call *c, int64_t given, unsigned unit, int64_t now_ms, int64_t *ret_ms);
/* Reads NX, XX, GT and LT from the fourth argument up to `end`. */
bool expiry_read_conditions(struct call *c, size_t end, unsigned *ret);
/* An `old_ms` of 0 stands for no time to live. */
bool expiry_conditions_hold(unsigned conditions, int64_t old_ms, int64_t new_ms);
/* Whether the word is EX, PX, EXAT or PXAT. */
bool expiry_unit_of(struct bytes word, unsigned *ret);
void expiry_set_date(const struct call *c, struct cell *cell, int64_t date_ms);

/* Replies with the payload of DUMP in bounded memory. The object is a list, a stream, or a
 * collection for which collection_is_small is false. */
void dump_large(struct call *c, struct object *o, const struct rdb_writer *empty);
struct rdb_item;
/* Whether the item is a hidden field of the key (HFE-3). */
bool dump_omits(struct call *c, const struct rdb_item *item);

/* comparison.c */
command_handler cmd_digest;
/* Whether the word is IFNE, IFDEQ or IFDNE. */
bool comparison_is_named(struct bytes word);
/* Compares the call's key, and gives a condition that has the same outcome on its copy. False: it
 * has replied, or the command will run again in a batch. */
bool comparison_evaluate(struct call *c, struct bytes name, struct bytes operand,
                         enum avo_condition *ret);

/* FWD-10: a forwarded command names the date of a key by its own gateway's clock. This converts it
 * to the clock of this gateway. */
int64_t expiry_date_from_client(const struct call *c, int64_t date_ms);

#endif
