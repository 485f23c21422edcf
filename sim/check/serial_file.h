// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_SERIAL_FILE_H
#define SIM_CHECK_SERIAL_FILE_H

/* The lines of a recorded history of transactions, as avocado-sim(1) describes them. */

#include "sim/check/serial.h"

#include <jansson.h>

struct serial_file {
    struct serial_lists *lists;
    json_t *keys; /* The number of each key, by its name. */
    size_t committed_n;
};

void serial_file_init(struct serial_file *f);
void serial_file_fini(struct serial_file *f);
/* Adds a transaction under the number of its line. Returns NULL, or what is wrong with the line. */
const char *serial_file_take(struct serial_file *f, const json_t *line, size_t number);

#endif
