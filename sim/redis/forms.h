// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_REDIS_FORMS_H
#define SIM_REDIS_FORMS_H

/*
 * A form is one way to spell a verb of the model as a Redis command. Its text has these
 * placeholders, and every other word stands for itself:
 *
 *   K, L   the key and its partner          D, O   the database and the other one
 *   E      the fresh elements               X      the element that it looks for
 *   F      each of them with a value        Z      each of them behind its score
 *   N      the count                        -N, <N the negated count, and one less
 *   T      a timeout in seconds             M      a timeout in milliseconds
 *   A      a date far ahead                 B      a value that is too long to be stored
 *
 * A text that begins with @ names a routine of the script in script.c.
 */

#include "sim/redis/model.h"

enum form_reply {
    REPLY_OPAQUE, /* The model only says whether it is an error. */
    REPLY_NUMBER,
    REPLY_ELEMENTS,
    REPLY_UNORDERED, /* It has elements in any order. */
    REPLY_KEYS,
    REPLY_SCAN, /* It has a cursor and keys. */
};

enum form_flag {
    FORM_SINGLE = 1 << 0,    /* Its count is 1. */
    FORM_BLOCKS = 1 << 1,    /* By itself it may wait. */
    FORM_NO_SCRIPT = 1 << 2, /* A script may not call it. */
    FORM_SCANS = 1 << 3,     /* It lists the keys of a database. */
    FORM_OPENS = 1 << 4,     /* It uses keys that it does not name. */
    FORM_TOO_BIG = 1 << 5,   /* It passes a limit that Redis does not have. */
    FORM_SLOW = 1 << 6,      /* It computes for long. */
    FORM_BY_KEY = 1 << 7,    /* By itself it is atomic only key by key. */
    FORM_TIMED = 1 << 8,     /* It sets, removes or shows a time to live. */
};

struct form {
    const char *text;
    enum model_verb verb;
    unsigned types; /* A bit for each enum model_type. */
    enum form_reply reply;
    unsigned weight;
    unsigned flags;
};

extern const struct form forms[];
extern const size_t forms_n;

/* The first form of this verb for the type. */
const struct form *form_for(enum model_verb verb, enum model_type type);
/* Whether the text has this placeholder of one letter. */
bool form_has(const struct form *f, char placeholder);

static inline bool form_is_routine(const struct form *f)
{
    return f->text[0] == '@';
}

#endif
