// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_LOG_PRINT_H
#define CLI_DATA_LOG_PRINT_H

/* Filters the records of the access log, and prints them as text or JSON Lines. */

#include "cli/data/log_reader.h"

/* A text that is NULL matches everything. Gaps pass every filter but `since_unix_ms`. */
struct log_filter {
    const char *user, *address, *command, *prefix, *outcome;
    uint64_t since_unix_ms;
};

#define LOG_OUTCOME_NAMES "ok, denied, error, unavailable or indeterminate"
bool log_is_outcome(const char *name);

bool log_filter_passes(const struct log_filter *f, const struct log_record *r);
void log_print_text(const struct log_record *r);
void log_print_json(const struct log_record *r);

#endif
