// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_INPUT_H
#define GATEWAY_RDB_INPUT_H

/* The parts of the reader. After a fault every read yields zeros, and loops must end. */

#include "gateway/rdb/reader.h"

static inline bool input_is_good(const struct rdb_reader *r)
{
    return r->fault == RDB_OK;
}

/* The first fault stays. */
void input_fail(struct rdb_reader *r, enum rdb_fault fault, const char *why);
void input_emit(struct rdb_reader *r, enum rdb_what what);
bool input_is_over(struct rdb_reader *r);

void input_array(struct rdb_reader *r, uint8_t *to, size_t n);
uint8_t input_byte(struct rdb_reader *r);
/* Little-endian, of up to 8 bytes. */
int64_t input_integer(struct rdb_reader *r, size_t n);
uint64_t input_length(struct rdb_reader *r);
void input_skip_lengths(struct rdb_reader *r, unsigned n);
/* In any encoding. It replaces what `to` held. */
struct bytes input_string(struct rdb_reader *r, struct buffer *to);

/* read_value.c: from KEY to END. */
void read_value(struct rdb_reader *r, uint8_t type);
void skip_module_data(struct rdb_reader *r);
/* The same if the kind of the first field has been read already. */
void skip_module_fields(struct rdb_reader *r, uint64_t first);
/* read_indexes.c: the auxiliary data of a module, behind its id. Returns false, and reads nothing,
 * unless those are the definitions of search indexes. */
bool read_indexes(struct rdb_reader *r, uint64_t module_id);
/* The value of an RDB_AUX_INDEX. */
void read_listed_index(struct rdb_reader *r, struct bytes list);
/* read_stream.c */
void read_stream(struct rdb_reader *r, enum rdb_type type);

#endif
