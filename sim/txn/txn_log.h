// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_TXN_TXN_LOG_H
#define SIM_TXN_TXN_LOG_H

/* What the clients of txn_load.h did and were told: one entry for each attempt of a transaction,
 * and for each key of a plain operation. A value is an array of int64_t. */

#include "sim/check/serial.h"
#include "sim/run.h"

struct txn_log {
    struct txn_entry *entries;
    struct txn_number *numbers;
    size_t n, cap, numbers_n, numbers_cap;
    uint64_t all_expired_ns; /* 0: not yet */
};

void txn_log_fini(struct txn_log *l);
/* Returns the new entry. It counts as failed until txn_log_end says otherwise. */
size_t txn_log_begin(struct run *r, struct txn_log *l, const char *what, uint64_t call_ns);
void txn_log_end(struct run *r, struct txn_log *l, size_t entry, enum err status);
/* The client of an entry without an outcome has just died. */
void txn_log_abandon(const struct run *r, struct txn_log *l, size_t entry);

/* KND-1: a value has the kind of the write that appended its last number. */
void txn_log_set_kind(struct txn_log *l, int64_t number, uint8_t kind);
void txn_log_check_kind(struct run *r, const struct txn_log *l, struct bytes value, uint8_t kind);

/* `version` is zero if none was told. */
void txn_log_read(struct run *r, struct txn_log *l, size_t entry, uint32_t key, struct bytes value,
                  struct tag version);
/* The last read of the entry was also told whether its value expires. */
void txn_log_check_ttl(struct run *r, const struct txn_log *l, size_t entry, bool expires);
void txn_log_clear(struct txn_log *l, size_t entry, uint32_t key);
/* Returns the number to append. */
int64_t txn_log_append(struct txn_log *l, size_t entry, uint32_t key, uint64_t ttl_ns);
/* Makes the last step of the entry the one at this place. */
void txn_log_move_last(struct txn_log *l, size_t entry, size_t place);
/* As `follows` in serial.h. */
void txn_log_follow(struct txn_log *l, size_t entry, size_t follows);
bool txn_log_has_written(const struct txn_log *l, size_t entry, uint32_t key);

/* One for each entry; free it. */
struct serial_txn *txn_log_history(const struct run *r, const struct txn_log *l);
void txn_log_judge(struct run *r, const struct txn_log *l);

#endif
