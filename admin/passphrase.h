// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_PASSPHRASE_H
#define ADMIN_PASSPHRASE_H

/* The passphrase of a key file, or the PIN of a token. A PIN is read only when OpenSSL asks for
 * it, so nobody types one for a token that is missing. */

#include "admin/secret_line.h"
#include "trusted/config/explain.h"

#include <limits.h>
#include <openssl/types.h>
#include <stdbool.h>

enum { PASSPHRASE_MAX = SECRET_LINE_MAX };

struct passphrase {
    const char *variable; /* of the environment, which may name a file with it */
    const char *key_name; /* for the prompt */
    char file[PATH_MAX];  /* if not empty, it takes the place of the variable */
    bool is_pin;
    bool is_accepted; /* Until then OpenSSL gets a PIN only once, because tokens count failures. */
    char text[PASSPHRASE_MAX + 3];      /* empty until it is read */
    char undecoded[PASSPHRASE_MAX + 1]; /* as in struct secret_line; empty for a terminal */
    struct explain failure;             /* why OpenSSL has asked in vain */
};

/* The file that it would be read from; NULL stands for the terminal. */
const char *passphrase_file(const struct passphrase *p);
/* Fills p->text. A new passphrase is typed twice. IO */
enum err passphrase_read(struct passphrase *p, bool is_new, struct explain *why);
/* Answers OpenSSL's prompts for a PIN. Its user data is a struct passphrase. */
UI_METHOD *passphrase_ui(void);

#endif
