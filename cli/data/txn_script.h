// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_TXN_SCRIPT_H
#define CLI_DATA_TXN_SCRIPT_H

/* The commands of `avocado txn`, read from text. docs/use/transactions.md */

#include "common/bytes.h"
#include "trusted/config/explain.h"

enum txn_verb {
    VERB_GET,
    VERB_EXPECT,
    VERB_EXPECT_ABSENT,
    VERB_INCR,
    VERB_PUT,
    VERB_DEL,
    VERB_SCAN,
    VERB_BEGIN,
    VERB_COMMIT
};

struct txn_command {
    enum txn_verb verb;
    size_t line;
    struct bytes key, value; /* a zero byte follows each; a scan has its prefix as key */
    int64_t delta;
    uint64_t ttl_ms;
    bool keeps_ttl;
};

struct txn_script {
    uint8_t *text;                /* holds the keys and values */
    struct txn_command *commands; /* without begin and commit */
    size_t n;
    bool has_begin, has_commit;
};

/* "-" is standard input. *why does not name the file. Free the script after a failure too. */
enum err txn_script_read(const char *path, struct txn_script *ret, struct explain *why);
void txn_script_free(struct txn_script *s);

/* Accepts the one decimal spelling of an int64, as the store's increment does. */
bool txn_script_number(struct bytes text, int64_t *ret);

#endif
