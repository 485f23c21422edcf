// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_RESULT_H
#define COMMON_RESULT_H

/*
 * How functions fail. One list (errors.def) makes the enum, the text and the metric name, so that
 * none can be forgotten. Our own mistakes are CHECK(), never an enum err.
 */

/* The compiler refuses an ignored result of this type. Cast it to void to drop it on purpose. */
enum [[nodiscard]] err {
    OK = 0,
#define ERR(name, text) ERR_##name,
#include "common/errors.def"
#undef ERR
    ERR_N, /* Messages and files have only the numbers below this. */
    /* STG-4: a staged commit holds the key for a moment. A replica translates this error before
     * it answers, because released programs do not know it. */
    ERR_HELD,
};

/* Returns early on failure. Only where nothing is owned; elsewhere one `out:` label. */
#define TRY(expr)                                                                                  \
    do {                                                                                           \
        enum err try_err_ = (expr);                                                                \
        if (try_err_ != OK) {                                                                      \
            return try_err_;                                                                       \
        }                                                                                          \
    } while (0)

/* A sentence fragment in plain English, e.g. "authentication failed". Never NULL. */
const char *err_text(enum err err);
/* The stable upper-case name, e.g. "AUTH"; "OK" for OK. Never NULL. */
const char *err_name(enum err err);

#endif
