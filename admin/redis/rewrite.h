// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_REWRITE_H
#define ADMIN_REDIS_REWRITE_H

/* Redis sends its replicas some forms of commands that it refuses from clients. Pure. */

#include "gateway/resp/word.h"

bool word_is_one_of(struct bytes word, const char *const *names);
#define IS_ONE_OF(word, ...) word_is_one_of(word, (const char *const[]){__VA_ARGS__, NULL})

/* The functions below need so many free slots behind the arguments. */
constexpr size_t REWRITE_SPARE_ARGUMENTS = 3;

/* Turns a replicated command into one that has the same effect at the gateway. Returns false if it
 * has no effect on a replica. */
bool rewrite_command(struct bytes *argv, size_t *argc, bool is_of_redis_6);
/* Whether this script is one by which rewrite_command has replaced a command. */
bool rewrite_has_made_script(struct bytes script);
/* Why the gateway may compute another result than the source has, or nullptr. */
const char *rewrite_find_uncertainty(const struct bytes *argv, size_t argc);

enum date_condition : uint8_t { IF_NONE = 1, IF_ANY = 2, IF_LATER = 4, IF_EARLIER = 8 };

struct command_date {
    size_t at; /* The caller puts a Unix time in milliseconds into this argument. */
    int64_t ms;
    bool is_duration;
    size_t first_field;  /* 0 if the deadline is that of keys */
    unsigned conditions; /* enum date_condition; they have been removed from the command */
};

/* If the command sets a deadline, turns it into the form that takes a date, and returns true. */
bool rewrite_to_date(struct bytes *argv, size_t *argc, struct command_date *ret);
/* A sum that stays a valid date. */
int64_t date_shift(int64_t date_ms, int64_t by_ms);

#endif
