// SPDX-License-Identifier: Apache-2.0
#include "admin/invite.h"

#include "admin/utf.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FILE_MAX = 1024 };

static const char prefix[] = "avocado1-";

const char *invite_take(void *to, const char *word)
{
    static char copy[FILE_MAX];
    char *secret = strstr((char *)(uintptr_t)word, prefix); /* It points into argv. */

    *(const char **)to = word;
    /* A mistyped invite is still most of a secret, but a file may have any name. */
    if (secret != nullptr && access(word, F_OK) != 0) {
        (void)snprintf(copy, sizeof(copy), "%s", word);
        *(const char **)to = copy;
        memset(secret, 'x', strlen(secret));
    }
    return nullptr;
}

static enum slurp_result read_file(const char *path, uint8_t **ret, size_t *ret_n)
{
    return strcmp(path, "-") == 0 ? slurp(STDIN_FILENO, FILE_MAX, ret, ret_n)
                                  : slurp_at(AT_FDCWD, path, FILE_MAX, ret, ret_n);
}

enum err invite_read(const char *word, struct invite *ret, struct explain *why)
{
    uint8_t *text = NULL;
    size_t n = 0;
    enum slurp_result got;
    bool good;

    if (word != NULL && invite_parse(word, ret)) {
        return OK;
    }
    got = word == NULL ? SLURP_TOO_BIG : read_file(word, &text, &n);
    /* The word may be most of a secret, so it is not repeated. */
    if (got != SLURP_OK && got != SLURP_TOO_BIG && strstr(word, prefix) == NULL) {
        explain(why,
                "--invite is no line \"%s...\", and as a file it cannot be opened: %s; give the "
                "whole line that 'avocado init' or 'avocado invite' printed, or a file with it",
                prefix, strerror(errno));
        return ERR_USAGE;
    }
    good = got == SLURP_OK && utf_decode(&text, &n, why) == OK &&
           invite_parse((const char *)text, ret);
    free(text);
    if (!good) {
        explain(why,
                "--invite needs the whole line \"%s...\" that 'avocado init' or 'avocado "
                "invite' printed, or a readable file with it",
                prefix);
    }
    return good ? OK : ERR_USAGE;
}

void invite_compose(json_t *answer)
{
    char pin[INVITE_PIN_LEN + 1];

    if (json_object_get(answer, "secret") != NULL) {
        (void)json_object_set_new(answer, "invite",
                                  json_sprintf("%s%s-%s", prefix,
                                               invite_pin_of(field_text(answer, "ca"), pin),
                                               field_text(answer, "secret")));
    }
    (void)json_object_del(answer, "ca");
    (void)json_object_del(answer, "secret");
}

enum err invite_make(const struct cas_link *owner, json_t *order, json_t **ret, struct explain *why)
{
    const struct cas_link_ask ask = {"POST", "/v1/invite", order, CAS_LINK_TIMEOUT};

    TRY(cas_link_call(owner, &ask, ret, why));
    invite_compose(*ret);
    return OK;
}
