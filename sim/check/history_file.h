// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_HISTORY_FILE_H
#define SIM_CHECK_HISTORY_FILE_H

/*
 * A recorded history of a real cluster, as avocado-bench --history writes it (docs/reference/man/
 * avocado-bench.1): JSON lines with get, put, delete, cas, incr and expire, times of one monotonic
 * clock. Every key by itself is judged as a register. Transactions are judged all together.
 */

#include "sim/check/serial.h"

struct history_file {
    enum linear_verdict verdict;
    bool has_txns;
    size_t ops_n, keys_n, committed_n;
    char why[SERIAL_WHY_MAX]; /* It explains NO and GAVE_UP. */
};

/* 0, or -1 with one line in `why`: the file cannot be read or is no such history. */
int history_file_check(const char *path, struct history_file *ret);

#endif
